// string.find(), match(), gmatch() and gsub() (Lua 5.1 reference manual, section 5.4), as four ways
// to consume a sequence of Matches.

#include <algorithm>
#include <charconv>
#include <climits>
#include <cstring>

#include "server/lua/bounded.h"
#include "server/lua/matches.h"
#include "server/lua/string_builder.h"

namespace raftkv::lua {
namespace {

// The first two arguments of all four functions.
struct SearchArguments {
  explicit SearchArguments(lua_State* lua)
      : text(check_string(lua, 1)), pattern(check_string(lua, 2)) {}

  // The argument `init` as an offset. It counts from 1, or from the end if it is negative.
  size_t start(lua_State* lua) const {
    const lua_Integer init = luaL_optinteger(lua, 3, 1);
    const lua_Integer size = std::ssize(text);
    return static_cast<size_t>(std::clamp<lua_Integer>(init < 0 ? size + init : init - 1, 0, size));
  }

  std::string_view text;
  std::string_view pattern;
};

// Pushes the first `count` captures, and returns `count`.
int push_values(lua_State* lua, const Matches& matches, uint32_t count) {
  // Lua guarantees LUA_MINSTACK free slots, of which a luaL_Buffer may take half.
  if (count > LUA_MINSTACK / 4) luaL_checkstack(lua, static_cast<int>(count), "too many captures");
  for (uint32_t i = 0; i < count; ++i) {
    const Capture part = matches.capture(i);
    part.is_position() ? lua_pushinteger(lua, part.begin + 1)
                       : push_string(lua, matches.text_of(part));
  }
  return static_cast<int>(count);
}

// Pushes the captures, or the whole match if there are none.
int push_match(lua_State* lua, const Matches& matches) {
  return push_values(lua, matches, std::max(matches.capture_count(), 1U));
}

int push_bounds(lua_State* lua, lua_Integer begin, lua_Integer end) {
  lua_pushinteger(lua, begin + 1);
  lua_pushinteger(lua, end);
  return 2;
}

int push_not_found(lua_State* lua) {
  lua_pushnil(lua);
  return 1;
}

// memmem() takes linear time, so this is a single pass that need not pause.
int find_substring(lua_State* lua, const SearchArguments& in, size_t start) {
  const void* found =
      memmem(in.text.data() + start, in.text.size() - start, in.pattern.data(), in.pattern.size());
  if (found == nullptr) return push_not_found(lua);
  const lua_Integer begin = static_cast<const char*>(found) - in.text.data();
  return push_bounds(lua, begin, begin + std::ssize(in.pattern));
}

int string_find(lua_State* lua) {
  const SearchArguments in(lua);
  const size_t start = in.start(lua);
  // Not only faster: without these characters, Lua also takes ")" and zero bytes literally.
  if (lua_toboolean(lua, 4) != 0 || std::strpbrk(in.pattern.data(), "$%(*+-.?[^") == nullptr) {
    return find_substring(lua, in, start);
  }
  Matches matches(lua, in.text, in.pattern, start, Matches::kCaretAnchors);
  if (!matches.next()) return push_not_found(lua);
  const int bounds = push_bounds(lua, matches.whole().begin, matches.whole().end);
  return bounds + push_values(lua, matches, matches.capture_count());
}

int string_match(lua_State* lua) {
  const SearchArguments in(lua);
  Matches matches(lua, in.text, in.pattern, in.start(lua), Matches::kCaretAnchors);
  return matches.next() ? push_match(lua, matches) : push_not_found(lua);
}

// --- gmatch -------------------------------------------------------------------------------------

// Upvalue 1 of the iterator. The other two upvalues keep the strings alive.
struct Iteration {
  SearchArguments in;
  size_t offset = 0;
};

int iterate(lua_State* lua) {
  auto& [in, offset] = *static_cast<Iteration*>(lua_touserdata(lua, lua_upvalueindex(1)));
  Matches matches(lua, in.text, in.pattern, offset, Matches::kCaretIsLiteral);
  if (!matches.next()) return 0;
  offset = matches.resume_offset();
  return push_match(lua, matches);
}

int string_gmatch(lua_State* lua) {
  const SearchArguments in(lua);
  new (lua_newuserdata(lua, sizeof(Iteration))) Iteration{in};
  for (const int argument : {1, 2}) lua_pushvalue(lua, argument);
  lua_pushcclosure(lua, iterate, 3);
  return 1;
}

// --- gsub ---------------------------------------------------------------------------------------

constexpr int kReplacementArgument = 3;

// Builds the result of gsub() if the replacement is a string, in which %0 to %9 refer to the match.
class TemplateOutput {
 public:
  explicit TemplateOutput(lua_State* lua)
      : lua_(lua),
        out_(lua),
        template_(string_at(lua, kReplacementArgument)),
        prefix_(template_.substr(0, template_.find('%'))) {}

  void keep(std::string_view text) { out_.add(text); }
  void replace(const Matches& matches) {
    out_.add(prefix_);
    for (size_t at = prefix_.size(); at < template_.size(); ++at) {
      // A final % escapes the zero byte that follows each Lua string.
      template_[at] == '%' ? expand(matches, template_.data()[++at]) : out_.add(template_[at]);
    }
  }
  void push() { out_.push(); }

 private:
  void expand(const Matches& matches, char escaped) {
    constexpr uint64_t kNsPerReference = 10;
    const auto digit = static_cast<uint32_t>(escaped - '0');
    if (digit > 9) return out_.add(escaped);
    const Capture part = digit == 0 ? matches.whole() : matches.capture(digit - 1);
    if (part.begin == part.end) return spend(lua_, kNsPerReference);  // `out_` counts only bytes
    if (!part.is_position()) return out_.add(matches.text_of(part));
    char digits[10];
    out_.add({digits, std::to_chars(digits, std::end(digits), part.begin + 1).ptr});
  }

  lua_State* const lua_;
  StringBuilder out_;
  const std::string_view template_;
  const std::string_view prefix_;  // before the first %
};

void look_up_replacement(lua_State* lua, const Matches& matches) {
  spend_on_lookup(lua);
  push_values(lua, matches, 1);
  lua_gettable(lua, kReplacementArgument);
}

void call_replacement(lua_State* lua, const Matches& matches) {
  lua_pushvalue(lua, kReplacementArgument);
  lua_call(lua, push_match(lua, matches), 1);
}

// Builds the result of gsub() from the values that `kPushValue` computes. That may run Lua code,
// which rules out a StringBuilder.
template <void (*kPushValue)(lua_State*, const Matches&)>
class ComputedOutput {
 public:
  explicit ComputedOutput(lua_State* lua) : lua_(lua) { luaL_buffinit(lua, &out_); }

  void keep(std::string_view text) { luaL_addlstring(&out_, text.data(), text.size()); }
  void replace(const Matches& matches) {
    kPushValue(lua_, matches);
    if (lua_isstring(lua_, -1) != 0) return luaL_addvalue(&out_);
    if (lua_toboolean(lua_, -1) != 0) {
      luaL_error(lua_, "invalid replacement value (a %s)", luaL_typename(lua_, -1));
    }
    lua_pop(lua_, 1);
    keep(matches.text_of(matches.whole()));
  }
  void push() { luaL_pushresult(&out_); }

 private:
  lua_State* const lua_;
  luaL_Buffer out_;
};

template <typename Output>
int substitute(lua_State* lua, const SearchArguments& in) {
  lua_Integer count_max = luaL_optinteger(lua, 4, INT_MAX);
  if (!context_of(lua).is_legacy()) count_max = static_cast<int>(count_max);  // as Lua does
  Matches matches(lua, in.text, in.pattern, 0, Matches::kCaretAnchors);
  Output out(lua);
  int count = 0;
  uint32_t done = 0;
  for (; count < count_max && matches.next(); ++count) {
    if (done < matches.whole().begin) out.keep(matches.text_of({done, matches.whole().begin}));
    out.replace(matches);
    done = matches.whole().end;
  }
  if (count == 0) {
    lua_pushvalue(lua, 1);
  } else {
    out.keep(in.text.substr(done));
    out.push();
  }
  lua_pushinteger(lua, count);
  return 2;
}

int string_gsub(lua_State* lua) {
  const SearchArguments in(lua);
  if (lua_isstring(lua, kReplacementArgument) != 0) return substitute<TemplateOutput>(lua, in);
  if (lua_istable(lua, kReplacementArgument))
    return substitute<ComputedOutput<look_up_replacement>>(lua, in);
  if (lua_isfunction(lua, kReplacementArgument))
    return substitute<ComputedOutput<call_replacement>>(lua, in);
  return luaL_argerror(lua, kReplacementArgument, "string/function/table expected");
}

}  // namespace

void bound_string_search(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"find", string_find},     {"match", string_match},
                                     {"gmatch", string_gmatch}, {"gfind", string_gmatch},
                                     {"gsub", string_gsub},     {nullptr, nullptr}};
  luaL_register(lua, nullptr, kFunctions);
}

}  // namespace raftkv::lua
