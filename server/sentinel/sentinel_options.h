// The settings of the Sentinel port.
#pragma once

#include <cstdint>
#include <string>

#include "server/command/cluster/member_context.h"

namespace raftkv::server {

struct SentinelOptions {
  std::string name;  // of the master
  // Where clients reach this node's ports.
  Address standalone;
  Address sentinel;
  bool on_loopback = false;        // `standalone` is a loopback address, and not an announced one
  bool requires_password = false;  // also for commands that change nothing
  uint64_t down_after_ms = 0;      // silence or lack of a leader after which a node is down
};

}  // namespace raftkv::server
