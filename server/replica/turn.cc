// What a replica does in each turn.
#include <algorithm>
#include <functional>
#include <iterator>
#include <limits>
#include <utility>

#include "base/check.h"
#include "server/replica/replica.h"
#include "server/replica/session.h"

namespace raftkv::server {

namespace {

// Steps of freeing what FLUSHALL and installed snapshots left, in one turn. They free some hundred
// keys.
constexpr size_t kFreeingSteps = 32;
// No turn is planned for later than this. A key may live until the end of 64 bits, and such a time
// does not fit into microseconds.
constexpr data::TimeMs kLongestWaitMs = 24 * 3'600'000;
constexpr uint64_t kLookForRoomUs = 500'000;

// Called only when a write is redirected, which is rare after it was accepted.
uint16_t slot_of_write(const BatchItem& item, PayloadReader& writes) {
  const PayloadReader::Item shape = writes.next_item();
  if (!shape.transaction) return command_slot(*item.spec, writes.next_command());
  for (size_t i = 0; i < shape.commands; ++i) writes.next_command();
  return item.slot;
}

constexpr std::string_view kUnknownOutcome =
    "UNKNOWN leadership was lost while this command was being replicated; it may or may not take "
    "effect";

}  // namespace

bool Replica::end_turn() {
  touch();
  // Messages that were read in this turn may have waited while the process was stopped. Leases must
  // be judged by a later time than theirs, so the clock is read again.
  tick();
  turn_started_us_ = monotonic_us_;
  entries_share_.begin_turn();
  reads_share_.begin_turn();
  evictor_.begin_turn();
  answer_lent_reads();
  notice_leadership();
  notice_membership();
  if (const auto note = memory_.limits().take_note(monotonic_us_, node_.leader())) {
    tell_members(*note);
  }
  tend_long_script();
  if (leading_term_ != 0) {
    lead_members();
    expire_keys();
    tend_memory();
    // Reads come first: a batch that is proposed after them also confirms them when it commits.
    reads_.register_groups([this] { return node_.read(); });
    propose_batches();
  } else {
    ask_leader_for_reads();
  }
  tend_skipping();
  apply_slice();
  // A read may have asked for an entry that settles deadlines.
  if (leading_term_ != 0) propose_batches();
  bool more = tend_dataset();
  snapshots_.tend_log(node_, ports_.disk_full());
  // While entries can't be applied, the core is not asked for them, and everything else goes on.
  const auto takes_entries = [this] { return unapplied_.empty() && may_apply(); };
  while (node_.has_ready(takes_entries())) {
    carry_out(node_.take_ready(takes_entries()));
    if (leading_term_ == 0) continue;
    // The entries that were committed now may make room for waiting batches. A handover may have
    // waited for them, too.
    handover_.advance(node_, proposed_.empty(), monotonic_us_);
    propose_batches();
  }
  if (tracking_.active()) tend_tracking();
  resume_waiting();
  in_turn_ = false;
  return more || reads_left_ || long_script_ != nullptr || (!unapplied_.empty() && may_apply());
}

// Does a slice of the background work: snapshot, digests, freeing memory. True if there is more to
// do at once.
bool Replica::tend_dataset() {
  if (state_.lent()) return false;
  bool more =
      !awaits_dataset_ && !diverged_ && snapshots_.advance(node_, state_, ports_.now_wall_us());
  more |= tend_digests();
  more |= state_.databases().work_slice(kFreeingSteps);
  return more;
}

void Replica::notice_leadership() {
  const raft::Term term = node_.is_leader() ? node_.term() : 0;
  if (term == leading_term_) return;
  if (leading_term_ != 0) stop_leading();
  if (term != 0) {
    leading_term_ = term;
    lead();
  }
  ports_.leadership_changed(node_.status());
}

void Replica::lead() {
  RAFTKV_CHECK(!writes_pending(), "a new leader has commands of an earlier term waiting");
  // All entries of earlier terms stand in the log before the first entry of this term, and reads
  // wait for that one. So no read needs to wait for an earlier batch.
  applied_batch_ = forming_.number - 1;
  memory_.lead_from(node_.last_index());
  may_flee_us_ = monotonic_us_ + options_.full_disk_handover_us;
  clock_.advance(monotonic_us_, ports_.now_wall_us(), node_.last_time_us(), true);
  // Reads that came before may still wait for the last leader. The commit of this entry confirms
  // them instead.
  if (!reads_.empty()) forming_.forced = true;
}

// Answers all waiting commands, in the order of each connection. A write that is in the log may
// still take effect, so its outcome is unknown. Other writes, and all reads, have had no effect and
// are redirected.
void Replica::stop_leading() {
  end_long_script();
  leading_term_ = 0;
  key_waits_.wake_all({.all = true});
  gathers_until_us_ = UINT64_MAX;
  handover_.end(monotonic_us_);
  book_.forget_rounds();
  const auto refuse_read = [this](ReadItem& item) { fail(item.origin, redirect(item.slot)); };
  const auto refuse_batch = [&](Batch& batch, bool in_log) {
    memory_.remove(batch.growth);
    reads_.drop_before(batch.number, refuse_read);
    PayloadReader writes(batch.sealed ? std::string_view(*batch.sealed) : batch.payload);
    const bool begun = progress_.own() && &batch == &proposed_.front();
    for (size_t i = begun ? progress_.items_done() : 0; i < batch.items.size(); ++i) {
      BatchItem& item = batch.items[i];
      if (!in_log && !item.read) item.slot = slot_of_write(item, writes);
      if (item.own()) continue;
      if (in_log && !item.read) {
        ++stats_.unknown_outcomes;
        fail(item.origin, kUnknownOutcome);
      } else {
        fail(item.origin, redirect(item.slot));
      }
    }
  };
  for (Batch& batch : proposed_) refuse_batch(batch, true);
  for (Batch& batch : closed_) refuse_batch(batch, false);
  refuse_batch(forming_, false);
  reads_.drop_before(std::numeric_limits<BatchNumber>::max(), refuse_read);
  memory_.lead_from(0);
  evictor_.forget();
  memory_.set_leaving(0);
  proposed_.clear();
  progress_.disown();
  closed_.clear();
  closed_bytes_ = 0;
  Batch fresh;
  fresh.number = forming_.number + 1;
  forming_ = std::move(fresh);
  // On a follower, no read waits for a batch.
  applied_batch_ = forming_.number - 1;
}

void Replica::close_forming() {
  forming_.time_us = now_us();
  forming_.sealed = std::make_shared<const std::string>(std::move(forming_.payload));
  closed_bytes_ += forming_.bytes();
  const BatchNumber next = forming_.number + 1;
  closed_.push_back(std::move(forming_));
  forming_ = Batch{};
  forming_.number = next;
}

void Replica::propose_batches() {
  gathers_until_us_ = UINT64_MAX;
  if (handover_.active() || diverged_) return;
  while (proposed_.size() < options_.entries_inflight_max) {
    if (closed_.empty()) {
      if (!forming_.wanted() || gathers_more()) return;
      if (forming_.scripts && !may_rehearse()) return;
      close_forming();
    }
    if (closed_.front().scripts) {
      if (!may_rehearse() || !propose_rehearsed()) return;
      continue;
    }
    const auto index = node_.propose(closed_.front().sealed, closed_.front().time_us);
    // The log has no room now, or leadership is being handed over: the batch waits.
    if (!index) return;
    note_proposed(*index);
  }
}

// The first closed batch was appended to the leader's log at `index`.
void Replica::note_proposed(raft::Index index) {
  Batch& batch = closed_.front();
  closed_bytes_ -= batch.bytes();
  batch.index = index;
  if (proposed_.empty()) batch.alone_since_us = monotonic_us_;
  gathering_.proposed(monotonic_us_);
  batch.sealed.reset();
  proposed_.push_back(std::move(batch));
  closed_.pop_front();
}

// Whether forming_ waits for more writes. That does not delay earlier reads: a round of heartbeats
// confirms them.
bool Replica::gathers_more() {
  // A client with writes in several batches counts once for each batch, so a client that pipelines
  // waits less.
  size_t waiting = forming_.writers;
  for (const Batch& batch : proposed_) waiting += batch.writers;
  if (!gathering_.waits(monotonic_us_, waiting)) return false;
  gathers_until_us_ = gathering_.until_us();
  return true;
}

// Each entry deletes the keys whose deadlines have passed at its time. Without other writes, an
// entry is proposed only for that.
void Replica::expire_keys() {
  if (expiry_deadline() > monotonic_us_) return;
  last_expiry_us_ = monotonic_us_;
  forming_.forced = true;
}

// When to propose such an entry. UINT64_MAX: never, unless something changes.
raft::MonotonicUs Replica::expiry_deadline() const {
  if (leading_term_ == 0 || state_.lent() || writes_pending()) return UINT64_MAX;
  const data::TimeMs earliest = state_.databases().earliest_expiry();
  if (earliest == data::kNoExpiry || !active_expiry_) return UINT64_MAX;
  // Readers do not see these keys any more. Their memory can be freed when the disk has room again.
  if (ports_.disk_full()) return monotonic_us_ + kLookForRoomUs;
  const data::TimeMs now = now_ms();
  const data::TimeMs wait_ms = earliest > now ? std::min(earliest - now, kLongestWaitMs) : 0;
  return std::max(monotonic_us_ + static_cast<uint64_t>(wait_ms) * 1000,
                  last_expiry_us_ + options_.expire_interval_us);
}

void Replica::carry_out(raft::Ready ready) {
  notice_membership();
  for (raft::Message& message : ready.send_now) send(std::move(message));
  if (ready.persist) ports_.persist(std::move(*ready.persist));
  notice_leadership();
  for (const raft::ReadGrant& grant : ready.reads) {
    // A follower may run all earlier reads as well: the leader's answers to earlier questions may
    // be lost.
    reads_.grant(leading_term_ != 0 ? grant.first : 0, grant.last, grant.index);
    stats_.reads_granted += grant.last - grant.first + 1;
  }
  send_snapshots(ready.snapshots);
  if (!ready.apply.empty()) {
    unapplied_ = std::move(ready.apply);
    unapplied_next_ = 0;
  }
  apply_slice();
}

// Applies committed entries and answers reads, until the time of this turn is used up.
void Replica::apply_slice() {
  state_.set_tracked(tracking_.active());
  while (unapplied_next_ < unapplied_.size() && may_apply() && !entries_share_.over()) {
    if (!apply(unapplied_[unapplied_next_])) break;
    ++unapplied_next_;
    // An entry takes time besides that of its commands.
    const uint64_t lasted_us = ports_.now_monotonic_us() - turn_started_us_;
    if (lasted_us >= options_.apply_slice_us) entries_share_.end();
  }
  if (unapplied_next_ == unapplied_.size()) {
    unapplied_.clear();
    unapplied_next_ = 0;
  }
  run_granted_reads();
}

std::vector<Session*> Replica::end_replication_waits() {
  if (replication_waits_.empty()) return {};
  if (!node_.is_leader()) return replication_waits_.take_all();
  std::vector<raft::Index> matches;
  for (const raft::PeerStatus& peer : node_.status().peers) matches.push_back(peer.match);
  std::ranges::sort(matches, std::greater());
  return replication_waits_.take_finished(node_.status().durable, matches, monotonic_us_);
}

void Replica::resume_waiting() {
  key_waits_.wake_due(monotonic_us_);
  for (Session* session : key_waits_.take_woken()) session->resume();
  for (Session* session : end_replication_waits()) session->resume();
  for (Session* session : turn_waits_.take_ready()) session->resume();
}

}  // namespace raftkv::server
