// The library struct: packs numbers and strings into the bytes of a C structure, and unpacks them.
// A format consists of letters, some of which may be followed by a size n:
//   > < =  byte order: big-endian, little-endian, this machine's
//   !n     align to n bytes at most
//   x      a byte of padding            s   a string with a zero byte at its end
//   b B h H l L T i In  integers        cn  a string of n bytes. c0: pack() adds the whole string,
//   f d    floating point                   unpack() takes the number before it as the length
// Capital letters are unsigned.

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <cstring>

#include "server/lua/context.h"
#include "server/lua/string_builder.h"

namespace raftkv::lua {
namespace {

constexpr int kIntegerBytesMax = 32;

struct Format {
  const char* next;
  bool big_endian = false;
  int align_max = 1;

  bool done() const { return *next == '\0'; }
};

int read_number(lua_State* lua, Format& format, int otherwise) {
  if (std::isdigit(static_cast<unsigned char>(*format.next)) == 0) return otherwise;
  int64_t value = 0;
  while (std::isdigit(static_cast<unsigned char>(*format.next)) != 0) {
    value = value * 10 + (*format.next++ - '0');
    if (value > INT32_MAX) luaL_error(lua, "integral size overflow");
  }
  return static_cast<int>(value);
}

// A letter of the format. The size is 0 if it is not fixed, or if the letter is no value.
struct FormatItem {
  char letter = 0;
  size_t size = 0;
};

size_t integer_size(lua_State* lua, Format& format, char letter) {
  switch (letter) {
    case 'b':
    case 'B':
      return 1;
    case 'h':
    case 'H':
      return sizeof(short);
    case 'l':
    case 'L':
      return sizeof(long);
    case 'T':
      return sizeof(size_t);
    default: {
      const int size = read_number(lua, format, sizeof(int));
      if (size > kIntegerBytesMax) {
        luaL_error(lua, "integral size %d is larger than limit of %d", size, kIntegerBytesMax);
      }
      return static_cast<size_t>(size);
    }
  }
}

FormatItem read_item(lua_State* lua, Format& format) {
  constexpr uint64_t kNsPerItem = 20;
  spend(lua, kNsPerItem);
  const char letter = *format.next++;
  switch (letter) {
    case 'b':
    case 'B':
    case 'h':
    case 'H':
    case 'l':
    case 'L':
    case 'T':
    case 'i':
    case 'I':
      return {letter, integer_size(lua, format, letter)};
    case 'f':
      return {letter, sizeof(float)};
    case 'd':
      return {letter, sizeof(double)};
    case 'x':
      return {letter, 1};
    case 'c':
      return {letter, static_cast<size_t>(read_number(lua, format, 1))};
    case 's':
      return {letter, 0};
    case ' ':
      return {letter, 0};
    case '<':
    case '=':
      format.big_endian = false;
      return {letter, 0};
    case '>':
      format.big_endian = true;
      return {letter, 0};
    case '!': {
      constexpr int kNatural = alignof(std::max_align_t) / 2;
      const int align = read_number(lua, format, kNatural);
      if (align <= 0 || (align & (align - 1)) != 0) {
        luaL_error(lua, "alignment is not a power of 2");
      }
      format.align_max = align;
      return {letter, 0};
    }
    default:
      luaL_argerror(lua, 1, lua_pushfstring(lua, "invalid format option '%c'", letter));
      return {};
  }
}

size_t padding(const Format& format, const FormatItem& item, size_t at) {
  if (item.size == 0 || item.letter == 'c' || item.letter == 'x') return 0;
  const size_t align = std::min(item.size, static_cast<size_t>(format.align_max));
  return align <= 1 ? 0 : (align - (at & (align - 1))) & (align - 1);
}

bool is_integer(char letter) {
  return std::strchr("bBhHlLTiI", letter) != nullptr;
}

// --- pack

// Converts a Lua number to uint64_t as Redis does on x86: 2^64 or more becomes 0.
uint64_t to_unsigned(lua_Number number) {
  constexpr uint64_t kHighBit = uint64_t{1} << 63;
  constexpr auto kHigh = static_cast<lua_Number>(kHighBit);
  return number >= kHigh ? static_cast<uint64_t>(to_integer(number - kHigh)) ^ kHighBit
                         : static_cast<uint64_t>(to_integer(number));
}

void add_integer(StringBuilder& out, lua_Number number, size_t size, bool big_endian) {
  const uint64_t value = to_unsigned(number);
  char bytes[kIntegerBytesMax];
  for (size_t i = 0; i < size; ++i) {
    const char byte = i < sizeof value ? static_cast<char>(value >> (8 * i)) : '\0';
    bytes[big_endian ? size - 1 - i : i] = byte;
  }
  out.add({bytes, size});
}

template <typename Float>
void add_float(StringBuilder& out, lua_Number number, bool big_endian) {
  const auto value = static_cast<Float>(number);
  char bytes[sizeof value];
  std::memcpy(bytes, &value, sizeof value);
  if (big_endian) std::reverse(bytes, bytes + sizeof value);
  out.add({bytes, sizeof value});
}

void add_string(lua_State* lua, StringBuilder& out, const FormatItem& item, int argument) {
  size_t length = 0;
  const char* text = luaL_checklstring(lua, argument, &length);
  const size_t size = item.size == 0 ? length : item.size;
  luaL_argcheck(lua, length >= size, argument, "string too short");
  out.add({text, size});
  if (item.letter == 's') out.add('\0');
}

int struct_pack(lua_State* lua) {
  Format format{.next = luaL_checkstring(lua, 1)};
  int argument = 2;
  lua_pushnil(lua);  // as in Redis, the error for a missing argument calls it nil
  StringBuilder out(lua);
  while (!format.done()) {
    const FormatItem item = read_item(lua, format);
    for (size_t i = padding(format, item, out.view().size()); i > 0; --i) out.add('\0');
    if (item.letter == 'x') {
      out.add('\0');
    } else if (item.letter == 'c' || item.letter == 's') {
      add_string(lua, out, item, argument++);
    } else if (item.letter == 'f') {
      add_float<float>(out, luaL_checknumber(lua, argument++), format.big_endian);
    } else if (item.letter == 'd') {
      add_float<double>(out, luaL_checknumber(lua, argument++), format.big_endian);
    } else if (is_integer(item.letter)) {
      add_integer(out, luaL_checknumber(lua, argument++), item.size, format.big_endian);
    }
  }
  out.push();
  return 1;
}

// --- unpack

lua_Number integer_at(const char* bytes, const FormatItem& item, bool big_endian) {
  uint64_t value = 0;
  const size_t size = std::min(item.size, sizeof value);
  for (size_t i = 0; i < size; ++i) {
    const char byte = bytes[big_endian ? item.size - 1 - i : i];
    value |= static_cast<uint64_t>(static_cast<unsigned char>(byte)) << (8 * i);
  }
  if (std::isupper(static_cast<unsigned char>(item.letter)) != 0) {
    return static_cast<lua_Number>(value);
  }
  const unsigned spare = size == 0 ? 0 : static_cast<unsigned>(64 - 8 * size);
  return static_cast<lua_Number>(static_cast<int64_t>(value << spare) >> spare);
}

template <typename Float>
lua_Number float_at(const char* bytes, bool big_endian) {
  char copy[sizeof(Float)];
  std::memcpy(copy, bytes, sizeof copy);
  if (big_endian) std::reverse(copy, copy + sizeof copy);
  Float value;
  std::memcpy(&value, copy, sizeof copy);
  return static_cast<lua_Number>(value);
}

int struct_unpack(lua_State* lua) {
  Format format{.next = luaL_checkstring(lua, 1)};
  size_t length = 0;
  const char* data = luaL_checklstring(lua, 2, &length);
  const lua_Number from = luaL_optnumber(lua, 3, 1);
  luaL_argcheck(lua, from >= 1, 3, "offset must be 1 or greater");
  size_t at = from > static_cast<lua_Number>(length) ? length : static_cast<size_t>(from) - 1;
  lua_settop(lua, 2);
  while (!format.done()) {
    FormatItem item = read_item(lua, format);
    at += padding(format, item, at);
    luaL_argcheck(lua, at <= length && item.size <= length - at, 2, "data string too short");
    luaL_checkstack(lua, 2, "too many results");
    spend_on_lookup(lua);
    if (item.letter == 'c') {
      if (item.size == 0) {  // the number before it is the length, and no result itself
        if (lua_gettop(lua) == 2 || !lua_isnumber(lua, -1)) {
          return luaL_error(lua, "format 'c0' needs a previous size");
        }
        const lua_Number size = lua_tonumber(lua, -1);
        lua_pop(lua, 1);
        luaL_argcheck(lua, size >= 0 && size <= static_cast<lua_Number>(length - at), 2,
                      "data string too short");
        item.size = static_cast<size_t>(size);
      }
      push_string(lua, {data + at, item.size});
    } else if (item.letter == 's') {
      const void* end = std::memchr(data + at, '\0', length - at);
      if (end == nullptr) return luaL_error(lua, "unfinished string in data");
      const auto size = static_cast<size_t>(static_cast<const char*>(end) - (data + at));
      push_string(lua, {data + at, size});
      at += size + 1;
    } else if (item.letter == 'f') {
      lua_pushnumber(lua, float_at<float>(data + at, format.big_endian));
    } else if (item.letter == 'd') {
      lua_pushnumber(lua, float_at<double>(data + at, format.big_endian));
    } else if (is_integer(item.letter)) {
      lua_pushnumber(lua, integer_at(data + at, item, format.big_endian));
    }
    at += item.size;
  }
  lua_pushnumber(lua, static_cast<lua_Number>(at + 1));
  return lua_gettop(lua) - 2;
}

int size(lua_State* lua) {
  Format format{.next = luaL_checkstring(lua, 1)};
  size_t at = 0;
  while (!format.done()) {
    const FormatItem item = read_item(lua, format);
    at += padding(format, item, at);
    if (item.letter == 's') luaL_argerror(lua, 1, "option 's' has no fixed size");
    if (item.letter == 'c' && item.size == 0)
      luaL_argerror(lua, 1, "option 'c0' has no fixed size");
    at += item.size;
  }
  lua_pushnumber(lua, static_cast<lua_Number>(at));
  return 1;
}

}  // namespace

int open_struct(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", size}, {nullptr, nullptr}};
  lua_createtable(lua, 0, 3);
  luaL_register(lua, nullptr, kFunctions);
  return 1;
}

}  // namespace raftkv::lua
