// Computes this replica's own digests. When the entry of a check is applied, a point-in-time scan
// begins, and advances in slices while writes continue. When there is a verdict, the digest is
// compared with that of the majority. Single-threaded: the replica's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "server/command/core/host.h"
#include "server/replica/core/background_budget.h"
#include "server/replica/format/digest_codec.h"
#include "server/replica/state/state_machine.h"
#include "storage/data/digest.h"

namespace raftkv::server {

class DigestScanner {
 public:
  using Clock = std::function<uint64_t()>;  // monotonic, microseconds

  // `slice_us`: the time that a turn may spend on the scan.
  DigestScanner(uint64_t slice_us, Clock clock)
      : slice_budget_(slice_us), clock_(std::move(clock)) {}
  DigestScanner(const DigestScanner&) = delete;
  DigestScanner& operator=(const DigestScanner&) = delete;

  // Call this right after the entry of a check was applied. If the scan of the last check is not
  // finished or not cleaned up, this check is skipped, and counted as such.
  void begin(raft::Index index, const DigestCheck& check, StateMachine& state);
  // Call this once a turn. True if there is more to do at once.
  bool advance(StateMachine& state, uint64_t wall_us);
  // Hashes and releases all large values that the scan still shares, however long that takes.
  void release_values() { sum_->work(UINT64_MAX); }
  // The entry of a verdict was applied. It may come before our own digest is finished. It may also
  // be for a check that this replica has skipped: then there is nothing to compare.
  void decided(const DigestVerdict& verdict, uint64_t wall_us);
  // Drops all digests, because the dataset is about to be replaced.
  void forget(StateMachine& state);

  // The digest to report to the leader: it is finished, and has no verdict yet.
  std::optional<DigestReport> pending_report() const;
  // The difference that was found since the last call, if any.
  std::optional<DigestDifference> take_difference() { return std::exchange(difference_, {}); }
  const DigestStatus& status() const { return status_; }

 private:
  void compare_with_verdict(uint64_t wall_us);

  BackgroundBudget slice_budget_;
  Clock clock_;
  raft::Index index_ = 0;               // of the check that the members below belong to
  Digest sessions_;                     // digest of the replicated state other than keys
  std::optional<data::DigestSum> sum_;  // the running sum, during the scan
  std::optional<Digest> own_digest_;    // this node's digest, once the scan is finished
  std::optional<DigestVerdict> verdict_;
  std::optional<DigestDifference> difference_;
  DigestStatus status_;
};

}  // namespace raftkv::server
