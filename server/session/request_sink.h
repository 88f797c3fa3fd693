// The interface between a client connection and the session that executes its requests. The
// connection knows only this interface, not the replica, so tests can use a simple sink of their
// own. Main thread only.
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>

#include "resp/reply_buffer.h"
#include "server/command/core/client_state.h"
#include "server/command/core/command.h"
#include "server/command/core/session_commands.h"

namespace raftkv::server {

// The connection, as its session sees it.
class SessionOwner {
 public:
  virtual ~SessionOwner() = default;
  // RequestSink::output() has more bytes, or fewer commands are outstanding: the connection must be
  // flushed at the end of the turn. Called at least once a turn in which one of these happened.
  virtual void output_ready() = 0;
  // The command for which execute() returned kWait may be able to run now: call execute() with it
  // again, at the end of this turn or in the next one. Don't call it from inside this function.
  virtual void may_resume() = 0;
  // Asks for memory for a message. False: there is none, so the sink must drop the client.
  virtual bool reserve(size_t /*bytes*/) { return true; }
  // How many bytes a command may allocate for this client now. SIZE_MAX: no limit.
  virtual size_t memory_allowance() const { return SIZE_MAX; }
  // True if clients that hold memory for too long are disconnected. Only then may a command wait
  // for that memory, because otherwise one client could stop all others.
  virtual bool enforces_deadlines() const { return false; }
};

class RequestSink {
 public:
  RequestSink(const RequestSink&) = delete;
  RequestSink& operator=(const RequestSink&) = delete;

  // The connection is closed. Replies that wait are dropped. The caller must not use the pointer
  // again.
  virtual void close() = 0;

  // `args` is never empty, and valid during the call only. Not called again once state() has
  // close_after_reply.
  virtual Execution execute(Args args) = 0;
  // The client has broken the protocol. Queues the error after the outstanding replies and sets
  // close_after_reply. `error` has neither '-' nor CRLF.
  virtual void protocol_error(std::string_view error) = 0;

  // Makes the client reconnect: sets close_after_reply. If a command has begun and waits, this
  // happens after its reply.
  virtual void force_reconnect() { state_.close_after_reply = true; }

  // True if the command for which execute() returned kWait may wait forever, as WAIT can. The
  // connection must notice if the client disconnects in the meantime.
  virtual bool may_wait_forever() const { return false; }
  // True if that command waits for the end of a pause, which is not the client's choice.
  virtual bool is_paused() const { return false; }
  // True if that command waits until the replies of this or other clients have been sent.
  virtual bool awaits_memory() const { return false; }
  // True if the client waits for an element that others write (BLPOP). If it disconnects, it must
  // not get one, or the element would be lost.
  virtual bool awaits_element() const { return false; }
  // The connection is about to be closed, so it must not get an element any more.
  virtual void stop_blocking() {}
  // The last reply is sent, so no message can reach the client any more. The connection may stay
  // open for a while, until the client closes its side.
  virtual void stop_listening() {}

  // True if the client has subscribed to messages, or is in MONITOR. So it may be silent forever.
  virtual bool awaits_messages() const { return false; }

  // The client was idle for a while: frees memory that was kept for its next command.
  virtual void release_idle_buffers() {}
  // A hint that the sink is about to be used. With many clients it is no longer in the CPU cache.
  virtual void prefetch() const {}
  // A hint that the next commands will look up these keys.
  virtual void prefetch_keys(Args) const {}

  // Complete replies, in order, ready to be sent. The connection takes them by swapping or
  // clearing.
  resp::ReplyBuffer& output() { return output_; }
  // Bytes of replies and messages that wait for a commit before they move to output().
  virtual size_t held_bytes() const { return 0; }
  // Memory for all that the sink keeps for this client, without the long strings in its output.
  virtual size_t buffer_bytes() const { return output_.memory(); }
  ClientState& state() { return state_; }
  const ClientState& state() const { return state_; }
  // True if close_after_reply is set and nothing is outstanding: flush output() and close the
  // connection.
  bool finished() const { return state_.close_after_reply && state_.outstanding == 0; }
  // True if the client has left too many messages unread: close the connection without a flush.
  bool overrun() const { return overrun_; }

 protected:
  explicit RequestSink(ClientState state) : state_(std::move(state)) {}
  virtual ~RequestSink() = default;  // by close() only

  resp::ReplyBuffer output_;
  ClientState state_;
  bool overrun_ = false;
};

}  // namespace raftkv::server
