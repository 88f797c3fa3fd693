#include "storage/snapshot/format/rdb_input.h"

#include <fmt/format.h>
#include <lzf.h>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <utility>

#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"

namespace raftkv::storage {
namespace {

constexpr size_t kBufferBytes = size_t{256} << 10;
static_assert(RdbInput::kRawReadBytesMax <= kBufferBytes);
// A string larger than the buffer gets its memory in steps of at least this size as its bytes
// arrive, so that a forged length can't cause a huge allocation.
constexpr size_t kStepBytes = size_t{4} << 20;

}  // namespace

RdbInput::RdbInput(ByteSource& source, uint64_t string_bytes_max)
    : source_(source),
      string_bytes_max_(string_bytes_max),
      // A short input (a single value) needs no larger buffer than its own size.
      capacity_(std::clamp<size_t>(source.remaining().value_or(kBufferBytes), kRawReadBytesMax,
                                   kBufferBytes)),
      buffer_(capacity_) {}

// --- the buffer --------------------------------------------------------------------------------

bool RdbInput::fail(uint64_t at, std::string_view problem, ErrorCode code) {
  if (!failed()) error_ = Error(code, fmt::format("at byte {}: {}", at, problem));
  return false;
}

bool RdbInput::fail_in(std::string_view what) {
  error_.text += fmt::format(" (in {})", what);
  return false;
}

void RdbInput::digest() {
  const std::string_view consumed(buffer_.data() + digested_, begin_ - digested_);
  checksum_ = crc64(checksum_, consumed);
  digested_ = begin_;
  if (tap_ && !consumed.empty()) tap_(consumed);
}

void RdbInput::set_tap(Tap tap) {
  digest();
  tap_ = std::move(tap);
}

uint64_t RdbInput::checksum() {
  digest();
  return checksum_;
}

bool RdbInput::fetch() {
  const auto count = source_.read(buffer_.data() + end_, capacity_ - end_);
  if (!count) {
    return fail(base_ + end_, "read failed: " + count.error().text, count.error().code);
  }
  end_ += *count;
  return *count != 0;
}

// Moves the unread bytes to the front of the buffer.
void RdbInput::make_room() {
  digest();
  std::memmove(buffer_.data(), buffer_.data() + begin_, end_ - begin_);
  base_ += begin_;
  end_ -= begin_;
  begin_ = digested_ = 0;
}

bool RdbInput::refill(size_t bytes, const char* what) {
  if (failed()) return false;
  make_room();
  while (end_ < bytes) {
    if (!fetch())
      return fail(base_ + end_, fmt::format("unexpected end of file while reading {}", what));
  }
  return true;
}

bool RdbInput::ensure(size_t bytes, const char* what) {
  return (end_ - begin_ >= bytes && !failed()) || refill(bytes, what);
}

bool RdbInput::at_end() {
  if (failed() || begin_ != end_) return false;
  make_room();
  return !fetch() && !failed();
}

bool RdbInput::skip_if(std::string_view bytes) {
  if (failed()) return false;
  while (end_ - begin_ < bytes.size()) {
    make_room();
    if (!fetch()) return false;
  }
  if (std::string_view(buffer_.data() + begin_, bytes.size()) != bytes) return false;
  begin_ += bytes.size();
  return true;
}

std::optional<uint64_t> RdbInput::remaining() const {
  const auto behind = source_.remaining();
  if (!behind) return std::nullopt;
  return *behind + (end_ - begin_);
}

// --- numbers -----------------------------------------------------------------------------------

bool RdbInput::take(std::string_view& value, size_t bytes, const char* what) {
  if (!ensure(bytes, what)) return false;
  value = {buffer_.data() + begin_, bytes};
  begin_ += bytes;
  return true;
}

bool RdbInput::skip(uint64_t bytes, const char* what) {
  while (bytes != 0) {
    if (!ensure(1, what)) return false;
    const size_t count = std::min<uint64_t>(bytes, end_ - begin_);
    begin_ += count;
    bytes -= count;
  }
  return true;
}

bool RdbInput::byte(uint8_t& value, const char* what) {
  if (!ensure(1, what)) return false;
  value = static_cast<uint8_t>(buffer_[begin_++]);
  return true;
}

bool RdbInput::integer(uint64_t& value, size_t bytes, const char* what) {
  std::string_view taken;
  if (!take(taken, bytes, what)) return false;
  value = load_little_endian(taken);
  return true;
}

bool RdbInput::length(uint64_t& value, const char* what) {
  uint8_t first = 0;
  return byte(first, what) && length_from_first_byte(first, value, what);
}

bool RdbInput::length_from_first_byte(uint8_t first, uint64_t& value, const char* what) {
  const uint64_t at = offset() - 1;
  const uint8_t rest = first & static_cast<uint8_t>(~rdb::kLengthFormMask);
  std::string_view bytes;
  if ((first & rdb::kLengthFormMask) == rdb::kLength6) {
    value = rest;
    return true;
  }
  if ((first & rdb::kLengthFormMask) == rdb::kLength14) {
    if (!take(bytes, 1, what)) return false;
    value = uint64_t{rest} << 8 | static_cast<uint8_t>(bytes[0]);
    return true;
  }
  if (first != rdb::kLength32 && first != rdb::kLength64) {
    return fail(at, fmt::format("invalid length prefix {:#04x} while reading {}", first, what));
  }
  const size_t size = first == rdb::kLength32 ? 4 : 8;
  if (!take(bytes, size, what)) return false;
  value = load_big_endian(bytes);
  return true;
}

// --- strings -----------------------------------------------------------------------------------

bool RdbInput::fits(uint64_t length, uint64_t at, const char* what) {
  if (length > string_bytes_max_) {
    return fail(at, fmt::format("{} is {} bytes long, which exceeds the string limit of {} bytes",
                                what, length, string_bytes_max_));
  }
  if (length <= end_ - begin_) return true;
  const auto left = remaining();
  if (left && length > *left) {
    return fail(
        at, fmt::format("the length of {} ({}) exceeds the number of bytes left in the file ({})",
                        what, length, *left));
  }
  return true;
}

bool RdbInput::string(std::string_view& value, std::string& memory, const char* what) {
  const uint64_t at = offset();
  uint8_t first = 0;
  if (!byte(first, what)) return false;
  if ((first & rdb::kLengthFormMask) != rdb::kSpecialForm) {
    uint64_t length = 0;
    return length_from_first_byte(first, length, what) && fits(length, at, what) &&
           raw(length, value, memory, what);
  }
  switch (first & static_cast<uint8_t>(~rdb::kLengthFormMask)) {
    case rdb::kInt8:
      return integer_text(1, value, what);
    case rdb::kInt16:
      return integer_text(2, value, what);
    case rdb::kInt32:
      return integer_text(4, value, what);
    case rdb::kLzf:
      return compressed(value, memory, what);
    default:
      return fail(at, fmt::format("invalid string encoding {:#04x} while reading {}", first, what));
  }
}

bool RdbInput::string_in_parts(const std::function<void(std::string_view)>& on_part,
                               const char* what) {
  constexpr auto kLong = static_cast<char>(rdb::kLength32);
  const uint64_t at = offset();
  std::string_view part;
  if (!skip_if({&kLong, 1})) {
    std::string memory;
    if (string(part, memory, what)) on_part(part);
    return !failed();
  }
  uint64_t left = 0;
  if (!length_from_first_byte(rdb::kLength32, left, what) || !fits(left, at, what)) return false;
  for (; left != 0 && ensure(1, what); left -= part.size()) {
    part = {buffer_.data() + begin_, std::min<size_t>(left, end_ - begin_)};
    begin_ += part.size();
    on_part(part);
  }
  return !failed();
}

bool RdbInput::raw(uint64_t length, std::string_view& value, std::string& memory,
                   const char* what) {
  if (length <= capacity_) {
    if (!ensure(length, what)) return false;
    value = {buffer_.data() + begin_, length};
    begin_ += length;
    return true;
  }
  memory.clear();
  while (memory.size() < length) {
    if (begin_ == end_ && !ensure(1, what)) return false;
    const size_t left = length - memory.size();
    if (memory.capacity() < length && memory.capacity() - memory.size() < end_ - begin_) {
      memory.reserve(std::min<size_t>(length, 2 * memory.size() + kStepBytes));
    }
    const size_t count = std::min(left, end_ - begin_);
    memory.append(buffer_.data() + begin_, count);
    begin_ += count;
  }
  value = memory;
  return true;
}

bool RdbInput::integer_text(uint8_t form, std::string_view& value, const char* what) {
  uint64_t bits = 0;
  if (!integer(bits, form, what)) return false;
  const unsigned unused = 64 - 8 * form;
  const auto number = static_cast<int64_t>(bits << unused) >> unused;
  value = {text_, static_cast<size_t>(std::to_chars(text_, std::end(text_), number).ptr - text_)};
  return true;
}

bool RdbInput::compressed(std::string_view& value, std::string& memory, const char* what) {
  const uint64_t at = offset() - 1;
  uint64_t packed_length = 0;
  uint64_t length = 0;
  std::string_view packed;
  if (!this->length(packed_length, what) || !this->length(length, what)) return false;
  if (!fits(packed_length, at, what)) return false;
  if (length > string_bytes_max_ || length > rdb::kLzfFactorMax * packed_length || length == 0) {
    return fail(at, fmt::format("invalid lengths (compressed {}, uncompressed {}) while reading {}",
                                packed_length, length, what));
  }
  if (!raw(packed_length, packed, packed_, what)) return false;
  memory.resize(length);
  const unsigned unpacked = lzf_decompress(packed.data(), static_cast<unsigned>(packed.size()),
                                           memory.data(), static_cast<unsigned>(length));
  if (unpacked != length) {
    return fail(at,
                fmt::format("could not decompress {} to its declared length of {}", what, length));
  }
  value = memory;
  return true;
}

bool RdbInput::skip_string(const char* what) {
  constexpr auto kCompressed = static_cast<char>(rdb::kSpecialForm | rdb::kLzf);
  std::string_view ignored;
  if (!skip_if({&kCompressed, 1})) return string(ignored, packed_, what);
  const uint64_t at = offset();
  uint64_t packed = 0;
  uint64_t unpacked = 0;
  return length(packed, what) && length(unpacked, what) && fits(packed, at, what) &&
         raw(packed, ignored, packed_, what);
}

}  // namespace raftkv::storage
