// What an operator should know about the state of the cluster, with advice.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/stats/event_log.h"

namespace raftkv::server {

struct Finding {
  Severity severity = Severity::kGood;
  std::string_view rule{};  // a stable identifier for tools: "silent"
  uint64_t node = 0;        // the member that it is about, 0: the cluster
  std::string what{};
  std::string advice{};  // what to do, empty if there is nothing to be done
};

}  // namespace raftkv::server
