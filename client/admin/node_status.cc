#include "client/admin/node_status.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <set>
#include <thread>

#include "base/error.h"
#include "client/connection.h"

namespace raftkv::client {
namespace {

using Question = std::vector<std::string>;

const std::vector<Question> kStatusQueries = {
    {"INFO", "server", "memory", "persistence", "stats", "keyspace", "raft"},
    {"RAFT.MEMBERS", "LIST"},
    {"RAFT.FINDINGS"}};

// Stores the reply to `question` in `node`. The error says why the node refuses to answer.
Result<> parse_status_reply(NodeStatus& node, const Question& question, const Reply& reply) {
  // An error to INFO, or NOPERM to any command, counts as a refusal. Other errors are ignored: an
  // older or a loading node may answer nothing but INFO.
  if (reply.is_error() && (question[0] == "INFO" || reply.text.starts_with("NOPERM "))) {
    node.refused = true;
    node.known_error = known_error_of_reply(reply.text);
    return std::unexpected(reply.text);
  }
  if (question[0] == "RAFT.MEMBERS") {
    if (auto view = parse_members(reply)) node.membership = *std::move(view);
  } else if (question[0] == "RAFT.FINDINGS") {
    node.findings = parse_findings(reply);
  } else if (question[0] == "RAFT.EVENTS") {
    node.events = parse_events(reply, fmt::format("n{}", node.id));
  } else {
    node.info.add(reply.text);
    read_info(node);
  }
  return {};
}

Result<> ask_all(NodeStatus& node, const std::vector<Question>& questions, Connection& connection,
                 Deadline deadline) {
  for (const Question& question : questions) connection.append(question);
  for (const Question& question : questions) {
    const auto reply = connection.receive(deadline);
    if (!reply) {
      node.known_error = known_error_of(connection.failure());
      const bool silent = connection.failure() == Connection::Failure::kNoAnswer;
      return std::unexpected(silent ? "request timed out" : reply.error());
    }
    RAFTKV_TRY(parse_status_reply(node, question, *reply));
  }
  return {};
}

// Records a failure in `node`.
std::optional<Connection> connect_to_node(NodeStatus& node, Deadline deadline) {
  Connection::Failure failure{};
  auto made = Connection::connect(node.address, deadline, &failure);
  if (made) return *std::move(made);
  node.error = made.error().text;
  node.known_error = known_error_of(failure);
  return std::nullopt;
}

// INFO separates the elements of a list by semicolons.
std::string info_list(std::string_view value, std::string_view key) {
  std::string list(info_part(value, key));
  std::ranges::replace(list, ';', ',');
  return list;
}

// The values of the fields `prefix`0, `prefix`1 and so on.
std::vector<std::string_view> numbered_fields(const InfoText& info, std::string_view prefix) {
  std::vector<std::string_view> values;
  for (;;) {
    const std::string_view value = info.text(fmt::format("{}{}", prefix, values.size()));
    if (value.empty()) return values;
    values.push_back(value);
  }
}

bool in_different_clusters(const NodeStatus& one, const NodeStatus& other) {
  const auto differ = [](const std::string& first, const std::string& second) {
    return !first.empty() && !second.empty() && first != second;
  };
  if (differ(one.shard_id, other.shard_id)) return true;
  // Nodes started with --node_name all show the same node id while they wait to join.
  if (one.member_state == "waiting" || other.member_state == "waiting") return false;
  // Two processes with one node id are separate clusters that were given the same --shard_id.
  return one.id == other.id && differ(one.run_id, other.run_id);
}

}  // namespace

std::map<uint32_t, ListedShard> listed_shards(const InfoText& info) {
  std::map<uint32_t, ListedShard> shards;
  for (uint32_t number = 1; number <= kShardsMax; ++number) {
    const std::string_view line = info.text(fmt::format("raft_shard{}", number));
    auto nodes = parse_addresses(info_list(line, "nodes"));
    if (!nodes) continue;
    shards[number] = {.shard_id = std::string(info_part(line, "shard_id")),
                      .slots = SlotSet::parse(info_list(line, "slots")).value_or(SlotSet()),
                      .nodes = *std::move(nodes)};
  }
  return shards;
}

std::chrono::seconds NodeStatus::backup_max_age(const std::string& location) const {
  const auto found = backups.find(location);
  return found == backups.end() ? std::chrono::seconds(0) : found->second.max_age;
}

std::string node_display_name(const NodeStatus& node) {
  return node.id == 0 ? "?" : fmt::format("n{}", node.id);
}

void read_info(NodeStatus& node) {
  const InfoText& info = node.info;
  const auto id = info.number("raft_node_id");
  // A node has no Raft state to report while it imports a file or checks its log.
  if (!id && info.text("loading") == "1") {
    node.refused = true;
    node.error = "LOADING the node is loading its data";
    node.known_error = known_error_of_reply(node.error);
    return;
  }
  if (!id) {
    node.error = "not a RaftKV node: INFO has no raft_node_id";
    node.known_error = &kNotRaftkv;
    return;
  }
  const auto number = [&info](std::string_view field) { return info.number(field).value_or(0); };
  node.id = *id;
  node.role = info.text("raft_role");
  node.term = number("raft_term");
  node.leader_id = number("raft_leader_id");
  node.commit_index = number("raft_commit_index");
  node.applied_index = number("raft_applied_index");
  node.last_index = number("raft_last_index");
  node.snapshot_index = number("raft_snapshot_index");
  node.keys = key_count(info);
  node.shard_id = info.text("raft_shard_id");
  node.run_id = info.text("run_id");
  node.time_ms = number("server_time_usec") / 1000;
  node.member_state = info.text("raft_membership");
  node.voters = info.number("raft_voters").value_or(number("raft_members"));
  for (const std::string_view peer : numbered_fields(info, "raft_peer")) {
    if (const auto lag = info_number(info_part(peer, "lag")))
      node.peer_lags[info_number(info_part(peer, "id")).value_or(0)] = *lag;
  }
  node.shard = {.number = static_cast<uint32_t>(info.number("raft_shard").value_or(1)),
                .configured = info.number("raft_shard").has_value(),
                .phase = parse_shard_phase(info.text("raft_shard_phase")),
                .gained_time_ms = number("raft_shard_gained_time_ms"),
                .all = listed_shards(info)};
  node.machine = {.id = std::string(info.text("raft_shard_machine")),
                  .memory_bytes = number("total_system_memory"),
                  .maxmemory_bytes = number("maxmemory"),
                  .resident_bytes = number("used_memory_rss")};
  node.digests = {.in_progress = number("raft_digest_in_progress") == 1,
                  .last_index = number("raft_digest_last_index"),
                  .last_ok_index = number("raft_digest_last_ok_index"),
                  .last_ok_time = number("raft_digest_last_ok_time"),
                  .mismatches = number("raft_digest_mismatches")};
  node.first_backup_time = number("raft_backup_first_time");
  for (const std::string_view backup : numbered_fields(info, "raft_backup")) {
    constexpr std::string_view kKey = ",location=";  // comes last, because it may contain commas
    if (!backup.contains(kKey)) continue;
    node.backups[std::string(backup.substr(backup.find(kKey) + kKey.size()))] = {
        .age_s = info_number(info_part(backup, "age")),
        .max_age = std::chrono::seconds(info_number(info_part(backup, "max_age")).value_or(0))};
  }
}

void summarize(ClusterStatus& status) {
  status.leader_id = 0;
  status.up = 0;
  // Learners and removed nodes do not count for the quorum.
  const auto votes = [](const NodeStatus& node) {
    const std::string_view membership = node.member_state;
    return membership.empty() || membership == "voter" || membership == "leaving";
  };
  status.members = status.nodes.size();
  uint64_t leader_term = 0;
  uint64_t members_term = 0;
  std::set<uint64_t> counted;  // by id, because a node may be asked at two addresses
  for (const NodeStatus& node : status.nodes) {
    if (!node.up()) continue;
    if (node.leader_id != 0 && node.term >= leader_term) {
      leader_term = node.term;
      status.leader_id = node.leader_id;
    }
    if (node.voters != 0 && node.term >= members_term) {
      members_term = node.term;
      status.members = node.voters;
    }
  }
  for (const NodeStatus& node : status.nodes) {
    if (!node.up() || !votes(node) || status.is_cut_off(node)) continue;
    if (counted.insert(node.id).second) ++status.up;
  }
}

std::optional<Finding> ClusterStatus::mixed() const {
  for (const NodeStatus& one : nodes) {
    for (const NodeStatus& other : nodes) {
      if (!one.up() || !other.up() || !in_different_clusters(one, other)) continue;
      return Finding{
          "error", Rule::kOtherCluster, 0,
          fmt::format("{} and {} belong to different clusters or shards, and share no data.",
                      one.address.to_string(), other.address.to_string()),
          "Check --nodes. If a new node was started with --join and the wrong --shard_id, set "
          "its data aside (--set_data_aside) and restart it with the correct shard ID. Otherwise, "
          "the nodes have bootstrapped separate clusters, which cannot be merged by changing "
          "--cluster. Choose one cluster to keep. Stop the other nodes, restart them with --join "
          "and empty data directories, and run 'raftkv-cli members add'. "
          "To preserve their keys, run 'raftkv-cli "
          "export' beforehand and 'raftkv-cli import' afterwards."};
    }
  }
  return std::nullopt;
}

const NodeStatus* ClusterStatus::leader() const {
  const NodeStatus* found = nullptr;
  for (const NodeStatus& node : nodes) {
    if (node.up() && node.id == leader_id && node.role == "leader") found = &node;
  }
  return found;
}

const MembersView* ClusterStatus::membership() const {
  const MembersView* newest = nullptr;
  for (const NodeStatus& node : nodes) {
    if (!node.membership) continue;
    if (newest == nullptr || node.membership->index > newest->index) newest = &*node.membership;
  }
  return newest;
}

bool ClusterStatus::is_cut_off(const NodeStatus& node) const {
  const NodeStatus* lead = leader();
  if (!node.up() || lead == nullptr || !lead->membership) return false;
  const MemberView* member = lead->membership->find(node.id);
  return member != nullptr && !member->active.value_or(true);
}

std::optional<uint64_t> ClusterStatus::lag_of(const NodeStatus& node) const {
  const NodeStatus* lead = leader();
  if (lead == nullptr) return std::nullopt;
  if (lead == &node) return 0;
  if (const auto peer = lead->peer_lags.find(node.id); peer != lead->peer_lags.end())
    return peer->second;
  if (!node.up()) return std::nullopt;
  return lead->last_index - std::min(lead->last_index, node.last_index);
}

void ShardProbe::ask_node(NodeStatus& node, ProbedNode& contact, Deadline deadline) const {
  if (!contact.connection || !contact.connection->usable()) {
    contact.connection = connect_to_node(node, deadline);
    if (!contact.connection) return;
    contact.seen_us = 0;  // the node may have restarted
  }
  std::vector<Question> questions = kStatusQueries;
  if (events_ == Events::kFollow) {
    questions.push_back({"RAFT.EVENTS", "SINCE", std::to_string(contact.seen_us)});
  }
  if (const auto asked = ask_all(node, questions, *contact.connection, deadline); !asked) {
    node.error = asked.error().text;
    contact.connection.reset();
    return;
  }
  if (!node.events.empty()) contact.seen_us = node.events.back().time_us;
}

void ShardProbe::ask_nodes(std::vector<NodeStatus>& nodes, size_t first, Deadline deadline) {
  std::vector<std::jthread> threads;
  for (size_t i = first; i < nodes.size(); ++i) {
    // The reference stays valid: a std::map does not move its elements.
    ProbedNode& contact = contacts_[nodes[i].address.to_string()];
    threads.emplace_back(
        [this, &node = nodes[i], &contact, deadline] { ask_node(node, contact, deadline); });
  }
}

// Each node knows the members. So one answer is enough to find the other nodes, and to find the ids
// of the nodes that do not answer.
void ShardProbe::find_members(ClusterStatus& status) {
  const MembersView* view = status.membership();
  if (view == nullptr) return;
  for (NodeStatus& node : status.nodes) {
    if (node.up()) continue;
    const MemberView* member = finder_.find(*view, node.address);
    if (member != nullptr) node.id = member->id;
  }
  std::vector<NodeStatus> unlisted;
  for (const MemberView& member : view->members) {
    const auto address = parse_address(member.client);
    const bool listed = std::ranges::contains(status.nodes, member.id, &NodeStatus::id);
    if (address && !listed) unlisted.emplace_back(*address).id = member.id;
  }
  std::ranges::move(unlisted, std::back_inserter(status.nodes));
}

// Removes the events that were in an earlier answer. A node sends all its events again on each new
// connection, and to each of its addresses.
void ShardProbe::forget_known_events(ClusterStatus& status) {
  for (NodeStatus& node : status.nodes) {
    if (node.events.empty()) continue;
    const std::string_view run = node.run_id;
    int64_t& seen_us = seen_us_[run.empty() ? node.address.to_string() : std::string(run)];
    std::erase_if(node.events, [seen_us](const Event& event) { return event.time_us <= seen_us; });
    if (!node.events.empty()) seen_us = node.events.back().time_us;
  }
}

ClusterStatus ShardProbe::ask(std::chrono::milliseconds timeout) {
  ClusterStatus status;
  for (const Address& address : nodes_) status.nodes.emplace_back(address);
  ask_nodes(status.nodes, 0, Clock::now() + timeout);
  find_members(status);
  ask_nodes(status.nodes, nodes_.size(), Clock::now() + timeout);
  summarize(status);
  forget_known_events(status);
  return status;
}

NodeStatus query_one(const Address& address, std::chrono::milliseconds timeout) {
  NodeStatus node(address);
  const Deadline deadline = Clock::now() + timeout;
  auto connection = connect_to_node(node, deadline);
  if (!connection) return node;
  if (const auto asked = ask_all(node, {{"INFO", "raft", "persistence"}}, *connection, deadline);
      !asked) {
    node.error = asked.error().text;
  }
  return node;
}

ClusterStatus query_status(const std::vector<Address>& nodes, std::chrono::milliseconds timeout) {
  return ShardProbe(nodes).ask(timeout);
}

}  // namespace raftkv::client
