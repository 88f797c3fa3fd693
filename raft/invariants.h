// The invariants that hold after each input. A simulator can afford this check after each event;
// the node does not call it by itself.
#pragma once

#include <string>

#include "raft/core.h"
#include "raft/leader.h"

namespace raftkv::raft {

// The first broken invariant; empty if there is none. `leader` is null unless the node leads.
std::string check_node_invariants(const Core& core, const Leader* leader);

}  // namespace raftkv::raft
