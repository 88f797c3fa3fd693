#include "server/sentinel/sentinel.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/command/cluster/cluster_view.h"
#include "server/command/core/local_text.h"
#include "server/net/loopback_name.h"

namespace raftkv::server {
namespace {

// How long after SENTINEL REPLICAS the new connections of a host find replicas, and for how many
// hosts.
constexpr uint64_t kReplicaClientMs = 10'000;
constexpr size_t kReplicaClientsMax = 65'536;

Address with_default_host(const Address& endpoint, std::string_view host) {
  return is_wildcard_host(endpoint.host) ? Address{std::string(host), endpoint.port} : endpoint;
}

}  // namespace

Sentinel::Sentinel(Host& host, SentinelOptions options, Peers peers)
    : host_(host), options_(std::move(options)), peers_(std::move(peers)) {}

// --- the other members ---------------------------------------------------------------------------

void Sentinel::tick(uint64_t interval_ms) {
  for (auto& [id, node] : other_nodes_) node.silent_ms += interval_ms;
  if (!has_leader_) leaderless_ms_ += interval_ms;
  for (auto& [host, left_ms] : replica_clients_) left_ms -= std::min(left_ms, interval_ms);
  std::erase_if(replica_clients_, [](const auto& one) { return one.second == 0; });
  broadcast_hello();
  update();
}

void Sentinel::follow(uint64_t leader, uint64_t term, bool changing) {
  const bool settled = std::exchange(leader_is_changing_, changing) && !changing;
  const bool changed = leader != leader_ || term != term_;
  if (!changed && waiting_clients_.empty() && !must_probe_) return;
  leader_ = leader;
  term_ = term;
  const bool asks = std::exchange(must_probe_, false);
  if (asks) ++last_probe_sent_;
  if (changed) {
    broadcast_hello();
  } else if (asks && leader_ != 0) {
    send_hello(leader_);
  }
  update();
  if (settled) wake_clients();
}

void Sentinel::set_stopping(bool stopping) {
  stopping_ = stopping;
  update();
}

SentinelMessage Sentinel::own_message() const {
  return {.standalone = options_.standalone,
          .sentinel = options_.sentinel,
          .run_id = host_.node.run_id(),
          .on_loopback = options_.on_loopback};
}

// Each message repeats an unanswered probe, because messages may be lost.
void Sentinel::send_hello(uint64_t member) {
  if (member == host_.cluster.self_id()) return;
  SentinelMessage message = own_message();
  if (member == leader_ && last_probe_answered_ < last_probe_sent_)
    message.probe = last_probe_sent_;
  peers_.send(member, message.encode());
}

void Sentinel::broadcast_hello() {
  for (const Member& member : host_.cluster.members()) send_hello(member.id);
}

bool Sentinel::on_side_message(uint64_t from, std::string_view bytes) {
  const std::optional<SentinelMessage> message = SentinelMessage::decode(bytes);
  if (!message) return false;
  const Member* member = find_member(from);
  if (member == nullptr) return true;
  update_peer(*member, *message);
  if (message->answer > last_probe_answered_ && message->answer <= last_probe_sent_) {
    last_probe_answered_ = message->answer;
    wake_clients();
  }
  if (!leads() || stopping_) return true;
  if (!message->replica_client.empty()) remember_replica_client(message->replica_client);
  if (message->transfer_term == term_) host_.cluster.transfer_leadership(0);
  if (message->probe != 0 && !leader_is_changing_) {
    SentinelMessage answer = own_message();
    answer.answer = message->probe;
    peers_.send(from, answer.encode());
  }
  return true;
}

void Sentinel::update_peer(const Member& member, const SentinelMessage& message) {
  // Ignores a member on another machine whose standalone port is on loopback: at that address, this
  // node's clients would reach their own machine.
  if (message.on_loopback && !is_loopback_name(member.client_host)) return;
  const auto [place, is_new] = other_nodes_.try_emplace(member.id, SentinelNode{});
  SentinelNode& node = place->second;
  node = {.id = member.id,
          .standalone = with_default_host(message.standalone, member.client_host),
          .sentinel = with_default_host(message.sentinel, member.client_host),
          .run_id = message.run_id,
          .down = node.down};
  if (is_new || node.down) update();
  if (!is_new) return;
  if (member.id != leader_) publish("+slave", describe(/*as_sentinel=*/false, node));
  publish("+sentinel", describe(/*as_sentinel=*/true, node));
}

const Member* Sentinel::find_member(uint64_t id) const {
  const std::vector<Member>& members = host_.cluster.members();
  const auto found = std::ranges::find(members, id, &Member::id);
  return found == members.end() ? nullptr : &*found;
}

const SentinelNode* Sentinel::remote_leader() const {
  const auto found = other_nodes_.find(leader_);
  return !has_leader_ || found == other_nodes_.end() || found->second.down ? nullptr
                                                                           : &found->second;
}

// True if the leader has sent no side message for down_after_ms, but is still the leader. Then a
// long command is blocking it: Raft would have noticed a crash by now.
bool Sentinel::leader_is_busy() const {
  return remote_leader() != nullptr && remote_leader()->silent_ms >= options_.down_after_ms;
}

// Checks the peer links, and notifies clients of changes.
void Sentinel::update() {
  const std::vector<uint64_t> connected = peers_.connected();
  const auto is_connected = [&](uint64_t id) { return std::ranges::count(connected, id) != 0; };
  const bool belongs = find_member(host_.cluster.self_id()) != nullptr;
  has_leader_ = leads() ? !stopping_ : belongs && is_connected(leader_);
  if (has_leader_) leaderless_ms_ = 0;
  std::erase_if(other_nodes_,
                [this](const auto& one) { return find_member(one.first) == nullptr; });
  for (auto& [id, node] : other_nodes_) {
    const bool silent = id != leader_ && node.silent_ms >= options_.down_after_ms;
    const bool down = !is_connected(id) || silent;
    if (std::exchange(node.down, down) != down) announce_health(node);
  }
  if (!leader_is_changing_ && (remote_leader() == nullptr || leader_is_busy())) wake_clients();
  if (remote_leader() != nullptr || (leads() && !stopping_)) announce_master();
}

// --- clients -------------------------------------------------------------------------------------

bool Sentinel::confirm_master(SessionOwner& client, uint64_t& probe) {
  if (leader_is_changing_) {
    probe = 0;
    waiting_clients_.insert(&client);
    return false;
  }
  if (probe == 0) update();
  if (remote_leader() == nullptr) {
    claimed_master_as_follower_ |= !leads();
  } else if (!leader_is_busy() && (probe == 0 || probe > last_probe_answered_)) {
    if (probe == 0) probe = last_probe_sent_ + 1;
    must_probe_ |= probe > last_probe_sent_;
    waiting_clients_.insert(&client);
    return false;
  }
  probe = 0;
  return true;
}

void Sentinel::expect_replica_client(std::string_view client_address) {
  const std::string host(split_address(client_address).host);
  if (leads()) return remember_replica_client(host);
  // Nobody waits for a busy leader, so nothing would limit the number of these messages.
  if (remote_leader() == nullptr || leader_is_busy()) return;
  SentinelMessage message = own_message();
  message.replica_client = host;
  peers_.send(leader_, message.encode());
}

void Sentinel::remember_replica_client(const std::string& host) {
  if (replica_clients_.size() < kReplicaClientsMax) replica_clients_[host] = kReplicaClientMs;
}

bool Sentinel::is_replica_client(std::string_view client_address) const {
  return replica_clients_.contains(split_address(client_address).host);
}

void Sentinel::wake_clients() {
  for (SessionOwner* client : std::exchange(waiting_clients_, {})) client->may_resume();
}

SentinelNode Sentinel::own_node(std::string_view local_host) const {
  const Member* self = find_member(host_.cluster.self_id());
  if (self != nullptr && !is_wildcard_host(self->client_host)) local_host = self->client_host;
  return {.id = host_.cluster.self_id(),
          .standalone = with_default_host(options_.standalone, local_host),
          .sentinel = with_default_host(options_.sentinel, local_host),
          .run_id = host_.node.run_id(),
          .down = stopping_ || leaderless_ms_ >= options_.down_after_ms};
}

SentinelView Sentinel::view(std::string_view local_host) const {
  const SentinelNode own = own_node(local_host);
  const SentinelNode* leader = remote_leader();
  const std::vector<Member>& members = host_.cluster.members();
  const auto learners = std::ranges::count(members, MemberRole::kLearner, &Member::role);
  SentinelView view{.master = leader != nullptr ? *leader : own,
                    .replicas = {},
                    .sentinels = {},
                    .term = term_,
                    .has_leader = has_leader_,
                    .members = std::max<size_t>(members.size(), 1),
                    .quorum = (members.size() - static_cast<size_t>(learners)) / 2 + 1};
  if (leader != nullptr) view.replicas.push_back(own);
  for (const auto& [id, node] : other_nodes_) {
    if (&node != leader) view.replicas.push_back(node);
    view.sentinels.push_back(node);
  }
  return view;
}

std::string_view Sentinel::fail_over() {
  constexpr std::string_view kInProgress = "INPROG Failover already in progress";
  if (leads()) {
    if (host_.cluster.transferring_leadership()) return kInProgress;
    return host_.cluster.transfer_leadership(0) ? "" : "NOGOODSLAVE No suitable replica to promote";
  }
  update();
  if (has_leader_ && !other_nodes_.contains(leader_)) {
    return "ERR the leader has no Sentinel port (--sentinel_listen); use 'raftkv-cli transfer' "
           "instead";
  }
  if (remote_leader() == nullptr) return kInProgress;
  SentinelMessage message = own_message();
  message.transfer_term = term_;
  peers_.send(leader_, message.encode());
  return "";
}

// --- events --------------------------------------------------------------------------------------

// Publishes +switch-master if the master has changed. Also does so for an unchanged leader if this
// node has meanwhile given out its own port as the master, so that those clients move back.
void Sentinel::announce_master() {
  const SentinelNode own = own_node({});
  const Address master = leads() ? own.standalone : remote_leader()->standalone;
  Address before = std::exchange(announced_master_, master).value_or(own.standalone);
  if (std::exchange(claimed_master_as_follower_, false) && before == master)
    before = own.standalone;
  if (before == master) return;
  publish("+switch-master", fmt::format("{} {} {} {} {}", options_.name, before.host, before.port,
                                        master.host, master.port));
  // Publishes +slave for each replica, as Redis Sentinel does. node-redis depends on this, because
  // its subscription pattern misses +switch-master.
  for (const SentinelNode& replica : view().replicas) {
    publish("+slave", describe(/*as_sentinel=*/false, replica));
  }
}

void Sentinel::announce_health(const SentinelNode& node) {
  for (const bool as_sentinel : {false, true}) {
    publish(node.down ? "+sdown" : "-sdown", describe(as_sentinel, node));
  }
}

void Sentinel::publish(std::string_view channel, std::string message) {
  subscriptions_.deliver({.channel = std::string(channel), .message = std::move(message)});
}

// Formats `node` as in the payload of Sentinel's events: "slave <name> <ip> <port> @ <master>".
std::string Sentinel::describe(bool as_sentinel, const SentinelNode& node) const {
  const Address master = announced_master_.value_or(own_node({}).standalone);
  const std::string of_master = fmt::format("{} {} {}", options_.name, master.host, master.port);
  if (as_sentinel) {
    return fmt::format("sentinel {} {} {} @ {}",
                       cluster_node_name(host_.cluster.shard_id(), node.id), node.sentinel.host,
                       node.sentinel.port, of_master);
  }
  if (node.standalone == master) return "master " + of_master;
  return fmt::format("slave {} {} {} @ {}", node.standalone.to_string(), node.standalone.host,
                     node.standalone.port, of_master);
}

}  // namespace raftkv::server
