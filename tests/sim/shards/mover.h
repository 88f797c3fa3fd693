// A hostile mover. It moves random slots again and again, by the steps of docs/internals/shards.md.
// It may die or sleep at any step, skip the pause, repeat old batches, and go on after its feed has
// ended or its handoff is done. The servers alone must keep all that safe.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "tests/sim/shards/deployment.h"
#include "tests/support/slot_feed.h"

namespace raftkv::sim {

class Mover final : public Workload {
 public:
  struct Habits {
    double dies = 0;  // chance at each step
    double sleeps = 0;
    double skips_pause = 0;  // chance for each handoff
  };
  Mover(Deployment& deployment, Habits habits) : deployment_(deployment), habits_(habits) {}

  Pipeline next(Random& random) override;
  uint32_t shard() const override;
  bool sleeps() const override { return deployment_.world.now_us() < wake_us_; }
  void node_ends(const SimNode& node);

 private:
  // What it does next.
  enum class Stage : uint8_t {
    kPlan,
    kMigrate,
    kReadTopology,
    kLearn,
    kImport,
    kAttach,
    kCopy,
    kPause,
    kFinal,
    kHandoff,
    kLinger,  // a batch after the handoff
    kAbort,
  };
  struct Attempt {
    uint32_t source = 0;
    uint32_t target = 0;
    SlotSet slots{};
    std::string epoch{};
    std::string token{};
    std::string topology{};
    uint64_t sequence = 0;  // of the last acknowledged batch
    Words open_batch{};     // empty if all are acknowledged
    Words old_batch{};
    int tries = 0;  // of the handoff
    bool handed_off = false;
  };

  void plan(Random& random);
  void go_to(Stage stage);
  void give_up();
  Step shard_call(Words args, std::function<void(const Reply&)> then);
  Step attach();
  Pipeline apply(Random& random);
  void after_batch();
  Step hand_off();

  Deployment& deployment_;
  const Habits habits_;
  Stage stage_ = Stage::kPlan;
  uint64_t wake_us_ = 0;
  Attempt attempt_;
  std::optional<test::SlotFeed> feed_;
  const SimNode* feed_node_ = nullptr;
  std::optional<bool> keys_equal_;  // at source and target, when HANDOFF was executed
};

}  // namespace raftkv::sim
