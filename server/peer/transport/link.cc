#include "server/peer/transport/link.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/wire.h"
#include "server/net/sockets.h"

namespace raftkv::server {
Link::Link(uv_loop_t* loop, const PeerOptions& options, PeerRegistry& registry, Dialer& dialer,
           const Member& peer, std::mt19937_64& random, Callbacks callbacks)
    : loop_(loop),
      options_(options),
      registry_(registry),
      dialer_(dialer),
      peer_(peer),
      random_(random),
      callbacks_(std::move(callbacks)) {}

Link::~Link() {
  RAFTKV_CHECK(!timer_open_ && stream_ == nullptr,
               "a peer link was destroyed before stop() completed");
}

void Link::start() {
  RAFTKV_CHECK(uv_timer_init(loop_, &timer_) == 0, "could not initialize a libuv handle");
  timer_.data = this;
  timer_open_ = true;
  delay_ms_ = options_.reconnect_min_ms;
  dial();
}

void Link::stop(std::function<void()> stopped) {
  stopped_ = std::move(stopped);
  state_ = State::kStopped;
  dialer_.cancel(dial_);
  if (stream_ != nullptr) stream_->close("this node is shutting down");
  close_timer();
}

void Link::drain(std::function<void()> stopped) {
  if (!connected()) return stop(std::move(stopped));
  stopped_ = std::move(stopped);
  state_ = State::kDraining;
  set_timer(options_.drain_ms);
  stream_->close_after_sending("the peer is no longer a member at this address");
}

void Link::close_timer() {
  if (uv_is_closing(reinterpret_cast<uv_handle_t*>(&timer_)) != 0) return;
  uv_close(reinterpret_cast<uv_handle_t*>(&timer_), [](uv_handle_t* handle) {
    Link& link = *static_cast<Link*>(handle->data);
    link.timer_open_ = false;
    link.stop_if_idle();
  });
}

void Link::stop_if_idle() {
  if (state_ != State::kStopped || timer_open_ || stream_ != nullptr) return;
  // The callback may destroy this object.
  const auto stopped = std::move(stopped_);
  stopped();
}

// --- dialling ---------------------------------------------------------------------------------

void Link::set_timer(uint64_t delay_ms) {
  uv_timer_start(
      &timer_, [](uv_timer_t* timer) { static_cast<Link*>(timer->data)->timer_fired(); }, delay_ms,
      0);
}

void Link::timer_fired() {
  switch (state_) {
    case State::kWaiting:
      return dial();
    case State::kEstablished:
      return ping();
    case State::kDraining:
      return stream_->close("timed out sending queued messages");
    case State::kDialling:
    case State::kClosing:
    case State::kStopped:
      return;
  }
}

void Link::dial() {
  state_ = State::kDialling;
  uv_timer_stop(&timer_);
  dial_ = dialer_.dial({.peer_id = peer_.id,
                        .purpose = Purpose::kMessages,
                        .host = peer_.peer_host,
                        .port = peer_.peer_port,
                        .attempt = ++attempts_},
                       [this](const Dialer::Outcome& result) { dialled(result); });
}

void Link::dialled(const Dialer::Outcome& result) {
  if (!result) {
    on_connection_lost(result.error());
    if (result.error().is_port_closed()) callbacks_.on_port_closed();
    return;
  }
  state_ = State::kEstablished;
  stream_ = std::move(result->stream);
  stream_->set_owner(*this);
  welcome_ = result->welcome;
  registry_.answered(welcome_, peer_);
  established_ms_ = uv_now(loop_);
  last_error_ = {};
  ping_number_ = 0;
  ping();
  LOG(INFO) << name() << ": connected";
}

// --- the conversation -------------------------------------------------------------------------

Result<> Link::on_frame(const Frame& frame) {
  if (frame.type == FrameType::kRaft) return callbacks_.on_message(welcome_, frame.payload);
  if (frame.type == FrameType::kPong) return pong(frame.payload);
  return std::unexpected(
      fmt::format("unexpected frame of type {}", static_cast<unsigned>(frame.type)));
}

// Sends a ping once per interval. The reply proves that the other process is alive. A missing reply
// counts only while the kernel takes no bytes, because the ping may be queued after megabytes on a
// slow network.
void Link::ping() {
  set_timer(options_.ping_interval_ms);
  const uint64_t now_ms = uv_now(loop_);
  if (ping_number_ != 0) {
    const uint64_t taken = std::min(stream_->sent_total(), ping_end_offset_);
    if (taken != sent_toward_ping_end_) {
      sent_toward_ping_end_ = taken;
      ping_since_ms_ = now_ms;
    }
    if (now_ms - ping_since_ms_ >= options_.silence_max_ms) {
      drop(fmt::format("no response for {} ms", now_ms - ping_since_ms_));
    }
    return;
  }
  ping_number_ = ++pings_;
  std::string payload(kPingBytes, '\0');
  store_fixed(payload.data(), ping_number_);
  ping_sent_ns_ = uv_hrtime();
  stream_->send(FrameType::kPing, payload);
  ping_end_offset_ = stream_->queued_total();
  sent_toward_ping_end_ = std::min(stream_->sent_total(), ping_end_offset_);
  ping_since_ms_ = now_ms;
}

Result<> Link::pong(std::string_view payload) {
  if (payload.size() != kPingBytes)
    return std::unexpected("received a pong with an invalid length");
  const auto number = load_fixed<uint64_t>(payload.data());
  if (number != ping_number_ || number == 0) return std::unexpected("received an unsolicited pong");
  ping_number_ = 0;
  registry_.on_pong(welcome_);
  const uint64_t sample_us = std::max<uint64_t>(1, (uv_hrtime() - ping_sent_ns_) / 1000);
  last_round_trip_us_ = sample_us;
  // Smoothed as TCP does it: one eighth of each new sample.
  round_trip_us_ = round_trip_us_ == 0 ? sample_us : (7 * round_trip_us_ + sample_us) / 8;
  return {};
}

void Link::send(const raft::Message& message, FrameStream* return_path) {
  if (!connected()) {
    ++dropped_messages_;
    return;
  }
  const uint64_t now_ms = uv_now(loop_);
  FrameStream& stream = return_path != nullptr ? *return_path : *stream_;
  if (stream.unsent_bytes() >= options_.queue_bytes_max) {
    ++dropped_messages_;
    if (drop_log_throttle_.should_log("queue", now_ms)) {
      LOG(WARNING) << name() << ": dropping messages because the send queue is full ("
                   << stream.unsent_bytes() << " bytes)" << drop_log_throttle_.suffix();
    }
    return;
  }
  if (stream.send_message(message, options_.frame_bytes_max)) return;
  ++dropped_messages_;
  if (drop_log_throttle_.should_log("size", now_ms)) {
    LOG(ERROR) << name() << ": dropped a message that exceeds the frame size limit of "
               << options_.frame_bytes_max << " bytes" << drop_log_throttle_.suffix();
  }
}

void Link::flush() {
  if (connected()) stream_->flush();
}

void Link::revalidate() {
  if (!connected()) return;
  const auto verdict = registry_.validate_welcome(welcome_, peer_.id);
  if (!verdict) drop("this node no longer accepts the peer: " + verdict.error().message());
}

void Link::redial_soon() {
  if (last_error_.is_refusal()) return;
  delay_ms_ = options_.reconnect_min_ms;
  if (state_ == State::kWaiting) dial();
}

// --- the end of a connection ------------------------------------------------------------------

void Link::drop(const std::string& reason) {
  state_ = State::kClosing;
  uv_timer_stop(&timer_);
  stream_->close(reason);
}

void Link::on_closed(const std::string& reason) {
  stream_.reset();
  if (state_ == State::kDraining) {
    state_ = State::kStopped;
    close_timer();
  }
  if (state_ == State::kStopped) return stop_if_idle();
  on_connection_lost(peer_failure(reason));
}

void Link::on_connection_lost(PeerError error) {
  last_error_ = std::move(error);
  const std::string reason = last_error_.message();
  // A connection that lasted for a while does not count as a failed attempt.
  const bool stood =
      established_ms_ != 0 && uv_now(loop_) - established_ms_ >=
                                  std::min(options_.reconnect_max_ms, options_.ping_interval_ms);
  if (std::exchange(established_ms_, 0) != 0) failures_.reset();
  if (stood) delay_ms_ = options_.reconnect_min_ms;
  if (last_error_.is_refusal()) delay_ms_ = options_.reconnect_max_ms;
  if (failures_.should_log(reason, uv_now(loop_))) {
    LOG(WARNING) << name() << ": " << reason << "; reconnecting" << failures_.suffix();
  }
  wait_before_dialling();
}

void Link::wait_before_dialling() {
  state_ = State::kWaiting;
  // Between half and all of the delay: nodes that lost each other together do not dial together.
  std::uniform_int_distribution<uint64_t> jitter(delay_ms_ / 2, delay_ms_);
  set_timer(jitter(random_));
  delay_ms_ = std::min(std::max<uint64_t>(1, delay_ms_) * 2, options_.reconnect_max_ms);
}

std::string Link::name() const {
  return fmt::format("peer {} at {}", peer_.id, format_host_port(peer_.peer_host, peer_.peer_port));
}

}  // namespace raftkv::server
