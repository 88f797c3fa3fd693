#include "server/process/membership_watch.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "server/command/cluster/member_context.h"
#include "server/node/system_clocks.h"

namespace raftkv::server {
namespace {

bool same_addresses(const Member& a, const Member& b) {
  return client_endpoint(a) == client_endpoint(b) && peer_endpoint(a) == peer_endpoint(b);
}

std::string address_update_advice(const Member& wanted) {
  return fmt::format("raftkv-cli members update --id {} --client {} --peer {}", wanted.id,
                     client_endpoint(wanted).to_string(), peer_endpoint(wanted).to_string());
}

std::string member_list_text(const std::vector<Member>& members) {
  std::string text;
  for (const Member& member : members) {
    text += fmt::format("{}{} {} {}", text.empty() ? "" : ", ", member.id,
                        member_role_text(member.role), client_endpoint(member).to_string());
  }
  return text.empty() ? "nobody" : text;
}

}  // namespace

MembershipWatch::MembershipWatch(const Config& config, const ReplicaSlot& replica,
                                 PeerNetwork& peers, Enrollment& enrollment,
                                 const GracefulShutdown& shutdown, EventWatch& watch,
                                 EventReporter& events)
    : config_(config),
      replica_(replica),
      peers_(peers),
      enrollment_(enrollment),
      shutdown_(shutdown),
      watch_(watch),
      events_(events) {}

void MembershipWatch::on_change(const MembershipStatus& membership,
                                const std::vector<Member>& members) {
  using Phase = GracefulShutdown::Phase;
  const Phase phase = shutdown_.phase();
  // During shutdown no member is dialled any more.
  if (phase != Phase::kDraining && phase != Phase::kClosing)
    peers_.set_members(members, membership);
  peers_.refresh_member_addresses();
  if (phase == Phase::kDraining) return;
  if (!std::exchange(compared_with_flags_, true)) {
    compare_with_flags();
  } else if (membership.self != own_state_ && (membership.self == MembershipState::kLeaving ||
                                               membership.self == MembershipState::kRemoved)) {
    enrollment_.withdraw();
  }
  LOG(INFO) << fmt::format("Members since log entry {} ({}): {}", membership.index,
                           membership_phase_text(membership), member_list_text(members));
  watch_.on_membership(membership, members, monotonic_clock_us());
  if (membership.self != own_state_) report_own_state(membership.self);
}

void MembershipWatch::report_own_state(MembershipState now) {
  own_state_ = now;
  switch (now) {
    case MembershipState::kWaiting:
      if (config_.named()) break;
      LOG(INFO) << "this node waits to be added to cluster " << peers_.cluster_id()
                << ": raftkv-cli members add --id " << config_.node_id << " --client "
                << config_.listen_host << ":" << config_.listen_port << " --peer "
                << config_.peer_host << ":" << config_.peer_port << " --nodes <the cluster's>";
      break;
    case MembershipState::kRemoved:
      events_.report(
          Severity::kWarning, "members",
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
      events_.report(Severity::kNote, "members",
                     "this node is a learner now: it gets the log, and does not vote yet");
      break;
    case MembershipState::kLeaving:
      events_.report(Severity::kNote, "members", "this node is being removed from the cluster");
      break;
    case MembershipState::kVoter:
      events_.report(Severity::kNote, "members", "this node is a voter now");
      break;
  }
}

// Warns if the flags name other members or addresses than the stored ones. The flags never change
// the members, but an operator who has edited them may expect that.
void MembershipWatch::compare_with_flags() {
  const std::vector<Member>& stored = replica_->members().all();
  if (stored.empty()) return;
  const bool same = std::ranges::equal(
      stored, config_.members,
      [](const Member& a, const Member& b) { return a.id == b.id && same_addresses(a, b); });
  if (!config_.members.empty() && !same) {
    events_.report(
        Severity::kWarning, "members",
        fmt::format("The flags name {}, but the stored members are {}. The stored members take "
                    "precedence; only raftkv-cli members changes them",
                    member_list_text(config_.members), member_list_text(stored)));
  }
  const Member* known = replica_->members().find(config_.node_id);
  if (known == nullptr || same_addresses(config_.announced, *known)) return;
  const std::vector<Member> listed =
      config_.named() ? std::vector{config_.announced} : config_.members;
  const auto flagged = std::ranges::find(listed, config_.node_id, &Member::id);
  if (flagged != listed.end() && !same_addresses(*flagged, *known)) {
    events_.report(
        Severity::kWarning, "members",
        fmt::format("The stored address of this node is {} (peers {}), not the one in its flags. "
                    "If it has moved: {}",
                    client_endpoint(*known).to_string(), peer_endpoint(*known).to_string(),
                    address_update_advice(*flagged)));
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
