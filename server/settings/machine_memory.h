// How much memory and how many cores this process may use: all of the machine, or less if a limit
// is set.
#pragma once

#include <cstdint>
#include <string>

namespace raftkv::server {

// The smallest of the machine's memory, the process's cgroup limits, and `ulimit -v`.
uint64_t usable_memory();

// Returns the process's cgroup (v1 or v2) memory limit in bytes; UINT64_MAX: none. `root` is the
// folder that has /proc and /sys.
uint64_t control_group_limit(const std::string& root = "");

// The cgroup's quota of processor time, in percent of one core; UINT64_MAX: none.
uint64_t cpu_quota_percent(const std::string& root = "");

// The cores that the process may run on, or as many as its cgroup's quota of processor time fills.
uint64_t usable_cores(const std::string& root = "");

}  // namespace raftkv::server
