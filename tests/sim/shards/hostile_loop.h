// Drives the real Mover of raftkv-cli, in place of client/shards/mover_loop.h, and has it move
// random slots again and again. It may kill or stop the mover at any step, lie to it, and send
// commands of its own. The servers alone must keep all that safe.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "client/shards/core/mover.h"
#include "tests/sim/shards/sharded_cluster.h"
#include "tests/support/slot_feed.h"

namespace raftkv::sim {

class HostileLoop final : public Workload {
 public:
  // The numbers are chances.
  struct Habits {
    double dies = 0;  // at each action
    double sleeps = 0;
    double skips_pause = 0;       // at each handoff
    double overlooks_movers = 0;  // for each move: the others' imports look dead, or are hidden
    bool knows_rules = true;      // of change streams; the mover of release 1.0 does not
  };
  HostileLoop(ShardedCluster& sharded, Habits habits, std::function<void(std::string)> fail)
      : sharded_(sharded), habits_(habits), fail_(std::move(fail)) {}

  Pipeline next(Random& random) override;
  uint32_t shard() const override;
  bool sleeps() const override { return sharded_.world.now_us() < wake_us_; }
  void node_ends(const SimNode& node);

 private:
  // What lasts as long as one mover.
  struct Move {
    client::SlotMove plan{};
    SlotMap map{};  // as it was decided at the beginning
    uint64_t timeout_us = 0;
    bool overlooks_movers = false;
    client::MoverObservation seen{};
    client::MoverAction action{};
    bool has_just_handed_off = false;
    uint32_t next_read = 0;  // the shard at which kReadAll is
  };
  // From kCopySnapshot to kCloseLink.
  struct Link {
    std::string token{};
    bool ignores_end = false;  // of its feed
    uint64_t sequence = 0;     // of the last acknowledged batch
    Words open_batch{};        // empty if all are acknowledged
  };
  struct Stray {
    uint32_t shard = 0;
    Step step{};
  };

  void plan(Random& random);
  void step_mover();
  void complete(Result<int64_t> result);
  void end_move();
  void check_target_serves();
  Step read();
  void hide_other_movers(client::ShardReport& report) const;
  Step call();
  Step pause();
  Step hand_off();
  void lose_leader(bool maybe_executed);
  Step attach();
  Pipeline apply(Random& random);
  Words next_batch();
  void after_batch();
  bool lacks_writes() const { return feed_->offset() < move_.action.offset; }

  ShardedCluster& sharded_;
  const Habits habits_;
  const std::function<void(std::string)> fail_;
  uint64_t wake_us_ = 0;
  uint64_t deadline_us_ = 0;  // of the action
  std::optional<client::Mover> mover_;
  Move move_;
  Link link_;
  std::optional<test::SlotFeed> feed_;
  const SimNode* feed_node_ = nullptr;
  Words old_batch_;
  std::optional<Stray> stray_;      // a command that the mover has not asked for; it goes first
  std::optional<bool> keys_equal_;  // at source and target, when HANDOFF was executed
};

}  // namespace raftkv::sim
