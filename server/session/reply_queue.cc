#include "server/session/reply_queue.h"

#include <string>
#include <utility>

#include "base/check.h"
#include "resp/reply_writer.h"
#include "resp/sidecar_protocol.h"
#include "server/replica/replica.h"

namespace raftkv::server {

namespace {

// The buffer of held replies is compacted once more than this many of its bytes are released.
// Otherwise a queue that is never empty would grow forever.
constexpr size_t kCompactedFromBytes = size_t{64} << 10;

constexpr std::string_view kWriteOutcomeUnknownError =
    "UNKNOWN leadership was lost while this command was being replicated; it may or may not take "
    "effect";
constexpr std::string_view kStalledOutcomeUnknownError =
    "UNKNOWN this command was not persisted by a quorum in time; it may or may not take effect";
// For a client of the standalone port, which can't follow a redirect.
constexpr std::string_view kLeadershipLostError =
    "CLUSTERDOWN leadership was lost before this command was executed; it did not take effect";

}  // namespace

bool is_redirect(std::string_view error) {
  return error.starts_with("MOVED ") || error.starts_with("CLUSTERDOWN ");
}

void ReplyQueue::close() {
  owner_ = nullptr;
  replica_.gates().forget(*this);
  // A paused script goes on, and its messages must not overtake the connection's writes.
  const Gate last_gate = requester_.last_gate;
  reset();
  requester_.last_gate = last_gate;
}

void ReplyQueue::reset() {
  held_replies_.clear();
  parts_.clear();
  first_part_ = held_push_bytes_ = 0;
  undo_ = nullptr;
  requester_.last_gate = {};
}

void ReplyQueue::release_idle_buffers() {
  if (!parts_.empty()) return;
  held_replies_.reset();
  parts_.shrink_to_fit();
}

// --- adding -------------------------------------------------------------------------------------

resp::ReplyBuffer& ReplyQueue::begin(const Part& part) {
  if (parts_.empty() && replica_.gates().is_open(part.gate)) {
    if (output_.empty()) {
      unread_push_bytes_ = 0;
      owner_->output_ready();
    }
    RAFTKV_CHECK(part.kind != Kind::kWrite, "a reply was released before its write was committed");
    if (part.kind == Kind::kPush) unread_push_bytes_ += part.bytes;
    return output_;
  }
  replica_.gates().wait(*this, part.gate);
  if (part.kind != Kind::kPush) {
    ++requester_.client.outstanding;
    requester_.last_gate = both(requester_.last_gate, part.gate);
  } else {
    held_push_bytes_ += part.bytes;
    if (!parts_.empty() && parts_.back().kind == Kind::kPush && parts_.back().gate == part.gate) {
      parts_.back().bytes += part.bytes;
      return held_replies_;
    }
  }
  parts_.push_back(part);
  return held_replies_;
}

resp::ReplyBuffer& ReplyQueue::begin_reply(size_t bytes, const Outcome& outcome, uint16_t slot) {
  return begin({outcome.gate, bytes, slot, outcome.logged ? Kind::kWrite : Kind::kReply});
}

void ReplyQueue::add(resp::ReplyBuffer& reply, const Outcome& outcome, uint16_t slot) {
  if (framer_ != nullptr) [[unlikely]]
    return add_framed(reply, outcome);
  if (silent_ || closed()) reply.clear();
  if (closed()) return;
  replica_.memory().count_reply(reply);
  begin_reply(reply.size(), outcome, slot).append(reply);
}

void ReplyQueue::add_text(std::string_view reply, const Outcome& outcome, uint16_t slot) {
  if (closed()) return;
  if (framer_ != nullptr) [[unlikely]] {
    resp::ReplyBuffer buffer;
    buffer.text() = reply;
    return add_framed(buffer, outcome);
  }
  if (silent_) reply = {};
  begin_reply(reply.size(), outcome, slot).text().append(reply);
}

void ReplyQueue::add_framed(resp::ReplyBuffer& reply, const Outcome& outcome) {
  const auto head =
      closed() || cut_off_ ? std::nullopt : framer_->frame_reply(reply, silent_, outcome.gate);
  if (!head || silent_) reply.clear();
  if (!head) return;
  replica_.memory().count_reply(reply);
  resp::ReplyBuffer& out = begin_reply(head->size() + reply.size(), outcome, 0);
  out.text().append(*head);
  out.append(reply);
}

void ReplyQueue::add_frames(std::string_view frames, Gate gate) {
  if (!closed() && !cut_off_) begin_reply(frames.size(), {gate}, 0).text().append(frames);
}

void ReplyQueue::add_error(std::string_view error, const Outcome& outcome, uint16_t slot) {
  RAFTKV_CHECK(!outcome.logged, "a refused command was logged");
  if (closed()) return;
  if (requester_.client.standalone && is_redirect(error)) {
    requester_.client.close_after_reply = true;
    return owner_->output_ready();
  }
  resp::ReplyBuffer reply;
  resp::ReplyWriter(reply).error(error);
  replica_.counter().count_error(reply.text());
  add(reply, outcome, slot);
}

void ReplyQueue::add_item(Item& item, const Outcome& outcome, uint16_t slot) {
  item.stopped() ? add_error(item.error(), outcome, slot) : add(item.reply(), outcome, slot);
}

void ReplyQueue::on_roll_back(std::function<void()> undo) {
  RAFTKV_CHECK(undo_ == nullptr, "a reply was added after one that may roll the connection back");
  if (!drained()) undo_ = std::move(undo);
}

bool ReplyQueue::push(PushMessage& message, resp::sidecar::FrameKind frame) {
  const size_t bytes =
      message.bytes.size() + (framer_ != nullptr ? resp::sidecar::kHeaderBytes : 0);
  const size_t unread = output_.empty() ? 0 : unread_push_bytes_;
  const uint64_t limit = replica_.options().unread_push_bytes_max;
  if (limit != 0 && unread + held_push_bytes_ + bytes > limit) return false;
  if (message.copy == nullptr && !owner_->reserve(bytes)) return false;
  const Part part{.gate = replica_.gates().push_gate(), .bytes = bytes, .kind = Kind::kPush};
  resp::ReplyBuffer& out = begin(part);
  if (framer_ != nullptr) [[unlikely]]
    out.text() += frame_header(frame, message.bytes.size());
  replica_.memory().append_message(message, out);
  return true;
}

// --- the outcome --------------------------------------------------------------------------------

// Updates the counters for a reply or message that leaves the queue.
void ReplyQueue::end(const Part& part) {
  if (part.kind == Kind::kPush) {
    held_push_bytes_ -= part.bytes;
    unread_push_bytes_ += part.bytes;
    return;
  }
  RAFTKV_CHECK(!drained(), "a held reply is not counted as outstanding");
  if (part.kind == Kind::kWrite) last_write_index_ = replica_.gates().committed_index();
  if (--requester_.client.outstanding == 0) undo_ = nullptr;
}

std::optional<Gate> ReplyQueue::release() {
  const Gates& gates = replica_.gates();
  if (output_.empty()) unread_push_bytes_ = 0;
  size_t bytes = 0;
  for (; first_part_ < parts_.size() && gates.is_open(parts_[first_part_].gate); ++first_part_) {
    bytes += parts_[first_part_].bytes;
    end(parts_[first_part_]);
  }
  owner_->output_ready();
  if (first_part_ == parts_.size()) {
    RAFTKV_CHECK(bytes == held_replies_.size(), "some held reply bytes are not behind a gate");
    RAFTKV_CHECK(drained(), "an outstanding reply is not held");
    output_.append(held_replies_);
    reset();
    return std::nullopt;
  }
  RAFTKV_CHECK(bytes <= held_replies_.size(), "the reply parts cover more bytes than are held");
  held_replies_.move_front(bytes, output_);
  if (first_part_ > parts_.size() / 2) {
    parts_.erase(parts_.begin(), parts_.begin() + static_cast<ptrdiff_t>(first_part_));
    first_part_ = 0;
  }
  if (held_replies_.consumed_front_bytes() >
      std::max(kCompactedFromBytes, held_replies_.text().size() / 2)) {
    resp::ReplyBuffer rest;
    held_replies_.move_front(held_replies_.size(), rest);
    held_replies_ = std::move(rest);
  }
  return parts_[first_part_].gate;
}

// A write in the log may still commit. Every other command is in no log, and may be sent again.
bool ReplyQueue::may_still_commit(const Part& part) const {
  return part.kind == Kind::kWrite && replica_.gates().is_proposed(part.gate.batch);
}

std::string ReplyQueue::replacement_error_for(const Part& part) {
  if (may_still_commit(part)) {
    ++replica_.stats().unknown_outcomes;
    return std::string(replica_.is_leader() ? kStalledOutcomeUnknownError
                                            : kWriteOutcomeUnknownError);
  }
  if (requester_.client.standalone) return std::string(kLeadershipLostError);
  return replica_.leadership().redirect(part.slot);
}

// A sidecar proxy learns the outcome from the receipts, on its next link.
void ReplyQueue::cut_off() {
  requester_.client.outstanding = 0;
  requester_.client.close_after_reply = cut_off_ = true;
  reset();
  owner_->output_ready();
}

// A client of the standalone port is disconnected instead of redirected, and sends its commands
// again by itself. It gets errors for them only if a later command has an outcome to report,
// because clients match replies to commands by their order.
void ReplyQueue::roll_back() {
  if (framer_ != nullptr) return cut_off();
  resp::ReplyBuffer unanswered;
  for (const Part& part : std::span(parts_).subspan(first_part_)) {
    const bool open = replica_.gates().is_open(part.gate);
    if (open) {
      held_replies_.move_front(part.bytes, unanswered.empty() ? output_ : unanswered);
    } else {
      held_replies_.drop_front(part.bytes);
    }
    if (!open && part.kind != Kind::kPush) {
      if (undo_ != nullptr && requester_.client.outstanding == 1) undo_();
      const std::string error = replacement_error_for(part);
      replica_.counter().count_error("-" + error);
      if (part.bytes != 0) resp::ReplyWriter(unanswered).error(error);
      if (requester_.client.standalone && !may_still_commit(part)) {
        requester_.client.close_after_reply = true;
      } else {
        output_.append(unanswered);
      }
    }
    end(part);
  }
  RAFTKV_CHECK(held_replies_.empty(), "some held reply bytes are not behind a gate");
  reset();
  owner_->output_ready();
}

}  // namespace raftkv::server
