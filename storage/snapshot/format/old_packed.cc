#include "storage/snapshot/format/old_packed.h"

#include <charconv>
#include <cstdint>
#include <iterator>

#include "base/wire.h"
#include "storage/data/keyspace.h"

namespace raftkv::storage {
namespace {

constexpr auto kPackedEnd = static_cast<char>(0xff);

// Takes bytes from the front. Fails when there are too few.
class PackedBytes {
 public:
  explicit PackedBytes(std::string_view bytes) : rest_(bytes) {}

  bool failed() const { return failed_; }
  size_t left() const { return rest_.size(); }

  std::string_view take(size_t size) {
    failed_ = failed_ || size > rest_.size();
    if (failed_) return {};
    const std::string_view taken = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return taken;
  }
  uint8_t byte() {
    const std::string_view taken = take(1);
    return taken.empty() ? 0 : static_cast<uint8_t>(taken[0]);
  }
  uint64_t little_endian(size_t size) { return load_little_endian(take(size)); }
  int64_t little_endian_signed(size_t size) {
    const std::string_view taken = take(size);
    return taken.empty() ? 0 : load_signed(taken);
  }

 private:
  std::string_view rest_;
  bool failed_ = false;
};

bool visit_integer(int64_t value, const PackedVisitor& visit) {
  data::IntBuffer digits;
  const char* end = std::to_chars(digits, std::end(digits), value).ptr;
  return visit({digits, static_cast<size_t>(end - digits)});
}

// --- ziplists: size, 4 | offset of the last element, 4 | number, 2 | elements | 0xff ------------

// Reads an element; the length of the element before it was read already.
bool ziplist_element(PackedBytes& bytes, const PackedVisitor& visit) {
  const uint8_t form = bytes.byte();
  const auto string = [&](size_t length) {
    const std::string_view text = bytes.take(length);
    return !bytes.failed() && visit(text);
  };
  const auto integer = [&](size_t size) {
    const int64_t value = bytes.little_endian_signed(size);
    return !bytes.failed() && visit_integer(value, visit);
  };
  switch (form >> 6) {
    case 0:
      return string(form & 0x3f);
    case 1:
      return string(static_cast<size_t>(form & 0x3f) << 8 | bytes.byte());
    case 2: {
      const auto length = static_cast<uint32_t>(bytes.little_endian(4));
      return form == 0x80 && string(__builtin_bswap32(length));
    }
    default:
      break;
  }
  switch (form) {
    case 0xc0:
      return integer(2);
    case 0xd0:
      return integer(4);
    case 0xe0:
      return integer(8);
    case 0xf0:
      return integer(3);
    case 0xfe:
      return integer(1);
    default:
      // An immediate integer from 0 to 12: the low four bits hold the value plus 1.
      return form > 0xf0 && form < 0xfe && !bytes.failed() &&
             visit_integer((form & 0xf) - 1, visit);
  }
}

}  // namespace

bool read_ziplist(std::string_view ziplist, const PackedVisitor& visit) {
  constexpr uint8_t kLongBefore = 254;
  constexpr size_t kZiplistCountUnknown = 0xffff;
  if (ziplist.empty() || ziplist.back() != kPackedEnd) return false;
  PackedBytes bytes(ziplist.substr(0, ziplist.size() - 1));
  const uint64_t size = bytes.little_endian(4);
  bytes.take(4);
  const uint64_t announced = bytes.little_endian(2);
  if (bytes.failed() || size != ziplist.size()) return false;
  size_t count = 0;
  for (; bytes.left() != 0; ++count) {
    if (bytes.byte() >= kLongBefore) bytes.take(4);
    if (!ziplist_element(bytes, visit)) return false;
  }
  return announced == kZiplistCountUnknown || announced == count;
}

// --- zipmaps: number, 1 | length, field, length, unused bytes, value, those bytes ... | 0xff ----

bool read_zipmap(std::string_view zipmap, const PackedVisitor& visit) {
  constexpr uint8_t kLong = 254;
  constexpr size_t kZipmapCountUnknown = 254;
  if (zipmap.size() < 2 || zipmap.back() != kPackedEnd) return false;
  PackedBytes bytes(zipmap.substr(0, zipmap.size() - 1));
  const auto length = [&]() -> size_t {
    const uint8_t first = bytes.byte();
    return first < kLong ? first : bytes.little_endian(4);
  };
  const size_t announced = bytes.byte();
  size_t count = 0;
  for (; bytes.left() != 0; ++count) {
    const std::string_view field = bytes.take(length());
    const size_t value_length = length();
    const uint8_t unused = bytes.byte();
    const std::string_view value = bytes.take(value_length);
    bytes.take(unused);
    if (bytes.failed() || !visit(field) || !visit(value)) return false;
  }
  return announced >= kZipmapCountUnknown || announced == count;
}

}  // namespace raftkv::storage
