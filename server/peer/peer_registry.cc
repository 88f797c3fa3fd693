#include "server/peer/peer_registry.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/error.h"
#include "server/command/cluster/member_context.h"
#include "server/peer/founding.h"

namespace raftkv::server {
namespace {

constexpr size_t kGuestsMax = 16;
// When a second process claims a connected member's id, this many pongs prove that the first
// process still runs. One is too few: it may have been in flight when its sender crashed.
constexpr int kPongsAsProof = 2;

std::unexpected<PeerError> refusal(std::string text, std::string advice = {}) {
  return std::unexpected(peer_refusal(std::move(text), std::move(advice)));
}

// The address comes from the network, so only a host name or an IP address is allowed.
bool can_be_dialled(const Hello& hello) {
  return hello.node_id != 0 && hello.peer_port != 0 && !hello.peer_host.empty() &&
         std::ranges::all_of(hello.peer_host, [](char c) { return c > ' ' && c <= '~'; });
}

bool same_address(const Member& one, const Member& other) {
  return one.peer_host == other.peer_host && one.peer_port == other.peer_port;
}

// Only the addresses, as a hello has them.
std::string address_text(const Member& member) {
  return fmt::format("{}@{}", client_endpoint(member).to_string(),
                     peer_endpoint(member).to_string());
}

std::optional<Member> parse_stored_member(uint64_t id, const std::string& text) {
  auto member = decode_member_context(id, text);
  return member ? std::optional(*std::move(member)) : std::nullopt;
}

PeerError second_process_refusal(PeerError::Code code, uint64_t id) {
  return {.code = code,
          .text = fmt::format("another process is already connected as node {}", id),
          .advice =
              "if the node's machine crashed, this error will clear within a few seconds. "
              "Otherwise, two processes are running with copies of the same data directory"};
}

// Whether `hello` is from another process with the same data directory.
bool is_other_run(const Hello& hello, uint64_t incarnation, uint64_t run) {
  return hello.incarnation == incarnation && hello.run != run && run != 0 && hello.run != 0;
}

// True if other nodes can dial this address from a --cluster flag. A node that was started alone
// may name 0.0.0.0 there.
bool is_usable_hint(const Member& hint) {
  return address_conflict({}, hint).empty();
}

// True if the sender's own --cluster flag gives it a usable peer address other than the one in the
// log. `known` is the sender's entry in the membership, or null.
bool has_other_address(const Hello& hello, const Member* known) {
  const auto hint = parse_stored_member(hello.node_id, hello.listed_address);
  return known != nullptr && hint && is_usable_hint(*hint) && !same_address(*known, *hint);
}

}  // namespace

PeerRegistry::PeerRegistry(Options options) : options_(std::move(options)) {
  adopt_membership(std::exchange(options_.members, {}), {});
}

void PeerRegistry::restore(const storage::Identity& identity) {
  const std::vector<Member> first = first_members(identity, options_.listed);
  founding_ = !identity.has_cluster();
  if (!founding_) options_.shard_id = identity.shard_id;
  options_.incarnation = identity.incarnation;
  options_.joining = first.empty();
  founders_ = founders_of(identity);
  import_digest_ = identity.import_digest;
  for (const Member& founder : first) {
    founders_.try_emplace(founder.id, 0);
    if (founder.id == self_id()) self_in_first_membership_ = founder;
  }
  adopt_membership(first, {});
  follow_own_address(false);
}

// Returns this node's address according to --cluster. If the flag has the log's peer address, but a
// client port on which this node does not listen, returns the log's entry instead: no peer would
// notice a wrong client port.
std::optional<Member> PeerRegistry::listed_self() const {
  const Member* const flagged = member_with_id(options_.listed, self_id());
  if (flagged == nullptr) return std::nullopt;
  const Member* const own = member(self_id());
  const bool outdated = own != nullptr && same_address(*own, *flagged) &&
                        flagged->client_port != options_.self.client_port;
  return outdated ? *own : *flagged;
}

const Member* PeerRegistry::member(uint64_t id) const {
  const auto found = members_.find(id);
  return found == members_.end() ? nullptr : &found->second;
}

bool PeerRegistry::awaits_first_membership() const {
  return options_.joining &&
         std::ranges::all_of(members_, [&](const auto& each) { return each.first == self_id(); });
}

bool PeerRegistry::set_members(const std::vector<Member>& members, const MembershipStatus& status) {
  const Member* const before = member(self_id());
  const auto now = std::ranges::find(members, self_id(), &Member::id);
  const bool moved =
      before != nullptr && now != members.end() && address_text(*before) != address_text(*now);
  adopt_membership(members, status);
  follow_own_address(moved);
  if (status.committed && !members.empty()) forget_former_members();
  return moved;
}

// Updates own_address_. In a one-member cluster no peer reports where it reaches this node, so
// --cluster overrides the log's address, unless the node listens at the log's address or a
// membership change has set it.
void PeerRegistry::follow_own_address(bool moved) {
  const Member* const own = member(self_id());
  if (own == nullptr) return;
  const bool alone = members_.size() == 1;
  if (moved && own_address_ && (alone || same_address(*own_address_, *own))) own_address_.reset();
  const Member* const flagged = member_with_id(options_.listed, self_id());
  if (!alone || !self_in_first_membership_ || flagged == nullptr) return;
  const std::string logged = address_text(*own);
  if (logged == address_text(*self_in_first_membership_) && logged != address_text(options_.self)) {
    own_address_ = *flagged;
  }
}

void PeerRegistry::forget_former_members() {
  std::erase_if(options_.known, [&](const auto& known) {
    if (members_.contains(known.first)) return false;
    if (options_.on_known_peer_changed) options_.on_known_peer_changed(known.first, std::nullopt);
    return true;
  });
}

void PeerRegistry::adopt_membership(const std::vector<Member>& members,
                                    const MembershipStatus& status) {
  for (const auto& [id, member] : std::exchange(members_, {})) removed_.insert(id);
  for (const Member& member : members) {
    RAFTKV_CHECK(members_.emplace(member.id, member).second,
                 "two members have the id " + std::to_string(member.id));
    removed_.erase(member.id);
  }
  membership_index_ = status.index;
  committed_ = status.committed;
  if (committed_) committed_index_ = membership_index_;
  // A node that is not a member dials nobody. It only replies to nodes that are connected to it.
  if (self_is_member()) {
    for (const auto& [id, member] : members_) {
      if (id != self_id()) peers_.try_emplace(id);
    }
  } else {
    std::erase_if(peers_, [](const auto& peer) { return !peer.second.connected; });
  }
  for (auto& [id, peer] : peers_) update_peer(id, peer);
}

Hello PeerRegistry::hello(uint64_t target_id, Purpose purpose) const {
  const Member* const own = member(self_id());
  const Member& where = own == nullptr ? options_.self : *own;
  Hello hello{.node_id = self_id(),
              .incarnation = options_.incarnation,
              .target_id = target_id,
              .shard_id = options_.shard_id,
              .purpose = purpose,
              .client_host = where.client_host,
              .client_port = where.client_port,
              .peer_host = where.peer_host,
              .peer_port = where.peer_port,
              .run = options_.run,
              .founders = founders_,
              .list_digest = founding_ ? list_digest(options_.listed) : 0,
              .import_digest = import_digest_};
  if (const auto flagged = listed_self()) hello.listed_address = address_text(*flagged);
  if (const Member* target = reachable_member(target_id)) {
    hello.target_address = address_text(*target);
  }
  if (own != nullptr) {
    hello.claim =
        MembershipClaim{.index = membership_index_, .committed = committed_, .mark = own->mark};
  }
  return hello;
}

// --- founding ---------------------------------------------------------------------------------

bool PeerRegistry::awaits(uint64_t id) const {
  if (!founding_) return false;
  const auto found = peers_.find(id);
  if (found == peers_.end()) return false;
  return !found->second.connected || found->second.answered_by != found->second.incarnation;
}

void PeerRegistry::found_if_complete() {
  if (!founding_) return;
  Founders founders = {{self_id(), options_.incarnation}};
  for (const auto& [id, peer] : peers_) {
    if (awaits(id)) return;
    founders[id] = peer.incarnation;
  }
  found(founders,
        options_.shard_id.empty() ? shard_id_of(founders, import_digest_) : options_.shard_id);
}

void PeerRegistry::found(Founders founders, std::string shard_id) {
  options_.on_founded(founders, shard_id);
  founding_ = false;
  founders_ = std::move(founders);
  options_.shard_id = std::move(shard_id);
}

// --- validation -------------------------------------------------------------------------------

// Returns why two nodes can't work together, regardless of the membership.
PeerError PeerRegistry::incompatibility(const Hello& hello) const {
  const Hello own = this->hello(hello.node_id, hello.purpose);
  if (!common_version(hello, own)) {
    return peer_refusal(
        fmt::format("incompatible peer protocols: node {} supports versions {} to {}, "
                    "but node {} supports {} to {}",
                    hello.node_id, hello.lowest_version, hello.highest_version, self_id(),
                    own.lowest_version, own.highest_version),
        "use releases that support a common protocol version (see 'raftkv-server --version')");
  }
  if (PeerError mismatch = cluster_mismatch(hello, own)) return mismatch;
  if (hello.node_id == self_id()) {
    return peer_refusal(fmt::format("two nodes are using node ID {}", self_id()));
  }
  if (hello.target_id != self_id()) {
    return {
        .code = PeerError::Code::kOtherNode,
        .node = self_id(),
        .text = fmt::format("this is node {}, not node {}: the member addresses are misconfigured",
                            self_id(), hello.target_id)};
  }
  return {};
}

// Refuses an incompatible node. If this node is still founding and the sender has finished, adopts
// the sender's founders and shard ID: being compatible, they include this node.
PeerVerdict PeerRegistry::check_compatible(const Hello& hello) {
  if (PeerError wrong = incompatibility(hello)) return std::unexpected(std::move(wrong));
  if (founding_ && !hello.founding()) found(hello.founders, hello.shard_id);
  return {};
}

bool PeerRegistry::is_second_process(const Hello& hello) const {
  const auto found = peers_.find(hello.node_id);
  if (found == peers_.end()) return false;
  const Peer& peer = found->second;
  return peer.connected && is_other_run(hello, peer.incarnation, peer.run);
}

// True if this node founded a one-node cluster, but the sender dials it as a member of another
// cluster with the same id. That happens when a member loses its data directory and is restarted
// without other nodes in its flags.
bool PeerRegistry::is_claimed_by(const Hello& hello) const {
  const bool alone = founders_.size() == 1 && founders_.contains(self_id()) && self_is_member() &&
                     members_.size() == 1;
  return alone && hello.claim && hello.target_id == self_id() && !hello.founding() &&
         hello.shard_id == options_.shard_id && !hello.founders.empty() &&
         hello.founders != founders_;
}

// Refuses a second process that runs on a copy of a member's data directory: both could vote in one
// term. A restart looks the same until the old connection times out, so the newcomer is told to
// exit only after the first process has answered pings. If both are new to this node, the one at
// the log's address is preferred.
PeerVerdict PeerRegistry::validate_process(const Hello& hello, const Probe& probe) {
  const auto found = peers_.find(hello.node_id);
  if (found == peers_.end()) return {};
  std::optional<Peer::Rival>& rival = found->second.rival;
  const bool proved = rival && rival->pongs >= kPongsAsProof;
  if (proved && rival->run == hello.run) {
    return std::unexpected(PeerError{
        .code = PeerError::Code::kDuplicate,
        .text = fmt::format(
            "two instances of node {} are running, each with a copy of the same data directory",
            hello.node_id)});
  }
  const Hello* const stored = probe.welcome;
  if (is_second_process(hello) ||
      (stored != nullptr && is_other_run(hello, stored->incarnation, stored->run))) {
    if (!rival || proved) rival = Peer::Rival{.run = hello.run};
    return std::unexpected(second_process_refusal(PeerError::Code::kSecondProcess, hello.node_id));
  }
  if (probe.pending && found->second.run != hello.run &&
      has_other_address(hello, member(hello.node_id))) {
    return std::unexpected(
        PeerError{.code = PeerError::Code::kProbing,
                  .text = fmt::format("node {} has a new address; checking that it is no longer "
                                      "running at its previous address",
                                      hello.node_id)});
  }
  return {};
}

void PeerRegistry::on_pong(const Hello& welcome) {
  const auto found = peers_.find(welcome.node_id);
  if (found == peers_.end()) return;
  std::optional<Peer::Rival>& rival = found->second.rival;
  if (rival && rival->run != welcome.run && rival->pongs < kPongsAsProof) ++rival->pongs;
}

PeerVerdict PeerRegistry::validate(const Hello& hello, const Probe& probe) {
  if (is_claimed_by(hello) && options_.on_claimed) options_.on_claimed(hello.node_id);
  RAFTKV_TRY(check_compatible(hello));
  RAFTKV_TRY(validate_process(hello, probe));
  if (hello.purpose != Purpose::kMessages && hello.purpose != Purpose::kSnapshot &&
      hello.purpose != Purpose::kClient) {
    return refusal(
        fmt::format("node {} requested a connection type that node {} does not support; "
                    "run the same release on both nodes",
                    hello.node_id, self_id()));
  }
  if (const Member* known = member(hello.node_id)) return validate_member(hello, *known);
  const bool knows_better =
      awaits_first_membership() || (hello.claim && hello.claim->index > committed_index_);
  if (knows_better) return validate_guest(hello);
  if (removed_.contains(hello.node_id)) {
    return refusal(fmt::format("node {} is no longer a member of this cluster", hello.node_id),
                   "stop the node, or restart it with an empty data directory and a new ID, then "
                   "add it with 'raftkv-cli members add'");
  }
  return refusal(
      fmt::format("node {} is not a member of this cluster", hello.node_id),
      "check its --cluster and --node_id settings, or add it with 'raftkv-cli members add'");
}

PeerVerdict PeerRegistry::validate_welcome(const Hello& welcome, uint64_t dialled) {
  if (welcome.node_id != dialled) {
    return refusal(
        fmt::format("reached node {} instead of node {}: the member addresses are misconfigured",
                    welcome.node_id, dialled));
  }
  RAFTKV_TRY(check_compatible(welcome));
  if (is_second_process(welcome))
    return std::unexpected(second_process_refusal(PeerError::Code::kRefused, dialled));
  // Guests and removed members are dialled because they need replies.
  const Member* const known = member(dialled);
  return known == nullptr ? PeerVerdict() : validate_member(welcome, *known);
}

// An id is added again if its first addition was not committed, or if no entry records its removal
// (server/replica/group/used_ids.h). Then the marks tell the two nodes apart: the mark in this
// node's membership is compared with the mark in the other node's hello.
PeerVerdict PeerRegistry::validate_member(const Hello& hello, const Member& member) {
  // Nobody has voted yet, so a listed node may still come back with another data directory.
  if (founding_) return {};
  if (hello.claim && hello.claim->mark != member.mark) {
    if (hello.claim->index > committed_index_) return validate_guest(hello);
    // An uncommitted membership may have been replaced, and the node may have been added again.
    if (hello.claim->committed) {
      return refusal(
          fmt::format("node {} was removed, and its ID has been reassigned to another node",
                      member.id),
          "stop the removed node. If it is meant to be the new node, restart it with --join and an "
          "empty data directory");
    }
  }
  const auto founder = founders_.find(member.id);
  if (member.mark.empty() && founder != founders_.end() && founder->second != hello.incarnation) {
    return std::unexpected(replaced_directory_refusal(member.id));
  }
  const auto known = options_.known.find(member.id);
  if (known != options_.known.end() && known->second.mark == member.mark) {
    if (known->second.incarnation == hello.incarnation) return {};
    return std::unexpected(replaced_directory_refusal(member.id));
  }
  const KnownPeer peer{.incarnation = hello.incarnation, .mark = member.mark};
  options_.known[member.id] = peer;
  if (options_.on_known_peer_changed) options_.on_known_peer_changed(member.id, peer);
  return {};
}

// Checks a guest: a node that our membership lacks, but that may know a newer one. Its incarnation
// is not stored, because it may turn out not to be a member.
PeerVerdict PeerRegistry::validate_guest(const Hello& hello) const {
  const uint64_t id = hello.node_id;
  if (!can_be_dialled(hello)) {
    return refusal(
        fmt::format("node {} did not announce an address at which it can be reached", id));
  }
  const auto known = options_.known.find(id);
  if (known != options_.known.end() && known->second.incarnation != hello.incarnation &&
      (!hello.claim || hello.claim->mark == known->second.mark)) {
    return std::unexpected(replaced_directory_refusal(id));
  }
  const auto guests = std::ranges::count_if(
      peers_, [](const auto& peer) { return peer.second.state == PeerState::kGuest; });
  if (!peers_.contains(id) && static_cast<size_t>(guests) >= kGuestsMax) {
    return refusal(fmt::format(
        "node {} is not a member of this cluster, and too many non-members have connected", id));
  }
  return {};
}

// --- whom to talk to --------------------------------------------------------------------------

void PeerRegistry::on_connected(const Hello& hello) {
  if (founders_.empty() && !hello.founders.empty()) {
    if (options_.on_joined) options_.on_joined(hello.founders);
    founders_ = hello.founders;
  }
  Peer& peer = peers_[hello.node_id];
  peer.connected = true;
  peer.incarnation = hello.incarnation;
  const bool restarted = std::exchange(peer.run, hello.run) != hello.run;
  if (peer.rival && peer.rival->run == hello.run) peer.rival.reset();
  peer.listed = parse_stored_member(hello.node_id, hello.listed_address);
  // Keeps dialling a fallback address if the peer's own --cluster names it. Otherwise a peer that
  // has restarted, or has not answered there, is dialled at its regular address again.
  if (peer.trial_address && peer.listed && same_address(*peer.trial_address, *peer.listed)) {
    peer.trial_address = peer.listed;
  } else if (restarted || !peer.answered_by) {
    peer.trial_address.reset();
  }
  peer.advertised.reset();
  if ((hello.claim || awaits_first_membership()) && can_be_dialled(hello)) {
    peer.advertised = {.index = hello.claim ? hello.claim->index : 0,
                       .where = {.id = hello.node_id,
                                 .client_host = hello.client_host,
                                 .client_port = hello.client_port,
                                 .peer_host = hello.peer_host,
                                 .peer_port = hello.peer_port,
                                 .mark = hello.claim ? hello.claim->mark : ""}};
  }
  update_peer(hello.node_id, peer);
  const auto dialled = parse_stored_member(self_id(), hello.target_address);
  if (const Member* own = member(self_id()); own != nullptr && dialled) {
    own_address_ = same_address(*own, *dialled) ? std::nullopt : dialled;
  }
  found_if_complete();
  notify_reached();
}

void PeerRegistry::answered(const Hello& welcome, const Member& where) {
  const auto peer = peers_.find(welcome.node_id);
  if (peer == peers_.end() || !same_address(peer->second.where, where)) return;
  peer->second.answered_by = welcome.incarnation;
  found_if_complete();
  notify_reached();
}

void PeerRegistry::notify_reached() const {
  if (options_.on_reached) options_.on_reached();
}

Member PeerRegistry::reached(Member logged) const {
  const Member* where = logged.id == self_id() && own_address_ ? &*own_address_ : nullptr;
  const auto peer = peers_.find(logged.id);
  if (peer != peers_.end() && peer->second.answered_by &&
      !same_address(peer->second.where, logged)) {
    where = &peer->second.where;
  }
  if (where == nullptr) {
    // For the only member, see follow_own_address().
    std::optional<Member> flagged = peer != peers_.end() ? peer->second.listed : std::nullopt;
    if (logged.id == self_id() && members_.size() > 1) flagged = listed_self();
    if (flagged && same_address(*flagged, logged) && flagged->client_host == logged.client_host) {
      logged.client_port = flagged->client_port;
    }
    return logged;
  }
  logged.client_host = where->client_host;
  logged.client_port = where->client_port;
  logged.peer_host = where->peer_host;
  logged.peer_port = where->peer_port;
  return logged;
}

void PeerRegistry::on_disconnected(uint64_t id) {
  const auto peer = peers_.find(id);
  if (peer == peers_.end()) return;
  peer->second.connected = false;
  const bool stays = peer->second.state == PeerState::kLeaving ||
                     (peer->second.state == PeerState::kMember && self_is_member());
  if (!stays) {
    peers_.erase(peer);
  } else if (!peer->second.answered_by) {
    peer->second.trial_address.reset();
    update_peer(id, peer->second);
  }
}

// Returns the distinct addresses to try for a peer: from the log, from its hello, from its
// --cluster, and from ours.
std::vector<Member> PeerRegistry::addresses_of(uint64_t id, const Peer& peer) const {
  std::vector<Member> all;
  const auto add = [&all](const Member& one) {
    if (std::ranges::none_of(all, std::bind_front(same_address, one))) all.push_back(one);
  };
  const auto add_hint = [&add](const Member& one) {
    if (is_usable_hint(one)) add(one);
  };
  if (const Member* known = member(id)) add(*known);
  if (peer.connected && peer.advertised) add(peer.advertised->where);
  if (peer.connected && peer.listed) add_hint(*peer.listed);
  if (const Member* flagged = member_with_id(options_.listed, id)) add_hint(*flagged);
  return all;
}

void PeerRegistry::try_other_address(uint64_t id) {
  Peer& peer = peers_.at(id);
  const std::vector<Member> all = addresses_of(id, peer);
  if (peer.state == PeerState::kLeaving || all.empty()) return;
  auto next = std::ranges::find_if(all, std::bind_front(same_address, peer.where));
  if (next == all.end() || ++next == all.end()) next = all.begin();
  if (same_address(*next, peer.where)) return;
  peer.trial_address = *next;
  update_peer(id, peer);
  notify_reached();
}

const Member* PeerRegistry::reachable_member(uint64_t id) const {
  const auto peer = peers_.find(id);
  const bool is_one = peer != peers_.end() && peer->second.state == PeerState::kMember;
  return is_one ? &peer->second.where : nullptr;
}

// True if the address in a peer's hello overrides the one in our log, because it comes from a newer
// membership. Our uncommitted membership counts only if it has that same member (same mark).
bool PeerRegistry::takes_precedence(const Peer::Advertised& advertised,
                                    const Member* member) const {
  const bool same = member != nullptr && member->mark == advertised.where.mark;
  return awaits_first_membership() ||
         advertised.index > (same ? membership_index_ : committed_index_);
}

void PeerRegistry::update_peer(uint64_t id, Peer& peer) const {
  const Member* const known = member(id);
  const bool advertised = peer.advertised && takes_precedence(*peer.advertised, known);
  const Member before = peer.where;
  // Drops the fallback address once the log has the same one, so that later changes in the log take
  // effect.
  if (known != nullptr && !advertised && peer.trial_address &&
      same_address(*peer.trial_address, *known)) {
    peer.trial_address.reset();
  }
  if (known != nullptr) {
    peer.state = PeerState::kMember;
    peer.where = peer.trial_address.value_or(advertised ? peer.advertised->where : *known);
  } else if (advertised) {
    peer.state = PeerState::kGuest;
    peer.where = peer.trial_address.value_or(peer.advertised->where);
  } else {
    peer.state = PeerState::kLeaving;
  }
  if (!same_address(before, peer.where)) peer.answered_by.reset();
}

}  // namespace raftkv::server
