// The outgoing connection to one member: dials, sends, measures the round trip, and
// dials again when it is lost. Confined to its event loop.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <random>
#include <string>
#include <string_view>

#include "base/error.h"
#include "base/log_throttle.h"
#include "raft/types.h"
#include "server/peer/dialer.h"
#include "server/peer/frame_stream.h"
#include "server/peer/peer_options.h"
#include "server/peer/peer_registry.h"

namespace raftkv::server {

class Link final : public FrameStream::Owner {
 public:
  struct Callbacks {
    // After each attempt that fails with PeerError::is_port_closed().
    std::function<void()> on_port_closed;
    // An encoded message has come back from the process that sent `welcome`. An error closes the
    // connection.
    std::function<Result<>(const Hello& welcome, std::string_view message)> on_message;
  };

  // The references must outlive the link.
  Link(uv_loop_t* loop, const PeerOptions& options, PeerRegistry& registry, Dialer& dialer,
       const Member& peer, std::mt19937_64& random, Callbacks callbacks);
  ~Link() override;
  Link(const Link&) = delete;
  Link& operator=(const Link&) = delete;

  void start();
  // `stopped` is called from the loop when no handle is left.
  void stop(std::function<void()> stopped);
  // Like stop(), but first sends what is queued, for at most PeerOptions::drain_ms. A call of
  // stop() ends that early. Then only the `stopped` of stop() is called.
  void drain(std::function<void()> stopped);

  // Queues the message, or drops it if there is no connection or the queue is full. With a
  // `return_path`, which is the peer's connection to this node, the message is queued there.
  void send(const raft::Message& message, FrameStream* return_path);
  void flush();
  // After a change of members: checks again whether the connected node is the right one.
  void revalidate();
  // The peer has just connected or disconnected, so earlier failures say nothing about the next
  // attempt. Resets the backoff, and dials now if the link is waiting. Not after a refusal.
  void redial_soon();

  bool connected() const { return state_ == State::kEstablished; }
  uint64_t peer_id() const { return peer_.id; }
  // True if the link goes to the address of `member`.
  bool leads_to(const Member& member) const {
    return peer_.peer_host == member.peer_host && peer_.peer_port == member.peer_port;
  }
  // While it is connected: the address that has answered.
  sockaddr_storage remote_end() const { return stream_->remote_end(); }
  uint64_t established_ms() const { return established_ms_; }
  uint64_t queued_bytes() const { return connected() ? stream_->unsent_bytes() : 0; }
  uint64_t dropped_messages() const { return dropped_messages_; }
  uint64_t round_trip_us() const { return round_trip_us_; }
  uint64_t last_round_trip_us() const { return last_round_trip_us_; }
  // None while it is connected, and before the first attempt has ended.
  const PeerError& last_error() const { return last_error_; }
  // Returns the hello with which the peer answered the handshake; null unless the link is
  // connected.
  const Hello* welcome() const { return connected() ? &welcome_ : nullptr; }

 private:
  enum class State : uint8_t {
    kWaiting,  // until the timer says to dial
    kDialling,
    kEstablished,
    kClosing,   // until on_closed()
    kDraining,  // drain(): until on_closed() or the timer
    kStopped,
  };
  Result<> on_frame(const Frame& frame) override;
  void on_closed(const std::string& reason) override;

  void dial();
  void dialled(const Dialer::Outcome& result);
  Result<> pong(std::string_view payload);
  void on_connection_lost(PeerError error);
  void wait_before_dialling();
  void set_timer(uint64_t delay_ms);
  void timer_fired();
  void ping();
  void drop(const std::string& reason);
  void close_timer();
  void stop_if_idle();
  std::string name() const;

  uv_loop_t* loop_;
  const PeerOptions& options_;
  PeerRegistry& registry_;
  Dialer& dialer_;
  const Member peer_;
  std::mt19937_64& random_;
  const Callbacks callbacks_;

  State state_ = State::kWaiting;
  uv_timer_t timer_{};  // by state: the redial delay, ping interval or drain timeout
  bool timer_open_ = false;
  std::unique_ptr<FrameStream> stream_;
  Dialer::Id dial_ = 0;  // in kDialling
  Hello welcome_;        // in kEstablished
  std::function<void()> stopped_;

  uint64_t delay_ms_ = 0;  // before the next attempt, without jitter
  uint64_t attempts_ = 0;
  uint64_t established_ms_ = 0;  // loop time

  // The ping in flight; 0: none.
  uint64_t ping_number_ = 0;
  uint64_t pings_ = 0;
  uint64_t ping_sent_ns_ = 0;
  uint64_t ping_end_offset_ = 0;  // its last byte's offset in the stream
  uint64_t sent_toward_ping_end_ =
      0;                        // stream bytes up to ping_end_offset_ that the kernel has taken
  uint64_t ping_since_ms_ = 0;  // when the ping was queued or sent_toward_ping_end_ last grew

  uint64_t dropped_messages_ = 0;
  uint64_t round_trip_us_ = 0;
  uint64_t last_round_trip_us_ = 0;
  PeerError last_error_;
  LogThrottle failures_;
  LogThrottle drop_log_throttle_;
};

}  // namespace raftkv::server
