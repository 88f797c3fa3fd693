// One seed of the archiver's simulation: backups and verifications under faults, and then without.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace raftkv::sim::backup {

// Returns what has gone wrong; empty if nothing has. Adds the run's events to `counts`.
std::string run_storm(uint64_t seed, bool verbose, std::map<std::string, uint64_t>& counts);

}  // namespace raftkv::sim::backup
