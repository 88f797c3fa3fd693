// Carries out the plan of a restore: replays the archives, and writes the files.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/shard/topology.h"
#include "server/restore/plan.h"
#include "storage/archive/restore_job.h"
#include "storage/data/keyspace.h"

namespace raftkv::server {

struct RestoredFile {
  std::string path;
  std::string archive;
  uint32_t shard = 0;          // 0: the cluster had no other shards
  int64_t gained_time_ms = 0;  // Unix time of the newest handoff among its slots; 0: none
  uint64_t keys = 0;
  uint64_t index = 0;
  int64_t unix_us = 0;
  uint64_t log_time_us = 0;
  data::Keyspace::Digest digest{};  // of the replayed state, with its hidden keys
  uint64_t compared_index = 0;      // see OfflineReplayResult
  std::vector<std::string> warnings{};
  std::vector<RestoredSlots> slots{};  // only with RestoreJob::slots
};

// The plan for the whole cluster, if it is complete and its files have valid checksums. Replays
// nothing. Its archives have no `history`.
Result<RestorePlan> verified_plan(const storage::RestoreJob& job, std::optional<int64_t> until_us);

// One file, or one for each shard. These have each slot exactly once, and no hidden key. The error
// is a sentence for the operator; with kIo it says nothing about the archive.
Result<std::vector<RestoredFile>> restore_files(const storage::RestoreJob& job,
                                                std::optional<int64_t> until_us);

}  // namespace raftkv::server
