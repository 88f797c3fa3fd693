#include "server/peer/snapshot/snapshot_sender.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/wire.h"
#include "server/net/sockets.h"
#include "server/peer/snapshot/snapshot_frames.h"

namespace raftkv::server {
SnapshotSender::SnapshotSender(Shared& shared, Member peer, std::shared_ptr<SnapshotSource> source,
                               std::function<void(SnapshotSender&)> finished)
    : shared_(shared),
      peer_(std::move(peer)),
      source_(std::move(source)),
      finished_(std::move(finished)),
      self_(std::make_shared<SnapshotSender*>(this)) {}

SnapshotSender::~SnapshotSender() {
  RAFTKV_CHECK(timers_open_ == 0 && stream_ == nullptr,
               "a snapshot sender was destroyed before it finished");
  *self_ = nullptr;
}

void SnapshotSender::start() {
  for (uv_timer_t* timer : {&timer_, &pace_timer_}) {
    RAFTKV_CHECK(uv_timer_init(shared_.loop, timer) == 0, "could not initialize a libuv handle");
    timer->data = this;
    ++timers_open_;
  }
  progress_ms_ = uv_now(shared_.loop);
  delay_ms_ = shared_.options.reconnect_min_ms;
  LOG(INFO) << name() << ": sending a snapshot of " << size() << " bytes";
  dial();
}

void SnapshotSender::stop(std::string reason) {
  conclude(std::unexpected(std::move(reason)));
}

void SnapshotSender::flush() {
  if (stream_ != nullptr) stream_->flush();
}

// --- connecting -------------------------------------------------------------------------------

void SnapshotSender::set_timer(uint64_t delay_ms) {
  uv_timer_start(
      &timer_, [](uv_timer_t* timer) { static_cast<SnapshotSender*>(timer->data)->timer_fired(); },
      delay_ms, 0);
}

void SnapshotSender::timer_fired() {
  switch (state_) {
    case State::kWaiting:
      return dial();
    case State::kOffering:
    case State::kSending:
      return tick();
    case State::kDialling:
    case State::kDisconnecting:
    case State::kEnding:
      return;
  }
}

void SnapshotSender::dial() {
  state_ = State::kDialling;
  dial_ = shared_.dialer.dial({.peer_id = peer_.id,
                               .purpose = Purpose::kSnapshot,
                               .host = peer_.peer_host,
                               .port = peer_.peer_port,
                               .attempt = ++attempts_},
                              [this](const Dialer::Outcome& result) { dialled(result); });
}

void SnapshotSender::dialled(const Dialer::Outcome& result) {
  if (!result) {
    const std::string why = result.error().message();
    return result.error().is_refusal() ? conclude(std::unexpected(why)) : on_connection_lost(why);
  }
  state_ = State::kOffering;
  ++connection_number_;
  stream_ = std::move(result->stream);
  stream_->set_owner(*this);
  last_activity_ms_ = uv_now(shared_.loop);
  sent_at_last_tick_ = 0;
  stream_->send_encoded(FrameType::kOffer, kSnapshotMetaBytesMax + 16,
                        [&](std::string& out) { encode_offer(source_->offer(), out); });
  stream_->flush();
  set_timer(shared_.options.ping_interval_ms);
}

// --- the conversation -------------------------------------------------------------------------

Result<> SnapshotSender::on_frame(const Frame& frame) {
  last_activity_ms_ = uv_now(shared_.loop);
  if (frame.type == FrameType::kRefusal && state_ == State::kOffering) {
    // Does not retry, because the same offer would be refused again.
    conclude(std::unexpected("rejected by the peer: " + printable(frame.payload)));
    return {};
  }
  const bool talking = state_ == State::kOffering || state_ == State::kSending;
  if (talking && frame.type == FrameType::kPong && frame.payload.size() == kPingBytes) return {};
  if (state_ == State::kOffering && frame.type == FrameType::kAccept) {
    return on_accept_frame(frame.payload);
  }
  if (state_ == State::kSending && frame.type == FrameType::kAck) {
    return acknowledged(frame.payload);
  }
  if (talking && frame.type == FrameType::kResult) {
    auto result = decode_result(frame.payload);
    if (!result) return std::unexpected(result.error().text);
    conclude(std::move(*result));
    return {};
  }
  return std::unexpected(
      fmt::format("unexpected frame of type {}", static_cast<unsigned>(frame.type)));
}

Result<> SnapshotSender::on_accept_frame(std::string_view payload) {
  const auto accept = decode_accept(payload);
  if (!accept) return std::unexpected(accept.error().text);
  if (accept->offset > size()) {
    return std::unexpected(fmt::format("the peer requested offset {}, but the snapshot size is {}",
                                       accept->offset, size()));
  }
  const SnapshotOptions& limits = shared_.options.snapshots;
  window_ = std::min<uint64_t>(accept->window, limits.window_bytes);
  const uint64_t chunk =
      std::min({accept->chunk_bytes_max, window_, static_cast<uint64_t>(limits.chunk_bytes)});
  chunk_bytes_ = shared_.pacer.piece_bytes(chunk);
  if (accept->offset != 0 || attempts_ > 1) {
    LOG(INFO) << name() << ": resuming at byte " << accept->offset << " of " << size();
  }
  // Resuming counts as progress only beyond the offset acknowledged before: the receiver may have
  // lost its partial file.
  if (accept->offset > acknowledged_) progress_ms_ = uv_now(shared_.loop);
  next_offset_ = acknowledged_ = accept->offset;
  state_ = State::kSending;
  delay_ms_ = shared_.options.reconnect_min_ms;
  pump();
  return {};
}

Result<> SnapshotSender::acknowledged(std::string_view payload) {
  const auto offset = decode_ack(payload);
  if (!offset) return std::unexpected(offset.error().text);
  if (*offset < acknowledged_ || *offset > next_offset_) {
    return std::unexpected(fmt::format("the peer acknowledged unexpected offset {}", *offset));
  }
  if (*offset > acknowledged_) progress_ms_ = uv_now(shared_.loop);
  acknowledged_ = *offset;
  pump();
  return {};
}

// Reads the next chunk if there is room for it: in the receiver's window and in our rate.
void SnapshotSender::pump() {
  if (state_ != State::kSending || reading_ || next_offset_ == size()) return;
  const auto bytes = static_cast<size_t>(std::min<uint64_t>(chunk_bytes_, size() - next_offset_));
  if (next_offset_ + bytes - acknowledged_ > window_) return;
  const uint64_t now_ns = uv_hrtime();
  if (const uint64_t delay_ns = shared_.pacer.delay_ns(now_ns); delay_ns != 0) {
    uv_timer_start(
        &pace_timer_, [](uv_timer_t* timer) { static_cast<SnapshotSender*>(timer->data)->pump(); },
        (delay_ns + 999'999) / 1'000'000, 0);
    return;
  }
  shared_.pacer.take(bytes, now_ns);
  reading_ = true;
  connection_number_of_read_ = connection_number_;
  source_->read(next_offset_, bytes, [self = self_, bytes](Result<std::string> chunk) {
    if (*self == nullptr) return;
    if (chunk && chunk->size() != bytes) {
      chunk = std::unexpected(fmt::format("read {} of {} bytes", chunk->size(), bytes));
    }
    (*self)->send_chunk(std::move(chunk));
  });
}

void SnapshotSender::send_chunk(Result<std::string> bytes) {
  reading_ = false;
  if (state_ == State::kEnding) return;
  if (!bytes)
    return conclude(std::unexpected("could not read the snapshot: " + bytes.error().text));
  if (state_ == State::kSending && connection_number_of_read_ == connection_number_) {
    stream_->send_encoded(FrameType::kChunk, kChunkHeadBytes + bytes->size(),
                          [&](std::string& out) { encode_chunk(next_offset_, *bytes, out); });
    next_offset_ += bytes->size();
    stream_->flush();
  }
  pump();
}

// Once per ping interval: sends a ping, and checks whether the connection is alive.
void SnapshotSender::tick() {
  set_timer(shared_.options.ping_interval_ms);
  const uint64_t now_ms = uv_now(shared_.loop);
  const SnapshotOptions& limits = shared_.options.snapshots;
  const bool theirs = state_ == State::kOffering || all_acknowledged();
  const uint64_t timeout_ms = theirs ? limits.install_timeout_ms : limits.give_up_ms;
  if (now_ms - progress_ms_ >= timeout_ms) {
    return conclude(std::unexpected(fmt::format("no progress for {} ms", now_ms - progress_ms_)));
  }
  // A connection that still takes bytes is alive, even if the ping is queued after those bytes.
  if (stream_->sent_total() != sent_at_last_tick_) {
    sent_at_last_tick_ = stream_->sent_total();
    last_activity_ms_ = now_ms;
  }
  if (now_ms - last_activity_ms_ >= shared_.options.silence_max_ms) {
    return disconnect(fmt::format("no response for {} ms", now_ms - last_activity_ms_));
  }
  // No new ping is queued while bytes are unsent, because the receiver could not answer it yet.
  if (stream_->unsent_bytes() != 0) return stream_->flush();
  std::string number(kPingBytes, '\0');
  ++pings_;
  store_fixed<uint64_t>(number.data(), pings_);
  stream_->send(FrameType::kPing, number);
  stream_->flush();
  sent_at_last_tick_ = stream_->sent_total();
}

// --- the end ----------------------------------------------------------------------------------

void SnapshotSender::disconnect(std::string reason) {
  // Restarts the give-up timeout if all bytes have arrived: the receiver goes on loading the
  // snapshot without the connection.
  if (all_acknowledged()) progress_ms_ = uv_now(shared_.loop);
  state_ = State::kDisconnecting;
  uv_timer_stop(&timer_);
  uv_timer_stop(&pace_timer_);
  stream_->close(std::move(reason));
}

void SnapshotSender::on_closed(const std::string& reason) {
  stream_.reset();
  if (state_ == State::kEnding) return finish_if_closed();
  if (all_acknowledged()) progress_ms_ = uv_now(shared_.loop);
  on_connection_lost(reason);
}

void SnapshotSender::on_connection_lost(const std::string& reason) {
  state_ = State::kWaiting;
  uv_timer_stop(&pace_timer_);
  const uint64_t silent_ms = uv_now(shared_.loop) - progress_ms_;
  if (silent_ms >= shared_.options.snapshots.give_up_ms) {
    return conclude(std::unexpected(fmt::format("no progress for {} ms: {}", silent_ms, reason)));
  }
  LOG(WARNING) << name() << ": snapshot connection lost at byte " << acknowledged_ << " of "
               << size() << ": " << reason << "; reconnecting";
  set_timer(delay_ms_);
  delay_ms_ = std::min(std::max<uint64_t>(1, delay_ms_) * 2, shared_.options.reconnect_max_ms);
}

void SnapshotSender::conclude(SnapshotResult result) {
  if (result_) return;
  if (result) {
    LOG(INFO) << name() << ": snapshot installed at index " << *result;
  } else {
    LOG(WARNING) << name() << ": snapshot transfer failed: " << result.error();
  }
  result_ = std::move(result);
  state_ = State::kEnding;
  shared_.dialer.cancel(dial_);
  if (stream_ != nullptr) stream_->close("the transfer has ended");
  for (uv_timer_t* timer : {&timer_, &pace_timer_}) {
    uv_close(reinterpret_cast<uv_handle_t*>(timer), [](uv_handle_t* handle) {
      auto& self = *static_cast<SnapshotSender*>(handle->data);
      --self.timers_open_;
      self.finish_if_closed();
    });
  }
}

void SnapshotSender::finish_if_closed() {
  if (timers_open_ != 0 || stream_ != nullptr) return;
  // The callback may destroy this object.
  const auto finished = std::move(finished_);
  finished(*this);
}

SnapshotProgress SnapshotSender::progress() const {
  const char* phase = all_acknowledged()          ? "installing"
                      : state_ == State::kSending ? "sending"
                                                  : "connecting";
  return {
      .peer = peer_.id, .outgoing = true, .bytes = acknowledged_, .total = size(), .phase = phase};
}

std::string SnapshotSender::name() const {
  return fmt::format("peer {} at {}", peer_.id, format_host_port(peer_.peer_host, peer_.peer_port));
}

}  // namespace raftkv::server
