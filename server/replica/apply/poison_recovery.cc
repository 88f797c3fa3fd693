#include "server/replica/apply/poison_recovery.h"

#include <fmt/format.h>
#include <algorithm>

namespace raftkv::server {

void PoisonRecovery::advance() {
  if (!dataset_.waits_to_skip() || dataset_.diverged()) return;
  const raft::Status status = consensus_.status();
  const CommandPosition command = poison_vote_.command();
  if (poison_vote_.scan_for_decision(log_reader_, std::min(status.commit, status.durable))) {
    skip_proposed_in_term_ = 0;
    consensus_.events().log_poison_recovery(
        fmt::format("all members agreed to skip command {} of entry {}; this node has skipped it "
                    "and is continuing",
                    command.ordinal, command.index));
    return;
  }
  if (const auto message = poison_vote_.take_due_message(consensus_.monotonic_us()))
    members_.broadcast(PoisonVote::encode(*message));
  const bool in_flight = skip_proposed_in_term_ == consensus_.leading_term();
  if (!consensus_.leading() || in_flight || consensus_.ports().disk_full()) return;
  if (!poison_vote_.agreed(members_.in_force(), status, consensus_.monotonic_us())) return;
  if (consensus_.propose(PoisonDecision{command}) != 0)
    skip_proposed_in_term_ = consensus_.leading_term();
}

void PoisonRecovery::on_message(raft::NodeId from, const PoisonVote::Message& message) {
  using Kind = PoisonVote::Message::Kind;
  const CommandPosition& command = message.command;
  if (message.kind == Kind::kWaits) return on_waiting(from, command);
  if (!dataset_.waits_to_skip() || dataset_.diverged() || !(command == poison_vote_.command()))
    return;
  if (message.kind == Kind::kApplied) {
    if (std::ranges::binary_search(members_.in_force().learners, from)) return;
    if (consensus_.leading()) leadership_.transfer(from);
    if (!poison_vote_.record_applied(from)) return;
    consensus_.events().log_poison_recovery(
        fmt::format("node {} has already applied command {} of entry {}, so the command will not "
                    "be skipped; this node will resync from that node",
                    from, command.ordinal, command.index));
    return;
  }
  dataset_.mark_diverged(
      {.index = command.index,
       .own = {},
       .majority = {},
       .why = fmt::format(
           "node {} has applied command {} of entry {}, which this node was configured to skip",
           from, command.ordinal, command.index)});
}

void PoisonRecovery::on_waiting(raft::NodeId from, const CommandPosition& command) {
  if (poison_vote_.skips(command)) return;  // that node will find the decision in its log, too
  const bool waits = dataset_.waits_to_skip();
  if (state_.applied_index() >= command.index) {
    // This node offers its data even while it waits before a later poison command, because they are
    // complete up to there.
    if (!dataset_.loading() || (waits && !dataset_.diverged())) offer_own_data(from, command);
  } else if (waits && poison_vote_.record_waiting(from, command, consensus_.monotonic_us())) {
    consensus_.events().log_poison_recovery(fmt::format(
        "node {} is waiting to skip command {}:{}, but this node is waiting to skip command {}:{}; "
        "if this persists, list both commands in --skip_command and restart all nodes",
        from, command.index, command.ordinal, poison_vote_.command().index,
        poison_vote_.command().ordinal));
  }
}

// Tells `to`, which waits to skip `command`, that this node has applied it. A leader compacts the
// entry away, and then orders `to` to discard its data and resync. Only one voter at a time may do
// so, because it can't vote until it has the data again.
void PoisonRecovery::offer_own_data(raft::NodeId to, const CommandPosition& command) {
  PoisonVote::Message answer{.kind = PoisonVote::Message::Kind::kApplied, .command = command};
  if (consensus_.leading()) {
    dataset_.snapshots().compact_log_through(command.index);
    if (consensus_.first_index() <= command.index) {
      dataset_.request_snapshot();
    } else if (std::ranges::all_of(consensus_.status().peers, [&](const raft::PeerStatus& peer) {
                 return peer.learner || peer.match + 1 >= consensus_.first_index();
               })) {
      answer.kind = PoisonVote::Message::Kind::kResync;
    }
  }
  consensus_.send_side_message(to, PoisonVote::encode(answer));
}

}  // namespace raftkv::server
