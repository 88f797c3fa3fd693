// What a backup asks of the cluster (RAFT.BACKUP): its log, and its records of the backups.
#pragma once

#include <chrono>
#include <string>

#include "base/error.h"
#include "client/backup/backup_plan.h"
#include "client/backup/backup_ports.h"

namespace raftkv::client {

// Names the node, and adds advice if it has refused the login.
std::unexpected<Error> source_error(const Address& node, std::string_view why);

struct LogSource {
  Address address;
  LogPart extent;  // the node's log range when it was chosen; without records
  ReadLog read;
};
// Chooses a node that has the entry `wanted` (0: any), or else one whose log begins after it. It
// prefers a follower that keeps up, to spare the leader, unless `leader_first`.
Result<LogSource> choose_log_source(BackupPorts& ports, const ClusterStatus& status,
                                    uint64_t wanted, bool leader_first);

// The directory of the archive of this node's shard; empty before the shard's first backup.
std::string archive_name(const NodeStatus& node);
// Asks the nodes until one of them leads, for at most `timeout`.
Result<NodeStatus> find_leader(BackupPorts& ports, std::chrono::milliseconds timeout = {});
// The limit that `leader` is to record for the location of `plan`. A default replaces no limit
// but kNightlyMaxAge. So a backup by hand, before or after the archiver's start, does not hide for
// a day that the archiver has died.
std::chrono::seconds max_age_to_record(const BackupPlan& plan, const NodeStatus& leader);
Result<Reply> expect_backup(BackupPorts& ports, const NodeStatus& leader,
                            const std::string& location, std::chrono::seconds max_age);
// Shortens a message to what the cluster records.
std::string as_recorded_problem(std::string text);
// Makes sure that the leader's log has a digest after `index`, or soon will have.
Result<> request_digest_after(BackupPorts& ports, const NodeStatus& leader, uint64_t index);

}  // namespace raftkv::client
