#include "server/replica/digest/digest_scanner.h"

#include <utility>

namespace raftkv::server {

namespace {

// How many keys the digest scans between two reads of the clock. Values may be large.
constexpr size_t kDigestKeysPerClockRead = 32;
constexpr uint64_t kDigestElementsPerClockRead =
    512;  // elements of a container per read of the clock

}  // namespace

void DigestScanner::begin(raft::Index index, const DigestCheck& check, StateMachine& state) {
  if (!state.databases().can_begin_scan(data::ScanKind::kDigest)) {
    ++status_.skipped;
    return;
  }
  index_ = index;
  own_digest_.reset();
  verdict_.reset();
  sessions_ = check.with_sessions ? state.digest_of_parts() : Digest{};
  sum_.emplace(state.log_time_ms());
  state.databases().begin_scan(
      data::ScanKind::kDigest,
      [this](uint32_t database, const data::Entry& entry) { sum_->add(entry, database); });
  status_.in_progress = true;
}

bool DigestScanner::advance(StateMachine& state, uint64_t wall_us) {
  if (!sum_) return false;
  uint64_t now = clock_();
  const uint64_t end = now + slice_budget_.slice_us(now);
  do {
    // Old values that writes have replaced take memory until they are added, so they come first.
    if (sum_->work(kDigestElementsPerClockRead)) continue;
    if (state.databases().advance_scan(data::ScanKind::kDigest, kDigestKeysPerClockRead)) continue;
    if (sum_->work(kDigestElementsPerClockRead)) continue;
    own_digest_ = sum_->sum();
    own_digest_->low += sessions_.low;
    own_digest_->high += sessions_.high;
    sum_.reset();
    status_.in_progress = false;
    status_.last_index = index_;
    status_.last_value = *own_digest_;
    compare_with_verdict(wall_us);
    return false;
  } while ((now = clock_()) < end);
  slice_budget_.ended(now);
  return true;
}

void DigestScanner::decided(const DigestVerdict& verdict, uint64_t wall_us) {
  if (!verdict.digest) ++status_.undecided;
  if (verdict.index != index_ || verdict_) return;
  verdict_ = verdict;
  compare_with_verdict(wall_us);
}

void DigestScanner::compare_with_verdict(uint64_t wall_us) {
  if (!own_digest_ || !verdict_ || !verdict_->digest) return;
  ++status_.checks;
  if (*own_digest_ == *verdict_->digest) {
    status_.last_ok_index = index_;
    status_.last_ok_wall_us = wall_us;
  } else {
    ++status_.mismatches;
    difference_ = {.index = index_, .own = *own_digest_, .majority = *verdict_->digest};
  }
}

void DigestScanner::forget(StateMachine& state) {
  if (sum_) state.databases().abandon_scan(data::ScanKind::kDigest);
  sum_.reset();
  own_digest_.reset();
  verdict_.reset();
  index_ = 0;
  status_.in_progress = false;
}

std::optional<DigestReport> DigestScanner::pending_report() const {
  if (!own_digest_ || verdict_) return std::nullopt;
  return DigestReport{.index = index_, .digest = *own_digest_};
}

}  // namespace raftkv::server
