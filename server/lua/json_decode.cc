#include <cctype>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <cstring>

#include "server/lua/json.h"
#include "server/lua/string_builder.h"

namespace raftkv::lua {
namespace {

// The text ends at its first zero byte; Lua puts one after each string. This class must not need a
// destructor, because any of its functions may raise an error.
class JsonReader {
 public:
  JsonReader(lua_State* lua, const char* text, const JsonSettings& settings)
      : lua_(lua), text_(text), next_(text), settings_(settings) {}

  void push_document() {
    if (settings_.mark_arrays != 0) push_array_metatable();
    push_value(read_token("value"), 0);
    expect(kEnd, "the end");
  }

 private:
  // clang-format off
  enum Token : uint8_t { kObject, kObjectEnd, kArray, kArrayEnd, kColon, kComma, kEnd,
                         kString, kNumber, kBoolean, kNull };
  static constexpr const char* kTokenNames[] = {
      "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COLON", "T_COMMA", "T_END",
      "T_STRING", "T_NUMBER", "T_BOOLEAN", "T_NULL"};
  // clang-format on

  // --- values

  // The arrays of a document share a read-only metatable. It is not kept for the next document,
  // because table.insert() could still leave values in it for another script.
  void push_array_metatable() {
    lua_newtable(lua_);
    array_metatable_ = lua_gettop(lua_);
    lua_createtable(lua_, 0, 1);
    lua_pushboolean(lua_, 1);
    lua_setfield(lua_, -2, kJsonArrayMark);
    make_view_metatable(lua_);
    lua_setmetatable(lua_, array_metatable_);
  }

  // Completes the value that begins with `token`.
  void push_value(Token token, int depth) {
    if (token >= kString) return;
    if (token != kObject && token != kArray) return fail_unexpected_token(token);
    const int slots = token == kObject ? 3 : 2;  // the table, perhaps a key, and a value
    if (++depth > settings_.decode_depth_max || lua_checkstack(lua_, slots) == 0) {
      luaL_error(lua_, "Found too many nested data structures (%d) at character %d", depth,
                 static_cast<int>(next_ - text_));
    }
    lua_newtable(lua_);
    token == kObject ? fill_object(depth) : fill_array(depth);
  }

  void fill_object(int depth) {
    constexpr char kKey[] = "object key string";
    Token token = read_token(kKey);
    if (token == kObjectEnd) return;
    for (;; token = read_token(kKey)) {
      if (token != kString) fail_unexpected_token(token);
      expect(kColon, "colon");
      push_value(read_token("value"), depth);
      lua_rawset(lua_, -3);
      if (ends_with(kObjectEnd, "comma or object end")) return;
    }
  }

  void fill_array(int depth) {
    if (array_metatable_ != 0) {
      lua_pushvalue(lua_, array_metatable_);
      lua_setmetatable(lua_, -2);
    }
    Token token = read_token("value");
    if (token == kArrayEnd) return;
    for (int position = 1;; token = read_token("value")) {
      push_value(token, depth);
      lua_rawseti(lua_, -2, position++);
      if (ends_with(kArrayEnd, "comma or array end")) return;
    }
  }

  void expect(Token wanted, const char* expected) {
    if (const Token token = read_token(expected); token != wanted) fail_unexpected_token(token);
  }
  bool ends_with(Token end, const char* expected) {
    const Token token = read_token(expected);
    if (token != end && token != kComma) fail_unexpected_token(token);
    return token == end;
  }

  void fail_unexpected_token(Token token) { fail(kTokenNames[token], token_); }
  void fail(const char* found, const char* at) {
    luaL_error(lua_, "Expected %s but found %s at character %d", expected_, found,
               static_cast<int>(at - text_) + 1);
  }

  // --- tokens

  // Pushes the value of the token, if it has one. `expected` is for errors.
  Token read_token(const char* expected) {
    constexpr uint64_t kNsPerToken = 30;
    spend(lua_, kNsPerToken);
    expected_ = expected;
    while (*next_ == ' ' || *next_ == '\t' || *next_ == '\n' || *next_ == '\r') ++next_;
    token_ = next_;
    if (*next_ == '\0') return kEnd;
    constexpr std::string_view kMarks = "{}[]:,";  // in the order of Token
    if (const size_t mark = kMarks.find(*next_); mark != kMarks.npos) {
      ++next_;
      return static_cast<Token>(mark);
    }
    if (consume_if_next("\"")) {
      push_text();
      return kString;
    }
    if (consume_if_next("true") || consume_if_next("false")) {
      lua_pushboolean(lua_, *token_ == 't');
      return kBoolean;
    }
    if (consume_if_next("null")) {
      lua_pushlightuserdata(lua_, nullptr);
      return kNull;
    }
    push_number();
    return kNumber;
  }

  bool consume_if_next(std::string_view word) {
    if (std::strncmp(next_, word.data(), word.size()) != 0) return false;
    next_ += word.size();
    return true;
  }

  static bool is_digit(char c) { return c >= '0' && c <= '9'; }

  // strtod() accepts more than JSON does. The excess is recognized by the result and the first
  // characters, and is allowed only with `decode_invalid_numbers`.
  void push_number() {
    char* end = nullptr;
    const double value = std::strtod(next_, &end);
    const char* head = *next_ == '-' ? next_ + 1 : next_;
    const bool is_word = !std::isfinite(value) && std::isalpha(static_cast<uint8_t>(head[0])) != 0;
    const bool has_radix_prefix =
        head[0] == '0' && (is_digit(head[1]) || head[1] == 'x' || head[1] == 'X');
    const bool lenient = settings_.decode_invalid_numbers != 0;
    const bool is_token =
        *next_ == '-' || is_digit(*next_) || (lenient && (is_word || *next_ == '+'));
    if (!is_token) fail("invalid token", next_);
    if (end == next_ || (!lenient && (is_word || has_radix_prefix))) fail("invalid number", next_);
    lua_pushnumber(lua_, value);
    next_ = end;
  }

  // --- strings

  std::string_view read_unescaped_run() {
    const std::string_view plain(next_, std::strcspn(next_, "\"\\"));
    next_ += plain.size();
    return plain;
  }

  void push_text() {
    spend_on_lookup(lua_);
    std::string_view plain = read_unescaped_run();
    if (consume_if_next("\"")) return push_string(lua_, plain);
    for (StringBuilder out(lua_);; plain = read_unescaped_run()) {
      out.add(plain);
      if (consume_if_next("\"")) return out.push();
      if (*next_ == '\0') fail("unexpected end of string", next_);
      add_escape(out);
    }
  }

  void add_escape(StringBuilder& out) {
    if (next_[1] == 'u') return add_utf8(out, read_escaped_code_point());
    const size_t letter = kJsonEscapeLetters.find(next_[1]);
    if (letter == std::string_view::npos) return fail("invalid escape code", next_);
    out.add(kJsonEscaped[letter]);
    next_ += 2;
  }

  // Takes \uXXXX, a unit of UTF-16.
  bool read_utf16_unit(uint32_t& unit) {
    if (!consume_if_next("\\u") || strnlen(next_, 4) != 4) return false;
    next_ += 4;
    return std::from_chars(next_ - 4, next_, unit, 16).ptr == next_;
  }

  uint32_t read_escaped_code_point() {
    const char* begin = next_;
    uint32_t first = 0;
    uint32_t second = 0;
    const bool has_first = read_utf16_unit(first);
    if (has_first && (first & 0xF800) != 0xD800) return first;
    if (!has_first || first >= 0xDC00 || !read_utf16_unit(second) || (second & 0xFC00) != 0xDC00) {
      fail("invalid unicode escape code", begin);
    }
    return 0x10000 + ((first & 0x3FF) << 10 | (second & 0x3FF));
  }

  static void add_utf8(StringBuilder& out, uint32_t code) {
    constexpr uint32_t kLeads[] = {0, 0xC0, 0xE0, 0xF0};
    int more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    out.add(static_cast<char>(kLeads[more] | code >> (6 * more)));
    while (more-- > 0) out.add(static_cast<char>(0x80 | (code >> (6 * more) & 0x3F)));
  }

  lua_State* lua_;
  const char* const text_;
  const char* next_;
  const char* token_ = nullptr;  // where the last token begins
  const char* expected_ = "";    // what was expected there
  int array_metatable_ = 0;      // its stack index, or 0
  const JsonSettings settings_;
};

}  // namespace

void decode_json(lua_State* lua, const JsonSettings& settings) {
  size_t size = 0;
  const char* text = luaL_checklstring(lua, 1, &size);
  if (size >= 2 && (text[0] == '\0' || text[1] == '\0')) {
    luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
  }
  JsonReader(lua, text, settings).push_document();
}

}  // namespace raftkv::lua
