// What the process does and says when the members of the group change.
#include <fmt/format.h>
#include <glog/logging.h>
#include <sysexits.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "server/cluster/cluster_identity.h"
#include "server/command/cluster/member_context.h"
#include "server/net/on_pool.h"
#include "server/net/sockets.h"
#include "server/process/server.h"

namespace raftkv::server {

namespace {

std::string names_of(const std::vector<Member>& members) {
  std::string text;
  for (const Member& member : members) {
    text += fmt::format("{}{} {} {}", text.empty() ? "" : ", ", member.id,
                        member_role_text(member.role), client_endpoint(member).to_string());
  }
  return text.empty() ? "nobody" : text;
}

bool same_addresses(const Member& a, const Member& b) {
  return client_endpoint(a) == client_endpoint(b) && peer_endpoint(a) == peer_endpoint(b);
}

std::string update_advice(const Member& wanted) {
  return fmt::format("raftkv-cli members update --id {} --client {} --peer {}", wanted.id,
                     client_endpoint(wanted).to_string(), peer_endpoint(wanted).to_string());
}

// "n2 (connection refused) and n3"; empty if no node is awaited.
std::string awaited_text(const std::vector<PeerLinkStatus>& links) {
  std::string text;
  for (const PeerLinkStatus& link : links) {
    if (!link.awaited) continue;
    const std::string why = link.connected ? "it has not connected to this node" : link.last_error;
    text += fmt::format("{}n{}", text.empty() ? "" : " and ", link.id);
    if (!why.empty()) text += fmt::format(" ({})", why);
  }
  return text;
}

// Machines that are cloned from a waiting node have its incarnation, and each would take the id of
// the first. So the last bits of an incarnation tell for which name it was drawn.
uint64_t incarnation_for(const std::string& name, const storage::Identity& empty) {
  constexpr uint64_t kNameBits = 0xffff;
  const uint64_t tag = XXH3_64bits(name.data(), name.size()) & kNameBits;
  if ((empty.incarnation & kNameBits) == tag) return empty.incarnation;
  return (new_identity(empty.node_id).incarnation & ~kNameBits) | tag;
}

}  // namespace

void Server::exit_because(const std::string& why, int code) {
  LOG(ERROR) << why;
  google::FlushLogFiles(google::INFO);
  _exit(code);
}

// From here on, the cluster's id and its first membership are those of the directory.
std::expected<void, std::string> Server::open_directory() {
  auto directory = storage::open_data_directory(config_.data_dir, new_identity(config_.node_id));
  if (!directory) return std::unexpected(directory.error().text);
  directory_ = std::move(*directory);
  auto identity = identity_at_start(directory_.identity, {config_.members, config_.cluster_id});
  if (!identity) {
    return std::unexpected(
        fmt::format("the data directory {} {}", config_.data_dir, identity.error()));
  }
  if (config_.named() && !identity->has_cluster()) {
    identity->incarnation = incarnation_for(config_.node_name, *identity);
  }
  if (*identity != directory_.identity) {
    if (auto stored = storage::rewrite_identity(config_.data_dir, *identity); !stored)
      return without_code(stored);
    directory_.identity = *std::move(identity);
  }
  config_.replica.raft.bootstrap =
      bootstrap_membership(first_members(directory_.identity, config_.members));
  config_.replica.snapshots.cluster_id = cluster_id_ = directory_.identity.cluster_id;
  return {};
}

// To take the members of such a log from the flags could lose data.
std::expected<void, std::string> Server::check_members_are_stored(
    const raft::RecoveredState& restored) const {
  const bool stored = !first_members(directory_.identity, {}).empty() ||
                      restored.snapshot.index != 0 || !restored.memberships.empty();
  if (stored || restored.last_index == 0 || config_.may_join()) return {};
  return std::unexpected(fmt::format(
      "the data directory {} has a log, but no members. If this node was being added, start it "
      "with --join again",
      config_.data_dir));
}

std::expected<void, std::string> Server::check_settings_for_members() const {
  // With --cluster, all members may have moved to this machine.
  if (config_.unparsed.cluster.empty()) {
    if (auto open = check_members_can_connect(config_, bind_hosts_, members()); !open) return open;
  }
  return check_secret_for(members().size());
}

// Blocks the loop for a sync, which delays nobody: this node serves nothing yet.
void Server::store_identity(storage::Identity identity) {
  directory_.identity = std::move(identity);
  if (auto stored = storage::rewrite_identity(config_.data_dir, directory_.identity); !stored) {
    exit_because(stored.error().text + ". Then start this node again", EX_IOERR);
  }
}

void Server::store_founding(const Founders& founders, const std::string& id) {
  store_identity(as_founder(directory_.identity, {config_.members, id}, founders));
  founded_us_ = now_monotonic_us();
  peer_loop_->post([this, id] {
    cluster_id_ = id;
    replica_->dataset().snapshots().set_cluster_id(id);
    process_.awaited_founders.clear();
    tell(Severity::kNote, "members",
         fmt::format("Cluster {} is founded: {}", id, names_of(config_.members)));
  });
}

// A founder can't join, because the log does not have the first membership. This node has exchanged
// no Raft message yet, so it may return to the state before the founding.
void Server::store_joining(const Founders& founders) {
  const storage::Identity& own = directory_.identity;
  const auto self = founders.find(own.node_id);
  if (self == founders.end() || self->second != own.incarnation) {
    return store_identity(as_joined(own, founders));
  }
  store_identity({.node_id = own.node_id, .incarnation = own.incarnation});
  exit_because("this node is a founder of its cluster: start it with --cluster instead of --join",
               EX_CONFIG);
}

void Server::exit_as_second_cluster(uint64_t claimed_by) const {
  exit_because(
      fmt::format("this node has founded cluster {0} alone, but node {1} knows it as a member of "
                  "another cluster with that id. It exits; what was written here is not in that "
                  "cluster. If its data directory was lost: start it with an empty one, a new id "
                  "and --join, and run raftkv-cli members replace --id {2}. If that cluster is "
                  "obsolete, stop its nodes",
                  directory_.identity.cluster_id, claimed_by, config_.node_id),
      EX_CONFIG);
}

std::vector<PeerLinkStatus> Server::peer_links() const {
  const std::lock_guard lock(consensus_lock());
  return peers_->status();
}

Member Server::reached(const Member& logged) const {
  const std::lock_guard lock(consensus_lock());
  return peers_->reached(logged);
}

void Server::watch_members() {
  const std::vector<PeerLinkStatus> links = peer_links();
  std::vector<uint64_t> awaited;
  for (const PeerLinkStatus& link : links) {
    if (link.awaited) awaited.push_back(link.id);
    if (!link.duplicate) continue;
    exit_because(
        fmt::format(
            "node {} has found that another process runs as node {}, and one of the two has "
            "a copy of the other's data directory. This one exits, but it may be the "
            "original. If it is the copy and has never served, delete it. Otherwise stop "
            "both, and run raftkv-cli members replace --id {}",
            link.id, config_.node_id, config_.node_id),
        EX_CONFIG);
  }
  process_.awaited_founders = awaited_text(links);
  if (std::exchange(awaited_founders_, awaited) == awaited || awaited.empty()) return;
  LOG(INFO) << "a new cluster needs all nodes in --cluster: this node waits for "
            << process_.awaited_founders;
}

void Server::follow_addresses() {
  const std::lock_guard lock(consensus_lock());
  addresses_changed_ = false;
  reached_members_ = replica_->members().all();
  for (Member& member : reached_members_) member = peers_->reached(member);
}

void Server::membership_changed(const MembershipFacts& facts, const std::vector<Member>& members) {
  // During shutdown no member is dialled any more.
  if (phase_ != Phase::kDraining && phase_ != Phase::kClosing) {
    const std::lock_guard lock(consensus_lock());
    peers_->set_members(members, facts);
  }
  follow_addresses();
  if (phase_ == Phase::kDraining) return;
  if (!std::exchange(compared_with_flags_, true)) {
    compare_with_flags();
  } else if (facts.self != belonging_ &&
             (facts.self == MembershipState::kLeaving || facts.self == MembershipState::kRemoved)) {
    applies_ = false;
  }
  LOG(INFO) << fmt::format("Members since log entry {} ({}): {}", facts.index,
                           membership_phase_text(facts), names_of(members));
  watch_.on_membership(facts, members, now_monotonic_us());
  if (facts.self != belonging_) tell_belonging(facts.self);
}

// Writes in another thread, because a busy disk may take longer to sync than an election timeout.
// Nothing waits for that. At worst, the process ends before it is written, and a member is not
// noticed whose directory was wiped at the same moment.
void Server::keep_known(uint64_t id, const std::optional<KnownPeer>& peer) {
  known_changes_.emplace_back(id, peer);
  if (!writes_known_peers_) write_known_peers();
}

void Server::write_known_peers() {
  writes_known_peers_ = true;
  on_pool(
      peer_loop_->get(),
      [this, changes = std::exchange(known_changes_, {})] {
        for (const auto& [id, peer] : changes) {
          const auto kept = peer ? known_peers_->learn(id, *peer) : known_peers_->forget(id);
          // Without the file, a member whose directory was wiped is noticed only until this process
          // ends.
          if (!kept) LOG(ERROR) << kept.error();
        }
      },
      [this] {
        writes_known_peers_ = false;
        if (!known_changes_.empty()) write_known_peers();
      });
}

void Server::tell_belonging(MembershipState now) {
  belonging_ = now;
  switch (now) {
    case MembershipState::kWaiting:
      if (config_.named()) break;
      LOG(INFO) << "this node waits to be added to cluster " << cluster_id()
                << ": raftkv-cli members add --id " << config_.node_id << " --client "
                << config_.listen_host << ":" << config_.listen_port << " --peer "
                << config_.peer_host << ":" << config_.peer_port << " --nodes <the cluster's>";
      break;
    case MembershipState::kRemoved:
      tell(Severity::kWarning, "members",
           fmt::format(
               "node {} is not a member of the cluster any more: it answers CLUSTERDOWN and "
               "takes part in nothing. {}",
               config_.node_id,
               config_.named()
                   ? "At its next start it joins as a new node"
                   : fmt::format(
                         "Stop it, and delete its data directory {}. A new node needs a new id",
                         config_.data_dir)));
      break;
    case MembershipState::kLearner:
      tell(Severity::kNote, "members",
           "this node is a learner now: it gets the log, and does not vote yet");
      break;
    case MembershipState::kLeaving:
      tell(Severity::kNote, "members", "this node is being removed from the cluster");
      break;
    case MembershipState::kVoter:
      tell(Severity::kNote, "members", "this node is a voter now");
      break;
  }
}

// A node that was removed while it was down does not find that in its own log, but other members
// say so.
std::string Server::refusal_by_members() const {
  if (!process_.application.what.empty()) return process_.application.what;
  if (!process_.awaited_founders.empty()) {
    return "the cluster is not founded yet: this node waits for " + process_.awaited_founders;
  }
  for (const PeerLinkStatus& link : peer_links()) {
    if (link.refused) return fmt::format("node {} says why: {}", link.id, link.last_error);
  }
  return "";
}

// The flags never change the members, but an operator who has edited them may expect that.
void Server::compare_with_flags() {
  const std::vector<Member>& stored = replica_->members().all();
  if (stored.empty()) return;
  const bool same = std::ranges::equal(
      stored, config_.members,
      [](const Member& a, const Member& b) { return a.id == b.id && same_addresses(a, b); });
  if (!config_.members.empty() && !same) {
    tell(Severity::kWarning, "members",
         fmt::format("The flags name {}, but the stored members are {}. The stored members take "
                     "precedence; only raftkv-cli members changes them",
                     names_of(config_.members), names_of(stored)));
  }
  const Member* known = replica_->members().find(config_.node_id);
  if (known == nullptr || same_addresses(config_.announced, *known)) return;
  const std::vector<Member> listed =
      config_.named() ? std::vector{config_.announced} : config_.members;
  const auto flagged = std::ranges::find(listed, config_.node_id, &Member::id);
  if (flagged != listed.end() && !same_addresses(*flagged, *known)) {
    tell(Severity::kWarning, "members",
         fmt::format("The stored address of this node is {} (peers {}), not the one in its flags. "
                     "If it has moved: {}",
                     client_endpoint(*known).to_string(), peer_endpoint(*known).to_string(),
                     update_advice(*flagged)));
  } else if (known->client_port != config_.listen_port || known->peer_port != config_.peer_port) {
    LOG(WARNING) << "this node listens on ports " << config_.listen_port << " and "
                 << config_.peer_port << ", but the others know it as "
                 << client_endpoint(*known).to_string() << " (peers "
                 << peer_endpoint(*known).to_string()
                 << "). Unless something forwards one to the other: raftkv-cli members update --id "
                 << config_.node_id << " --client HOST:PORT --peer HOST:PORT";
  }
}

}  // namespace raftkv::server
