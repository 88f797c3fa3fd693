// What a node reports about the health of its cluster, with advice (RAFT.FINDINGS).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/reply.h"

namespace raftkv::client {

struct Finding {
  std::string severity;  // good, note, warning, error
  std::string rule;      // a stable identifier for programs: "silent"
  uint64_t node = 0;     // the member concerned; 0: the whole cluster
  std::string what;
  std::string advice;  // may be empty

  friend bool operator==(const Finding&, const Finding&) = default;
};

// Empty if the node does not know RAFT.FINDINGS.
std::vector<Finding> parse_findings(const Reply& reply);

}  // namespace raftkv::client
