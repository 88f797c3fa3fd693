// What the shards tell each other about their health, as plain structs. Each leader summarizes its
// shard, gossips the summary, and passes those of all shards on to its followers.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "server/stats/event_log.h"

namespace raftkv::server {

// Another shard counts as silent after this time, which is longer than its failover.
inline constexpr uint64_t kSilentShardUs = 5'000'000;

enum class NodeHealth : uint8_t {
  kOnline,
  kLoading,
  kFailed,   // its leader does not hear it
  kUnknown,  // its shard is silent
};

struct ShardSummary {
  // So the summaries of all shards fit into one field of a node report.
  static constexpr size_t kBackupLocationsMax = 4;
  static constexpr size_t kTextBytesMax = 256;

  Severity severity = Severity::kGood;  // of its worst finding; kNote: it misses another shard
  std::string problem{};                // that finding; empty if the severity is kGood
  uint64_t spare_nodes = 0;             // how many may be taken down
  uint64_t keys = 0;
  uint64_t memory_bytes = 0;
  uint64_t memory_max_bytes = 0;  // 0: no limit
  uint64_t commands = 0;          // per second, on all its nodes
  uint64_t cluster_version = 0;
  uint64_t supported_version = 0;  // by all members; 0: a member has not reported one recently
  bool refuses_imports = false;    // because a member has little disk space
  std::optional<uint64_t> backup_age_s{};
  std::optional<uint64_t> backup_window_s{};
  std::vector<std::string> backup_locations{};   // the first ones at which it expects a backup
  std::map<uint64_t, NodeHealth> unavailable{};  // by id: the members that are not online
  bool has_slot_conflict = false;                // its leader sees slots with no owner or with two

  friend bool operator==(const ShardSummary&, const ShardSummary&) = default;
};

// What a leader knows of a shard that has not left. That may be its own, which is never silent.
struct ShardLink {
  uint32_t shard = 0;
  bool heard = false;  // by this leader, and with the shared state
  uint64_t silent_us = 0;
  uint64_t outdated_us = 0;               // for how long it has lacked a change of the shared state
  std::optional<ShardSummary> summary{};  // its last one

  bool is_silent() const { return silent_us >= kSilentShardUs; }
  // Null if the shard is silent, or has sent no summary yet.
  const ShardSummary* current() const { return summary && !is_silent() ? &*summary : nullptr; }

  friend bool operator==(const ShardLink&, const ShardLink&) = default;
};

// Null if there is none.
inline const ShardLink* link_to(uint32_t shard, std::span<const ShardLink> links) {
  const auto found = std::ranges::find(links, shard, &ShardLink::shard);
  return found == links.end() ? nullptr : &*found;
}

// A location at which another shard expects a backup, and the shard of `summary` does not. Null if
// there is none.
inline const std::string* missing_backup(const ShardSummary& summary,
                                         std::span<const ShardLink> links) {
  const std::vector<std::string>& own = summary.backup_locations;
  for (const ShardLink& link : links) {
    if (!link.summary || own.size() == ShardSummary::kBackupLocationsMax) continue;
    for (const std::string& location : link.summary->backup_locations) {
      if (std::ranges::count(own, location) == 0) return &location;
    }
  }
  return nullptr;
}

}  // namespace raftkv::server
