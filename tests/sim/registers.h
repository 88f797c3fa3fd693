// Registers that all clients write, lock (SET NX), read, delete and append to. All operations and
// their replies are recorded, and judged in the end as one history: some order of all operations
// must explain every reply.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "tests/linearizability/operation.h"
#include "tests/sim/workload.h"

namespace raftkv::sim {

class RegisterHistory {
 public:
  using Kind = linearizability::ActionKind;

  explicit RegisterHistory(const World& world) : world_(world) {}

  // Each key is used for a while only, so that its history stays short.
  std::string key(uint64_t number) const;
  std::string new_value() { return std::to_string(++last_value_); }
  // Returns the number of the operation. `value` is what the operation writes, if anything.
  size_t begin(uint64_t client, Kind kind, const std::string& key, const std::string& value);
  void finish(size_t operation, const Reply& reply);
  void lose(size_t operation, bool maybe);
  // Adds a read of each key at the end. It exposes the reads of writes that never committed.
  void read_all(const FinalValue& value_of);
  // Returns what is wrong, empty if nothing is. May be called once.
  std::string judge();

  uint64_t operations() const { return history_.operations.size(); }
  uint64_t undecided() const { return undecided_; }

 private:
  const World& world_;
  linearizability::History history_;
  std::map<std::string, uint32_t> keys_;
  uint64_t last_value_ = 0;
  uint64_t undecided_ = 0;
};

class Registers final : public Workload {
 public:
  Registers(RegisterHistory& history, uint64_t client, size_t keys, bool only_reads)
      : history_(history), client_(client), keys_(keys), only_reads_(only_reads) {}
  Pipeline next(Random& random) override;

 private:
  Step look_for(const std::string& key);

  RegisterHistory& history_;
  uint64_t client_;
  size_t keys_;
  bool only_reads_;
};

}  // namespace raftkv::sim
