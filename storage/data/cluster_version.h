// The cluster version says what the log and the snapshots of a cluster may hold, and what its
// commands do (docs/operating/upgrades.md). A release supports all versions from 1 to its newest.
// Once a version is released, its meaning never changes.
#pragma once

#include <cstdint>

namespace raftkv::data {

// A function, so that a test program can replace it (tests/support/next_release.cc).
uint32_t newest_cluster_version();

}  // namespace raftkv::data
