// What an operator should know about the state of the cluster, with advice.
#pragma once

#include <cstdint>
#include <string>

#include "base/finding_rule.h"
#include "server/stats/event_log.h"

namespace raftkv::server {

struct Finding {
  Severity severity = Severity::kGood;
  Rule rule = Rule::kWell;
  uint64_t node = 0;  // the member that it is about, 0: the cluster
  std::string what{};
  std::string advice{};  // what to do, empty if there is nothing to be done
  std::string awaits{};  // Rule::kFounding: the nodes that it waits for, as `what` names them
};

}  // namespace raftkv::server
