// The background check that all replicas have equal data. From time to time the leader proposes a
// check. Each replica computes the digest of its dataset at that entry, and reports it. The digest
// that a majority of the voters has enters the log as the verdict. A replica with another digest
// takes itself out.
#include <algorithm>

#include "base/check.h"
#include "server/replica/replica.h"

namespace raftkv::server {

namespace {

// The digest of the sessions is computed at once, and everything else waits. So larger tables of
// sessions are left out of the check.
constexpr size_t kSessionBytesMax = size_t{16} << 20;
// A report may be lost, or the leader may change. So the report is repeated, at growing intervals.
constexpr uint64_t kReportAgainUs = 1'000'000;
constexpr uint64_t kReportAgainUsMax = 32'000'000;

}  // namespace

void Replica::apply_host_entry(const raft::Entry& entry) {
  const InternalEntry what =
      decode_internal_entry(entry.payload ? std::string_view(*entry.payload) : "");
  if (const auto* check = std::get_if<DigestCheck>(&what)) {
    digests_.begin(entry.index, *check, state_);
    poll_.begin(entry.index, monotonic_us_);
    return;
  }
  if (const auto* skip = std::get_if<SkipDecision>(&what)) return apply_skip_decision(*skip);
  const auto& verdict = std::get<DigestVerdict>(what);
  digests_.decided(verdict, ports_.now_wall_us());
  poll_.end(verdict.index);
  if (!verdict.digest) ports_.digests_undecided(verdict.index);
  leave_if_different();
}

bool Replica::tend_digests() {
  const bool more = digests_.status().in_progress && digests_.advance(state_, ports_.now_wall_us());
  leave_if_different();
  if (diverged_) return false;
  if (leading_term_ != 0) {
    lead_digests();
  } else {
    report_digest();
  }
  return more;
}

void Replica::lead_digests() {
  if (const auto own = digests_.unjudged(); own && !poll_.knows(options_.raft.id, own->index)) {
    poll_.report(options_.raft.id, *own);
  }
  if (!poll_.has_news() && !poll_.check_due(monotonic_us_)) return;
  // Only one entry at a time. None while the disk is full, and none that a handover would have to
  // wait for.
  const bool on_its_way =
      digest_entry_term_ == leading_term_ && digest_entry_index_ > state_.applied_index();
  // A long script would have to run again if another entry came first.
  if (on_its_way || handover_.active() || ports_.disk_full() || long_script_ != nullptr) return;
  if (const auto verdict = poll_.verdict(book_.in_force().membership)) {
    propose_host_entry(*verdict);
    return;
  }
  // A single node has nothing to compare with.
  if (members().size() < 2 || digests_.status().in_progress) return;
  if (!poll_.check_due(monotonic_us_)) return;
  propose_host_entry(DigestCheck{.with_sessions = state_.once().bytes() <= kSessionBytesMax});
}

// Uses the time of the last entry: batches that wait to be proposed have their times already, and
// the log's time must not go backwards.
bool Replica::propose_host_entry(const InternalEntry& entry) {
  const auto index =
      node_.propose(std::make_shared<const std::string>(encode_internal_entry(entry)),
                    node_.last_time_us(), raft::EntryKind::kInternal);
  if (!index) return false;  // the log has no room now
  digest_entry_term_ = leading_term_;
  digest_entry_index_ = *index;
  return true;
}

void Replica::report_digest() {
  const auto report = digests_.unjudged();
  const raft::NodeId leader = node_.leader();
  if (!report || leader == 0 || leader == options_.raft.id) return;
  const bool same =
      report_.leader == leader && report_.term == node_.term() && report_.index == report->index;
  if (same && monotonic_us_ < report_.again_us) return;
  const uint64_t wait = same ? std::min(2 * report_.wait_us, kReportAgainUsMax) : kReportAgainUs;
  report_ = {.leader = leader,
             .term = node_.term(),
             .index = report->index,
             .wait_us = wait,
             .again_us = monotonic_us_ + wait};
  send({.from = options_.raft.id,
        .to = leader,
        .term = node_.term(),
        .body = raft::SideMessage{.bytes = encode_digest_report(*report)}});
}

// A note of an unknown kind comes from a later release. Ignoring it does no harm. The verdict
// counts only reports of voters.
void Replica::hear(raft::NodeId from, const raft::SideMessage& note) {
  if (const auto report = decode_digest_report(note.bytes)) return poll_.report(from, *report);
  if (const auto publication = decode_publication(note.bytes)) subscriptions_.deliver(*publication);
  if (const auto skipping = SkipCommand::decode(note.bytes)) return hear_skipping(from, *skipping);
  const auto limit = MemoryLimits::decode(note.bytes);
  if (limit && member(from) != nullptr) memory_.limits().learn(from, *limit);
}

// From here on this node answers, applies and proposes nothing, because its data are wrong. The
// next start discards its log as well. The others may count on this node for entries in that log,
// so it will vote as if it still had them (RecoveredState::repair_until).
void Replica::leave_if_different() {
  const auto difference = digests_.take_difference();
  if (!difference) return;
  take_out();
  ports_.dataset_differs(*difference);
}

void Replica::take_out() {
  diverged_ = true;
  node_.set_electable(false);
  when_home([this] { snapshots_.abandon(); });
  if (node_.is_leader()) node_.transfer(0);
}

bool Replica::may_be_discarded() const {
  return diverged_ && (!node_.is_leader() || node_.status().transfer_target == 0);
}

}  // namespace raftkv::server
