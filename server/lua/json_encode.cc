#include <array>
#include <charconv>
#include <climits>
#include <cmath>
#include <cstdint>

#include "server/lua/json.h"
#include "server/lua/string_builder.h"

namespace raftkv::lua {
namespace {

// For each byte the letter of its escape sequence, or 0 if it stands for itself.
constexpr std::array<char, 256> kEscapes = [] {
  std::array<char, 256> letters{};
  for (size_t byte = 0; byte < 0x20; ++byte) letters[byte] = 'u';
  letters[0x7F] = 'u';
  for (size_t i = 0; i < kJsonEscaped.size(); ++i) {
    letters[static_cast<unsigned char>(kJsonEscaped[i])] = kJsonEscapeLetters[i];
  }
  return letters;
}();

class JsonWriter {
 public:
  JsonWriter(lua_State* lua, const JsonSettings& settings)
      : lua_(lua), settings_(settings), out_(lua) {}

  void push_text() {
    add_value(0);
    out_.push();
  }

 private:
  // Adds the value at the top of the stack, and leaves it there.
  void add_value(int depth) {
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        return add_string(-1);
      case LUA_TNUMBER:
        return add_number(lua_tonumber(lua_, -1));
      case LUA_TBOOLEAN:
        return out_.add(lua_toboolean(lua_, -1) != 0 ? "true" : "false");
      case LUA_TTABLE:
        return add_table(depth + 1);
      case LUA_TNIL:
      case LUA_TLIGHTUSERDATA:  // cjson.null is the only one
        return out_.add("null");
      default:
        refuse(luaL_typename(lua_, -1), "type not supported");
    }
  }

  void refuse(const char* type, const char* why) {
    luaL_error(lua_, "Cannot serialise %s: %s", type, why);
  }

  void add_number(lua_Number number) {
    constexpr uint64_t kNsPerNumber = 100;
    spend(lua_, kNsPerNumber);
    if (!std::isfinite(number)) {
      if (settings_.encode_invalid_numbers == JsonSettings::kRefused) {
        return refuse("number", "must not be NaN or Inf");
      }
      if (settings_.encode_invalid_numbers == JsonSettings::kAsNull) return out_.add("null");
      if (std::isnan(number)) return out_.add("nan");
    }
    char text[32];
    const auto written =
        std::to_chars(text, std::end(text), number, std::chars_format::general, settings_.digits);
    out_.add({text, written.ptr});
  }

  void add_string(int index) {
    const std::string_view text = string_at(lua_, index);
    out_.add('"');
    size_t added = 0;
    for (size_t at = 0; at < text.size(); ++at) {
      const auto byte = static_cast<unsigned char>(text[at]);
      if (kEscapes[byte] == 0 && at - added < StringBuilder::kPieceBytes) continue;
      out_.add(text.substr(added, at - added));
      kEscapes[byte] == 0 ? out_.add(text[at]) : add_escape(byte);
      added = at + 1;
    }
    out_.add(text.substr(added));
    out_.add('"');
  }

  void add_escape(unsigned char byte) {
    constexpr char kDigits[] = "0123456789abcdef";
    const char text[] = {'\\', kEscapes[byte], '0', '0', kDigits[byte >> 4], kDigits[byte & 15]};
    out_.add({text, kEscapes[byte] == 'u' ? sizeof text : 2});
  }

  // Lua's limit for the stack bounds the recursion, whatever the setting is.
  void add_table(int depth) {
    if (depth > settings_.encode_depth_max || lua_checkstack(lua_, 3) == 0) {
      luaL_error(lua_, "Cannot serialise, excessive nesting (%d)", depth);
    }
    if (is_marked_as_array()) return add_array(static_cast<int>(lua_objlen(lua_, -1)), depth);
    const int length = array_length();
    length > 0 ? add_array(length, depth) : add_object(depth);
  }

  // The metatable may inherit the mark through __index tables. An __index function is not called,
  // because no Lua code may run while `out_` is in use.
  bool is_marked_as_array() {
    constexpr int kInheritanceMax = 100;
    if (lua_getmetatable(lua_, -1) == 0) return false;
    const int holder = lua_gettop(lua_);
    bool marked = false;
    for (int level = 0; level < kInheritanceMax && lua_istable(lua_, holder); ++level) {
      spend_on_lookup(lua_);
      lua_pushstring(lua_, kJsonArrayMark);
      lua_rawget(lua_, holder);
      marked = lua_toboolean(lua_, -1) != 0;
      if (!lua_isnil(lua_, -1)) break;
      lua_pop(lua_, 1);
      if (luaL_getmetafield(lua_, holder, "__index") == 0) break;
      lua_replace(lua_, holder);
    }
    lua_settop(lua_, holder - 1);
    return marked && !context_of(lua_).is_legacy();
  }

  // The largest key of the table at the top. Not positive if the table becomes an object.
  //
  // Redis computes this in 32 bits, and stored texts depend on its overflows: a table whose keys
  // are times in milliseconds becomes an object, although it is a sparse array.
  int array_length() {
    int largest = 0;
    uint32_t count = 0;
    for (lua_pushnil(lua_); next_pair(lua_); lua_pop(lua_, 1), ++count) {
      const lua_Number key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
      if (key < 1 || std::floor(key) != key) {
        lua_pop(lua_, 2);
        return 0;
      }
      if (key > largest) largest = key <= INT_MAX ? static_cast<int>(key) : INT_MIN;
    }
    const auto dense_max = static_cast<int>(count * static_cast<uint32_t>(settings_.sparse_ratio));
    if (settings_.sparse_ratio == 0 || largest <= dense_max || largest <= settings_.sparse_safe) {
      return largest;
    }
    if (settings_.sparse_as_object == 0) refuse("table", "excessively sparse array");
    return 0;
  }

  void add_array(int length, int depth) {
    out_.add('[');
    for (int done = 0; done < length; ++done) {
      if (done > 0) out_.add(',');
      spend_on_lookup(lua_);
      lua_rawgeti(lua_, -1, done + 1);
      add_value(depth);
      lua_pop(lua_, 1);
    }
    out_.add(']');
  }

  void add_object(int depth) {
    out_.add('{');
    bool first = true;
    for (lua_pushnil(lua_); next_pair(lua_); lua_pop(lua_, 1), first = false) {
      if (!first) out_.add(',');
      add_key();
      out_.add(':');
      add_value(depth);
    }
    out_.add('}');
  }

  void add_key() {
    if (lua_type(lua_, -2) == LUA_TSTRING) return add_string(-2);
    if (lua_type(lua_, -2) != LUA_TNUMBER) {
      return refuse(luaL_typename(lua_, -2), "table key must be a number or string");
    }
    out_.add('"');
    add_number(lua_tonumber(lua_, -2));
    out_.add('"');
  }

  lua_State* const lua_;
  const JsonSettings settings_;
  StringBuilder out_;
};

}  // namespace

void encode_json(lua_State* lua, const JsonSettings& settings) {
  lua_settop(lua, 1);
  JsonWriter(lua, settings).push_text();
}

}  // namespace raftkv::lua
