// What a node reports about the health of its cluster, with advice (RAFT.FINDINGS).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/finding_rule.h"
#include "client/reply.h"

namespace raftkv::client {

struct Finding {
  std::string severity;  // good, note, warning, error
  Rule rule = Rule::kUnknown;
  uint64_t node = 0;  // the member concerned; 0: the whole cluster
  std::string what;
  std::string advice;              // may be empty
  std::string awaits{};            // Rule::kFounding: the nodes that it waits for
  std::string unknown_rule{};      // Rule::kUnknown: the name that the node has sent
  std::vector<uint32_t> shards{};  // that it is about; empty if there are none to tell apart

  std::string_view name() const { return rule == Rule::kUnknown ? unknown_rule : rule_name(rule); }

  friend bool operator==(const Finding&, const Finding&) = default;
};

// Empty if the node does not know RAFT.FINDINGS.
std::vector<Finding> parse_findings(const Reply& reply);

}  // namespace raftkv::client
