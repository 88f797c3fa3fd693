#include "server/peer/peer_book.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <utility>

namespace raftkv::server {
namespace {

constexpr size_t kGuestsMax = 16;

std::unexpected<std::string> refusal(std::string text) {
  return std::unexpected(std::move(text));
}

// The address comes from the network, so only a host name or an IP address is allowed.
bool can_be_dialled(const Hello& hello) {
  return hello.node_id != 0 && hello.peer_port != 0 && !hello.peer_host.empty() &&
         std::ranges::all_of(hello.peer_host, [](char c) { return c > ' ' && c <= '~'; });
}

bool same_address(const Member& one, const Member& other) {
  return one.peer_host == other.peer_host && one.peer_port == other.peer_port;
}

std::string replaced_directory(uint64_t id) {
  return fmt::format(
      "node {0} is not the one that it was: its data directory was replaced, so it has forgotten "
      "its "
      "votes and must not come back under its old id. Give it its old directory back, or let it in "
      "as "
      "a new member with an empty one: raftkv-cli members replace --id {0}, or members remove and "
      "then "
      "members add",
      id);
}

}  // namespace

PeerBook::PeerBook(Options options) : options_(std::move(options)) {
  follow(std::exchange(options_.members, {}), {});
}

const Member* PeerBook::member(uint64_t id) const {
  const auto found = members_.find(id);
  return found == members_.end() ? nullptr : &found->second;
}

bool PeerBook::waits_to_be_told() const {
  return options_.joining &&
         std::ranges::all_of(members_, [&](const auto& each) { return each.first == self_id(); });
}

bool PeerBook::set_members(const std::vector<Member>& members, const MembershipFacts& facts) {
  const Member* const before = member(self_id());
  const auto now = std::ranges::find(members, self_id(), &Member::id);
  const bool moved = before != nullptr && now != members.end() && !same_address(*before, *now);
  follow(members, facts);
  if (facts.committed && !members.empty()) forget_former_members();
  return moved;
}

void PeerBook::forget_former_members() {
  std::erase_if(options_.known, [&](const auto& known) {
    if (members_.contains(known.first)) return false;
    if (options_.on_known) options_.on_known(known.first, std::nullopt);
    return true;
  });
}

void PeerBook::follow(const std::vector<Member>& members, const MembershipFacts& facts) {
  for (const auto& [id, member] : std::exchange(members_, {})) removed_.insert(id);
  for (const Member& member : members) {
    CHECK(members_.emplace(member.id, member).second) << "two members have the id " << member.id;
    removed_.erase(member.id);
  }
  index_ = facts.index;
  committed_ = facts.committed;
  if (committed_) committed_index_ = index_;
  // A node that is not a member dials nobody. It only replies to nodes that are connected to it.
  if (belongs()) {
    for (const auto& [id, member] : members_) {
      if (id != self_id()) peers_.try_emplace(id);
    }
  } else {
    std::erase_if(peers_, [](const auto& peer) { return !peer.second.connected; });
  }
  for (auto& [id, peer] : peers_) settle(id, peer);
}

Hello PeerBook::hello(uint64_t target_id, Purpose purpose) const {
  const Member* const own = member(self_id());
  const Member& where = own == nullptr ? options_.self : *own;
  Hello hello{.node_id = self_id(),
              .incarnation = options_.incarnation,
              .target_id = target_id,
              .cluster_id = options_.cluster_id,
              .purpose = purpose,
              .client_host = where.client_host,
              .client_port = where.client_port,
              .peer_host = where.peer_host,
              .peer_port = where.peer_port};
  if (own != nullptr) {
    hello.seat = Seat{.index = index_, .committed = committed_, .mark = own->mark};
  }
  return hello;
}

// --- judging ----------------------------------------------------------------------------------

bool PeerBook::knows_better(const Hello& hello) const {
  return waits_to_be_told() || (hello.seat && hello.seat->index > committed_index_);
}

// Why two nodes can't work together, regardless of the membership.
std::string PeerBook::misfit(const Hello& hello) const {
  const Hello own = this->hello(hello.node_id, hello.purpose);
  if (!common_version(hello, own)) {
    return fmt::format(
        "node {} speaks versions {} to {} of the peer protocol, node {} speaks {} to {}: run "
        "programs "
        "that have one in common, as raftkv-server --version tells",
        hello.node_id, hello.lowest_version, hello.highest_version, self_id(), own.lowest_version,
        own.highest_version);
  }
  if (hello.cluster_id != own.cluster_id) {
    return fmt::format("node {} belongs to cluster {}, node {} to cluster {}", hello.node_id,
                       printable(hello.cluster_id), self_id(), own.cluster_id);
  }
  if (hello.node_id == self_id()) {
    return fmt::format("two nodes claim the id {}", self_id());
  }
  if (hello.target_id != self_id()) {
    return fmt::format("this is node {}, not node {}: the addresses of the members are mixed up",
                       self_id(), hello.target_id);
  }
  if (hello.float_digits != own.float_digits) {
    return fmt::format(
        "node {} calculates with {} binary digits and node {} with {}, so INCRBYFLOAT would leave "
        "them "
        "with different data: all nodes of a cluster need the same kind of processor",
        hello.node_id, hello.float_digits, self_id(), own.float_digits);
  }
  return "";
}

std::expected<void, std::string> PeerBook::judge(const Hello& hello) {
  if (std::string wrong = misfit(hello); !wrong.empty()) return refusal(std::move(wrong));
  if (hello.purpose != Purpose::kMessages && hello.purpose != Purpose::kSnapshot &&
      (hello.purpose != Purpose::kClient || !hello.client)) {
    return refusal(
        fmt::format("node {} wants something that node {} does not know: run the same "
                    "program on both",
                    hello.node_id, self_id()));
  }
  if (const Member* known = member(hello.node_id)) return judge_member(hello, *known);
  if (knows_better(hello)) return judge_guest(hello);
  if (removed_.contains(hello.node_id)) {
    return refusal(fmt::format(
        "node {} is not a member of this cluster any more; stop it, or give it an empty "
        "data directory and a new id, and let it in again: raftkv-cli members add",
        hello.node_id));
  }
  return refusal(fmt::format(
      "node {} is not a member of this cluster; check its --cluster and --node_id, or let it "
      "in: raftkv-cli members add",
      hello.node_id));
}

std::expected<void, std::string> PeerBook::judge_answer(const Hello& welcome, uint64_t dialled) {
  if (welcome.node_id != dialled) {
    return refusal(
        fmt::format("node {} answered, not node {}: the addresses of the members are mixed up",
                    welcome.node_id, dialled));
  }
  if (std::string wrong = misfit(welcome); !wrong.empty()) return refusal(std::move(wrong));
  // Guests and removed members are dialled because they need replies.
  const Member* const known = member(dialled);
  return known == nullptr ? std::expected<void, std::string>() : judge_member(welcome, *known);
}

// An id is added again if its first addition was not committed, or if no entry records its removal
// (server/replica/group/used_ids.h). Then the marks tell the two nodes apart: the mark in this
// node's membership is compared with the mark in the other node's seat.
std::expected<void, std::string> PeerBook::judge_member(const Hello& hello, const Member& member) {
  if (hello.seat && hello.seat->mark != member.mark) {
    if (hello.seat->index > committed_index_) return judge_guest(hello);
    // An uncommitted membership may have been replaced, and the node may have been added again.
    if (hello.seat->committed) {
      return refusal(fmt::format(
          "node {0} was removed, and its id has been given to another node. Stop it; if it is that "
          "other node, give it an empty data directory and start it with --join",
          member.id));
    }
  }
  const auto known = options_.known.find(member.id);
  if (known != options_.known.end() && known->second.mark == member.mark) {
    if (known->second.incarnation == hello.incarnation) return {};
    return refusal(replaced_directory(member.id));
  }
  const KnownPeer peer{.incarnation = hello.incarnation, .mark = member.mark};
  options_.known[member.id] = peer;
  if (options_.on_known) options_.on_known(member.id, peer);
  return {};
}

// The node is not remembered, because it is not known yet whether it is a member.
std::expected<void, std::string> PeerBook::judge_guest(const Hello& hello) const {
  const uint64_t id = hello.node_id;
  if (!can_be_dialled(hello)) {
    return refusal(fmt::format("the hello of node {} names no address to answer it", id));
  }
  const auto known = options_.known.find(id);
  if (known != options_.known.end() && known->second.incarnation != hello.incarnation &&
      (!hello.seat || hello.seat->mark == known->second.mark)) {
    return refusal(replaced_directory(id));
  }
  const auto guests = std::ranges::count_if(
      peers_, [](const auto& peer) { return peer.second.standing == PeerState::kGuest; });
  if (!peers_.contains(id) && static_cast<size_t>(guests) >= kGuestsMax) {
    return refusal(
        fmt::format("node {} is not a member of this cluster, and too many such nodes came", id));
  }
  return {};
}

// --- whom to talk to --------------------------------------------------------------------------

void PeerBook::arrived(const Hello& hello) {
  Peer& peer = peers_[hello.node_id];
  peer.connected = true;
  peer.told.reset();
  peer.tries_told.reset();
  if ((hello.seat || waits_to_be_told()) && can_be_dialled(hello)) {
    peer.told = {.index = hello.seat ? hello.seat->index : 0,
                 .where = {.id = hello.node_id,
                           .client_host = hello.client_host,
                           .client_port = hello.client_port,
                           .peer_host = hello.peer_host,
                           .peer_port = hello.peer_port,
                           .mark = hello.seat ? hello.seat->mark : ""}};
  }
  settle(hello.node_id, peer);
}

void PeerBook::left(uint64_t id) {
  const auto peer = peers_.find(id);
  if (peer == peers_.end()) return;
  peer->second.connected = false;
  const bool stays = peer->second.standing == PeerState::kLeaving ||
                     (peer->second.standing == PeerState::kMember && belongs());
  if (!stays) {
    peers_.erase(peer);
  } else if (std::exchange(peer->second.tries_told, std::nullopt).has_value()) {
    settle(id, peer->second);
  }
}

void PeerBook::try_other_address(uint64_t id) {
  Peer& peer = peers_.at(id);
  const Member* const known = member(id);
  if (!peer.connected || !peer.told || known == nullptr) return;
  if (same_address(*known, peer.told->where)) return;
  peer.tries_told = same_address(*known, peer.where);
  settle(id, peer);
}

const Member* PeerBook::reachable_member(uint64_t id) const {
  const auto peer = peers_.find(id);
  const bool is_one = peer != peers_.end() && peer->second.standing == PeerState::kMember;
  return is_one ? &peer->second.where : nullptr;
}

// The newest address of a node counts, whether it comes from this node's log or from that node's
// hello. If both nodes know the member, the membership in force is used, even before it is
// committed.
bool PeerBook::counts(const Peer::Told& told, const Member* member) const {
  const bool same = member != nullptr && member->mark == told.where.mark;
  return waits_to_be_told() || told.index > (same ? index_ : committed_index_);
}

void PeerBook::settle(uint64_t id, Peer& peer) const {
  const Member* const known = member(id);
  const bool told = peer.told && counts(*peer.told, known);
  if (known != nullptr) {
    peer.standing = PeerState::kMember;
    peer.where = peer.tries_told.value_or(told) ? peer.told->where : *known;
  } else if (told) {
    peer.standing = PeerState::kGuest;
    peer.where = peer.told->where;
  } else {
    peer.standing = PeerState::kLeaving;
  }
}

}  // namespace raftkv::server
