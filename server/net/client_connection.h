// One client connection. It reads bytes, passes the requests to its sink (the session), and sends
// the replies. Replies are written to the socket once a turn, in the listener's flush().
//
// Back-pressure: commands wait while the client leaves too many replies unread, or while the
// session has no room. In the first case the connection keeps reading: a client that sends a
// whole pipeline before it reads any reply would otherwise wait for the server, and the server for
// the client. It also keeps reading while a command waits that may never be answered (such as
// BLPOP), to notice when the client disconnects.
//
// Memory: a large request is read only when there is room for it below maxmemory-clients, and waits
// until then (ConnectionContext::has_room()).
//
// Overload: once a turn has taken too much time or memory, connections with commands wait in
// ConnectionContext::overload_queue, which the listener serves for a while in each turn.
//
// Anybody may have opened a connection that has not logged in yet. So it gets one small read at a
// time, and then waits in the dirty list for its share of ConnectionContext::login_bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <span>
#include <string_view>

#include "base/histogram.h"
#include "server/net/byte_stream.h"
#include "server/net/client_input.h"
#include "server/net/client_output.h"
#include "server/net/client_source.h"
#include "server/net/connection_context.h"
#include "server/net/io_threads.h"
#include "server/net/multiplexer.h"
#include "server/session/request_sink.h"
#include "server/stats/stats.h"

namespace raftkv::server {

class ClientConnection final : public SessionOwner, public Stranger, private DuplexStream::Owner {
 public:
  ClientConnection(ConnectionContext& context, uint64_t id, ClientRoute route);
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  // Before start(), the caller connects the stream: the socket of a direct client, or else the
  // multiplexed one. If that fails, or the client is not served, it must call close() instead.
  ByteStream& socket() { return *socket_; }
  MultiplexedStream& multiplexed() { return multiplexed_; }
  DuplexStream& stream() { return *stream_; }
  // Begins to read. From now on `sink` belongs to the connection.
  void start(RequestSink* sink);

  // A hint that the connection and its sink are about to be used. Only between start() and close().
  void prefetch() const;

  // Executes the commands that had to wait, as far as that is possible now.
  void proceed();
  // Like proceed(), for a connection that was just taken from the overload queue.
  void proceed_from_queue();
  // Writes the replies, and closes the connection if no more can follow. Takes the connection off
  // the dirty list, and adds it again if proceed() has more to do at once.
  void write_replies();
  // Gives the socket to an I/O thread, if that is possible now. A client stays here until it has
  // logged in, because the limits for strangers count what the socket and TLS hold.
  void move_to(IoThreads& threads);
  void moved_to_slot(size_t slot) { dirty_slot_ = slot; }

  // Closes at the next flush, after one attempt to send the replies that are ready then.
  void kill();
  // Takes no more requests, and closes when the outstanding replies are sent.
  void drain();
  // Forces the client to reconnect. Like drain(), but a command that has begun and waits (such as
  // WAIT) is finished first.
  void force_reconnect();
  // Closes at once; unsent replies are lost. The sink must not call this.
  void close();

  // Steers the connection to a safe point, where closing it interrupts neither a transaction nor a
  // pipeline (docs/internals/network.md). True if it is there, or if `waited_ms`, the time since
  // the planned work began, has reached safe_point_timeout_ms. Replies may be withheld while this
  // returns false, so call it before each flush, and about once a millisecond.
  bool seek_safe_point(uint64_t waited_ms);
  // After seek_safe_point() has returned true: starts no further command.
  void hold();
  // If the connection is held and all of its pending requests are harmless to repeat, runs them.
  void serve_held_reads();
  // True for a link of a sidecar proxy, which counts as proxied although no node relays it.
  bool is_sidecar_link() const { return state().proxied && route_ != ClientRoute::kProxied; }
  // Cancels seek_safe_point() and hold().
  void release();

  // Called about once a second. Closes the connection if it has not logged in, was idle or has
  // lingered for too long, and frees buffers that it has not used lately.
  void housekeep();

  // True if its large request waits for memory.
  bool awaits_room() const { return awaits_room_; }
  // Continues to read that request if there is room now, or regardless of that if `forced`.
  void retry_large_request(bool forced);
  // True if it holds memory that it will free when its request has run or its reply is sent.
  bool holds_temporary_memory() const;
  // Call this periodically while other clients wait for memory. True if the client has kept them
  // waiting for too long: for ClientOptions::hold_ms, or for `stall_ms` without any progress.
  bool exceeds_hold_time(uint64_t elapsed_ms, uint64_t stall_ms);

  // Frees the buffers that are empty, and were kept for the next commands.
  void trim();
  const ClientMemory& memory() const { return memory_; }
  ClientRoute route() const { return route_; }
  uint64_t id() const { return id_; }
  const ClientState& state() const { return sink_->state(); }

  const std::string& address() const override { return state().address; }
  size_t bytes_before_login() const override { return memory_.before_login; }
  void shed(std::string_view reply) override;

  void output_ready() override { mark_dirty(); }
  void may_resume() override;
  bool reserve(size_t bytes) override;
  size_t memory_allowance() const override;
  bool enforces_deadlines() const override { return true; }

 private:
  enum class Phase : uint8_t {
    kOpen,       // reads and executes
    kDraining,   // executes no more; the outstanding replies are still sent
    kLingering,  // all is sent and our side is shut down. Input is read and dropped until the
                 // client closes too: closing a socket that has unread input could destroy the
                 // last reply on its way
    kClosed,     // the stream is closing
  };

  enum class SafePoint : uint8_t { kNone, kSeeking, kHeld };

  // Input.
  std::span<char> space() override;
  void on_received(size_t bytes) override;
  size_t expected_bytes() const override { return input_.expected_bytes(); }
  void preview(std::span<const std::string_view> inputs) const override;
  void on_buffered() override { account_memory(); }
  void on_input_end(int status) override;
  bool reads_into_shared() const;
  std::span<char> private_read_space(size_t allowance);
  bool in_large_transaction() const { return state().multi_bytes > ClientInput::kLargeBytes; }
  bool admit_input(size_t bytes, bool forced = false);
  size_t transaction_growth() const;
  bool has_client_left();
  void begin_large_request();
  void end_large_request();
  void follow_large_request(bool executed);

  // Requests.
  void resume_execution(bool may_queue);
  void execute_from(std::string_view input, bool shared, bool may_queue = true);
  bool execute_some(std::string_view& input);
  bool execute_next(std::string_view& input);
  void record_large_request(std::string_view reason);
  void on_login();
  void end_pause_after_guess(uint64_t now_ms);
  void hang_up();
  void no_more_requests();
  // The input may have commands that must wait.
  bool is_execution_paused() const { return blocked_ || throttled_; }
  bool must_throttle() const;
  bool reads_ahead() const;
  bool can_proceed() const;

  // The safe point.
  bool is_at_safe_point(uint64_t waited_ms) const;
  bool in_transaction() const { return state().watched != 0 || state().multi_queued >= 0; }
  bool withholds_replies() const;
  // True in a command such as BLPOP or WAIT, for which the client has chosen the timeout.
  bool waits_by_choice() const { return sink_->may_wait_forever() && !sink_->is_paused(); }

  // Output and the end.
  void on_written(int status) override;
  void on_output_progress() override;
  void on_closed() override;
  void account_memory();
  void account_backlog(size_t unsent);
  void set_delayed(bool delayed);
  size_t free_client_memory() const;
  void close_for_output();
  bool has_no_more_work() const;
  bool awaits_relay() const;
  void finish();
  void mark_dirty();

  ConnectionContext& context_;
  const uint64_t id_;
  RequestSink* sink_ = nullptr;
  ClientInput input_;
  std::optional<ByteStream> socket_;
  MultiplexedStream multiplexed_;
  DuplexStream* stream_ = &multiplexed_;  // the one of these two that is in use
  ClientOutput output_;
  ClientMemory memory_;  // its part of ConnectionContext::memory

  Phase phase_ = Phase::kOpen;
  SafePoint safe_point_ = SafePoint::kNone;
  const ClientRoute route_;
  uint8_t declined_moves_ = 0;
  uint8_t open_streams_ = 1;     // 2 after move_to(), until socket_ has closed
  bool blocked_ = false;         // the request at the front of input_ returned kWait
  bool resume_ = false;          // may_resume() was called after that
  bool throttled_ = false;       // execution stopped at a limit, with input left
  bool logged_in_ = false;       // or needs no password. Stays true after RESET
  bool was_queued_ = false;      // it has recently waited in the overload queue
  bool delayed_ = false;         // it counts for ConnectionContext::delayed_subscribers
  bool awaits_replies_ = false;  // its unsent output may have replies, and not only messages
  bool awaits_room_ = false;
  bool was_admitted_ = false;  // retry_large_request() has allowed the next read
  bool killed_ = false;
  bool hung_up_ = false;      // killed, and the output is not sent
  bool input_ended_ = false;  // the client sends no more
  bool linger_ = false;       // the client may still be sending when all is answered
  size_t dirty_slot_ = DirtyConnections::kNone;
  std::optional<FairQueue<ClientConnection>::Position> queued_;  // implies throttled_
  uint64_t execution_ms_ = 0;        // of its last reading and executing
  uint64_t sending_ms_ = 0;          // of the longest write since then
  uint64_t backlog_since_ms_ = 0;    // since when its output is full; 0: it is not
  uint64_t received_ms_ = 0;         // loop time of the last input or resumption, or of start()
  uint64_t deadline_ms_ = 0;         // when to close, if input_ended_ or while lingering
  uint64_t anonymous_since_ms_ = 0;  // for the login timeout
  uint64_t paused_until_ms_ = 0;     // for ClientState::guesses_passwords
  size_t socket_bytes_ = 0;          // in the kernel's buffers; sampled until the login
  // Its place in ConnectionContext::large_requests.
  std::optional<std::list<ClientConnection*>::iterator> large_request_;
  // For how long it has held memory that others wait for, with its current request and reply.
  struct {
    uint64_t input_ms = 0;
    uint64_t output_ms = 0;
    uint64_t stalled_ms = 0;
    uint64_t transferred_bytes = 0;  // in both directions, at the last exceeds_hold_time()
  } hold_;
};

}  // namespace raftkv::server
