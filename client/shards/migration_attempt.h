// One attempt to move slots: steps 1 to 6 of "A migration from S to T" in docs/internals/shards.md.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>

#include "base/error.h"
#include "client/shards/shard_admin.h"
#include "client/shards/slot_copier.h"

namespace raftkv::client {

struct MoverOptions {
  std::string spool_dir = "/var/tmp";
  int64_t patience_s = 60;  // for a shard that does not answer, and for a lag that does not shrink
  bool force = false;       // although a target seems to lack room
};

struct MoveOutcome {
  uint64_t keys = 0;  // of the snapshot
  std::chrono::milliseconds took{0};
  std::chrono::milliseconds longest_pause{0};
};

// Fails if the cluster times of the two differ so much that a key would expire early. Refreshes
// both.
Result<> check_clocks_agree(ShardAdmin& source, ShardAdmin& target);

class MigrationAttempt {
 public:
  // `show` gets texts such as "copying 61 %, 3051220 keys".
  MigrationAttempt(ShardAdmin& source, ShardAdmin& target, const SlotSet& slots,
                   const MoverOptions& options, std::function<void(const std::string&)> show)
      : source_(source),
        target_(target),
        slots_(slots),
        options_(options),
        show_(std::move(show)) {}

  // After an error the slots may have been handed off all the same.
  Result<> run(MoveOutcome& outcome);

  // That it has given the slots; 0 if it has not come so far.
  uint64_t epoch() const { return epoch_; }
  // True if another attempt would fail like this one.
  bool is_hopeless() const { return hopeless_; }

 private:
  Result<> begin_import(const std::string& token);
  Result<> copy_and_hand_off(BatchWriter& writer, MoveOutcome& outcome);
  Result<> follow(SlotLink& link, SlotCopier& copier, MoveOutcome& outcome);
  Result<bool> try_handoff(Connection& leader, const SlotLink& link, SlotCopier& copier,
                           std::chrono::milliseconds pause);

  ShardAdmin& source_;
  ShardAdmin& target_;
  const SlotSet slots_;
  const MoverOptions& options_;
  const std::function<void(const std::string&)> show_;
  Address leader_;      // of the source
  ShardGrant grant_{};  // of the group that has the import
  uint64_t epoch_ = 0;
  bool hopeless_ = false;
};

}  // namespace raftkv::client
