// What is asked about a write before keys are evicted to make room for it.
#pragma once

#include <cstdint>
#include <vector>

#include "server/command/table/command.h"
#include "server/replica/placed_key.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

struct PlannedWrite {
  const CommandSpec& spec;
  Args args;
  uint32_t database = 0;
};

// The keys whose present values count for the write, sorted. If one of them were evicted for it,
// the write would do something else.
std::vector<PlacedKeyView> keys_used_by(const PlannedWrite& write);

// Whether the write changes nothing: it will fail, or its condition is not met. False also if that
// would take long to find out. The dataset must be as the write will find it. `may_try`: there is
// enough memory to run the write, which is then undone.
bool changes_nothing(StateMachine& state, const PlannedWrite& write, data::TimeMs now,
                     bool may_try);

}  // namespace raftkv::server
