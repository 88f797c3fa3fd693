#include "server/sentinel/sentinel.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/command/cluster/cluster_view.h"
#include "server/net/loopback_name.h"

namespace raftkv::server {
namespace {

Endpoint with_host(const Endpoint& endpoint, std::string_view host) {
  return names_no_host(endpoint.host) ? Endpoint{std::string(host), endpoint.port} : endpoint;
}

}  // namespace

Sentinel::Sentinel(Host& host, SentinelOptions options, Peers peers)
    : host_(host), options_(std::move(options)), peers_(std::move(peers)) {}

// --- the other members ---------------------------------------------------------------------------

void Sentinel::tick(uint64_t interval_ms) {
  for (auto& [id, node] : others_) node.silent_ms += interval_ms;
  if (!has_leader_) leaderless_ms_ += interval_ms;
  greet_all();
  update();
}

void Sentinel::follow(uint64_t leader, uint64_t term) {
  const bool changed = leader != leader_ || term != term_;
  if (!changed && waiting_.empty() && !must_ask_) return;
  leader_ = leader;
  term_ = term;
  const bool asks = std::exchange(must_ask_, false);
  if (asks) ++asked_;
  if (changed) {
    greet_all();
  } else if (asks && leader_ != 0) {
    greet(leader_);
  }
  update();
}

void Sentinel::stop() {
  stopping_ = true;
  update();
}

SentinelNote Sentinel::own_note() const {
  return {.single = options_.single,
          .sentinel = options_.sentinel,
          .run_id = host_.node.run_id(),
          .on_loopback = options_.on_loopback};
}

// Each note repeats a question that is open, because notes may be lost.
void Sentinel::greet(uint64_t member) {
  if (member == host_.cluster.self_id()) return;
  SentinelNote note = own_note();
  if (member == leader_ && answered_ < asked_) note.question = asked_;
  peers_.send(member, note.encode());
}

void Sentinel::greet_all() {
  for (const Member& member : host_.cluster.members()) greet(member.id);
}

bool Sentinel::hear(uint64_t from, std::string_view bytes) {
  const std::optional<SentinelNote> note = SentinelNote::decode(bytes);
  if (!note) return false;
  const Member* member = find_member(from);
  if (member == nullptr) return true;
  learn(*member, *note);
  if (note->answer > answered_ && note->answer <= asked_) {
    answered_ = note->answer;
    wake_clients();
  }
  if (!leads() || stopping_) return true;
  if (note->transfer_term == term_) host_.cluster.transfer_leadership(0);
  if (note->question != 0) {
    SentinelNote answer = own_note();
    answer.answer = note->question;
    peers_.send(from, answer.encode());
  }
  return true;
}

void Sentinel::learn(const Member& member, const SentinelNote& note) {
  // This node's clients would reach their own machine there.
  if (note.on_loopback && !names_loopback(member.client_host)) return;
  const auto [place, is_new] = others_.try_emplace(member.id, SentinelNode{});
  SentinelNode& node = place->second;
  node = {.id = member.id,
          .single = with_host(note.single, member.client_host),
          .sentinel = with_host(note.sentinel, member.client_host),
          .run_id = note.run_id,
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
  const auto found = others_.find(leader_);
  return !has_leader_ || found == others_.end() || found->second.down ? nullptr : &found->second;
}

// A long command delays the leader's notes. If it were gone, Raft would have noticed that by now.
bool Sentinel::leader_is_busy() const {
  return remote_leader() != nullptr && remote_leader()->silent_ms >= options_.down_after_ms;
}

// Looks at the links, and tells clients what has changed.
void Sentinel::update() {
  const std::vector<uint64_t> connected = peers_.connected();
  const auto is_connected = [&](uint64_t id) { return std::ranges::count(connected, id) != 0; };
  const bool belongs = find_member(host_.cluster.self_id()) != nullptr;
  has_leader_ = leads() ? !stopping_ : belongs && is_connected(leader_);
  if (has_leader_) leaderless_ms_ = 0;
  std::erase_if(others_, [this](const auto& one) { return find_member(one.first) == nullptr; });
  for (auto& [id, node] : others_) {
    const bool silent = id != leader_ && node.silent_ms >= options_.down_after_ms;
    const bool down = !is_connected(id) || silent;
    if (std::exchange(node.down, down) != down) announce_health(node);
  }
  if (remote_leader() == nullptr || leader_is_busy()) wake_clients();
  if (remote_leader() != nullptr || (leads() && !stopping_)) announce_master();
}

// --- clients -------------------------------------------------------------------------------------

bool Sentinel::confirm_master(SessionOwner& client, uint64_t& question) {
  if (question == 0) update();
  if (remote_leader() == nullptr) {
    named_itself_ |= !leads();
  } else if (!leader_is_busy() && (question == 0 || question > answered_)) {
    if (question == 0) question = asked_ + 1;
    must_ask_ |= question > asked_;
    waiting_.insert(&client);
    return false;
  }
  question = 0;
  return true;
}

void Sentinel::wake_clients() {
  for (SessionOwner* client : std::exchange(waiting_, {})) client->may_resume();
}

SentinelNode Sentinel::own_node(std::string_view local_host) const {
  const Member* self = find_member(host_.cluster.self_id());
  if (self != nullptr && !names_no_host(self->client_host)) local_host = self->client_host;
  return {.id = host_.cluster.self_id(),
          .single = with_host(options_.single, local_host),
          .sentinel = with_host(options_.sentinel, local_host),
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
  for (const auto& [id, node] : others_) {
    if (&node != leader) view.replicas.push_back(node);
    view.sentinels.push_back(node);
  }
  return view;
}

std::string_view Sentinel::fail_over() {
  constexpr std::string_view kInProgress = "INPROG Failover already in progress";
  if (leads()) {
    if (host_.cluster.handing_over()) return kInProgress;
    return host_.cluster.transfer_leadership(0) ? "" : "NOGOODSLAVE No suitable replica to promote";
  }
  update();
  if (has_leader_ && !others_.contains(leader_)) {
    return "ERR the leader has no Sentinel port (--sentinel_listen); use raftkv-cli transfer";
  }
  if (remote_leader() == nullptr) return kInProgress;
  SentinelNote note = own_note();
  note.transfer_term = term_;
  peers_.send(leader_, note.encode());
  return "";
}

// --- events --------------------------------------------------------------------------------------

// Clients that were sent to this node's own port move to the leader, too, even if it is the same.
void Sentinel::announce_master() {
  const SentinelNode own = own_node({});
  const Endpoint master = leads() ? own.single : remote_leader()->single;
  Endpoint before = std::exchange(announced_, master).value_or(own.single);
  if (std::exchange(named_itself_, false) && before == master) before = own.single;
  if (before == master) return;
  publish("+switch-master", fmt::format("{} {} {} {} {}", options_.name, before.host, before.port,
                                        master.host, master.port));
  // As Sentinel does. node-redis depends on this, because its pattern misses the event above.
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

// An instance, as Sentinel's events name it.
std::string Sentinel::describe(bool as_sentinel, const SentinelNode& node) const {
  const Endpoint master = announced_.value_or(own_node({}).single);
  const std::string of_master = fmt::format("{} {} {}", options_.name, master.host, master.port);
  if (as_sentinel) {
    return fmt::format("sentinel {} {} {} @ {}",
                       cluster_node_name(host_.cluster.cluster_id(), node.id), node.sentinel.host,
                       node.sentinel.port, of_master);
  }
  if (node.single == master) return "master " + of_master;
  return fmt::format("slave {} {} {} @ {}", node.single.to_string(), node.single.host,
                     node.single.port, of_master);
}

}  // namespace raftkv::server
