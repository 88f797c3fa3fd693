// Writes the keys and the function libraries of RDB files to a cluster.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/pattern/glob.h"
#include "base/shard/change_rule.h"
#include "base/shard/slots.h"
#include "client/admin/cluster_probe.h"
#include "client/cluster_client.h"

namespace raftkv::client {

// Selects the keys to import. With any restriction, function libraries are left out.
struct ImportFilter {
  std::vector<Glob> patterns{};  // a key must match one of them, unless there are none
  std::optional<uint64_t> database{};

  bool selects_all() const { return patterns.empty() && !database; }
  bool selects(uint64_t key_database, std::string_view key) const;
};

struct ImportPlan {
  ImportFilter filter;
  std::vector<Address> nodes;
  ClientOptions client;
  int64_t pipeline = 128;
  bool replace = false;
  // Only reads. The outcome is that of an import without `replace`, so `existing` counts the keys
  // that `replace` would overwrite.
  bool dry_run = false;
  bool skip_unsupported = false;           // leave out data that RaftKV can't hold
  std::vector<ChangeRule> active_rules{};  // of the cluster; their streams are left out
  // The import fails if nothing succeeds for this long. It must be longer than a failover.
  std::chrono::milliseconds stall_timeout{30'000};
};

struct ImportOutcome {
  uint64_t keys = 0;                       // that were read
  uint64_t imported = 0;                   // written, or already there (same value and TTL)
  uint64_t expired = 0;                    // not sent, because they had expired
  uint64_t existing = 0;                   // not changed, because they have another value there
  uint64_t libraries = 0;                  // function libraries that are there now
  uint64_t bytes = 0;                      // of keys and values sent
  std::vector<std::string> some_existing;  // a few names of `existing` keys
  // Names of libraries that were not changed, because they have other code there.
  std::vector<std::string> libraries_existing;
  // For each library that skip_unsupported has left out: its name and the reason.
  std::vector<std::string> libraries_refused;
  std::chrono::duration<double> elapsed{0};
  std::string error;             // why the import ended early; empty if it did not
  bool may_evict = false;        // after a dry run: keys that do not fit would evict others
  bool outcome_unknown = false;  // with an error: the last keys sent may or may not be there
};

struct ImportFile {
  std::string path;
  // The file of a shard may have stale keys of other slots.
  SlotSet slots = SlotSet::all();
  bool with_libraries = true;     // all shards have the same ones, so one file is enough
  bool is_aof_base = false;       // later writes are in the .incr.aof files beside it
  bool has_change_rules = false;  // which are not imported
  std::string unsupported{};  // data that RaftKV can't hold, as SkippedData::text(); empty: none
  std::string warning{};      // see RdbReader::warning()
};

struct ImportCheck {
  std::vector<ImportFile> files;
  uint64_t keys = 0;
  size_t missing_slots = 0;  // of shards whose files are not given
};

// Reads the whole files and sends nothing. The error names what is wrong with a file.
Result<ImportCheck> check_import(const std::vector<std::string>& paths, const ImportFilter& filter);

// Is called after each batch with the number of keys that are done. It may be empty.
using ImportProgress = std::function<void(uint64_t)>;

// Also fails if one of `shards` has evicted keys meanwhile, as a cache does when it is full.
ImportOutcome import_files(const std::vector<ImportFile>& files,
                           const std::vector<ProbedShard>& shards, const ImportPlan& plan,
                           const ImportProgress& progress);

}  // namespace raftkv::client
