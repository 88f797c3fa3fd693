#include "server/replica/apply/poison_vote.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/wire.h"
#include "server/replica/digest/digest_codec.h"

namespace raftkv::server {

namespace {

constexpr raft::MonotonicUs kSecondUs = 1'000'000;
// After a start, the leader soon says how far the log is committed. If a decision is in there
// already, this node finds it before it sends any note.
constexpr raft::MonotonicUs kFirstNoteUs = 2 * kSecondUs;
constexpr raft::MonotonicUs kAgainUs = kSecondUs;
constexpr raft::MonotonicUs kHoldsForUs = 4 * kSecondUs;

constexpr size_t kReadBytes = size_t{1} << 20;  // of the log, in one turn

bool majority(const std::vector<raft::NodeId>& voters, const auto& agrees) {
  return 2 * static_cast<size_t>(std::ranges::count_if(voters, agrees)) > voters.size();
}

}  // namespace

bool PoisonVote::look_ahead(const raft::LogReader& log, raft::Index committed) {
  looked_at_ = std::max(looked_at_, command().index);
  if (undecided_.empty() || looked_at_ >= committed) return false;
  std::vector<raft::Entry> entries;
  log.read(looked_at_ + 1, committed, kReadBytes, entries);
  looked_at_ = entries.back().index;
  for (const raft::Entry& entry : entries) {
    if (entry.kind != raft::EntryKind::kInternal || !entry.payload) continue;
    const InternalEntry what = decode_internal_entry(*entry.payload);
    const auto* skip = std::get_if<PoisonDecision>(&what);
    if (skip == nullptr || skip->command != command()) continue;
    decided_.insert(undecided_.extract(undecided_.begin()));
    looked_at_ = 0;
    since_us_ = 0;
    applied_.clear();
    waiting_.clear();
    waiting_elsewhere_.clear();
    return true;
  }
  return false;
}

// --- notes -------------------------------------------------------------------------------------

std::string PoisonVote::encode(const Note& note) {
  std::string bytes;
  put_byte(bytes, static_cast<uint8_t>(note.kind));
  put_varint(bytes, note.command.index);
  put_varint(bytes, note.command.place);
  return bytes;
}

std::optional<PoisonVote::Note> PoisonVote::decode(std::string_view bytes) {
  WireReader in(bytes);
  Note note;
  note.kind = static_cast<Note::Kind>(in.byte("the note's type"));
  if (note.kind < Note::Kind::kWaits || note.kind > Note::Kind::kTakeMine) return std::nullopt;
  note.command.index = in.varint("the entry's index");
  note.command.place = in.varint("the command's place");
  if (in.failed() || !in.rest().empty()) return std::nullopt;
  return note;
}

std::optional<PoisonVote::Note> PoisonVote::on_process_message(raft::MonotonicUs now) {
  if (since_us_ == 0) since_us_ = again_us_ = now + kFirstNoteUs;
  if (now < again_us_) return std::nullopt;
  again_us_ = now + kAgainUs;
  return Note{.kind = Note::Kind::kWaits, .command = command()};
}

bool PoisonVote::heard_waiting(raft::NodeId member, CommandPosition place, raft::MonotonicUs now) {
  if (place != command()) return std::exchange(waiting_elsewhere_[member], place) != place;
  waiting_[member] = now;
  return false;
}

bool PoisonVote::waits(raft::NodeId member, raft::MonotonicUs now) const {
  const auto at = waiting_.find(member);
  return at != waiting_.end() && now < at->second + kHoldsForUs;
}

bool PoisonVote::agreed(const raft::Membership& membership, const raft::Status& leader,
                         raft::MonotonicUs now) const {
  const auto agrees = [&](raft::NodeId id) { return id == leader.id || waits(id, now); };
  return now >= since_us_ && majority(membership.voters, agrees) &&
         (!membership.joint() || majority(membership.outgoing_voters, agrees)) &&
         std::ranges::all_of(leader.peers, [&](const raft::PeerStatus& peer) {
           return peer.learner || !peer.active || agrees(peer.id);
         });
}

}  // namespace raftkv::server
