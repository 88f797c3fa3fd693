// Keys that only one client writes. So the client knows what each command of a pipeline must
// return: the effect of its own earlier writes, but not of later or refused ones. Clients use the
// same names of keys, but in databases of their own.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "tests/sim/workload.h"

namespace raftkv::sim {

class OwnKeys final : public Workload {
 public:
  explicit OwnKeys(uint64_t client)
      : database_(client % kDatabases), key_("own:" + std::to_string(client / kDatabases)) {}
  Pipeline next(Random& random) override;

 private:
  Step set();
  Step get();
  Step change_setting() const;
  static Step change_scratch(Random& random);
  void add_transaction(Pipeline& pipeline);
  std::string saw(const std::string& value);

  static constexpr uint64_t kDatabases = 8;

  const uint64_t database_;
  const std::string key_;
  uint64_t next_value_ = 0;
  // The values that the key may have: the last acknowledged one, and later ones whose outcome is
  // unknown. An empty text: the key does not exist.
  std::set<std::string> possible_{""};
};

}  // namespace raftkv::sim
