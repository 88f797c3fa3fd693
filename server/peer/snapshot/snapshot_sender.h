// Sends one snapshot to one member. It dials, makes the offer, and sends the chunks within the
// receiver's window and this node's rate limit. Then it waits for the receiver's result. If the
// connection is lost, it dials again and resumes. Confined to its event loop.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/error.h"
#include "base/rate_limiter.h"
#include "server/peer/dialer.h"
#include "server/peer/frame_stream.h"
#include "server/peer/peer_options.h"
#include "server/peer/snapshot_io.h"

namespace raftkv::server {

class SnapshotSender final : public FrameStream::Owner {
 public:
  // What all senders of a node share; must outlive them.
  struct Shared {
    uv_loop_t* loop;
    const PeerOptions& options;
    Dialer& dialer;
    RateLimiter pacer;
  };

  // `finished` is called once, from the loop, when result() is known and no handle is left. It may
  // destroy the sender.
  SnapshotSender(Shared& shared, Member peer, std::shared_ptr<SnapshotSource> source,
                 std::function<void(SnapshotSender&)> finished);
  ~SnapshotSender() override;
  SnapshotSender(const SnapshotSender&) = delete;
  SnapshotSender& operator=(const SnapshotSender&) = delete;

  void start();
  // Ends the transfer, in any state.
  void stop(std::string reason);
  void flush();

  const Member& peer() const { return peer_; }
  const SnapshotResult& result() const { return *result_; }
  SnapshotProgress progress() const;

 private:
  enum class State : uint8_t {
    kWaiting,  // until the timer says to dial
    kDialling,
    kOffering,       // offer sent
    kSending,        // sending chunks, then waiting for the result
    kDisconnecting,  // until on_closed(), then dials again
    kEnding,         // until no handle is left
  };

  Result<> on_frame(const Frame& frame) override;
  void on_closed(const std::string& reason) override;

  void dial();
  void dialled(const Dialer::Outcome& result);
  Result<> on_accept_frame(std::string_view payload);
  Result<> acknowledged(std::string_view payload);
  void pump();
  void send_chunk(Result<std::string> bytes);
  void timer_fired();
  void tick();
  void set_timer(uint64_t delay_ms);
  void disconnect(std::string reason);
  void on_connection_lost(const std::string& reason);
  void conclude(SnapshotResult result);
  void finish_if_closed();
  uint64_t size() const { return source_->offer().size; }
  bool all_acknowledged() const { return state_ == State::kSending && acknowledged_ == size(); }
  std::string name() const;

  Shared& shared_;
  const Member peer_;
  const std::shared_ptr<SnapshotSource> source_;
  std::function<void(SnapshotSender&)> finished_;

  State state_ = State::kWaiting;
  uv_timer_t timer_{};       // redials in kWaiting; pings while connected
  uv_timer_t pace_timer_{};  // until the next chunk may leave
  int timers_open_ = 0;
  Dialer::Id dial_ = 0;  // in kDialling
  std::unique_ptr<FrameStream> stream_;
  std::optional<SnapshotResult> result_;

  uint64_t attempts_ = 0;
  uint64_t delay_ms_ = 0;           // before the next attempt
  uint64_t progress_ms_ = 0;        // loop time of the last step forward
  uint64_t last_activity_ms_ = 0;   // loop time of the last activity on the connection
  uint64_t sent_at_last_tick_ = 0;  // stream_->sent_total() at the last tick()
  uint64_t pings_ = 0;

  uint64_t window_ = 0;
  size_t chunk_bytes_ = 0;
  uint64_t next_offset_ = 0;   // offset of the next chunk
  uint64_t acknowledged_ = 0;  // written by the receiver
  bool reading_ = false;       // a chunk is being read
  // Counts the connections. `connection_number_of_read_` is the count when the pending file read
  // began: a chunk read for an earlier connection is dropped.
  uint64_t connection_number_ = 0;
  uint64_t connection_number_of_read_ = 0;
  // Lets a read that outlives the sender find out that the sender is gone.
  std::shared_ptr<SnapshotSender*> self_;
};

}  // namespace raftkv::server
