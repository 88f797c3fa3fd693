// What the process does and says when the members of the group change.
#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <utility>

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

}  // namespace

std::expected<void, std::string> Server::open_secrets() {
  auto secrets = ClusterSecrets::open(config_.cluster_secret_file);
  if (!secrets) return std::unexpected(secrets.error());
  secrets_.emplace(std::move(*secrets));
  if (!secrets_->empty()) return {};
  // Without a secret, founders on several machines refuse each other, and there would never be a
  // leader. Host names are not checked, because their addresses are not known here.
  for (const Member& member : config_.members) {
    const auto address = numeric_address(member.peer_host, member.peer_port);
    if (config_.members.size() == 1 || !address || is_loopback(*address)) continue;
    return std::unexpected(fmt::format(
        "--cluster has a node at {}, but without a secret no node takes another machine's "
        "for a peer: {}",
        peer_endpoint(member).to_string(), kSecretAdvice));
  }
  LOG(INFO)
      << "this node has no cluster secret, and takes peers from its own machine only, or none "
         "if it has a password. For nodes on several machines or with a password "
      << kSecretAdvice;
  return {};
}

void Server::membership_changed(const MembershipFacts& facts, const std::vector<Member>& members) {
  // During shutdown no member is dialled any more.
  if (phase_ == Phase::kDraining) return;
  peers_->set_members(members, facts);
  if (!std::exchange(compared_with_flags_, true)) compare_with_flags();
  tell(Severity::kNote, "members",
       fmt::format("Members since log entry {} ({}): {}", facts.index, membership_phase_text(facts),
                   names_of(members)));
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
      &loop_,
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
      LOG(INFO) << "this node waits to be added to cluster " << config_.cluster_id
                << ": raftkv-cli members add --id " << config_.node_id << " --client "
                << config_.listen_host << ":" << config_.listen_port << " --peer "
                << config_.peer_host << ":" << config_.peer_port << " --nodes <the cluster's>";
      break;
    case MembershipState::kRemoved:
      tell(
          Severity::kWarning, "members",
          fmt::format("node {} is not a member of the cluster any more: it answers CLUSTERDOWN and "
                      "takes part in nothing. Stop it, and delete its data directory {}. A new "
                      "node needs a new id",
                      config_.node_id, config_.data_dir));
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
  for (const PeerLinkStatus& link : peers_->status()) {
    if (link.refused) return fmt::format("node {} says why: {}", link.id, link.last_error);
  }
  return "";
}

// The flags name the first members of the group. The log names the present members, and the log
// counts.
void Server::compare_with_flags() const {
  const std::vector<Member>& log = members();
  if (log.empty()) return;
  const bool same = std::ranges::equal(log, config_.members, [](const Member& a, const Member& b) {
    return a.id == b.id && same_addresses(a, b) && a.role == MemberRole::kVoter;
  });
  if (!config_.members.empty() && !same) {
    LOG(WARNING) << "--cluster names " << names_of(config_.members)
                 << ", but the log says: " << names_of(log) << ". The log counts";
  }
  const Member* known = replica_->members().find(config_.node_id);
  if (known == nullptr) return;
  const auto flagged = std::ranges::find(config_.members, config_.node_id, &Member::id);
  if (flagged != config_.members.end() && !same_addresses(*flagged, *known)) {
    LOG(WARNING) << "the others know this node as " << client_endpoint(*known).to_string()
                 << " (peers " << peer_endpoint(*known).to_string()
                 << "), not as --cluster has it. If it has moved: " << update_advice(*flagged);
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
