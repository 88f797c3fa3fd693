// The workloads of clients that know about shards.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "tests/sim/once_counters.h"
#include "tests/sim/workload.h"

namespace raftkv::sim {

// Adds a hash tag to the keys that a workload uses together. Other words stay as they are.
Words with_hash_tags(Words args);

// Plays a workload that was written for one cluster.
class Sharded final : public Workload {
 public:
  explicit Sharded(std::unique_ptr<Workload> workload) : workload_(std::move(workload)) {}
  Pipeline next(Random& random) override;
  bool in_conversation() const override { return workload_->in_conversation(); }
  void disconnected() override { workload_->disconnected(); }

 private:
  const std::unique_ptr<Workload> workload_;
};

// Increments counters with RAFT.ONCE, one at a time, in a session of each shard. It repeats a
// number at its shard until that answers. Only WRONGSHARD sends the increment to another shard.
class ShardedOnce final : public Workload {
 public:
  ShardedOnce(OnceHistory& history, size_t keys, uint64_t& wrong_shards)
      : history_(history), keys_(keys), wrong_shards_(wrong_shards) {}
  Pipeline next(Random& random) override;
  uint32_t shard() const override { return shard_; }
  bool unfinished() const override { return open_.has_value(); }

 private:
  struct Session {
    int64_t id = 0;  // 0: not open yet
    uint64_t sequence = 1;
  };
  struct Increment {
    std::string key;
    int64_t floor = 0;
    bool by_script = false;
    bool sent = false;  // with the present number
  };

  std::string answered(const Reply& reply);

  OnceHistory& history_;
  const size_t keys_;
  uint64_t& wrong_shards_;
  uint32_t shard_ = 1;
  std::map<uint32_t, Session> sessions_;  // by shard
  std::optional<Increment> open_;
};

// Changes libraries and settings at any shard. In the end all shards must have the same.
class SharedChanges final : public Workload {
 public:
  Pipeline next(Random& random) override;
};

}  // namespace raftkv::sim
