#include "tests/sim/sim_peers.h"

#include <fmt/format.h>

#include <functional>
#include <optional>
#include <stdexcept>

namespace raftkv::sim {

namespace {

// As PeerOptions::leave_ms.
constexpr uint64_t kLeaveUs = 5'000'000;

}  // namespace

void SimPeers::started(SimNode& node) {
  auto& file = files_[{node.id(), node.incarnation()}];
  const auto keep = [&file](uint64_t id, const std::optional<server::KnownPeer>& peer) {
    file.erase(id);
    if (peer) file.emplace(id, *peer);
  };
  server::PeerRegistry book({.cluster_id = node.cluster_id(),
                         .self = node.as_member(),
                         .members = {},
                         .known = file,
                         .on_known = keep,
                         .run = node.life(),
                         .listed = node.flags().listed,
                         .on_founded = [&node](const server::Founders& founders,
                                               const auto&) { node.store_founding(founders); },
                         .on_joined = std::bind_front(&SimNode::store_joining, &node)});
  book.restore(node.identity());
  book.set_members(node.members(), node.membership());
  processes_.emplace(node.id(), Process{std::move(book), node.as_member().peer_port});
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
  processes_.at(ends.second).book.left(ends.first);
}

// An id may belong to another node now, so the book judges the open connections again.
void SimPeers::set_members(uint64_t id, const std::vector<server::Member>& members,
                           const server::MembershipStatus& facts) {
  server::PeerRegistry& book = processes_.at(id).book;
  if (book.set_members(members, facts)) {
    for (const auto& [other, process] : processes_) close({id, other});
  }
  for (const server::Member& member : members) {
    const auto out = connections_.find({id, member.id});
    if (out != connections_.end() && !book.judge_answer(out->second.welcome, member.id)) {
      close(out->first);
    }
    const auto in = connections_.find({member.id, id});
    if (in != connections_.end() && !book.judge(in->second.hello)) close(in->first);
  }
}

// A node that has founded its cluster dials again.
void SimPeers::end_founding(uint64_t id) {
  if (processes_.at(id).book.founding()) return;
  for (const auto& [other, unused] : processes_) {
    if (!connected(id, other)) close({id, other});
  }
}

// Ends the connections with removed members after a while, and with strangers at once.
void SimPeers::see_off(uint64_t id, Process& process) {
  std::map<uint64_t, uint64_t> leaving;
  for (const auto& [other, peer] : process.book.peers()) {
    if (peer.standing != server::PeerRegistry::PeerState::kLeaving) continue;
    leaving.insert(*process.leaving_since_us.try_emplace(other, world_.now_us()).first);
  }
  for (const auto& [other, since_us] : leaving) {
    const bool silent = !connected(id, other) && !connected(other, id);
    if (silent || world_.now_us() >= since_us + kLeaveUs) process.book.part(other);
  }
  process.leaving_since_us = std::move(leaving);
  for (const auto& [other, unused] : processes_) {
    if (process.book.peers().contains(other)) continue;
    close({id, other});
    close({other, id});
  }
}

void SimPeers::dial_all(const std::set<Ends>& cut) {
  for (auto& [from, process] : processes_) {
    end_founding(from);
    see_off(from, process);
    for (const auto& [to, peer] : process.book.peers()) {
      if (connections_.contains({from, to})) continue;
      if (cut.contains({from, to}) || cut.contains({to, from})) continue;
      const auto listener = processes_.find(to);
      if (listener == processes_.end() || listener->second.port != peer.where.peer_port) {
        process.book.try_other_address(to);
      } else {
        dial(from, to);
      }
    }
  }
}

void SimPeers::dial(uint64_t from, uint64_t to) {
  server::PeerRegistry& dialler = processes_.at(from).book;
  server::PeerRegistry& listener = processes_.at(to).book;
  const server::Hello hello = dialler.hello(to, server::Purpose::kMessages);
  if (const auto verdict = listener.judge(hello); !verdict) return refused_(hello, verdict.error());
  const server::Hello welcome = listener.hello(from, hello.purpose);
  if (const auto verdict = dialler.judge_answer(welcome, to); !verdict) {
    return refused_(welcome, verdict.error());
  }
  trace_.say("node {} connects to node {}", from, to);
  listener.arrived(hello);
  dialler.answered(welcome, dialler.peers().at(to).where);
  connections_[{from, to}] = {hello, welcome};
  const bool knows_more = hello.seat && welcome.seat && hello.seat->index > welcome.seat->index;
  const server::PeerRegistry::Peer& peer = listener.peers().at(from);
  if (knows_more && !peer.trying && peer.where.peer_port != hello.peer_port) {
    throw std::runtime_error(fmt::format("node {} answers node {} at an old address", to, from));
  }
}

}  // namespace raftkv::sim
