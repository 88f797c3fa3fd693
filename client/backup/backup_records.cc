#include "client/backup/backup_records.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "storage/archive/archive.h"

namespace raftkv::client {

std::string archive_name(const NodeStatus& node) {
  const uint64_t first = node.first_backup_time;
  if (first == 0) return "";
  return storage::archive_folder_name(static_cast<int64_t>(first), node.cluster_id);
}

Result<NodeStatus> find_leader(ClusterProbe& probe, std::chrono::milliseconds timeout) {
  for (const Deadline deadline = Clock::now() + timeout;;) {
    const ClusterStatus status = probe.ask(kNodeTimeout);
    if (const auto mixed = status.mixed())
      return std::unexpected(Error(ErrorCode::kRefused, mixed->what));
    if (const NodeStatus* leader = status.leader()) return *leader;
    const NodeStatus& first = status.nodes.front();
    const Error error = std::ranges::any_of(status.nodes, &NodeStatus::up)
                            ? Error{"no leader is known"}
                            : source_error(first.address, first.error).error();
    if (error.code == ErrorCode::kRefused || Clock::now() >= deadline)
      return std::unexpected(error);
    // Polls, because no node announces the end of an election.
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
}

Result<Reply> send_backup_command(const NodeStatus& leader, std::vector<std::string> arguments) {
  const Deadline deadline = Clock::now() + 5 * kNodeTimeout;
  auto connection = Connection::connect(leader.address, deadline);
  if (!connection) return source_error(leader.address, connection.error().text);
  arguments.insert(arguments.begin(), "RAFT.BACKUP");
  connection->append(arguments);
  auto reply = connection->receive(deadline);
  if (!reply) return source_error(leader.address, reply.error().text);
  if (reply->is_error()) return source_error(leader.address, reply->text);
  return *std::move(reply);
}

Result<Reply> expect_backup(const NodeStatus& leader, const std::string& location,
                            std::chrono::seconds max_age) {
  return send_backup_command(leader, {"EXPECT", location, std::to_string(max_age.count())});
}

std::string as_recorded_problem(std::string text) {
  constexpr size_t kBytesMax = 500;
  // The end of a message has the cause.
  if (text.size() > kBytesMax) text.replace(kBytesMax / 2, text.size() - kBytesMax, " ... ");
  std::ranges::replace_if(text, [](unsigned char c) { return c < ' '; }, ' ');
  return text;
}

Result<> request_digest_after(const NodeStatus& leader, uint64_t index) {
  if (leader.digests.last_index > index || leader.digests.in_progress) {
    return {};
  }
  RAFTKV_TRY(send_backup_command(leader, {"DIGEST"}));
  return {};
}

}  // namespace raftkv::client
