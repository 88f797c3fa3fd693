// The framing of the peer protocol. All integers are little-endian.
//
//   offset  size  field
//        0     4  length of the payload in bytes
//        4     1  type (FrameType)
//        5     1  version of this layout (kFrameVersion)
//        6     2  zero
//        8     8  checksum: XXH3-64 of the payload, seeded with the eight bytes before it
//       16     -  payload
//
// After an error the connection is closed, because the next frame can't be found.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/net/byte_buffer.h"

namespace raftkv::server {

enum class FrameType : uint8_t {
  // The handshake (server/peer/handshake.h):
  kHello = 1,    // the first frame of a dialler
  kWelcome = 2,  // the acceptor's answer, or
  kRefusal = 3,  // why the acceptor refuses the dialler
  kRaft = 4,     // one message (raft/codec.h)
  kPing = 5,     // eight bytes, dialler to acceptor
  kPong = 6,     // the same eight bytes back
  // A connection for a snapshot (server/peer/snapshot/snapshot_frames.h):
  kOffer = 7,    // the snapshot that the dialler wants to send
  kAccept = 8,   // the offset from which the acceptor wants it
  kChunk = 9,    // a piece of it
  kAck = 10,     // the offset up to which it is written
  kResult = 11,  // how the transfer ended
  // The handshake, between hello and welcome:
  kChallenge = 12,  // the acceptor's nonce
  kProof = 13,      // the dialler's proof that it knows the secret
  // A connection for proxied clients, in both directions:
  kClients = 14,  // one batch (server/net/multiplexer.h)
  kShard = 15,    // one message to a node of another shard (server/peer/shard_network.h)
};

inline constexpr uint8_t kFrameVersion = 1;
inline constexpr size_t kFrameHeaderBytes = 16;
inline constexpr size_t kPingBytes = 8;

struct Frame {
  FrameType type;
  std::string_view payload;
};

// Appends a frame in two steps, so that the payload is encoded where it is sent from:
//   const size_t begin = begin_frame(out); <append the payload to out>; end_frame(out, begin,
//   type);
size_t begin_frame(std::string& out);
void end_frame(std::string& out, size_t begin, FrameType type);
// Fills in the header at `header` for a payload that consists of `pieces`.
void end_frame(char* header, std::span<const std::string_view> pieces, FrameType type);
void append_frame(std::string& out, FrameType type, std::string_view payload);

// Splits a byte stream into frames. The input is not trusted: type, version and length are checked
// before the reader waits for the payload, and memory grows only with the bytes that have arrived.
class FrameReader {
 public:
  explicit FrameReader(size_t payload_bytes_max) : payload_bytes_max_(payload_bytes_max) {}
  void set_payload_bytes_max(size_t bytes) { payload_bytes_max_ = bytes; }

  // A frame has begun and is not complete.
  bool is_inside_frame() const { return expected_frame_bytes_ != 0; }
  // Space for new bytes, never empty. The last frame's payload is not valid after this call.
  std::span<char> space();
  // Reports that `bytes` were read into that space.
  void received(size_t bytes) { input_.commit(bytes); }
  // The next complete frame, nothing if there is none yet, or an error text. The payload
  // is valid until the next call of next() or space().
  Result<std::optional<Frame>> next();
  // What has been received after the last frame.
  std::string_view rest() const { return input_.view().substr(returned_frame_bytes_); }

 private:
  // Validates the header of the first buffered frame and returns its payload length; nullopt while
  // the header is incomplete.
  Result<std::optional<size_t>> payload_length() const;
  void drop_returned_frame();

  size_t payload_bytes_max_;
  ByteBuffer input_;
  size_t returned_frame_bytes_ = 0;  // the last frame's bytes, still at the front of input_
  size_t expected_frame_bytes_ = 0;  // bytes of a frame whose header is known, 0 if none
};

}  // namespace raftkv::server
