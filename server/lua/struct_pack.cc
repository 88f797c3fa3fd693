// The library `struct`, which converts between Lua values and binary records. The format strings
// are described in Redis's Lua API reference. Scripts store the bytes in keys, so they must be
// those that Redis produces on x86-64.

#include <algorithm>
#include <array>
#include <bit>
#include <cctype>
#include <charconv>
#include <cstring>

#include "server/lua/bounded.h"
#include "server/lua/context.h"
#include "server/lua/string_builder.h"

namespace raftkv::lua {
namespace {

enum class FormatKind : uint8_t {
  // Directives, which take no room in the record.
  kUnknown,
  kBlank,
  kLittleEndian,
  kBigEndian,
  kAlignment,
  // Fields that are never aligned.
  kFiller,
  kChars,
  kCountedChars,  // c0
  kZeroTerminated,
  // Numbers.
  kSigned,
  kUnsigned,
  kFloating,
};

struct FormatLetter {
  FormatKind kind = FormatKind::kUnknown;
  uint8_t width = 0;
  bool takes_width = false;  // digits may follow, which replace `width`
};

constexpr std::array<FormatLetter, 256> kFormatLetters = [] {
  using enum FormatKind;
  constexpr std::pair<uint8_t, FormatLetter> kKnown[] = {
      {' ', {kBlank}},          {'<', {kLittleEndian}},
      {'>', {kBigEndian}},      {'!', {kAlignment, 8, true}},
      {'x', {kFiller, 1}},      {'c', {kChars, 1, true}},
      {'s', {kZeroTerminated}}, {'b', {kSigned, 1}},
      {'h', {kSigned, 2}},      {'i', {kSigned, 4, true}},
      {'l', {kSigned, 8}},      {'B', {kUnsigned, 1}},
      {'H', {kUnsigned, 2}},    {'I', {kUnsigned, 4, true}},
      {'L', {kUnsigned, 8}},    {'T', {kUnsigned, 8}},
      {'f', {kFloating, 4}},    {'d', {kFloating, 8}}};
  std::array<FormatLetter, 256> letters;
  letters.fill({});
  for (const auto& [letter, meaning] : kKnown) letters[letter] = meaning;
  return letters;
}();

struct RecordField {
  bool is_number() const { return kind >= FormatKind::kSigned; }
  size_t end() const { return offset + width; }
  // A number is computed in 64 bits. Any further bytes are written as zero, and not read.
  size_t significant_bytes() const { return std::min(width, sizeof(uint64_t)); }
  // Where a number's byte is within the field. Rank 0 is the least significant.
  size_t index_of_byte(size_t rank) const { return big_endian ? width - 1 - rank : rank; }

  FormatKind kind = FormatKind::kFiller;
  size_t offset = 0;
  size_t width = 0;
  bool big_endian = false;
};

// Yields the fields of the format in argument 1, which ends at its first zero byte.
class RecordLayout {
 public:
  enum UnknownLetters : uint8_t { kRejectUnknown, kSkipAlphanumeric };

  RecordLayout(lua_State* lua, std::string_view format, size_t offset, UnknownLetters unknown)
      : lua_(lua),
        context_(context_of(lua)),
        rest_(format),
        unknown_(unknown),
        field_{.offset = offset} {}

  // Null after the last field. The width of `c0` and `s` depends on the data: it is 0 until the
  // caller sets it.
  [[gnu::always_inline]] RecordField* next() {
    constexpr uint64_t kNsPerLetter = 20;
    while (!rest_.empty() && rest_.front() != '\0') {
      if (!context_.spend_ns(kNsPerLetter)) raise_timeout(lua_);
      const auto letter = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      const FormatLetter& meaning = kFormatLetters[letter];
      const size_t width = meaning.takes_width ? take_width(meaning.width) : meaning.width;
      if (meaning.kind >= FormatKind::kFiller) return place(meaning.kind, width);
      apply_directive(letter, width);
    }
    return nullptr;
  }

  // The offset after the fields so far.
  size_t end() const { return field_.end(); }

 private:
  size_t take_width(int width) {
    if (!rest_.empty() && rest_.front() >= '0' && rest_.front() <= '9') {
      const auto [stop, error] = std::from_chars(rest_.data(), rest_.data() + rest_.size(), width);
      if (error != std::errc()) luaL_error(lua_, "integral size overflow");
      rest_.remove_prefix(static_cast<size_t>(stop - rest_.data()));
    }
    return static_cast<size_t>(width);
  }

  RecordField* place(FormatKind kind, size_t width) {
    constexpr int kNumberBytesMax = 32;
    field_.offset = field_.end();
    field_.width = width;
    field_.kind = kind == FormatKind::kChars && width == 0 ? FormatKind::kCountedChars : kind;
    if (!field_.is_number()) return &field_;
    if (width > kNumberBytesMax) {
      luaL_error(lua_, "integral size %d is larger than limit of %d", static_cast<int>(width),
                 kNumberBytesMax);
    }
    // Rounds up to a multiple of a power of 2. For widths such as 3, this yields Redis's offsets.
    const size_t mask = std::clamp<size_t>(width, 1, alignment_) - 1;
    field_.offset += ((~field_.offset & mask) + 1) & mask;
    return &field_;
  }

  void apply_directive(uint8_t letter, size_t width) {
    const FormatKind kind = kFormatLetters[letter].kind;
    const bool legacy = context_.is_legacy();
    if (kind == FormatKind::kLittleEndian || kind == FormatKind::kBigEndian ||
        (legacy && letter == '=')) {
      field_.big_endian = kind == FormatKind::kBigEndian;
    } else if (kind == FormatKind::kAlignment) {
      alignment_ = width;
      if (std::has_single_bit(width)) return;
      if (legacy) luaL_error(lua_, "alignment is not a power of 2");
      luaL_error(lua_, "alignment %d is not a power of 2", static_cast<int>(width));
    } else if (kind == FormatKind::kUnknown) {
      if (!legacy && unknown_ == kSkipAlphanumeric && std::isalnum(letter) != 0) return;
      luaL_argerror(lua_, 1, lua_pushfstring(lua_, "invalid format option '%c'", letter));
    }
  }

  lua_State* const lua_;
  Context& context_;
  std::string_view rest_;
  const UnknownLetters unknown_;
  size_t alignment_ = 1;
  RecordField field_;
};

// --- pack ---------------------------------------------------------------------------------------

uint64_t bits_of_number(const RecordField& field, lua_Number number) {
  if (field.kind == FormatKind::kFloating) {
    return field.width == sizeof(float) ? std::bit_cast<uint32_t>(static_cast<float>(number))
                                        : std::bit_cast<uint64_t>(number);
  }
  if (number >= 0x1p64) return 0;
  return number >= 0 ? static_cast<uint64_t>(number) : static_cast<uint64_t>(to_integer(number));
}

void write_number(StringBuilder& out, const RecordField& field, lua_Number number) {
  const size_t added = field.end() - out.view().size();  // includes the gap before the field
  char* bytes = std::fill_n(out.extend(added), added, '\0') - field.width;
  uint64_t bits = bits_of_number(field, number);
  for (size_t rank = 0; rank < field.width && bits != 0; ++rank, bits >>= 8) {
    bytes[field.index_of_byte(rank)] = static_cast<char>(bits);
  }
}

void write_string(lua_State* lua, StringBuilder& out, RecordField& field, int argument) {
  const std::string_view text = check_string(lua, argument);
  if (field.width > text.size()) {
    // Redis blames the argument after the string.
    luaL_argerror(lua, context_of(lua).is_legacy() ? argument : argument + 1, "string too short");
  }
  if (field.kind == FormatKind::kCountedChars) field.width = text.size();
  if (field.kind == FormatKind::kZeroTerminated) field.width = text.size() + 1;
  out.add({text.data(), field.width});  // Lua puts a zero byte after each string
}

int struct_pack(lua_State* lua) {
  RecordLayout layout(lua, check_string(lua, 1), 0, RecordLayout::kRejectUnknown);
  lua_pushnil(lua);  // Redis reports a missing value as "got nil", not "got no value"
  StringBuilder out(lua);
  for (int argument = 2; RecordField* field = layout.next();) {
    if (field->is_number()) {
      convert_numeric_string(lua, argument);
      write_number(out, *field, luaL_checknumber(lua, argument++));
    } else if (field->kind == FormatKind::kFiller) {
      out.add('\0');
    } else {
      write_string(lua, out, *field, argument++);
    }
  }
  out.push();
  return 1;
}

// --- unpack -------------------------------------------------------------------------------------

lua_Number number_in(const RecordField& field, std::string_view bytes) {
  uint64_t bits = 0;
  for (size_t rank = field.significant_bytes(); rank-- > 0;) {
    bits = bits << 8 | static_cast<uint8_t>(bytes[field.index_of_byte(rank)]);
  }
  if (field.kind == FormatKind::kFloating) {
    return field.width == sizeof(float) ? std::bit_cast<float>(static_cast<uint32_t>(bits))
                                        : std::bit_cast<double>(bits);
  }
  if (field.kind == FormatKind::kUnsigned || bits == 0) return static_cast<lua_Number>(bits);
  const size_t unused = 64 - 8 * field.significant_bytes();
  return static_cast<lua_Number>(static_cast<int64_t>(bits << unused) >> unused);
}

// Pushes the values of fields from the record in argument 2.
class RecordReader {
 public:
  explicit RecordReader(lua_State* lua) : lua_(lua), data_(check_string(lua, 2)) {}

  // The offset that argument 3 selects, which counts from 1.
  size_t start(std::string_view format) const {
    const lua_Integer position = luaL_optinteger(lua_, 3, 1);
    const bool legacy = context_of(lua_).is_legacy();
    luaL_argcheck(lua_, legacy ? position > 0 : position != 0, 3, "offset must be 1 or greater");
    const size_t offset = static_cast<size_t>(position) - 1;
    if (legacy) return std::min(offset, data_.size());
    require_data(offset <= data_.size() || *format.data() == '\0');
    return offset;
  }

  void read(RecordField& field) {
    if (field.kind == FormatKind::kCountedChars) field.width = pop_length();
    if (field.kind == FormatKind::kZeroTerminated) field.width = terminated_width(field.offset);
    require_data(field.end() <= data_.size());
    luaL_checkstack(lua_, 2, "too many results");
    if (field.kind == FormatKind::kFiller) return;
    ++values_;
    std::string_view bytes(data_.data() + field.offset, field.width);
    if (field.is_number()) return lua_pushnumber(lua_, number_in(field, bytes));
    if (field.kind == FormatKind::kZeroTerminated) bytes.remove_suffix(1);
    spend_on_lookup(lua_);
    push_string(lua_, bytes);
  }

  int values() const { return values_; }

 private:
  void require_data(bool present) const {
    luaL_argcheck(lua_, present, 2, "data string too short");
  }

  // The value before `c0` is its length, and is not returned to the script.
  size_t pop_length() {
    if (values_-- == 0 || lua_isnumber(lua_, -1) == 0)
      luaL_error(lua_, "format 'c0' needs a previous size");
    const lua_Number length = lua_tonumber(lua_, -1);
    lua_pop(lua_, 1);
    require_data(length >= 0 && length <= kMemoryBytesMax);
    return static_cast<size_t>(length);
  }

  size_t terminated_width(size_t offset) const {
    const size_t zero = data_.find('\0', offset);
    if (zero == data_.npos) luaL_error(lua_, "unfinished string in data");
    return zero + 1 - offset;
  }

  lua_State* const lua_;
  const std::string_view data_;
  int values_ = 0;
};

// The last result is the position after the record.
int struct_unpack(lua_State* lua) {
  const std::string_view format = check_string(lua, 1);
  RecordReader reader(lua);
  RecordLayout layout(lua, format, reader.start(format), RecordLayout::kRejectUnknown);
  while (RecordField* field = layout.next()) reader.read(*field);
  lua_pushinteger(lua, static_cast<lua_Integer>(layout.end() + 1));
  return reader.values() + 1;
}

int struct_size(lua_State* lua) {
  RecordLayout layout(lua, check_string(lua, 1), 0, RecordLayout::kSkipAlphanumeric);
  while (const RecordField* field = layout.next()) {
    luaL_argcheck(lua, field->kind != FormatKind::kCountedChars, 1,
                  "option 'c0' has no fixed size");
    luaL_argcheck(lua, field->kind != FormatKind::kZeroTerminated, 1,
                  "option 's' has no fixed size");
  }
  lua_pushinteger(lua, static_cast<lua_Integer>(layout.end()));
  return 1;
}

}  // namespace

int open_struct(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}, {nullptr, nullptr}};
  lua_createtable(lua, 0, 3);
  luaL_register(lua, nullptr, kFunctions);
  return 1;
}

}  // namespace raftkv::lua
