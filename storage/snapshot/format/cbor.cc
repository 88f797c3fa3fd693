#include "storage/snapshot/format/cbor.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>
#include <string>

#include "base/memory_ceiling.h"
#include "base/wire.h"
#include "storage/data/json/text.h"

namespace raftkv::storage {
namespace {

// A floating-point format of 16 bits.
struct HalfFormat {
  int fraction_bits;
  int bias;

  double read(uint64_t bits) const {
    const int exponent = static_cast<int>((bits & 0x7fff) >> fraction_bits);
    if (exponent == 2 * bias + 1) return NAN;  // or infinite
    const uint64_t one = uint64_t{1} << fraction_bits;
    const auto significand = static_cast<double>(bits % one + (exponent == 0 ? 0 : one));
    const double magnitude = std::ldexp(significand, std::max(exponent, 1) - bias - fraction_bits);
    return (bits & 0x8000) != 0 ? -magnitude : magnitude;
  }
  double round(double number) const {
    const int unit = std::max(std::ilogb(number), 1 - bias) - fraction_bits;
    return std::ldexp(std::nearbyint(std::ldexp(number, -unit)), unit);
  }
  double read_shortest(uint64_t bits) const {
    const double exact = read(bits);
    if (std::isnan(exact) || exact == std::trunc(exact)) return exact;
    for (int decimals = 0;; ++decimals) {
      char text[32];
      const auto written =
          std::to_chars(text, std::end(text), exact, std::chars_format::scientific, decimals);
      double shortest = 0;
      std::from_chars(text, written.ptr, shortest);
      if (round(shortest) == exact) return shortest;
    }
  }
};
constexpr HalfFormat kBinary16 = {.fraction_bits = 10, .bias = 15};
constexpr HalfFormat kBfloat16 = {.fraction_bits = 7, .bias = 127};

double shortest_of_float(uint64_t bits) {
  char text[32];
  const auto written =
      std::to_chars(text, std::end(text), std::bit_cast<float>(static_cast<uint32_t>(bits)),
                    std::chars_format::scientific);
  double shortest = 0;
  std::from_chars(text, written.ptr, shortest);
  return shortest;
}

struct TypedArray {
  enum class Element : uint8_t { kUnsigned, kSigned, kHalf, kBfloat, kFloat, kDouble };
  uint64_t tag;
  size_t bytes;  // of an element
  Element element;
};
constexpr TypedArray kTypedArrays[] = {
    {64, 1, TypedArray::Element::kUnsigned}, {69, 2, TypedArray::Element::kUnsigned},
    {70, 4, TypedArray::Element::kUnsigned}, {71, 8, TypedArray::Element::kUnsigned},
    {72, 1, TypedArray::Element::kSigned},   {77, 2, TypedArray::Element::kSigned},
    {78, 4, TypedArray::Element::kSigned},   {79, 8, TypedArray::Element::kSigned},
    {84, 2, TypedArray::Element::kHalf},     {85, 4, TypedArray::Element::kFloat},
    {86, 8, TypedArray::Element::kDouble},   {0x10000, 2, TypedArray::Element::kBfloat},
};

// Translates CBOR to JSON text. Each method returns false after an error.
class CborReader {
 public:
  using Error = data::json::ParseError;

  explicit CborReader(std::string_view bytes) : rest_(bytes), size_(bytes.size()) {}

  bool document() {
    return value(0) && (rest_.empty() || refuse("unexpected data after the value"));
  }
  const std::string& text() const { return out_; }
  const Error& error() const { return error_; }

 private:
  enum class Major : uint8_t { kUnsigned, kNegative, kBytes, kText, kArray, kMap, kTag, kSimple };
  struct Head {
    Major major = Major::kUnsigned;
    size_t width = 0;  // of an argument that follows the first byte
    uint64_t argument = 0;
  };

  bool refuse(const char* problem, Error::Kind kind = Error::Kind::kSyntax) {
    error_ = {kind, problem, size_ - rest_.size()};
    return false;
  }
  bool has_room() {
    MemoryCeiling::time_check_point();
    return out_.size() <= data::json::kTextBytesMax || refuse("", Error::Kind::kTooLarge);
  }
  bool take(uint64_t length, std::string_view& bytes) {
    if (length > rest_.size()) return refuse("truncated value");
    bytes = rest_.substr(0, length);
    rest_.remove_prefix(length);
    return true;
  }
  bool read_head(Head& head) {
    std::string_view bytes;
    if (!take(1, bytes)) return false;
    const auto first = static_cast<uint8_t>(bytes[0]);
    head = {.major = static_cast<Major>(first >> 5), .argument = first & 31U};
    if (head.argument < 24) return true;
    if (head.argument > 27) return refuse("indefinite lengths are not supported");
    head.width = size_t{1} << (head.argument - 24);
    if (!take(head.width, bytes)) return false;
    head.argument = load_big_endian(bytes);
    return true;
  }

  bool value(uint32_t depth) {
    Head head;
    if (!has_room() || !read_head(head)) return false;
    switch (head.major) {
      case Major::kUnsigned:
        return append(std::to_string(head.argument));
      case Major::kNegative:
        if (head.argument > INT64_MAX) return refuse("integer out of range");
        return append(std::to_string(-1 - static_cast<int64_t>(head.argument)));
      case Major::kText:
        return string(head);
      case Major::kArray:
      case Major::kMap:
        return container(head, depth);
      case Major::kTag:
        return typed_array(head.argument);
      case Major::kSimple:
        return simple(head);
      case Major::kBytes:
        break;
    }
    return refuse("byte strings are not valid in JSON");
  }
  bool append(std::string_view text) {
    out_ += text;
    return true;
  }
  bool number(double value) {
    if (!std::isfinite(value)) return append("null");  // as in Redis
    data::json::append_double(out_, value);
    return true;
  }
  bool string(const Head& head) {
    std::string_view bytes;
    if (head.major != Major::kText) return refuse("object key is not a string");
    if (!take(head.argument, bytes)) return false;
    return data::json::append_quoted(out_, bytes) || refuse("string is not valid UTF-8");
  }
  bool simple(const Head& head) {
    if (head.width == 2) return number(kBinary16.read(head.argument));
    if (head.width == 4) return number(std::bit_cast<float>(static_cast<uint32_t>(head.argument)));
    if (head.width == 8) return number(std::bit_cast<double>(head.argument));
    if (head.argument < 20 || head.argument > 22) return refuse("unknown CBOR simple value");
    return append(head.argument == 20 ? "false" : head.argument == 21 ? "true" : "null");
  }
  bool container(const Head& head, uint32_t depth) {
    if (depth == data::json::kDepthMax) return refuse("", Error::Kind::kTooDeep);
    const bool is_map = head.major == Major::kMap;
    out_ += is_map ? '{' : '[';
    for (uint64_t i = 0; i < head.argument; ++i) {
      if (i != 0) out_ += ',';
      if (Head name; is_map && !(read_head(name) && string(name) && append(":"))) return false;
      if (!value(depth + 1)) return false;
    }
    return append(is_map ? "}" : "]");
  }
  bool typed_array(uint64_t tag) {
    const TypedArray* const type = std::ranges::find(kTypedArrays, tag, &TypedArray::tag);
    if (type == std::end(kTypedArrays)) return refuse("unknown CBOR tag");
    Head head;
    std::string_view bytes;
    if (!read_head(head)) return false;
    if (head.major != Major::kBytes || head.argument % type->bytes != 0)
      return refuse("invalid typed array");
    if (!take(head.argument, bytes)) return false;
    out_ += '[';
    for (size_t at = 0; at < bytes.size(); at += type->bytes) {
      if (at != 0) out_ += ',';
      if (!has_room() || !element(type->element, bytes.substr(at, type->bytes))) return false;
    }
    return append("]");
  }
  bool element(TypedArray::Element type, std::string_view bytes) {
    const uint64_t bits = load_little_endian(bytes);
    switch (type) {
      case TypedArray::Element::kUnsigned:
        return append(std::to_string(bits));
      case TypedArray::Element::kSigned:
        return append(std::to_string(load_signed(bytes)));
      case TypedArray::Element::kHalf:
        return number(kBinary16.read_shortest(bits));
      case TypedArray::Element::kBfloat:
        return number(kBfloat16.read_shortest(bits));
      case TypedArray::Element::kFloat:
        return number(shortest_of_float(bits));
      case TypedArray::Element::kDouble:
        break;
    }
    return number(std::bit_cast<double>(bits));
  }

  std::string_view rest_;
  const size_t size_;
  std::string out_;
  Error error_;
};

}  // namespace

std::expected<data::json::Parsed, data::json::ParseError> parse_cbor(std::string_view bytes) {
  CborReader reader(bytes);
  if (!reader.document()) return std::unexpected(reader.error());
  return data::json::parse(reader.text());  // a map may have a name twice
}

}  // namespace raftkv::storage
