#include "server/peer/frame.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <limits>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/wire.h"

namespace raftkv::server {
namespace {

constexpr size_t kLengthAt = 0;
constexpr size_t kTypeAt = 4;
constexpr size_t kVersionAt = 5;
constexpr size_t kZeroAt = 6;
constexpr size_t kChecksumAt = 8;
static_assert(kChecksumAt + sizeof(uint64_t) == kFrameHeaderBytes);

// Each read() gets at least kReadBytes of buffer. An input buffer that has grown beyond kKeptBytes
// is freed once it is nearly empty.
constexpr size_t kReadBytes = size_t{64} << 10;
constexpr size_t kKeptBytes = size_t{4} << 20;

uint64_t checksum(const char* header, std::string_view payload) {
  return XXH3_64bits_withSeed(payload.data(), payload.size(), load_fixed<uint64_t>(header));
}

uint64_t checksum(const char* header, std::span<const std::string_view> pieces) {
  if (pieces.size() == 1) return checksum(header, pieces.front());
  const std::unique_ptr<XXH3_state_t, decltype(&XXH3_freeState)> state(XXH3_createState(),
                                                                       XXH3_freeState);
  RAFTKV_CHECK(state != nullptr, "could not allocate the state of a checksum");
  XXH3_64bits_reset_withSeed(state.get(), load_fixed<uint64_t>(header));
  for (const std::string_view piece : pieces)
    XXH3_64bits_update(state.get(), piece.data(), piece.size());
  return XXH3_64bits_digest(state.get());
}

bool is_known_frame_type(uint8_t type) {
  return type >= static_cast<uint8_t>(FrameType::kHello) &&
         type <= static_cast<uint8_t>(FrameType::kShard);
}

}  // namespace

size_t begin_frame(std::string& out) {
  out.append(kFrameHeaderBytes, '\0');
  return out.size() - kFrameHeaderBytes;
}

void end_frame(std::string& out, size_t begin, FrameType type) {
  const std::string_view payload[] = {std::string_view(out).substr(begin + kFrameHeaderBytes)};
  end_frame(out.data() + begin, payload, type);
}

void end_frame(char* header, std::span<const std::string_view> pieces, FrameType type) {
  size_t length = 0;
  for (const std::string_view piece : pieces) length += piece.size();
  RAFTKV_CHECK(length <= std::numeric_limits<uint32_t>::max(), "a frame's length exceeds 32 bits");
  store_fixed(header + kLengthAt, static_cast<uint32_t>(length));
  store_fixed(header + kTypeAt, static_cast<uint8_t>(type));
  store_fixed(header + kVersionAt, kFrameVersion);
  store_fixed(header + kZeroAt, uint16_t{0});
  store_fixed(header + kChecksumAt, checksum(header, pieces));
}

void append_frame(std::string& out, FrameType type, std::string_view payload) {
  const size_t begin = begin_frame(out);
  out.append(payload);
  end_frame(out, begin, type);
}

// The buffer of a large frame is freed before the frame's entry is written to the log, even if the
// beginning of the next frame has arrived.
void FrameReader::drop_returned_frame() {
  if (returned_frame_bytes_ == 0) return;
  input_.consume(std::exchange(returned_frame_bytes_, 0));
  if (input_.capacity() > kKeptBytes && input_.size() <= kReadBytes) input_.shrink_to_fit();
}

std::span<char> FrameReader::space() {
  drop_returned_frame();
  const size_t missing =
      expected_frame_bytes_ > input_.size() ? expected_frame_bytes_ - input_.size() : 0;
  return input_.prepare(input_.room_for(missing, kReadBytes));
}

Result<std::optional<size_t>> FrameReader::payload_length() const {
  const std::string_view bytes = input_.view();
  if (bytes.size() < kFrameHeaderBytes) return std::nullopt;
  const auto version = load_fixed<uint8_t>(bytes.data() + kVersionAt);
  if (version != kFrameVersion) {
    return std::unexpected(fmt::format("unknown frame version {} (this node supports version {})",
                                       version, kFrameVersion));
  }
  const auto type = load_fixed<uint8_t>(bytes.data() + kTypeAt);
  if (!is_known_frame_type(type))
    return std::unexpected(fmt::format("unknown frame type {}", type));
  if (load_fixed<uint16_t>(bytes.data() + kZeroAt) != 0) {
    return std::unexpected(std::string("invalid frame header: reserved bytes are not zero"));
  }
  const size_t length = load_fixed<uint32_t>(bytes.data() + kLengthAt);
  if (length > payload_bytes_max_) {
    return std::unexpected(
        fmt::format("frame of {} bytes exceeds the limit of {} bytes", length, payload_bytes_max_));
  }
  return length;
}

Result<std::optional<Frame>> FrameReader::next() {
  drop_returned_frame();
  expected_frame_bytes_ = 0;
  const auto length = RAFTKV_TRY(payload_length());
  if (!length) return std::nullopt;
  expected_frame_bytes_ = kFrameHeaderBytes + *length;
  if (input_.size() < expected_frame_bytes_) return std::nullopt;

  const char* const header = input_.view().data();
  const std::string_view payload(header + kFrameHeaderBytes, *length);
  if (load_fixed<uint64_t>(header + kChecksumAt) != checksum(header, payload)) {
    return std::unexpected(
        std::string("frame checksum mismatch: the data was corrupted in transit"));
  }
  returned_frame_bytes_ = expected_frame_bytes_;
  expected_frame_bytes_ = 0;
  return Frame{static_cast<FrameType>(header[kTypeAt]), payload};
}

}  // namespace raftkv::server
