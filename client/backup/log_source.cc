#include "client/backup/log_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <vector>

#include "client/admin/known_error.h"

namespace raftkv::client {
namespace {

// The timeout for a node that sends no byte. A large entry may take any time in total.
constexpr std::chrono::milliseconds kLogSilenceMax{5000};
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

}  // namespace

std::unexpected<Error> source_error(const Address& node, std::string_view why) {
  const std::string_view advice = password_advice(why);
  const bool refused = !advice.empty() || why.starts_with("ERR unknown command");
  return make_error(
      refused ? ErrorCode::kRefused : ErrorCode::kIo,
      fmt::format("{}: {}{}{}", node.to_string(), why, advice.empty() ? "" : "; ", advice));
}

Result<LogSource> LogSource::choose(const ClusterStatus& status, uint64_t wanted,
                                    bool leader_first) {
  if (const auto mixed = status.mixed())
    return std::unexpected(Error(ErrorCode::kRefused, mixed->what));
  std::optional<LogSource> after_gap;
  Error error = source_error(status.nodes.front().address, status.nodes.front().error).error();
  for (const NodeStatus* node : ranked_sources(status, leader_first)) {
    auto source = connect(node->address);
    if (!source) {
      error = source.error();
    } else if (source->extent_.last == 0) {
      error = source_error(node->address, "it has no data yet").error();
    } else if (source->extent_.last + 1 < wanted && status.leader() == nullptr) {
      error =
          source_error(node->address, "it is behind the archive, and no leader is known").error();
    } else if (source->extent_.last + 1 < wanted) {
      error.text = fmt::format(
          "the log of {} ends at index {}, before the archive. If all nodes were set back to an "
          "earlier state, name a new location",
          node->address.to_string(), source->extent_.last);
    } else if (wanted == 0 || source->extent_.first <= wanted) {
      return source;
    } else if (!after_gap) {
      after_gap.emplace(*std::move(source));
    }
  }
  if (after_gap) return *std::move(after_gap);
  return std::unexpected(error);
}

Result<LogSource> LogSource::connect(const Address& address) {
  auto connection = Connection::connect(address, Clock::now() + kLogSilenceMax);
  if (!connection) return source_error(address, connection.error().text);
  LogSource source(address, *std::move(connection));
  auto extent = RAFTKV_TRY(source.read(0, 0));
  source.extent_ = std::move(extent);
  return source;
}

Result<LogPart> LogSource::read(uint64_t index, uint64_t bytes) {
  connection_.append(std::array<std::string, 4>{"RAFT.BACKUP", "LOG", std::to_string(index),
                                                std::to_string(bytes)});
  IoLoop loop;
  auto reply = loop.run(
      connection_.receive(loop, Clock::now() + Connection::kNoIdleTimeout, kLogSilenceMax));
  if (!reply) return source_error(address_, reply.error().text);
  if (reply->is_error()) return source_error(address_, reply->text);
  std::vector<Reply>& parts = reply->elements;
  if (parts.size() != 4) return source_error(address_, "its reply has an unknown form");
  return LogPart{.cluster_id = std::move(parts[0].text),
                 .first = static_cast<uint64_t>(parts[1].integer),
                 .last = static_cast<uint64_t>(parts[2].integer),
                 .records = std::move(parts[3].text)};
}

}  // namespace raftkv::client
