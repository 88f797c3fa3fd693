// Exports all shards, each to its own file (storage/archive/shard_files.h).
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/admin/cluster_probe.h"
#include "client/transfer/export.h"

namespace raftkv::client {

// Each slot is in exactly one file: a shard is exported again if slots have moved since its
// snapshot. The files get their names only then. `plan.file` is the pattern for these names. The
// result is by the number of the shard.
Result<std::map<uint32_t, ExportOutcome>> export_shards(const ExportPlan& plan,
                                                        const std::vector<ProbedShard>& shards,
                                                        const ExportProgress& progress);

}  // namespace raftkv::client
