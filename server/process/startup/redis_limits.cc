#include "server/process/startup/redis_limits.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include <algorithm>
#include <string>

#include "server/command/info/info.h"
#include "server/replica/memory/memory_plan.h"
#include "server/settings/machine_memory.h"
#include "storage/log/identity.h"

namespace raftkv::server {
namespace {

bool has_eviction_policy(const Config& config) {
  const auto policy = config.given.cluster_wide().find("maxmemory-policy");
  return policy != config.given.cluster_wide().end() && policy->second != "noeviction";
}

}  // namespace

ImportLimit import_limit(const Config& config) {
  const uint64_t maxmemory = config.replica.maxmemory;
  const uint64_t fitting = plan_memory(usable_memory()).safe_maxmemory;
  const bool is_default = !config.given.has("maxmemory");
  if (!is_default && (maxmemory <= fitting || !has_eviction_policy(config))) return {};
  const uint64_t limit = is_default ? maxmemory : fitting;
  // The margin keeps the first writes from evicting imported keys.
  return {limit / 10 * 9,
          fmt::format("the data needs more than 90% of {}, which is {} with {} of memory. Add "
                      "memory, or choose a limit, "
                      "such as '--maxmemory {}mb'. Above that limit, {}",
                      human_bytes(limit),
                      is_default ? "the default maxmemory" : "the highest safe maxmemory",
                      human_bytes(usable_memory()), fitting / kMiB,
                      has_eviction_policy(config) ? "keys are evicted" : "writes fail")};
}

Result<> check_tmpfs(const Config& config) {
  struct statfs system{};
  const bool found = ::statfs(config.data_dir.c_str(), &system) == 0 ||
                     ::statfs(config.given.redis().in_dir(".").c_str(), &system) == 0;
  if (!found || system.f_type != TMPFS_MAGIC) return {};
  const uint64_t capacity = system.f_blocks * static_cast<uint64_t>(system.f_bsize);
  const SnapshotLimits& log = config.replica.snapshots.limits;
  const uint64_t process_bytes = plan_memory(usable_memory()).process_bytes;
  const uint64_t files = std::min(capacity == 0 ? UINT64_MAX : capacity,
                                  log.log_bytes + log.tail_bytes + process_bytes);
  if (files + process_bytes <= usable_memory()) return {};
  return wrong(
      fmt::format("{} is on a tmpfs, whose files count as memory. RaftKV logs every write, even "
                  "with 'save \"\"', "
                  "and its log can grow to {}, but the memory limit is {}. Put 'dir' on a disk",
                  config.data_dir, human_bytes(files), human_bytes(usable_memory())));
}

bool has_import_under_default_limit(const Config& config) {
  if (config.given.has("maxmemory")) return false;
  const auto identity = storage::peek_identity(config.data_dir);
  return identity && identity->has_value() && !(*identity)->import_digest.empty();
}

void fit_memory_limit(Config& config, bool may_lower) {
  if (const auto checked = check_tmpfs(config); !checked) LOG(WARNING) << checked.error();
  auto& maxmemory = config.replica.maxmemory;
  LOG_IF(WARNING, has_eviction_policy(config) && !config.given.has("maxmemory"))
      << "maxmemory is not set, but unlike Redis, RaftKV has a default: " << human_bytes(maxmemory)
      << (may_lower && has_import_under_default_limit(config)
              ? ". To protect the imported keys, maxmemory-policy is not applied when a single "
                "node starts, so writes fail at that limit. To evict keys instead, add maxmemory "
                "to the configuration and restart. A cluster keeps its stored policy, which CONFIG "
                "SET changes"
              : ". Keys are evicted at that limit. To prevent that, remove maxmemory-policy");
  const std::string warning = maxmemory_warning(usable_memory(), maxmemory);
  if (warning.empty() || !may_lower || !has_eviction_policy(config)) return;
  LOG(WARNING) << warning << ". maxmemory was lowered accordingly; add memory to cache more";
  maxmemory = plan_memory(usable_memory()).safe_maxmemory;
}

}  // namespace raftkv::server
