// Decides when the next digest check is due, and collects the replicas' reports for the newest
// check. Every replica keeps this, so that a new leader can continue with a check that another
// leader began. Only the leader acts on it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "raft/node.h"
#include "server/replica/format/digest_codec.h"

namespace raftkv::server {

class DigestPoll {
 public:
  // `interval_us`: the time between two checks; 0: only requested checks are due.
  DigestPoll(uint64_t interval_us, raft::MonotonicUs now)
      : interval_us_(interval_us), next_check_us_(now + interval_us) {}

  // An entry was applied that does not belong to a check, so there is something new to compare.
  void entry_applied() { changed_ = true; }
  // Makes the next check due now.
  void hurry() { next_check_us_ = 0; }
  // Like hurry(), but even if checks are turned off, or nothing has changed.
  void request() { requested_ = true; }
  bool requested() const { return requested_; }
  // The entry of a check was applied. The check before it is over, even if it has no verdict.
  void begin(raft::Index index, raft::MonotonicUs now);
  // The verdict for the check at `index` was applied.
  void end(raft::Index index);

  bool check_due(raft::MonotonicUs now) const {
    return requested_ || (interval_us_ != 0 && changed_ && now >= next_check_us_);
  }
  // Records a replica's digest if it is for the newest check. Other reports are late, or early and
  // will be repeated. If a replica reports twice, the last report counts.
  void report(raft::NodeId from, const DigestReport& report);
  // False if the check at `index` is the newest one, and `from` has not reported its digest yet.
  bool knows(raft::NodeId from, raft::Index index) const;
  // True if verdict() may have a new answer.
  bool has_new_reports() const { return new_reports_; }
  // Returns nothing while the voters that have not reported could still decide the check. Once
  // there is a verdict, it stays the same until end().
  std::optional<DigestVerdict> verdict(const raft::Membership& membership);

 private:
  const uint64_t interval_us_;
  raft::MonotonicUs next_check_us_;
  bool changed_ = false;
  bool requested_ = false;
  raft::Index index_ = 0;  // of the newest check; 0 if there is none, or it is decided
  std::map<raft::NodeId, Digest> reports_;
  bool new_reports_ = false;
};

}  // namespace raftkv::server
