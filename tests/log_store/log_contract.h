// Tests that run for each kind of log store.
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "tests/log_store/log_world.h"

namespace raftkv::storage {

struct Kind {
  const char* name;
  std::unique_ptr<StoreWorld> (*make)();
};

class LogStoreContract : public testing::TestWithParam<Kind> {
 protected:
  LogStoreContract() : world_(GetParam().make()) {}

  LogStore& store() { return world_->store(); }
  void start() {
    const auto recovered = store().recover();
    ASSERT_TRUE(recovered) << recovered.error();
  }
  // A restart finds the entry damaged, and gives up the entries of the log.
  raft::RecoveredState give_up_damaged(raft::Index index) {
    world_->damage_and_restart(index);
    EXPECT_FALSE(store().recover());
    const auto discarded = store().discard_log(Discard::kEntries);
    EXPECT_TRUE(discarded) << discarded.error();
    return *store().recover();
  }
  std::vector<std::string> log() { return world_->reopened_contents().entries; }

  std::unique_ptr<StoreWorld> world_;
};

inline auto all_stores() {
  return testing::Values(Kind{"RocksDb", [] { return rocks_world(); }},
                         Kind{"RocksDbWithoutSpares", [] { return rocks_world(1 << 20, 0); }},
                         Kind{"RocksDbThatFlushesOften", [] { return rocks_world(64 << 10); }},
                         Kind{"Memory", [] { return memory_world(); }});
}
inline std::string name_of_store(const testing::TestParamInfo<Kind>& store) {
  return store.param.name;
}

}  // namespace raftkv::storage
