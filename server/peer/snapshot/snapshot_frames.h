// The frames of a snapshot's connection, after a handshake with Purpose::kSnapshot. The dialler
// sends:
//
//   kOffer   checksum (8), size (8), meta                  the first frame
//   kChunk   offset (8), bytes                             in order, no gaps, within the window
//   kPing    8 bytes                                       once per interval, in every state
//
// and the acceptor answers:
//
//   kAccept  offset (8), window (8), largest chunk (8)     "send from here on", or
//   kRefusal text                                          "not now"
//   kAck     offset (8)                                    written up to here
//   kPong    the ping's bytes
//   kResult  index (8), text                               installed; index 0: failed, why
//
// The size says where the file ends. Each frame has a checksum (server/peer/frame.h), and the offer
// has the checksum of the whole file. So a changed byte or a wrongly resumed file is noticed.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/peer/snapshot_io.h"

namespace raftkv::server {

inline constexpr size_t kChunkHeadBytes = 8;

struct SnapshotAccept {
  uint64_t offset = 0;
  uint64_t window = 0;
  uint64_t chunk_bytes_max = 0;
};
struct SnapshotChunk {
  uint64_t offset = 0;
  std::string_view bytes;
};

void encode_offer(const SnapshotOffer& offer, std::string& out);
Result<SnapshotOffer> decode_offer(std::string_view payload);
void encode_accept(const SnapshotAccept& accept, std::string& out);
Result<SnapshotAccept> decode_accept(std::string_view payload);
void encode_chunk(uint64_t offset, std::string_view bytes, std::string& out);
Result<SnapshotChunk> decode_chunk(std::string_view payload);
void encode_ack(uint64_t offset, std::string& out);
Result<uint64_t> decode_ack(std::string_view payload);
// The text of a failure is made printable, and limited in length.
void encode_result(const SnapshotResult& result, std::string& out);
// Fails if the payload is malformed. A failed installation is an error inside the SnapshotResult.
Result<SnapshotResult> decode_result(std::string_view payload);

}  // namespace raftkv::server
