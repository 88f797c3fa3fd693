// What a replica does about --skip_command (skip_command.h), its own or that of another member.
#include <fmt/format.h>

#include "server/replica/replica.h"

namespace raftkv::server {

// Called once a turn.
void Replica::tend_skipping() {
  if (!waits_to_skip() || diverged_) return;
  const raft::Status status = node_.status();
  const CommandPlace& command = skip_.command();
  if (skip_.look_ahead(log_reader_, std::min(status.commit, status.durable))) {
    ports_.tell_skipping(
        fmt::format("all members skip command {} of entry {}; this node goes on without it",
                    command.place, command.index));
    return;
  }
  if (const auto note = skip_.take_note(monotonic_us_)) tell_members(SkipCommand::encode(*note));
  const bool on_its_way = skip_proposed_in_ == leading_term_;
  if (leading_term_ == 0 || on_its_way || ports_.disk_full()) return;
  if (!skip_.agreed(book_.in_force().membership, status, monotonic_us_)) return;
  if (propose_host_entry(SkipDecision{command})) skip_proposed_in_ = leading_term_;
}

void Replica::hear_skipping(raft::NodeId from, const SkipCommand::Note& note) {
  using Kind = SkipCommand::Note::Kind;
  const CommandPlace& command = note.command;
  if (note.kind == Kind::kWaits) {
    if (waits_to_skip()) return skip_.heard_waiting(from, command, monotonic_us_);
    if (skip_.skips(command)) return;  // that node will find the decision in its log, too
    if (state_.applied_index() >= command.index && !loading()) offer_own_data(from, command);
    return;
  }
  if (!waits_to_skip() || diverged_ || !(command == skip_.command())) return;
  if (note.kind == Kind::kApplied) {
    if (leading_term_ != 0) transfer(from);
    if (!skip_.heard_applied(from)) return;
    ports_.tell_skipping(fmt::format(
        "node {} has applied command {} of entry {}: it is not skipped, and this node will get "
        "the data of that one",
        from, command.place, command.index));
    return;
  }
  take_out();
  ports_.dataset_differs({.index = command.index,
                          .own = {},
                          .majority = {},
                          .why = fmt::format("node {} has applied command {} of entry {}, which "
                                             "this node was told to skip",
                                             from, command.place, command.index)});
}

// This node has applied the command before which `to` waits. Only one node at a time may discard
// its data, because it can't vote before it has them again.
void Replica::offer_own_data(raft::NodeId to, const CommandPlace& command) {
  SkipCommand::Note answer{.kind = SkipCommand::Note::Kind::kApplied, .command = command};
  if (leading_term_ != 0) {
    snapshots_.cut_log_through(command.index);
    if (node_.first_index() <= command.index) {
      snapshots_.request(state_);
    } else if (std::ranges::all_of(node_.status().peers, [&](const raft::PeerStatus& peer) {
                 return peer.match + 1 >= node_.first_index();
               })) {
      answer.kind = SkipCommand::Note::Kind::kTakeMine;
    }
  }
  ports_.send({.from = options_.raft.id,
               .to = to,
               .term = node_.term(),
               .body = raft::SideMessage{.bytes = SkipCommand::encode(answer)}});
}

// Called when the decision is applied, and so after the command was skipped.
void Replica::apply_skip_decision(const SkipDecision& decision) {
  // From now on a follower that lacks the command gets a snapshot instead. The next digest check,
  // which starts soon, finds a member that has applied the command.
  snapshots_.cut_log_through(decision.command.index);
  snapshots_.request(state_);
  poll_.hurry();
}

}  // namespace raftkv::server
