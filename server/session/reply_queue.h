// The output of one connection, in order. A reply or push whose gate is closed waits here, and so
// does everything after it. If the leader rolls back its writes, this class replaces the replies
// that showed them. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "resp/reply_buffer.h"
#include "resp/sidecar_protocol.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/replica/execute/executor.h"
#include "server/replica/write/gates.h"
#include "server/session/request_sink.h"

namespace raftkv::server {

class Replica;

// True if the error is a redirect, which helps only clients that know several nodes.
bool is_redirect(std::string_view error);

class ReplyFramer {
 public:
  // Returns the bytes that precede the reply, or nothing to drop it. A `silent` reply is not sent.
  virtual std::optional<std::string> frame_reply(const resp::ReplyBuffer& reply, bool silent,
                                                 Gate gate) = 0;

 protected:
  ~ReplyFramer() = default;
};

class ReplyQueue final : private GatedOutput {
 public:
  // Bytes that may be sent go to `output`. `requester.client.outstanding` counts the replies that
  // wait, and `requester.last_gate` is the gate of the last one.
  ReplyQueue(Replica& replica, Requester& requester, resp::ReplyBuffer& output, SessionOwner& owner)
      : replica_(replica), requester_(requester), output_(output), owner_(&owner) {}

  // The connection is closed: all output is dropped from now on.
  void close();
  bool closed() const { return owner_ == nullptr; }
  SessionOwner& owner() const { return *owner_; }
  // What may be sent. Bytes that are appended here bypass the queue.
  resp::ReplyBuffer& output() const { return output_; }

  // CLIENT REPLY: while this is set, replies are dropped.
  void set_silent(bool silent) { silent_ = silent; }
  bool silent() const { return silent_; }

  // For a sidecar proxy: all further output is framed (resp/sidecar_protocol.h). A rollback then
  // ends the output instead of replacing replies.
  void set_framer(ReplyFramer& framer) { framer_ = &framer; }
  void add_frames(std::string_view frames, Gate gate = {});

  // Each add function answers one command. `slot` is for the MOVED that replaces the reply if the
  // leader rolls back the writes that it depends on.
  void add(resp::ReplyBuffer& reply, const Outcome& outcome = {}, uint16_t slot = 0);
  void add_text(std::string_view reply, const Outcome& outcome = {}, uint16_t slot = 0);
  // `error` has neither '-' nor CRLF. It is counted in the statistics.
  void add_error(std::string_view error, const Outcome& outcome = {}, uint16_t slot = 0);
  // Takes the item's reply, or its error if it was stopped.
  void add_item(Item& item, const Outcome& outcome, uint16_t slot);
  // `undo` is called if the reply that was added last is replaced by an error. No other reply may
  // be added while that one waits.
  void on_roll_back(std::function<void()> undo);
  bool may_roll_back_connection() const { return undo_ != nullptr; }

  // Adds a pub/sub or invalidation message, held until Gates::push_gate() opens. False if the
  // client has too many unread messages, or there is no memory. `frame` applies after set_framer().
  bool push(PushMessage& message, resp::sidecar::FrameKind frame);

  // True if no reply waits.
  bool drained() const { return requester_.client.outstanding == 0; }
  size_t held_bytes() const { return held_replies_.size(); }
  size_t buffer_bytes() const { return held_replies_.memory() + output_.memory(); }
  // A log index at which the last answered write of this connection is committed.
  raft::Index last_write_index() const { return last_write_index_; }
  void set_last_write_index(raft::Index index) { last_write_index_ = index; }
  // Frees memory that was kept for the next replies.
  void release_idle_buffers();

 private:
  enum class Kind : uint8_t { kPush, kReply, kWrite };
  // Consecutive bytes of held_replies_.
  struct Part {
    Gate gate;
    size_t bytes = 0;  // 0: a reply that the client does not want
    uint16_t slot = 0;
    Kind kind = Kind::kReply;
  };

  std::optional<Gate> release() override;
  void roll_back() override;

  // The buffer to which the caller must append the part's bytes.
  resp::ReplyBuffer& begin(const Part& part);
  resp::ReplyBuffer& begin_reply(size_t bytes, const Outcome& outcome, uint16_t slot);
  void add_framed(resp::ReplyBuffer& reply, const Outcome& outcome);
  void cut_off();
  void end(const Part& part);
  bool may_still_commit(const Part& part) const;
  std::string replacement_error_for(const Part& part);
  void reset();

  Replica& replica_;
  Requester& requester_;
  resp::ReplyBuffer& output_;
  SessionOwner* owner_;  // null once closed
  bool silent_ = false;
  bool cut_off_ = false;  // frames were dropped, so no later one may be sent
  ReplyFramer* framer_ = nullptr;

  resp::ReplyBuffer held_replies_;
  std::vector<Part> parts_;
  size_t first_part_ = 0;
  std::function<void()> undo_;
  size_t held_push_bytes_ = 0;
  size_t unread_push_bytes_ = 0;  // in output_
  raft::Index last_write_index_ = 0;
};

}  // namespace raftkv::server
