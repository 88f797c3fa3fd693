#include "client/backup/backup_records.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "client/admin/known_error.h"
#include "storage/archive/archive.h"

namespace raftkv::client {
namespace {

constexpr uint64_t kSourceLagMax = 10'000;  // entries

// The nodes that answer, the best source first.
std::vector<const NodeStatus*> ranked_sources(const ClusterStatus& status, bool leader_first) {
  std::vector<const NodeStatus*> nodes;
  for (const NodeStatus& node : status.nodes) {
    if (node.up()) nodes.push_back(&node);
  }
  std::ranges::stable_sort(nodes, {}, [&](const NodeStatus* node) {
    if (node == status.leader()) return leader_first ? 0 : 2;
    const bool keeps_up = node->leader_id != 0 && node->leader_id == status.leader_id &&
                          !status.is_cut_off(*node) && status.lag_of(*node) <= kSourceLagMax;
    return keeps_up ? 1 : 3;
  });
  return nodes;
}

Result<LogSource> connect_to_log(BackupPorts& ports, const Address& node) {
  auto read = RAFTKV_TRY(ports.open_log(node));
  auto extent = RAFTKV_TRY(read(0, 0));
  return LogSource{node, std::move(extent), std::move(read)};
}

}  // namespace

std::unexpected<Error> source_error(const Address& node, std::string_view why) {
  const std::string_view advice = password_advice(why);
  const bool refused = !advice.empty() || why.starts_with("ERR unknown command");
  return make_error(refused ? ErrorCode::kRefused : ErrorCode::kIo,
                    fmt::format("{}: {}", node.to_string(), with_advice(why, advice)));
}

Result<LogSource> choose_log_source(BackupPorts& ports, const ClusterStatus& status,
                                    uint64_t wanted, bool leader_first) {
  if (const auto mixed = status.mixed())
    return std::unexpected(Error(ErrorCode::kRefused, mixed->what));
  std::optional<LogSource> after_gap;
  Error error = source_error(status.nodes.front().address, status.nodes.front().error).error();
  for (const NodeStatus* node : ranked_sources(status, leader_first)) {
    auto source = connect_to_log(ports, node->address);
    if (!source) {
      error = source.error();
    } else if (source->extent.last == 0) {
      error = source_error(node->address, "the node has no data yet").error();
    } else if (source->extent.last + 1 < wanted && status.leader() == nullptr) {
      error = source_error(node->address,
                           "the node is behind the archive, and there is no known leader")
                  .error();
    } else if (source->extent.last + 1 < wanted) {
      error.text = fmt::format(
          "the log on {} ends at index {}, before the end of the archive. If all nodes were "
          "reverted to an earlier state, specify a new backup location",
          node->address.to_string(), source->extent.last);
    } else if (wanted == 0 || source->extent.first <= wanted) {
      return source;
    } else if (!after_gap) {
      after_gap.emplace(*std::move(source));
    }
  }
  if (after_gap) return *std::move(after_gap);
  return std::unexpected(error);
}

std::string archive_name(const NodeStatus& node) {
  const uint64_t first = node.first_backup_time;
  if (first == 0) return "";
  return storage::archive_folder_name(static_cast<int64_t>(first), node.shard_id);
}

Result<NodeStatus> find_leader(BackupPorts& ports, std::chrono::milliseconds timeout) {
  for (const Deadline deadline = ports.now() + timeout;;) {
    const ClusterStatus status = ports.ask_nodes();
    if (const auto mixed = status.mixed())
      return std::unexpected(Error(ErrorCode::kRefused, mixed->what));
    if (const NodeStatus* leader = status.leader()) return *leader;
    const NodeStatus& first = status.nodes.front();
    const Error error = std::ranges::any_of(status.nodes, &NodeStatus::up)
                            ? Error{"no known leader"}
                            : source_error(first.address, first.error).error();
    if (error.code == ErrorCode::kRefused || ports.now() >= deadline) return std::unexpected(error);
    // Polls, because no node announces the end of an election.
    ports.sleep(std::chrono::milliseconds(100));
  }
}

std::chrono::seconds max_age_to_record(const BackupPlan& plan, const NodeStatus& leader) {
  const std::chrono::seconds recorded = leader.backup_max_age(plan.location.canonical_text());
  const bool stays = plan.max_age_is_default && recorded.count() != 0 && recorded != kNightlyMaxAge;
  return stays ? recorded : plan.max_age;
}

Result<Reply> expect_backup(BackupPorts& ports, const NodeStatus& leader,
                            const std::string& location, std::chrono::seconds max_age) {
  return ports.call(leader.address, {"EXPECT", location, std::to_string(max_age.count())});
}

std::string as_recorded_problem(std::string text) {
  constexpr size_t kBytesMax = 500;
  // The end of a message has the cause.
  if (text.size() > kBytesMax) text.replace(kBytesMax / 2, text.size() - kBytesMax, " ... ");
  std::ranges::replace_if(text, [](unsigned char c) { return c < ' '; }, ' ');
  return text;
}

Result<> request_digest_after(BackupPorts& ports, const NodeStatus& leader, uint64_t index) {
  if (leader.digests.last_index > index || leader.digests.in_progress) return {};
  return without_value(ports.call(leader.address, {"DIGEST"}));
}

}  // namespace raftkv::client
