// Proves by a trial restore that a backup works, and records the result in the cluster.
#pragma once

#include <chrono>
#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "client/backup/backup_ports.h"
#include "storage/archive/location.h"

namespace raftkv::client {

inline constexpr std::chrono::seconds kDigestArchivingWait{300};

struct VerifyPlan {
  storage::Location location;            // of the backup, or of the shard's archive in it
  std::chrono::milliseconds timeout{0};  // for finding the leader
  // How long to wait for the digest that follows a new snapshot. The restores do not count. By
  // default: while the leader computes the digest, and then kDigestArchivingWait.
  std::optional<std::chrono::seconds> digest_wait{};
  std::function<void(const std::string&)> notify{};  // gets messages, a sentence at a time
};

// The report of the trial restore, as raftkv-cli restore --json prints it.
Result<nlohmann::json> verify_backup(const VerifyPlan& plan, BackupPorts& ports);

}  // namespace raftkv::client
