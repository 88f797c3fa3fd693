// The library cmsgpack: converts Lua values to MessagePack (https://msgpack.org) and back. Scripts
// store the bytes in keys, so they must be the same as those of Redis: the shortest form for a
// number, an array for a table with the keys 1 to n, and nil for a value that MessagePack does not
// have or that is nested too deeply.

#include <algorithm>
#include <climits>
#include <cmath>
#include <cstring>

#include "server/lua/context.h"
#include "server/lua/string_builder.h"

namespace raftkv::lua {
namespace {

constexpr int kLevelsMax = 16;
constexpr size_t kUnpackedLevelsMax = 1000;

// --- pack ---------------------------------------------------------------------------------------

class Packer {
 public:
  explicit Packer(lua_State* lua) : lua_(lua), out_(lua) {}

  // Adds the value at the top of the stack, and leaves it there.
  void add(int level) {
    spend_on_lookup(lua_);
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        return add_string();
      case LUA_TBOOLEAN:
        return add_byte(lua_toboolean(lua_, -1) != 0 ? 0xC3 : 0xC2);
      case LUA_TNUMBER:
        return add_number(lua_tonumber(lua_, -1));
      case LUA_TTABLE: {
        if (level == kLevelsMax || !lua_checkstack(lua_, 6)) return add_byte(0xC0);
        const int pinned = pin_table_pairs(lua_);
        add_table(level);
        return lua_pop(lua_, pinned);
      }
      default:
        return add_byte(0xC0);
    }
  }
  void push() { out_.push(); }

 private:
  void add_byte(unsigned byte) { out_.add(static_cast<char>(byte)); }
  void add_big_endian(uint64_t value, size_t size) {
    for (size_t i = size; i > 0; --i) add_byte((value >> (8 * (i - 1))) & 0xFF);
  }
  // Adds a length in one, two or four bytes, after the mark for that size. If `one` is 0, the type
  // has no form with one byte.
  void add_length(size_t length, unsigned one, unsigned two, unsigned four) {
    const bool fits_one = one != 0 && length <= 0xFF;
    const bool fits_two = length <= 0xFFFF;
    add_byte(fits_one ? one : fits_two ? two : four);
    add_big_endian(length, fits_one ? 1 : fits_two ? 2 : 4);
  }

  void add_string() {
    size_t size = 0;
    const char* text = lua_tolstring(lua_, -1, &size);
    if (size < 32) {
      add_byte(0xA0 | static_cast<unsigned>(size));
    } else {
      add_length(size, 0xD9, 0xDA, 0xDB);
    }
    out_.add({text, size});
  }

  void add_number(lua_Number number) {
    constexpr lua_Number kBound = 9223372036854775808.0;
    if (std::floor(number) == number && number >= -kBound && number < kBound) {
      return add_integer(static_cast<int64_t>(number));
    }
    if (static_cast<lua_Number>(static_cast<float>(number)) == number) {
      const auto small = static_cast<float>(number);
      uint32_t bits = 0;
      std::memcpy(&bits, &small, sizeof bits);
      add_byte(0xCA);
      return add_big_endian(bits, 4);
    }
    uint64_t bits = 0;
    std::memcpy(&bits, &number, sizeof bits);
    add_byte(0xCB);
    add_big_endian(bits, 8);
  }

  void add_integer(int64_t value) {
    const auto bits = static_cast<uint64_t>(value);
    if (value >= 0) {
      if (value <= 0x7F) return add_byte(static_cast<unsigned>(value));
      const int form = value <= 0xFF ? 0 : value <= 0xFFFF ? 1 : value <= 0xFFFFFFFF ? 2 : 3;
      add_byte(0xCC + static_cast<unsigned>(form));
      return add_big_endian(bits, size_t{1} << form);
    }
    if (value >= -32) return add_byte(bits & 0xFF);
    const int form = value >= INT8_MIN ? 0 : value >= INT16_MIN ? 1 : value >= INT32_MIN ? 2 : 3;
    add_byte(0xD0 + static_cast<unsigned>(form));
    add_big_endian(bits, size_t{1} << form);
  }

  void add_table(int level) {
    size_t count = 0;
    lua_Number largest = 0;
    bool is_array = true;
    for (lua_pushnil(lua_); next_pair(lua_); lua_pop(lua_, 1)) {
      ++count;
      const lua_Number key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
      is_array = is_array && key > 0 && std::floor(key) == key;
      largest = std::max(largest, key);
    }
    if (is_array && largest == static_cast<lua_Number>(count)) return add_array(count, level);
    if (count <= 15) {
      add_byte(0x80 | static_cast<unsigned>(count));
    } else {
      add_length(count, 0, 0xDE, 0xDF);
    }
    for (lua_pushnil(lua_); next_pair(lua_); lua_pop(lua_, 1)) {
      lua_pushvalue(lua_, -2);
      add(level + 1);
      lua_pop(lua_, 1);
      add(level + 1);
    }
  }

  void add_array(size_t count, int level) {
    if (count <= 15) {
      add_byte(0x90 | static_cast<unsigned>(count));
    } else {
      add_length(count, 0, 0xDC, 0xDD);
    }
    for (size_t i = 1; i <= count; ++i) {
      lua_rawgeti(lua_, -1, static_cast<int>(i));
      add(level + 1);
      lua_pop(lua_, 1);
    }
  }

  lua_State* lua_;
  StringBuilder out_;
};

// The result has all arguments, one after the other.
int cmsgpack_pack(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count == 0) return luaL_argerror(lua, 0, "MessagePack pack needs input.");
  Packer packer(lua);
  for (int i = 1; i <= count; ++i) {
    lua_pushvalue(lua, i);
    packer.add(0);
    lua_pop(lua, 1);
  }
  packer.push();
  return 1;
}

// --- unpack -------------------------------------------------------------------------------------

constexpr char kTruncated[] = "Missing bytes in input.";
constexpr char kBadDataFormatError[] = "Bad data format in input.";

// Reads values. It must not need a destructor, because any of its functions may raise an error.
class Unpacker {
 public:
  Unpacker(lua_State* lua, std::string_view data)
      : lua_(lua), next_(data.data()), left_(data.size()) {}

  size_t left() const { return left_; }

  // Pushes values until the data ends or there are `count_max`, and returns their number.
  int push_up_to(int count_max) {
    int count = 0;
    for (; count < count_max && left_ > 0; ++count) push();
    return count;
  }

 private:
  // Pushes the next value.
  void push(size_t level = 0) {
    constexpr uint64_t kNsPerValue = 20;
    spend(lua_, kNsPerValue);
    if (level > kUnpackedLevelsMax) luaL_error(lua_, kBadDataFormatError);
    luaL_checkstack(lua_, 4, "too many values");
    const auto mark = static_cast<unsigned>(number(1));
    if (mark <= 0x7F) return lua_pushnumber(lua_, mark);
    if (mark >= 0xE0) return lua_pushnumber(lua_, static_cast<int8_t>(mark));
    if (mark <= 0x8F) return push_map(mark & 15, level);
    if (mark <= 0x9F) return push_array(mark & 15, level);
    if (mark <= 0xBF) return push_string(mark & 31);
    switch (mark) {
      case 0xC0:
        return lua_pushnil(lua_);
      case 0xC2:
      case 0xC3:
        return lua_pushboolean(lua_, mark == 0xC3);
      case 0xCA:
        return push_float();
      case 0xCB:
        return push_double();
      case 0xCC:
      case 0xCD:
      case 0xCE:
      case 0xCF:
        return lua_pushnumber(lua_, static_cast<lua_Number>(number(size_t{1} << (mark - 0xCC))));
      case 0xD0:
        return lua_pushnumber(lua_, static_cast<int8_t>(number(1)));
      case 0xD1:
        return lua_pushnumber(lua_, static_cast<int16_t>(number(2)));
      case 0xD2:
        return lua_pushnumber(lua_, static_cast<int32_t>(number(4)));
      case 0xD3:
        return lua_pushnumber(lua_, static_cast<lua_Number>(static_cast<int64_t>(number(8))));
      case 0xD9:
      case 0xDA:
      case 0xDB:
        return push_string(number(size_t{1} << (mark - 0xD9)));
      case 0xDC:
      case 0xDD:
        return push_array(number(size_t{2} << (mark - 0xDC)), level);
      case 0xDE:
      case 0xDF:
        return push_map(number(size_t{2} << (mark - 0xDE)), level);
      default:
        luaL_error(lua_, kBadDataFormatError);
    }
  }

  const char* consume_bytes(uint64_t size) {
    if (size > left_) luaL_error(lua_, kTruncated);
    const char* bytes = next_;
    next_ += size;
    left_ -= size;
    return bytes;
  }
  uint64_t number(size_t size) {
    const char* bytes = consume_bytes(size);
    uint64_t value = 0;
    for (size_t i = 0; i < size; ++i) value = value << 8 | static_cast<unsigned char>(bytes[i]);
    return value;
  }

  void push_string(uint64_t size) {
    spend_on_lookup(lua_);
    lua::push_string(lua_, {consume_bytes(size), size});
  }
  void push_float() {
    const auto bits = static_cast<uint32_t>(number(4));
    float value = 0;
    std::memcpy(&value, &bits, sizeof value);
    lua_pushnumber(lua_, value);
  }
  void push_double() {
    const uint64_t bits = number(8);
    double value = 0;
    std::memcpy(&value, &bits, sizeof value);
    lua_pushnumber(lua_, value);
  }
  void push_array(uint64_t count, size_t level) {
    lua_newtable(lua_);
    for (uint64_t i = 1; i <= count; ++i) {
      push(level + 1);
      lua_rawseti(lua_, -2, static_cast<int>(i));
    }
  }
  void push_map(uint64_t count, size_t level) {
    lua_newtable(lua_);
    for (uint64_t i = 0; i < count; ++i) {
      push(level + 1);
      push(level + 1);
      if (lua_isnil(lua_, -2) || lua_rawequal(lua_, -2, -2) == 0)
        luaL_error(lua_, kBadDataFormatError);
      spend_on_lookup(lua_);
      lua_rawset(lua_, -3);
    }
  }

  lua_State* lua_;
  const char* next_;
  size_t left_;
};

int cmsgpack_unpack(lua_State* lua) {
  return Unpacker(lua, check_string(lua, 1)).push_up_to(INT_MAX);
}

// The data from `offset` on, for a request of `count` values.
std::string_view requested_data(lua_State* lua, int offset, int count) {
  const std::string_view data = check_string(lua, 1);
  const auto size = static_cast<int>(data.size());
  const bool negative = std::min(offset, count) < 0;
  if (negative || offset > size) {
    // Both of Redis's texts end with the size of the data, although one calls it the limit.
    luaL_error(lua,
               negative ? "Invalid request to unpack with offset of %d and limit of %d."
                        : "Start offset %d greater than input length %d.",
               offset, size);
  }
  return data.substr(static_cast<size_t>(offset));
}

// The results are the offset at which to continue, or -1 at the end, and up to `count` values.
int unpack_page(lua_State* lua, int offset, int count) {
  Unpacker unpacker(lua, requested_data(lua, offset, count));
  const int results = 1 + unpacker.push_up_to(count);
  const auto resume_at = static_cast<lua_Integer>(lua_objlen(lua, 1) - unpacker.left());
  lua_pushinteger(lua, unpacker.left() > 0 ? resume_at : -1);
  lua_insert(lua, -results);
  return results;
}

int unpack_one(lua_State* lua) {
  return unpack_page(lua, luaL_optint(lua, 2, 0), 1);
}

// At the start of the data, a limit of 0 makes this the same as unpack().
int unpack_limit(lua_State* lua) {
  const int count = luaL_checkint(lua, 2);
  const int offset = luaL_optint(lua, 3, 0);
  const bool unlimited = count == 0 && (offset == 0 || context_of(lua).is_legacy());
  return unlimited ? Unpacker(lua, requested_data(lua, offset, count)).push_up_to(INT_MAX)
                   : unpack_page(lua, offset, count);
}

}  // namespace

int open_cmsgpack(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"pack", cmsgpack_pack},
                                     {"unpack", cmsgpack_unpack},
                                     {"unpack_one", unpack_one},
                                     {"unpack_limit", unpack_limit},
                                     {nullptr, nullptr}};
  lua_createtable(lua, 0, 8);
  luaL_register(lua, nullptr, kFunctions);
  constexpr const char* kMetadata[][2] = {{"_NAME", "cmsgpack"},
                                          {"_VERSION", "lua-cmsgpack 0.4.0"},
                                          {"_DESCRIPTION", "MessagePack for Lua"}};
  for (const auto& field : kMetadata) {
    lua_pushstring(lua, field[1]);
    lua_setfield(lua, -2, field[0]);
  }
  return 1;
}

}  // namespace raftkv::lua
