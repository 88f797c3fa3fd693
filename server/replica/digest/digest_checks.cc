#include "server/replica/digest/digest_checks.h"

#include <algorithm>
#include <cstddef>

namespace raftkv::server {
namespace {

// A table of RAFT.ONCE sessions above this size is left out of the digest, because it is hashed in
// one step, which blocks the loop.
constexpr size_t kSessionBytesMax = size_t{16} << 20;
// A report may be lost, or the leader may change. So the report is repeated, at growing intervals.
constexpr uint64_t kReportResendUs = 1'000'000;
constexpr uint64_t kReportResendUsMax = 32'000'000;

}  // namespace

DigestChecks::DigestChecks(Consensus& consensus, StateMachine& state, const MemoryBudget& memory,
                           DatasetLifecycle& dataset, const Members& members,
                           const Leadership& leadership, Executor& executor)
    : consensus_(consensus),
      state_(state),
      memory_(memory),
      dataset_(dataset),
      members_(members),
      leadership_(leadership),
      executor_(executor),
      scanner_(consensus.options().digest_slice_us,
               [&consensus] { return consensus.ports().now_monotonic_us(); }),
      poll_(consensus.options().digest_interval_us, consensus.ports().now_monotonic_us()) {}

void DigestChecks::apply(raft::Index index, const DigestCheck& check) {
  scanner_.begin(index, check, state_);
  poll_.begin(index, consensus_.monotonic_us());
}

void DigestChecks::apply(const DigestVerdict& verdict) {
  scanner_.decided(verdict, consensus_.ports().now_wall_us());
  poll_.end(verdict.index);
  if (!verdict.digest) consensus_.events().digests_undecided(verdict.index);
  check_divergence();
}

void DigestChecks::other_entry_applied() {
  poll_.entry_applied();
  if (scanner_.status().in_progress && memory_.retained() > memory_.retained_max()) {
    scanner_.release_values();
  }
}

bool DigestChecks::advance() {
  const bool more =
      scanner_.status().in_progress && scanner_.advance(state_, consensus_.ports().now_wall_us());
  check_divergence();
  if (dataset_.diverged()) return false;
  if (consensus_.leading()) {
    lead_digests();
  } else {
    report_digest();
  }
  return more;
}

void DigestChecks::lead_digests() {
  if (const auto own = scanner_.pending_report();
      own && !poll_.knows(consensus_.id(), own->index)) {
    poll_.report(consensus_.id(), *own);
  }
  if (!poll_.has_new_reports() && !poll_.check_due(consensus_.monotonic_us())) return;
  // Proposes no check or verdict while the last one is unapplied, while the disk is full, or during
  // a leadership transfer, which would have to wait for the entry.
  const bool in_flight =
      proposed_term_ == consensus_.leading_term() && proposed_index_ > state_.applied_index();
  if (in_flight || leadership_.transferring() || consensus_.ports().disk_full()) return;
  if (const auto verdict = poll_.verdict(members_.in_force())) {
    propose(*verdict);
    return;
  }
  // A single node has nothing to compare with, but its backup has.
  if ((members_.all().size() < 2 && !poll_.requested()) || scanner_.status().in_progress) return;
  if (!poll_.check_due(consensus_.monotonic_us())) return;
  propose(DigestCheck{.with_sessions = state_.once().bytes() <= kSessionBytesMax});
}

void DigestChecks::propose(const InternalEntry& entry) {
  proposed_term_ = consensus_.leading_term();
  proposed_index_ = executor_.propose_barrier(entry);
}

void DigestChecks::report_digest() {
  const auto report = scanner_.pending_report();
  const raft::NodeId leader = consensus_.leader();
  if (!report || leader == 0 || leader == consensus_.id()) return;
  const bool same = report_.leader == leader && report_.term == consensus_.term() &&
                    report_.index == report->index;
  if (same && consensus_.monotonic_us() < report_.resend_at_us) return;
  const uint64_t wait = same ? std::min(2 * report_.wait_us, kReportResendUsMax) : kReportResendUs;
  report_ = {.leader = leader,
             .term = consensus_.term(),
             .index = report->index,
             .wait_us = wait,
             .resend_at_us = consensus_.monotonic_us() + wait};
  consensus_.send_side_message(leader, encode_digest_report(*report));
}

void DigestChecks::on_side_message(raft::NodeId from, std::string_view message) {
  if (const auto report = decode_digest_report(message)) poll_.report(from, *report);
}

void DigestChecks::check_divergence() {
  if (const auto difference = scanner_.take_difference()) dataset_.mark_diverged(*difference);
}

}  // namespace raftkv::server
