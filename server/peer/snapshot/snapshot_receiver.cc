#include "server/peer/snapshot/snapshot_receiver.h"

#include <fmt/format.h>

#include <utility>

#include "base/check.h"
#include "server/peer/hello.h"
#include "server/peer/snapshot/snapshot_frames.h"

namespace raftkv::server {
SnapshotReceiver::SnapshotReceiver(uv_loop_t* loop, FrameStream& stream, const PeerOptions& options,
                                   uint64_t from, SnapshotReceiverOwner& owner)
    : loop_(loop),
      stream_(stream),
      options_(options),
      from_(from),
      owner_(owner),
      since_ms_(uv_now(loop)) {}

SnapshotReceiver::~SnapshotReceiver() {
  release_sink(true);
  owner_.closed();
}

Result<> SnapshotReceiver::on_frame(const Frame& frame) {
  if (frame.type == FrameType::kPing && frame.payload.size() == kPingBytes) {
    stream_.send(FrameType::kPong, frame.payload);
    stream_.flush();
    return {};
  }
  if (frame.type == FrameType::kOffer && state_ == State::kAwaitingOffer) {
    return on_offer(frame.payload);
  }
  if (frame.type == FrameType::kChunk && state_ == State::kReceiving) {
    return on_chunk(frame.payload);
  }
  return std::unexpected(fmt::format("unexpected frame of type {} (length {})",
                                     static_cast<unsigned>(frame.type), frame.payload.size()));
}

Result<> SnapshotReceiver::on_offer(std::string_view payload) {
  auto offer = decode_offer(payload);
  if (!offer) return std::unexpected(offer.error().text);
  offer_ = std::move(*offer);
  state_ = State::kOffered;
  if (offer_.size > options_.snapshots.size_max) {
    refuse(fmt::format("snapshot of {} bytes exceeds the limit of {} bytes", offer_.size,
                       options_.snapshots.size_max));
    return {};
  }
  owner_.offered(*this);
  return {};
}

void SnapshotReceiver::refuse(const std::string& reason) {
  stream_.send(FrameType::kRefusal, printable(reason));
  stream_.close_after_sending("rejected: " + reason);
  release_sink(true);
}

void SnapshotReceiver::start(std::unique_ptr<SnapshotSink> sink) {
  sink_ = std::move(sink);
  state_ = State::kOpening;
  sink_->open([this](Result<uint64_t> offset) {
    if (!offset) return fail("could not write the snapshot: " + offset.error().text);
    on_sink_opened(*offset);
  });
}

void SnapshotReceiver::on_sink_opened(uint64_t offset) {
  RAFTKV_CHECK(offset <= offer_.size, "a snapshot sink holds more bytes than were offered");
  received_ = written_ = offset;
  state_ = State::kReceiving;
  since_ms_ = uv_now(loop_);
  accept(offset);
  if (written_ == offer_.size) finish();
}

void SnapshotReceiver::accept(uint64_t offset) {
  std::string payload;
  encode_accept({.offset = offset,
                 .window = options_.snapshots.window_bytes,
                 .chunk_bytes_max = options_.snapshots.chunk_bytes_max},
                payload);
  stream_.send(FrameType::kAccept, payload);
  stream_.flush();
}

Result<> SnapshotReceiver::on_chunk(std::string_view payload) {
  const auto chunk = decode_chunk(payload);
  if (!chunk) return std::unexpected(chunk.error().text);
  if (chunk->offset != received_ || chunk->bytes.size() > offer_.size - received_) {
    return std::unexpected(
        fmt::format("unexpected snapshot chunk (length {}, offset {}); expected offset {} of {}",
                    chunk->bytes.size(), chunk->offset, received_, offer_.size));
  }
  if (received_ - written_ + chunk->bytes.size() > options_.snapshots.window_bytes) {
    return std::unexpected("the sender exceeded the flow control window");
  }
  received_ += chunk->bytes.size();
  since_ms_ = uv_now(loop_);
  chunks_.emplace_back(chunk->bytes);
  if (chunks_.size() == 1) write_next();
  return {};
}

void SnapshotReceiver::write_next() {
  sink_->append(chunks_.front(), [this](Result<> done) {
    if (!done) return fail("could not write the snapshot: " + done.error().text);
    written();
  });
}

void SnapshotReceiver::written() {
  written_ += chunks_.front().size();
  chunks_.pop_front();
  since_ms_ = uv_now(loop_);
  std::string payload;
  encode_ack(written_, payload);
  stream_.send(FrameType::kAck, payload);
  stream_.flush();
  if (!chunks_.empty()) return write_next();
  if (written_ == offer_.size) finish();
}

void SnapshotReceiver::finish() {
  state_ = State::kFinishing;
  sink_->finish([this](Result<> done) {
    if (!done) return fail(done.error().text);
    state_ = State::kInstalling;
    owner_.complete(*this, std::move(sink_));
  });
}

void SnapshotReceiver::wait_for_installation() {
  state_ = State::kInstalling;
  received_ = written_ = offer_.size;
  accept(offer_.size);
}

void SnapshotReceiver::conclude(const SnapshotResult& result) {
  std::string payload;
  encode_result(result, payload);
  stream_.send(FrameType::kResult, payload);
  stream_.close_after_sending(result ? "snapshot installed" : result.error().text);
  release_sink(false);
}

// Reports the failure to the sender and discards the partial snapshot: it is corrupt or could not
// be written, and a full disk needs the space back.
void SnapshotReceiver::fail(const std::string& reason) {
  conclude(std::unexpected(reason));
}

void SnapshotReceiver::replace() {
  stream_.close("replaced by a newer connection from the same peer");
  release_sink(true);
}

void SnapshotReceiver::release_sink(bool keep) {
  if (state_ == State::kOver) return;
  state_ = State::kOver;
  since_ms_ = uv_now(loop_);
  owner_.on_transfer_ended(*this, std::move(sink_), keep);
  chunks_.clear();
}

void SnapshotReceiver::check() {
  const uint64_t waited_ms = uv_now(loop_) - since_ms_;
  switch (state_) {
    case State::kAwaitingOffer:
      if (waited_ms >= options_.handshake_timeout_ms)
        stream_.close("timed out waiting for the snapshot offer");
      return;
    case State::kReceiving:
      if (waited_ms >= options_.snapshots.stall_max_ms) {
        stream_.close(fmt::format("no progress for {} ms", waited_ms));
      }
      return;
    case State::kOver:
      if (waited_ms >= options_.handshake_timeout_ms) stream_.close("timed out sending the result");
      return;
    case State::kOffered:
    case State::kOpening:
    case State::kFinishing:
    case State::kInstalling:
      return;  // no timeout: the sender is waiting for this node
  }
}

SnapshotProgress SnapshotReceiver::progress() const {
  const bool receiving = state_ == State::kReceiving || state_ == State::kOpening;
  return {.peer = from_,
          .outgoing = false,
          .bytes = written_,
          .total = offer_.size,
          .phase = receiving ? "receiving" : "installing"};
}

}  // namespace raftkv::server
