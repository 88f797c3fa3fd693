// The cluster version says what the log and the snapshots of a cluster may hold, and what its
// commands do (docs/operating/upgrades.md). A release supports all versions from 1 to its newest.
// Once a version is released, its meaning never changes.
#pragma once

#include <cstdint>

namespace raftkv::data {

inline constexpr uint32_t kNewestClusterVersion = 2;

}  // namespace raftkv::data
