#include "tests/sim/sim_peers.h"

#include <fmt/format.h>

#include <functional>
#include <optional>
#include <stdexcept>

namespace raftkv::sim {

namespace {

// As PeerOptions::removed_peer_linger_ms.
constexpr uint64_t kLeaveUs = 5'000'000;

}  // namespace

void SimPeers::started(SimNode& node) {
  auto& file = files_[{node.id(), node.incarnation()}];
  const auto keep = [&file](uint64_t id, const std::optional<server::KnownPeer>& peer) {
    file.erase(id);
    if (peer) file.emplace(id, *peer);
  };
  server::PeerRegistry registry(
      {.shard_id = node.shard_id(),
       .self = node.as_member(),
       .members = {},
       .known = file,
       .on_known_peer_changed = keep,
       .run = node.life(),
       .listed = node.flags().listed,
       .on_founded = [&node](const server::Founders& founders,
                             const auto&) { node.store_founding(founders); },
       .on_joined = std::bind_front(&SimNode::store_joining, &node)});
  registry.restore(node.identity());
  registry.set_members(node.members(), node.membership());
  processes_.emplace(node.id(), Process{std::move(registry), node.as_member().peer_port});
}

void SimPeers::ends(uint64_t id) {
  for (const auto& [other, process] : processes_) {
    close({id, other});
    close({other, id});
  }
  processes_.erase(id);
}

void SimPeers::close(Ends ends) {
  if (connections_.erase(ends) == 0) return;
  trace_.say("the connection from node {} to node {} ends", ends.first, ends.second);
  processes_.at(ends.second).registry.on_disconnected(ends.first);
}

// An id may belong to another node now, so the book judges the open connections again.
void SimPeers::set_members(uint64_t id, const std::vector<server::Member>& members,
                           const server::MembershipStatus& membership) {
  server::PeerRegistry& registry = processes_.at(id).registry;
  if (registry.set_members(members, membership)) {
    for (const auto& [other, process] : processes_) close({id, other});
  }
  for (const server::Member& member : members) {
    const auto out = connections_.find({id, member.id});
    if (out != connections_.end() && !registry.validate_welcome(out->second.welcome, member.id)) {
      close(out->first);
    }
    const auto in = connections_.find({member.id, id});
    if (in != connections_.end() && !registry.validate(in->second.hello)) close(in->first);
  }
}

// A node that has founded its cluster dials again.
void SimPeers::end_founding(uint64_t id) {
  if (processes_.at(id).registry.founding()) return;
  for (const auto& [other, unused] : processes_) {
    if (!connected(id, other)) close({id, other});
  }
}

// Ends the connections with removed members after a while, and with strangers at once.
void SimPeers::see_off(uint64_t id, Process& process) {
  std::map<uint64_t, uint64_t> leaving;
  for (const auto& [other, peer] : process.registry.peers()) {
    if (peer.state != server::PeerRegistry::PeerState::kLeaving) continue;
    leaving.insert(*process.leaving_since_us.try_emplace(other, world_.now_us()).first);
  }
  for (const auto& [other, since_us] : leaving) {
    const bool silent = !connected(id, other) && !connected(other, id);
    if (silent || world_.now_us() >= since_us + kLeaveUs) process.registry.drop_peer(other);
  }
  process.leaving_since_us = std::move(leaving);
  for (const auto& [other, unused] : processes_) {
    if (process.registry.peers().contains(other)) continue;
    close({id, other});
    close({other, id});
  }
}

void SimPeers::dial_all(const std::set<Ends>& cut) {
  for (auto& [from, process] : processes_) {
    end_founding(from);
    see_off(from, process);
    for (const auto& [to, peer] : process.registry.peers()) {
      if (connections_.contains({from, to})) continue;
      if (cut.contains({from, to}) || cut.contains({to, from})) continue;
      const auto listener = processes_.find(to);
      if (listener == processes_.end() || listener->second.port != peer.where.peer_port) {
        process.registry.try_other_address(to);
      } else {
        dial(from, to);
      }
    }
  }
}

void SimPeers::dial(uint64_t from, uint64_t to) {
  server::PeerRegistry& dialler = processes_.at(from).registry;
  server::PeerRegistry& listener = processes_.at(to).registry;
  const server::Hello hello = dialler.hello(to, server::Purpose::kMessages);
  if (const auto verdict = listener.validate(hello); !verdict)
    return refused_(hello, verdict.error().message());
  const server::Hello welcome = listener.hello(from, hello.purpose);
  if (const auto verdict = dialler.validate_welcome(welcome, to); !verdict) {
    return refused_(welcome, verdict.error().message());
  }
  trace_.say("node {} connects to node {}", from, to);
  listener.on_connected(hello);
  dialler.answered(welcome, dialler.peers().at(to).where);
  connections_[{from, to}] = {hello, welcome};
  const bool knows_more = hello.claim && welcome.claim && hello.claim->index > welcome.claim->index;
  const server::PeerRegistry::Peer& peer = listener.peers().at(from);
  if (knows_more && !peer.trial_address && peer.where.peer_port != hello.peer_port) {
    throw std::runtime_error(fmt::format("node {} answers node {} at an old address", to, from));
  }
}

}  // namespace raftkv::sim
