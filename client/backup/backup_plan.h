// What raftkv-cli backup was asked to do.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "client/address.h"
#include "client/transfer/export.h"
#include "storage/archive/location.h"

namespace raftkv::client {

// The default of BackupPlan::max_age without `follow`: a nightly backup may be two hours late.
inline constexpr std::chrono::seconds kNightlyMaxAge = std::chrono::hours(26);

struct BackupPlan {
  std::vector<Address> nodes;
  storage::Location location;  // has a directory for each Raft group
  bool follow = false;
  std::chrono::seconds interval{0};            // between two uploads, checks and reports
  std::chrono::seconds snapshot_every{0};      // only with `follow`
  std::chrono::seconds reread_every{0};        // see ArchiveKeeper::Options
  std::chrono::seconds max_age{0};             // after which the cluster warns; 0: never
  bool max_age_is_default = false;             // see max_age_to_record()
  std::optional<std::chrono::seconds> keep{};  // nothing: no file is ever removed
  std::chrono::milliseconds retry_timeout{0};  // without `follow`: how long to retry after errors
  std::chrono::seconds snapshot_time_max{0};   // 0: no limit while it makes progress
  ExportProgress progress{};                   // of a snapshot; called in another thread
  std::function<void(const std::string&)> notify{};  // gets messages, a sentence at a time
  std::stop_token stop{};                            // ends a backup with `follow`
};

}  // namespace raftkv::client
