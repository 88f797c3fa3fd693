#include "server/replica/dataset/poison_vote.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/wire.h"
#include "raft/quorum.h"
#include "server/replica/format/digest_codec.h"

namespace raftkv::server {

namespace {

constexpr raft::MonotonicUs kSecondUs = 1'000'000;
// The delay before a node first announces that it waits. Meanwhile it learns the commit index, and
// finds a decision to skip the command if the log has one already.
constexpr raft::MonotonicUs kFirstMessageDelayUs = 2 * kSecondUs;
constexpr raft::MonotonicUs kResendUs = kSecondUs;
constexpr raft::MonotonicUs kVoteValidUs = 4 * kSecondUs;

constexpr size_t kReadBytes = size_t{1} << 20;  // of the log, in one turn

}  // namespace

bool PoisonVote::scan_for_decision(const raft::LogReader& log, raft::Index committed) {
  scanned_to_ = std::max(scanned_to_, command().index);
  if (undecided_.empty() || scanned_to_ >= committed) return false;
  std::vector<raft::Entry> entries;
  log.read(scanned_to_ + 1, committed, kReadBytes, entries);
  scanned_to_ = entries.back().index;
  for (const raft::Entry& entry : entries) {
    if (entry.kind != raft::EntryKind::kInternal || !entry.payload) continue;
    const InternalEntry what = decode_internal_entry(*entry.payload);
    const auto* skip = std::get_if<PoisonDecision>(&what);
    if (skip == nullptr || skip->command != command()) continue;
    decided_.insert(undecided_.extract(undecided_.begin()));
    scanned_to_ = 0;
    waiting_since_us_ = 0;
    members_that_applied_.clear();
    waiting_.clear();
    waiting_for_other_command_.clear();
    return true;
  }
  return false;
}

// --- side messages -----------------------------------------------------------------------------

std::string PoisonVote::encode(const Message& message) {
  std::string bytes;
  put_byte(bytes, static_cast<uint8_t>(message.kind));
  put_varint(bytes, message.command.index);
  put_varint(bytes, message.command.ordinal);
  return bytes;
}

std::optional<PoisonVote::Message> PoisonVote::decode(std::string_view bytes) {
  WireReader in(bytes);
  Message message;
  message.kind = static_cast<Message::Kind>(in.byte("the message's type"));
  if (message.kind < Message::Kind::kWaits || message.kind > Message::Kind::kResync)
    return std::nullopt;
  message.command.index = in.varint("the entry's index");
  message.command.ordinal = in.varint("the command's ordinal");
  if (in.failed() || !in.rest().empty()) return std::nullopt;
  return message;
}

std::optional<PoisonVote::Message> PoisonVote::take_due_message(raft::MonotonicUs now) {
  if (waiting_since_us_ == 0) waiting_since_us_ = resend_at_us_ = now + kFirstMessageDelayUs;
  if (now < resend_at_us_) return std::nullopt;
  resend_at_us_ = now + kResendUs;
  return Message{.kind = Message::Kind::kWaits, .command = command()};
}

bool PoisonVote::record_waiting(raft::NodeId member, CommandPosition position,
                                raft::MonotonicUs now) {
  if (position != command())
    return std::exchange(waiting_for_other_command_[member], position) != position;
  waiting_[member] = now;
  return false;
}

bool PoisonVote::waits(raft::NodeId member, raft::MonotonicUs now) const {
  const auto at = waiting_.find(member);
  return at != waiting_.end() && now < at->second + kVoteValidUs;
}

bool PoisonVote::agreed(const raft::Membership& membership, const raft::Status& leader,
                        raft::MonotonicUs now) const {
  const auto agrees = [&](raft::NodeId id) { return id == leader.id || waits(id, now); };
  return now >= waiting_since_us_ &&
         raft::majority_reached(raft::Configuration(membership), agrees) != 0 &&
         std::ranges::all_of(leader.peers, [&](const raft::PeerStatus& peer) {
           return peer.learner || !peer.active || agrees(peer.id);
         });
}

}  // namespace raftkv::server
