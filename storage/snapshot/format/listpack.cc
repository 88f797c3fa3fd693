#include "storage/snapshot/format/listpack.h"

#include <charconv>
#include <cstdint>
#include <iterator>
#include <limits>
#include <optional>

#include "base/check.h"
#include "base/wire.h"
#include "storage/data/entry.h"

namespace raftkv::storage {
namespace {

constexpr size_t kListpackHeaderBytes = 6;
constexpr size_t kCountUnknown = 0xffff;
constexpr auto kEnd = static_cast<char>(0xff);

// The forms of an element, by its first byte.
constexpr uint8_t kInteger13 = 0xc0;  // 110xxxxx and a byte
constexpr uint8_t kString6 = 0x80;    // 10xxxxxx
constexpr uint8_t kString12 = 0xe0;   // 1110xxxx and a byte
constexpr uint8_t kString32 = 0xf0;   // and four bytes
constexpr uint8_t kInteger16 = 0xf1;
constexpr uint8_t kInteger24 = 0xf2;
constexpr uint8_t kInteger32 = 0xf3;
constexpr uint8_t kInteger64 = 0xf4;

template <size_t kBits>
constexpr bool fits(int64_t value) {
  return value >= -(int64_t{1} << (kBits - 1)) && value < int64_t{1} << (kBits - 1);
}

// Whether a hexadecimal ID begins with digits is unpredictable, which makes parsing it slow. But
// its last eight bytes are hardly ever all in the range of the digits.
bool may_be_integer(std::string_view text) {
  if (text.size() <= sizeof(uint64_t)) return !text.empty() && text.front() <= '9';
  const auto last = load_fixed<uint64_t>(text.data() + text.size() - sizeof(uint64_t));
  return (last & 0xf0f0'f0f0'f0f0'f0f0) == 0x3030'3030'3030'3030;
}

void append_integer_element(std::string& out, int64_t value) {
  const auto bits = static_cast<uint64_t>(value);
  const auto with_form = [&](uint8_t form, size_t bytes) {
    out.push_back(static_cast<char>(form));
    put_little_endian(out, bits, bytes);
  };
  if (value >= 0 && value < 0x80) {
    out.push_back(static_cast<char>(value));
  } else if (fits<13>(value)) {
    out.push_back(static_cast<char>(kInteger13 | (bits >> 8 & 0x1f)));
    out.push_back(static_cast<char>(bits));
  } else if (fits<16>(value)) {
    with_form(kInteger16, 2);
  } else if (fits<24>(value)) {
    with_form(kInteger24, 3);
  } else if (fits<32>(value)) {
    with_form(kInteger32, 4);
  } else {
    with_form(kInteger64, 8);
  }
}

void append_string(std::string& out, std::string_view text) {
  if (text.size() < 1 << 6) {
    out.push_back(static_cast<char>(kString6 | text.size()));
  } else if (text.size() < 1 << 12) {
    out.push_back(static_cast<char>(kString12 | text.size() >> 8));
    out.push_back(static_cast<char>(text.size()));
  } else {
    out.push_back(static_cast<char>(kString32));
    put_little_endian(out, text.size(), 4);
  }
  out.append(text);
}

// Returns the size of the trailing length ("backlen") of an element with `size` bytes. Redis 7's
// limits for two and more bytes are one too low, so a backlen at such a limit begins with a
// needless zero.
size_t backward_length_bytes(size_t size) {
  if (size <= 127) return 1;
  if (size < 16383) return 2;
  if (size < 2097151) return 3;
  return size < 268435455 ? 4 : 5;
}

// Appends an element's trailing length ("backlen"): seven bits a byte, the highest first. All but
// the first byte have the high bit set.
void append_backward_length(std::string& out, size_t size) {
  if (backward_length_bytes(size) == 1) return out.push_back(static_cast<char>(size));
  for (size_t i = backward_length_bytes(size); i-- > 0;) {
    const bool first = i + 1 == backward_length_bytes(size);
    out.push_back(static_cast<char>((size >> (7 * i) & 0x7f) | (first ? 0 : 0x80)));
  }
}

// --- reading -----------------------------------------------------------------------------------

struct Element {
  size_t size = 0;  // without the trailing length ("backlen"); 0 if the element is damaged
  bool is_integer = false;
  int64_t integer = 0;
  std::string_view text;
};

Element integer_element(std::string_view bytes, size_t size) {
  if (bytes.size() <= size) return {};
  return Element{1 + size, true, load_signed(bytes.substr(1, size)), {}};
}

Element string_element(std::string_view bytes, size_t header, size_t length) {
  if (bytes.size() < header || bytes.size() - header < length) return {};
  return Element{header + length, false, 0, bytes.substr(header, length)};
}

// Returns `size`, that of the first element in `bytes`, plus its trailing length. Accepts both
// Redis 7's form and that of Redis 8 and Valkey 9, which omit the needless zero at a size limit.
size_t size_with_length(std::string_view bytes, size_t size) {
  const size_t length_bytes = backward_length_bytes(size);
  const bool at_limit = size >> 7 * (length_bytes - 1) == 0;
  return size + length_bytes - (at_limit && size < bytes.size() && bytes[size] != 0 ? 1 : 0);
}

Element first_element(std::string_view bytes) {
  const auto first = static_cast<uint8_t>(bytes.front());
  const auto second = static_cast<uint8_t>(bytes.size() > 1 ? bytes[1] : 0);
  if (first < 0x80) return Element{1, true, first, {}};
  if ((first & 0xc0) == kString6) return string_element(bytes, 1, first & 0x3f);
  if ((first & 0xe0) == kInteger13) {
    const int value = (first & 0x1f) << 8 | second;
    return Element{2, true, value < 1 << 12 ? value : value - (1 << 13), {}};
  }
  if ((first & 0xf0) == kString12) {
    return string_element(bytes, 2, static_cast<size_t>(first & 0x0f) << 8 | second);
  }
  switch (first) {
    case kString32: {
      if (bytes.size() < 1 + sizeof(uint32_t)) return {};
      const auto length = load_fixed<uint32_t>(bytes.data() + 1);
      return string_element(bytes, 1 + sizeof(length), length);
    }
    case kInteger16:
      return integer_element(bytes, 2);
    case kInteger24:
      return integer_element(bytes, 3);
    case kInteger32:
      return integer_element(bytes, 4);
    case kInteger64:
      return integer_element(bytes, 8);
    default:
      return {};
  }
}

}  // namespace

std::optional<std::string> with_short_backlens(std::string_view listpack) {
  constexpr size_t kFirstLimit = 16'383;
  if (listpack.size() <= kFirstLimit) return std::nullopt;
  std::string result;
  size_t copied = 0;
  for (size_t at = kListpackHeaderBytes; at + 1 < listpack.size();) {
    const std::string_view rest = listpack.substr(at);
    const size_t size = first_element(rest).size;
    if (size == 0 || size + 1 >= rest.size()) return std::nullopt;
    if (rest[size] == 0) {  // the needless zero
      result += listpack.substr(copied, at + size - copied);
      result += '\x7f';  // the next seven bits, which now come first
      copied = at + size + 2;
    }
    at += size_with_length(rest, size);
  }
  if (copied == 0) return std::nullopt;
  result += listpack.substr(copied);
  store_fixed(result.data(), static_cast<uint32_t>(result.size()));
  return result;
}

ListpackWriter::ListpackWriter() {
  constexpr size_t kTypicalBytes = 1000;  // avoids most reallocations
  bytes_.reserve(kTypicalBytes);
  bytes_.resize(kListpackHeaderBytes);
}

[[gnu::flatten]] void ListpackWriter::append(std::string_view text) {
  if (may_be_integer(text)) {
    if (const auto integer = data::canonical_integer(text)) return append_integer(*integer);
  }
  const size_t begin = bytes_.size();
  append_string(bytes_, text);
  append_backward_length(bytes_, bytes_.size() - begin);
  ++count_;
}

void ListpackWriter::append_integer(int64_t value) {
  const size_t begin = bytes_.size();
  append_integer_element(bytes_, value);
  append_backward_length(bytes_, bytes_.size() - begin);
  ++count_;
}

std::string ListpackWriter::finish() {
  bytes_.push_back(kEnd);
  RAFTKV_CHECK(bytes_.size() <= std::numeric_limits<uint32_t>::max(),
               "a listpack's size exceeds 32 bits");
  const auto size = static_cast<uint32_t>(bytes_.size());
  const auto count = static_cast<uint16_t>(std::min(count_, kCountUnknown));
  store_fixed(bytes_.data(), size);
  store_fixed(bytes_.data() + sizeof(size), count);
  return std::move(bytes_);
}

void ListpackWriter::set_first(std::string& listpack, uint8_t number) {
  // A listpack encodes a number below 128 as that one byte, so it can be overwritten in place.
  listpack[kListpackHeaderBytes] = static_cast<char>(number);
}

ListpackReader::ListpackReader(std::string_view bytes) {
  damaged_ = bytes.size() <= kListpackHeaderBytes || bytes.back() != kEnd;
  if (damaged_) return;
  const auto size = load_fixed<uint32_t>(bytes.data());
  damaged_ = size != bytes.size();
  count_in_header_ = load_fixed<uint16_t>(bytes.data() + sizeof(size));
  if (!damaged_) rest_ = bytes.substr(kListpackHeaderBytes, size - kListpackHeaderBytes - 1);
}

bool ListpackReader::consume(size_t size) {
  const size_t all = size_with_length(rest_, size);
  if (size == 0 || all > rest_.size()) {
    damaged_ = true;
    rest_ = {};
    return false;
  }
  rest_.remove_prefix(all);
  ++count_;
  return true;
}

[[gnu::flatten]] bool ListpackReader::next(std::string_view& element) {
  if (rest_.empty()) return false;
  const Element found = first_element(rest_);
  if (!consume(found.size)) return false;
  element = found.text;
  if (found.is_integer) {
    const char* end = std::to_chars(digits_, std::end(digits_), found.integer).ptr;
    element = {digits_, static_cast<size_t>(end - digits_)};
  }
  return true;
}

std::optional<int64_t> ListpackReader::next_integer() {
  if (rest_.empty()) return std::nullopt;
  const Element found = first_element(rest_);
  if (!consume(found.size)) return std::nullopt;
  return found.is_integer ? found.integer : data::canonical_integer(found.text);
}

bool ListpackReader::ended_intact() const {
  return !damaged_ && rest_.empty() &&
         (count_in_header_ == kCountUnknown || count_in_header_ == count_);
}

bool read_listpack(std::string_view bytes, const PackedVisitor& visit) {
  ListpackReader reader(bytes);
  std::string_view element;
  while (reader.next(element)) {
    if (!visit(element)) return false;
  }
  return reader.ended_intact();
}

}  // namespace raftkv::storage
