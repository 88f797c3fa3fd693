#include "server/peer/snapshot/snapshot_frames.h"

#include "base/check.h"
#include "base/wire.h"
#include "server/peer/hello.h"

namespace raftkv::server {

void encode_offer(const SnapshotOffer& offer, std::string& out) {
  RAFTKV_CHECK(offer.size > 0u, "an empty file was offered as a snapshot");
  RAFTKV_CHECK(offer.meta.size() <= kSnapshotMetaBytesMax, "a snapshot's description is too long");
  put_fixed<uint64_t>(out, offer.checksum);
  put_fixed<uint64_t>(out, offer.size);
  out.append(offer.meta);
}

Result<SnapshotOffer> decode_offer(std::string_view payload) {
  WireReader in(payload);
  const uint64_t checksum = in.fixed64("the checksum");
  const uint64_t size = in.fixed64("the size");
  if (in.failed()) return std::unexpected("the snapshot offer is truncated");
  if (size == 0) return std::unexpected("the offered snapshot is empty");
  if (in.rest().size() > kSnapshotMetaBytesMax)
    return std::unexpected("the snapshot metadata is too long");
  return SnapshotOffer{.checksum = checksum, .size = size, .meta = std::string(in.rest())};
}

void encode_accept(const SnapshotAccept& accept, std::string& out) {
  put_fixed<uint64_t>(out, accept.offset);
  put_fixed<uint64_t>(out, accept.window);
  put_fixed<uint64_t>(out, accept.chunk_bytes_max);
}

Result<SnapshotAccept> decode_accept(std::string_view payload) {
  WireReader in(payload);
  const uint64_t offset = in.fixed64("the offset");
  const uint64_t window = in.fixed64("the window");
  const uint64_t chunk = in.fixed64("the size of a chunk");
  if (in.failed() || !in.rest().empty()) {
    return std::unexpected("the response to the snapshot offer has an invalid length");
  }
  if (window == 0 || chunk == 0)
    return std::unexpected(
        "the response to the snapshot offer specifies a window size or chunk size of 0");
  return SnapshotAccept{.offset = offset, .window = window, .chunk_bytes_max = chunk};
}

void encode_chunk(uint64_t offset, std::string_view bytes, std::string& out) {
  put_fixed<uint64_t>(out, offset);
  out.append(bytes);
}

Result<SnapshotChunk> decode_chunk(std::string_view payload) {
  WireReader in(payload);
  const uint64_t offset = in.fixed64("the offset");
  if (in.failed() || in.rest().empty()) return std::unexpected("received an empty snapshot chunk");
  return SnapshotChunk{.offset = offset, .bytes = in.rest()};
}

void encode_ack(uint64_t offset, std::string& out) {
  put_fixed<uint64_t>(out, offset);
}

Result<uint64_t> decode_ack(std::string_view payload) {
  WireReader in(payload);
  const uint64_t offset = in.fixed64("the offset");
  if (in.failed() || !in.rest().empty())
    return std::unexpected("the snapshot acknowledgement has an invalid length");
  return offset;
}

void encode_result(const SnapshotResult& result, std::string& out) {
  RAFTKV_CHECK(!result || *result != 0, "a snapshot result has index 0");
  put_fixed<uint64_t>(out, result ? *result : 0);
  if (!result) out.append(printable(result.error().text));
}

Result<SnapshotResult> decode_result(std::string_view payload) {
  WireReader in(payload);
  const uint64_t index = in.fixed64("the index");
  if (in.failed()) return std::unexpected("the snapshot result message is truncated");
  if (index != 0) return SnapshotResult(index);
  return SnapshotResult(std::unexpected("the receiver reported: " + printable(in.rest())));
}

}  // namespace raftkv::server
