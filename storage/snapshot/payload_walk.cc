#include "storage/snapshot/payload_walk.h"

#include <lzf.h>

#include <algorithm>

#include "storage/snapshot/rdb_format.h"

namespace raftkv::storage {

// LZF is a row of steps, and the first steps can be unpacked without the others. The three highest
// bits of a step's first byte say whether it has its own bytes or repeats earlier ones.
std::string PayloadWalk::String::beginning(size_t wanted) const {
  if (!compressed) return std::string(bytes.substr(0, wanted));
  constexpr size_t kLongRepeat = 7;  // the next byte is added to its length
  size_t packed = 0;
  size_t unpacked = 0;
  while (unpacked < wanted && packed + 1 < bytes.size()) {
    const auto first = static_cast<uint8_t>(bytes[packed]);
    const size_t repeat = first >> 5;
    const size_t more = repeat == kLongRepeat ? static_cast<uint8_t>(bytes[packed + 1]) : 0;
    unpacked += repeat == 0 ? size_t{first} + 1 : repeat + more + 2;
    packed += repeat == 0 ? size_t{first} + 2 : (repeat == kLongRepeat ? 3 : 2);
  }
  if (packed == 0 || packed > bytes.size()) return {};
  std::string text(unpacked, '\0');
  const size_t made = lzf_decompress(bytes.data(), static_cast<unsigned>(packed), text.data(),
                                     static_cast<unsigned>(unpacked));
  text.resize(std::min(made, wanted));
  return text;
}

void PayloadWalk::fail() {
  failed_ = true;
  rest_ = {};
}

std::string_view PayloadWalk::take(uint64_t bytes) {
  if (bytes > rest_.size()) fail();
  const std::string_view taken = rest_.substr(0, bytes);
  rest_.remove_prefix(taken.size());
  return taken;
}

uint8_t PayloadWalk::byte() {
  const std::string_view taken = take(1);
  return taken.empty() ? 0 : static_cast<uint8_t>(taken[0]);
}

uint64_t PayloadWalk::length() {
  return length_from(byte());
}

uint64_t PayloadWalk::length_from(uint8_t first) {
  uint64_t value = first & static_cast<uint8_t>(~rdb::kLengthForm);
  if ((first & rdb::kLengthForm) == rdb::kLength6) return value;
  size_t more = 1;  // bytes, the highest first
  if (first == rdb::kLength32 || first == rdb::kLength64) {
    value = 0;
    more = first == rdb::kLength32 ? 4 : 8;
  } else if ((first & rdb::kLengthForm) != rdb::kLength14) {
    fail();
  }
  for (const char next : take(more)) value = value << 8 | static_cast<uint8_t>(next);
  return failed_ ? 0 : value;
}

PayloadWalk::String PayloadWalk::string() {
  const uint8_t first = byte();
  if ((first & rdb::kLengthForm) != rdb::kSpecialForm) {
    const std::string_view bytes = take(length_from(first));
    return {.bytes = bytes, .size = bytes.size()};
  }
  const uint8_t form = first & static_cast<uint8_t>(~rdb::kLengthForm);
  if (form == rdb::kLzf) return compressed();
  if (form > rdb::kInt32) fail();
  take(form == rdb::kInt8 ? 1 : (form == rdb::kInt16 ? 2 : 4));
  return {};
}

PayloadWalk::String PayloadWalk::compressed() {
  const uint64_t packed = length();
  const uint64_t size = length();
  const std::string_view bytes = take(packed);
  if (size > rdb::kStringBytesMax || size > rdb::kLzfFactorMax * bytes.size()) fail();
  if (failed_) return {};
  unpacked_bytes_ += size;
  return {.bytes = bytes, .size = size, .compressed = true};
}

}  // namespace raftkv::storage
