#include "raft/follower.h"

#include <algorithm>

#include "base/check.h"
#include "raft/codec.h"

namespace raftkv::raft {
namespace {

void reject(Core& core, NodeId leader, const Append& append) {
  // The hint lets the leader skip whole terms. An entry whose term is above prev_term can't be in
  // the leader's log at or before prev_index, so the hint is the last entry that may be. Compacted
  // entries are committed, so the leader has them.
  //
  //   index      1 2 3 4 5 6 7
  //   leader     1 1 2 2 2 2 6    sends prev = (index 6, term 2)
  //   follower   1 1 2 4 4 5      entries 4 to 6 are above term 2: hint = (index 3, term 2)
  const Index hint = std::max(core.log.last_with_term_at_most(append.prev_index, append.prev_term),
                              core.log.base_index());
  core.reply(leader, AppendReply{.accepted = false,
                                 .match = 0,
                                 .rejected_prev = append.prev_index,
                                 .hint_index = hint,
                                 .hint_term = core.log.term_at(hint)});
}

void accept(Core& core, NodeId leader, Index match) {
  const AppendReply answer{.accepted = true, .match = match};
  // Entries that are durable already need not wait for pending writes.
  if (match <= core.disk.durable_index() && core.term_is_durable()) {
    core.send(leader, core.term(), answer);
  } else {
    core.send_after_sync(leader, core.term(), answer);
  }
}

void committed_entry_conflict(const Core& core, NodeId leader, Index index, Term term) {
  RAFTKV_CHECK(false, "node " + std::to_string(core.self()) + " committed entry " +
                          std::to_string(index) + " with another term than leader " +
                          std::to_string(leader) + " has there: " + std::to_string(term));
}

// Compacted entries are committed, so the leader has the same ones. This trims the Append to begin
// where our log does: compacted entries can't be compared, and must not be appended again.
void skip_compacted(const Core& core, NodeId leader, Append& append) {
  const Index base = core.log.base_index();
  if (append.prev_index >= base) return;
  const Index covered = std::min<Index>(base - append.prev_index, append.entries.size());
  const auto end = append.entries.begin() + static_cast<std::ptrdiff_t>(covered);
  if (covered > 0) {
    const Entry& last = *std::prev(end);
    if (last.index == base && last.term != core.log.base_term()) {
      committed_entry_conflict(core, leader, base, last.term);
    }
  }
  append.entries.erase(append.entries.begin(), end);
  append.prev_index = base;
  append.prev_term = core.log.base_term();
}

}  // namespace

bool is_well_formed(const Append& append, Term term) {
  Index index = append.prev_index;
  Term last_term = append.prev_term;
  uint64_t time_us = 0;
  for (const Entry& entry : append.entries) {
    if (entry.index != index + 1 || entry.term < last_term || entry.term > term) return false;
    if (entry.time_us < time_us) return false;
    if (entry.kind == EntryKind::kMembership &&
        !decode_membership(entry.payload ? std::string_view(*entry.payload) : "")) {
      return false;
    }
    index = entry.index;
    last_term = entry.term;
    time_us = entry.time_us;
  }
  return last_term <= term && (append.prev_index == 0) == (append.prev_term == 0);
}

void on_append(Core& core, const Message& message, Append& append) {
  skip_compacted(core, message.from, append);
  if (!core.log.matches(append.prev_index, append.prev_term)) {
    if (append.prev_index <= core.commit()) {
      committed_entry_conflict(core, message.from, append.prev_index, append.prev_term);
    }
    reject(core, message.from, append);
    return;
  }
  const Index match = append.prev_index + append.entries.size();
  // Truncates only at a conflict (Raft paper 5.3): the message may be late or a duplicate, and the
  // entries after it may be acknowledged already.
  //
  //   index      1 2 3 4 5                  index      1 2 3 4 5
  //   log        1 1 2 2 2                  log        1 1 2 2 2
  //   Append         2       no conflict    Append         2 3     conflict at 4
  //   result     1 1 2 2 2                  result     1 1 2 3
  const auto fresh =
      std::find_if(append.entries.begin(), append.entries.end(),
                   [&](const Entry& entry) { return !core.log.matches(entry.index, entry.term); });
  core.append({fresh, append.entries.end()});
  // Entries after `match` may be a deposed leader's, so the leader's commit index is not for them.
  //
  //   index      1 2 3 4
  //   leader     1 1 3 3    commit = 4; sends only entry 2
  //   follower   1 1 2 2    commits up to 2
  core.commit_to(std::min(append.commit, match));
  accept(core, message.from, match);
}

void on_heartbeat(Core& core, const Message& message, const Heartbeat& heartbeat) {
  // The heartbeat's commit index may be beyond our log only if we repair a lost log, or are a
  // non-member that reuses a removed member's id. The reply tells the leader where our log ends.
  const bool may_be_mistaken = core.repairing() || !core.config().is_member(core.self());
  core.rolled_back = heartbeat.commit > core.log.last_index() && !may_be_mistaken;
  RAFTKV_CHECK(!core.rolled_back || !core.options.aborts_if_rolled_back,
               "leader " + std::to_string(message.from) + " knows that we synced entry " +
                   std::to_string(heartbeat.commit) + ", but our log ends at " +
                   std::to_string(core.log.last_index()) + ": the disk lost it");
  if (core.rolled_back) return;
  // A node that repairs its log gets it from this leader, so the part that it has is committed.
  core.commit_to(std::min(heartbeat.commit, core.log.last_index()));
  // After a restart, this node keeps a promise only for its own election timeout.
  const uint64_t longest_lease_us = core.options.election_timeout_us;
  core.reply(message.from,
             HeartbeatReply{
                 .round = heartbeat.round,
                 .last_index = core.log.last_index(),
                 .shorter_lease_us = heartbeat.lease_us > longest_lease_us ? longest_lease_us : 0});
}

}  // namespace raftkv::raft
