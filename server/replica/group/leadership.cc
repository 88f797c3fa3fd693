#include "server/replica/group/leadership.h"

#include <fmt/format.h>

#include <algorithm>

namespace raftkv::server {

void Leadership::begin(raft::Term term) {
  consensus_.set_leading_term(term);
  next_disk_transfer_us_ = consensus_.monotonic_us() + consensus_.options().full_disk_transfer_us;
  next_replay_transfer_us_ =
      consensus_.monotonic_us() + consensus_.status().synced_reply_timeout_us;
}

void Leadership::end() {
  consensus_.set_leading_term(0);
  transfer_.end(consensus_.monotonic_us());
  members_.stop_leading();
}

bool Leadership::transfer(raft::NodeId target) {
  consensus_.begin_turn();
  return consensus_.leading() && consensus_.is_leader() &&
         transfer_.begin(consensus_, target, consensus_.monotonic_us());
}

// A leader without disk space refuses every write, while another member may have space. Members
// without space decline.
void Leadership::transfer_if_disk_full() {
  if (consensus_.monotonic_us() < next_disk_transfer_us_ || !consensus_.ports().disk_full()) return;
  next_disk_transfer_us_ = consensus_.monotonic_us() + consensus_.options().full_disk_transfer_us;
  // No transaction can finish here, and repeated attempts must not stall the readers.
  if (transfer(0)) transfer_.begin_draining(consensus_, consensus_.monotonic_us());
}

// A loading node is elected if it has the longest log, or if no other node was ready in time.
// Even a declined transfer ends lease reads for the term, so the target must be likely to accept.
void Leadership::transfer_to_ready_voter() {
  const raft::MonotonicUs now = consensus_.monotonic_us();
  const auto is_ready = [this](const raft::PeerStatus& peer) {
    return peer.active && !peer.learner && peer.rating <= raft::Fitness::kSlow &&
           peer.match == consensus_.last_index();
  };
  if (now < next_replay_transfer_us_ || std::ranges::none_of(consensus_.status().peers, is_ready))
    return;
  next_replay_transfer_us_ = now + consensus_.status().synced_reply_timeout_us;
  // No client can finish a transaction here, so the transfer does not wait for that.
  if (transfer(0)) transfer_.begin_draining(consensus_, now);
}

std::expected<raft::Index, raft::ChangeError> Leadership::change_members(
    const raft::MemberChange& change) {
  consensus_.begin_turn();
  if (transferring()) return std::unexpected(raft::ChangeError::kTransferring);
  return members_.change(change);
}

bool Leadership::change_all_members(const std::vector<raft::MemberChange>& changes) {
  consensus_.begin_turn();
  return !transferring() && members_.change_all(changes).has_value();
}

const Member* Leadership::other_leader() const {
  raft::NodeId id = consensus_.leader();
  if (id == 0) id = transfer_.successor(consensus_.monotonic_us());
  return id == consensus_.id() ? nullptr : members_.find(id);
}

std::string Leadership::redirect(uint16_t slot) {
  switch (members_.self()) {
    case MembershipState::kWaiting:
      if (const std::string why = consensus_.ports().why_rejected_by_members(); !why.empty()) {
        return "CLUSTERDOWN this node is not a member yet: " + why;
      }
      return fmt::format(
          "CLUSTERDOWN node {} is waiting to be added to a cluster; run 'raftkv-cli members add "
          "--id {} ...'",
          consensus_.id(), consensus_.id());
    case MembershipState::kRemoved:
      return fmt::format("CLUSTERDOWN node {} is no longer a member of the cluster",
                         consensus_.id());
    default:
      break;
  }
  if (consensus_.leading() && consensus_.is_leader() && !transfer_holds_writes()) {
    return "CLUSTERDOWN the leader cannot commit writes because too few nodes are persisting the "
           "log; try again";
  }
  const Member* leader = other_leader();
  if (leader == nullptr) {
    const std::string refusal = consensus_.ports().why_rejected_by_members();
    if (!refusal.empty()) return "CLUSTERDOWN no leader is known: " + refusal;
    return "CLUSTERDOWN no leader is known at the moment; try again";
  }
  ++stats_.moved_replies;
  const Member reached = consensus_.ports().reached(*leader);
  return fmt::format("MOVED {} {}:{}", slot, reached.client_host, reached.client_port);
}

}  // namespace raftkv::server
