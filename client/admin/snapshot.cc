#include "client/admin/snapshot.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <thread>
#include <utility>

#include "base/text/save_error.h"
#include "client/admin/info_text.h"
#include "client/admin/known_error.h"
#include "client/admin/node_status.h"
#include "client/error_class.h"
#include "client/progress_deadline.h"

namespace raftkv::client {
namespace {

using Failure = std::unexpected<Error>;

// The pause before the nodes are asked again for a leader.
constexpr std::chrono::milliseconds kLeaderPause{100};
constexpr std::chrono::milliseconds kProgressPollInterval{200};

Result<Address> find_node(const SnapshotPlan& plan, Deadline until) {
  const std::string_view name = plan.node;
  const auto id = info_number(name.starts_with('n') ? name.substr(1) : name);
  if (!plan.node.empty() && !id) {
    auto address = parse_address(plan.node);
    if (!address) return Failure("--node: " + address.error().text);
    return *std::move(address);
  }
  for (;;) {
    const ClusterStatus status = query_status(plan.nodes, kNodeTimeout);
    for (const NodeStatus& node : status.nodes) {
      if (id && node.up() && node.id == *id) return node.address;
    }
    const NodeStatus* leader = id ? nullptr : status.leader();
    if (leader != nullptr) return leader->address;
    if (std::ranges::none_of(status.nodes, &NodeStatus::up)) {
      for (const NodeStatus& node : status.nodes) {
        const std::string_view advice = password_advice(node.error);
        if (advice.empty()) continue;
        return Failure(node.address.to_string() + ": " + with_advice(node.error, advice));
      }
      return Failure(fmt::format(
          "no node is reachable ({}: {}); check --nodes and make sure the nodes are running",
          status.nodes.front().address.to_string(), status.nodes.front().error));
    }
    if (Clock::now() >= until) {
      return Failure(id ? fmt::format("node {} is unreachable or is not a member", *id)
                        : std::string("no leader found; use --node to select a specific node"));
    }
    std::this_thread::sleep_for(kLeaderPause);
  }
}

// Has `node` take a snapshot, over one connection.
class SnapshotRequest {
 public:
  SnapshotRequest(const SnapshotPlan& plan, const Address& node, const SaveProgress& progress)
      : plan_(plan),
        node_(node),
        progress_(progress),
        deadline_(plan.stall_timeout, plan.deadline) {}

  // Nothing if the node was asked as the leader, but does not lead any more.
  Result<std::optional<SnapshotInfo>> run() {
    auto connected =
        Connection::connect(node_, std::min(deadline_.at(), Clock::now() + 3 * kNodeTimeout));
    if (!connected) return failed("could not connect", connected.error().text);
    connection_.emplace(*std::move(connected));
    // A read comes first: when it is answered, the node has applied all writes that were
    // acknowledged before. If the user has named the node, it saves what it has even if the read
    // fails.
    bool confirmed = true;
    for (const char* command : {"READONLY", "DBSIZE"}) {
      const auto reply = call({command});
      if (!reply) return Failure(reply.error());
      // The standalone port refuses READONLY. It is not needed there, because the leader answers.
      if (command == std::string_view("READONLY") && reply->text.starts_with("ERR ")) continue;
      if (reply->is_error() && plan_.node.empty()) {
        if (classify_error(reply->text) == ErrorClass::kFinal) return failed(command, reply->text);
        return std::nullopt;
      }
      confirmed = !reply->is_error();
    }
    const auto reply = call({"INFO", "raft"});
    if (!reply) return Failure(reply.error());
    if (reply->is_error()) return failed("INFO", reply->text);
    const InfoText raft(reply->text);
    // A node that serves stale reads answers without a leader, too.
    if (raft.number("raft_leader_id").value_or(0) == 0) confirmed = false;
    if (auto saved = save(); !saved) return Failure(saved.error());
    auto info = newest(confirmed ? 0 : raft.number("raft_last_index").value_or(0));
    if (info) (*info)->shard_id = raft.text("raft_shard_id");
    return info;
  }

 private:
  std::unexpected<Error> failed(std::string_view what, std::string_view why) const {
    return Failure(fmt::format("{}: {}: {}", node_.to_string(), what, why));
  }

  Result<Reply> call(const std::vector<std::string>& args) {
    connection_->append(args);
    auto reply = connection_->receive(deadline_.at());
    if (!reply) return failed(args[0], reply.error().text);
    return reply;
  }

  void poll_progress() {
    const NodeStatus node = query_one(node_, kNodeTimeout);
    const uint64_t all = node.info.number("current_save_keys_total").value_or(0);
    const uint64_t saved = node.info.number("current_save_keys_processed").value_or(0);
    // The node may have to finish an earlier snapshot first.
    deadline_.observe(fmt::format("saved after {}", node.snapshot_index), saved);
    if (progress_ && all != 0) progress_(saved, all);
  }

  Result<Reply> receive_with_progress() {
    for (Deadline poll_at = Clock::now() + kProgressPollInterval;;) {
      if (auto reply = connection_->received()) return *std::move(reply);
      if (Clock::now() >= poll_at) {
        poll_progress();
        poll_at = Clock::now() + kProgressPollInterval;
      }
      if (deadline_.expired()) return Failure("timed out");
      RAFTKV_TRY(connection_->wait(std::min(poll_at, deadline_.at())));
    }
  }

  Result<> save() {
    connection_->append(std::vector<std::string>{"SAVE"});
    const auto reply = receive_with_progress();
    if (!reply) return failed("SAVE", reply.error().text);
    deadline_.extend();
    // The snapshot exists even if a node that has replaced Redis cannot write dump.rdb.
    if (reply->is_error() && !reply->text.starts_with(kDumpFailedError))
      return failed("SAVE", reply->text);
    return {};
  }

  Result<std::optional<SnapshotInfo>> newest(uint64_t unconfirmed_log_end) {
    const auto reply = call({"RAFT.SNAPSHOT", "INFO"});
    if (!reply) return Failure(reply.error());
    if (reply->is_error()) return failed("RAFT.SNAPSHOT INFO", reply->text);
    SnapshotInfo info{.unconfirmed_log_end = unconfirmed_log_end};
    for (size_t i = 0; i + 1 < reply->elements.size(); i += 2) {
      const std::string& name = reply->elements[i].text;
      const auto value = static_cast<uint64_t>(reply->elements[i + 1].integer);
      if (name == "node") info.node = value;
      if (name == "index") info.index = value;
      if (name == "term") info.term = value;
      if (name == "time_ms") info.time_ms = value;
      if (name == "bytes") info.bytes = value;
    }
    if (info.index == 0) return failed("RAFT.SNAPSHOT INFO", "the node reported no snapshot");
    return info;
  }

  const SnapshotPlan& plan_;
  const Address& node_;
  const SaveProgress& progress_;
  ProgressDeadline deadline_;
  std::optional<Connection> connection_;
};

}  // namespace

Result<TakenSnapshot> take_snapshot(const SnapshotPlan& plan, const SaveProgress& progress) {
  const Deadline find_until =
      std::min(plan.deadline.value_or(Deadline::max()), Clock::now() + plan.find_timeout);
  for (;;) {
    const auto node = find_node(plan, find_until);
    if (!node) return Failure(node.error());
    const auto taken = SnapshotRequest(plan, *node, progress).run();
    if (!taken) return Failure(taken.error());
    if (*taken) return TakenSnapshot{*node, **taken};
    if (Clock::now() >= find_until) {
      if (const auto shard = query_one(*node, kNodeTimeout).shard;
          shard.phase == ShardPhase::kDetached) {
        return Failure(
            fmt::format("shard {0} is restored or outdated, and is not serving. To save its keys "
                        "anyway, add --node {1} --shard {0}",
                        shard.number, node->to_string()));
      }
      return Failure(
          "could not confirm which node is the leader; use --node to select a specific node");
    }
    std::this_thread::sleep_for(kLeaderPause);
  }
}

}  // namespace raftkv::client
