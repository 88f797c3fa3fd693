// The cluster's records of its backups, which the leader writes to the log (RAFT.BACKUP).
#pragma once

#include <chrono>
#include <map>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/admin/node_status.h"
#include "client/backup/log_source.h"

namespace raftkv::client {

// The folder of the archive of this node's cluster; empty before the cluster's first backup.
std::string archive_name(const NodeStatus& node);

// Asks the nodes until one of them leads, for at most `timeout`.
Result<NodeStatus> find_leader(ClusterProbe& probe, std::chrono::milliseconds timeout = {});
// Sends RAFT.BACKUP with these arguments. An error reply is an error.
Result<Reply> send_backup_command(const NodeStatus& leader, std::vector<std::string> arguments);
Result<Reply> expect_backup(const NodeStatus& leader, const std::string& location,
                            std::chrono::seconds max_age);
// Shortens a message to what the cluster records.
std::string as_recorded_problem(std::string text);
// Makes sure that the leader's log has a digest after `index`, or soon will have.
Result<> request_digest_after(const NodeStatus& leader, uint64_t index);

}  // namespace raftkv::client
