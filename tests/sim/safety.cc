#include "tests/sim/safety.h"

#include <fmt/format.h>
#include <fnmatch.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/text/split.h"
#include "raft/codec.h"

namespace raftkv::sim {

namespace {

// One command may exceed the limit of a queue, and each client may have one waiting in each queue.
constexpr size_t kQueueSlackBytes = 16'384;
// Besides its batches, a leader may have in flight: its first entry, and the two of a membership
// change.
constexpr size_t kOtherEntriesInFlight = 4;
// A leader may give up a follower that has been silent for about twice as long (SnapshotLimits).
constexpr uint64_t kLongSilenceUs = 2'500'000;

const raft::Node& core_of(const SimNode& node) {
  return const_cast<SimNode&>(node).core().node();
}

// Keys that are due at `time_us` do not count.
data::Keyspace::Digest digest_at(const server::StateMachine& state, uint64_t time_us) {
  const auto keys = state.databases().digest(static_cast<data::TimeMs>(time_us / 1000));
  const auto parts = state.digest_of_parts();
  return {keys.low + parts.low, keys.high + parts.high};
}

// Whether `is` holds for a majority of the voters. While the membership changes, for a majority of
// the old and of the new voters.
bool majority(const raft::Membership& membership, const std::function<bool(raft::NodeId)>& is) {
  const auto of = [&is](const std::vector<raft::NodeId>& voters) {
    return 2 * static_cast<size_t>(std::ranges::count_if(voters, is)) > voters.size();
  };
  return of(membership.voters) &&
         (membership.outgoing_voters.empty() || of(membership.outgoing_voters));
}

}  // namespace

void Safety::after_turn(SimNode& node) {
  check_core(node);
  check_state(node, seen_[node.id()]);
}

void Safety::check_core(SimNode& node) {
  ++states_;
  if (std::string broken = core_of(node).check_invariants(); !broken.empty()) {
    fail_(fmt::format("node {}: {}", node.id(), broken));
  }
  Seen& seen = seen_[node.id()];
  if (seen.life != node.life()) {
    seen = {};
    seen.life = node.life();
  }
  check_memory(node);
  check_leader(node, seen);
  check_lease(node);
  check_commits(node, seen);
  check_progress(node);
  check_catch_up(node, seen);
  check_queues(node, seen);
  seen.leads = core_of(node).is_leader();
  const raft::MembershipAt& now = core_of(node).membership();
  if (now.index != seen.membership.index || now != seen.membership) seen.membership = now;
}

Safety::Who Safety::who(raft::NodeId id) const {
  return {id, nodes_[id - 1]->incarnation()};
}

// A node must remember its vote as long as it lives, and in its next life.
void Safety::check_memory(const SimNode& node) {
  const raft::Node& core = core_of(node);
  if (const auto last = last_vote_.find(who(node.id())); last != last_vote_.end()) {
    const auto& [term, candidate] = last->second;
    if (core.term() < term || (core.term() == term && core.status().vote != candidate)) {
      fail_(fmt::format("node {} voted for {} in term {}, and has forgotten it in term {}",
                        node.id(), candidate, term, core.term()));
    }
  }
  // The membership that a node uses must be the one in its log, also after an entry was replaced.
  const raft::MembershipAt& lived_by = core.membership();
  const storage::LogState& log = node.log_store().staged_log();
  if (lived_by.index < log.extent().first_index || lived_by.index <= log.snapshot_index()) return;
  if (lived_by.index > log.extent().last_index) return;
  const auto written = memberships_.find({lived_by.index, log.term_at(lived_by.index)});
  if (written == memberships_.end() || written->second != lived_by.membership) {
    fail_(fmt::format("node {} lives by a membership of index {}, where its log has none like it",
                      node.id(), lived_by.index));
  }
}

// --- leaders -----------------------------------------------------------------------------------

void Safety::check_leader(SimNode& node, Seen& seen) {
  const raft::Node& core = core_of(node);
  if (!core.is_leader() || std::exchange(seen.leads_in, core.term()) == core.term()) return;
  seen.led_from = core.last_index();
  seen.followers.clear();
  const auto [it, fresh] = leader_of_term_.emplace(core.term(), node.id());
  if (it->second != node.id()) {
    fail_(fmt::format("term {} has two leaders, {} and {}", it->first, it->second, node.id()));
  }
  if (!fresh) return;
  if (on_leader) on_leader(node);
  check_election(node, seen);
  // Leader completeness: a leader's log has all entries that were committed in earlier terms.
  const storage::LogState& log = node.log_store().staged_log();
  for (auto at = committed_.rbegin(); at != committed_.rend(); ++at) {
    const auto& [index, entry] = *at;
    if (entry.in_term >= core.term()) continue;
    if (index + 1 < log.extent().first_index) return;
    if (index > log.extent().last_index || log.term_at(index) != entry.term) {
      return fail_(
          fmt::format("node {} leads in term {} without entry {} of term {}, which was "
                      "committed in term {} or before",
                      node.id(), core.term(), index, entry.term, entry.in_term));
    }
  }
}

// A majority must have voted for the leader in its term (Raft paper 5.2). This is checked here
// because a leader without a majority does no harm until a second one is elected in the same way.
void Safety::check_election(const SimNode& node, const Seen& seen) {
  const raft::Node& core = core_of(node);
  if (majority_chose(core.membership().membership, node.id(), core.term())) return;
  const raft::Membership& before = seen.membership.membership;
  if (!before.voters.empty() && majority_chose(before, node.id(), core.term())) return;
  fail_(
      fmt::format("node {} leads in term {}, for which no majority voted", node.id(), core.term()));
}

bool Safety::majority_chose(const raft::Membership& membership, raft::NodeId leader,
                            raft::Term term) const {
  return majority(membership, [&](raft::NodeId id) {
    if (id == leader) return true;
    // Votes of an earlier node with this id count, too: they may have been on their way.
    const auto end = votes_.upper_bound({term, who(id)});
    return std::any_of(votes_.lower_bound({term, {id, 0}}), end,
                       [leader](const auto& vote) { return vote.second == leader; });
  });
}

// While a leader has a valid lease by its own clock, no other node may lead in a later term.
void Safety::check_lease(const SimNode& node) {
  if (!node.up() || !core_of(node).lease_valid()) return;
  for (const auto& other : nodes_) {
    if (other->up() && core_of(*other).is_leader() &&
        core_of(*other).term() > core_of(node).term()) {
      fail_(fmt::format("node {} has a lease of term {}, but node {} leads in term {}", node.id(),
                        core_of(node).term(), other->id(), core_of(*other).term()));
    }
  }
}

// --- the log -----------------------------------------------------------------------------------

void Safety::written(const SimNode& node, const raft::DiskWrite& persist) {
  if (persist.entries.empty()) return;
  raft::Term previous = node.log_store().staged_log().term_at(persist.entries.front().index - 1);
  for (const raft::Entry& entry : persist.entries) {
    check_change(node, entry);
    note_membership(entry);
    const std::string_view payload = entry.payload ? std::string_view(*entry.payload) : "";
    const Written now{previous, std::hash<std::string_view>()(payload), entry};
    const auto [it, fresh] = written_.emplace(std::pair(entry.index, entry.term), now);
    const Written& first = it->second;
    if (first.previous_term != now.previous_term) {
      fail_(
          fmt::format("node {} has entry {} of term {} behind one of term {}, another node has it "
                      "behind one of term {}",
                      node.id(), entry.index, entry.term, now.previous_term, first.previous_term));
    } else if (first.content != now.content || first.entry.time_us != entry.time_us) {
      fail_(fmt::format("two nodes have different entries {} of term {}", entry.index, entry.term));
    }
    previous = entry.term;
  }
}

void Safety::note_membership(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kMembership) return;
  auto membership = raft::decode_membership(entry.payload ? *entry.payload : std::string());
  if (!membership) return fail_("a membership can't be read: " + membership.error().text);
  memberships_.emplace(std::pair(entry.index, entry.term), std::move(*membership));
}

// A leader may change the membership only after it has committed an entry of its own term: before,
// it does not know which membership is in force. Voters are added and removed only by way of a
// joint phase (thesis 4.1 and 4.3).
void Safety::check_change(const SimNode& node, const raft::Entry& entry) {
  const raft::Node& core = core_of(node);
  if (entry.kind != raft::EntryKind::kMembership) return;
  if (!core.is_leader() || entry.term != core.term()) return;
  const storage::LogState& log = node.log_store().staged_log();
  const raft::Index commit = core.commit_index();
  if (commit + 1 < log.extent().first_index || log.term_at(commit) != core.term()) {
    fail_(fmt::format("leader {} changes the members at {} before anything of term {} is committed",
                      node.id(), entry.index, core.term()));
  }
  const auto next = raft::decode_membership(entry.payload ? *entry.payload : std::string());
  const raft::Membership& before = seen_[node.id()].membership.membership;
  if (!next || before.voters.empty() || next->joint() || next->voters == before.voters) return;
  fail_(fmt::format("leader {} changes the voters at {} without a joint phase", node.id(),
                    entry.index));
}

void Safety::check_commits(SimNode& node, Seen& seen) {
  const raft::Node& core = core_of(node);
  const raft::Index before = std::exchange(seen.commit, core.commit_index());
  if (seen.commit < before) {
    return fail_(fmt::format("the commit index of node {} went back from {} to {}", node.id(),
                             before, seen.commit));
  }
  const storage::LogState& log = node.log_store().staged_log();
  raft::Index newest = 0;
  for (raft::Index index = std::max(before + 1, log.extent().first_index); index <= seen.commit;
       ++index) {
    const auto [it, fresh] = committed_.emplace(index, Committed{log.term_at(index), core.term()});
    if (it->second.term != log.term_at(index)) {
      return fail_(
          fmt::format("node {} commits entry {} of term {}, but that of term {} was "
                      "committed before",
                      node.id(), index, log.term_at(index), it->second.term));
    }
    if (fresh) newest = index;
  }
  if (newest != 0) check_on_majority(node, seen, newest);
  check_evictions();
}

// The committed log evicts no key that the lists protect at that point. The lists are matched by
// the C library, so that the check shares no code with the server.
void Safety::check_evictions() {
  const auto matches = [](const std::string& list, const std::string& name) {
    return std::ranges::any_of(split_words(list, " "), [&name](std::string_view item) {
      return ::fnmatch(std::string(item).c_str(), name.c_str(), 0) == 0;
    });
  };
  const auto check = [&](const server::CommandSpec& spec, server::Args args, uint32_t database) {
    if (spec.operation == server::StateOperation::kChangeSettings) {
      for (size_t i = 1; i + 1 < args.size(); i += 2)
        settings_[std::string(args[i])] = args[i + 1] == server::kUnsetList ? "" : args[i + 1];
    }
    if (&spec != server::CommandTable::instance().find(server::kEvictCommand)) return;
    const std::string name = fmt::format("{}/{}", database, args[2]);
    const std::string& only = settings_["maxmemory-evict-only"];
    evictions_under_lists_ += only.empty() ? 0 : 1;
    if ((!only.empty() && !matches(only, name)) || matches(settings_["maxmemory-no-evict"], name))
      fail_(fmt::format("entry {} evicts the protected key {}", evictions_checked_until_, name));
  };
  for (auto next = committed_.upper_bound(evictions_checked_until_); next != committed_.end();
       ++next) {
    evictions_checked_until_ = next->first;
    const raft::Entry& entry = committed_entry(next->first);
    if (entry.kind == raft::EntryKind::kCommands && entry.payload)
      server::for_each_command(*entry.payload, check);
  }
}

void Safety::check_on_majority(const SimNode& node, const Seen& seen, raft::Index index) {
  const raft::Node& core = core_of(node);
  const raft::Term term = committed_.at(index).term;
  if (!core.is_leader() && !seen.leads) {
    return fail_(fmt::format("node {} commits entry {} of term {}, which no leader has committed",
                             node.id(), index, term));
  }
  // Raft paper 5.4.2: an entry of an earlier term may still be replaced, even if a majority holds
  // it.
  if (core.is_leader() && term != core.term()) {
    return fail_(fmt::format("leader {} of term {} commits entry {} of term {} by counting alone",
                             node.id(), core.term(), index, term));
  }
  // The membership may have changed within the turn, before or after the commit.
  if (majority_holds(core.membership().membership, index, term)) return;
  if (!seen.membership.membership.voters.empty() &&
      majority_holds(seen.membership.membership, index, term)) {
    return;
  }
  fail_(fmt::format("leader {} commits entry {} of term {}, which no majority has synced",
                    node.id(), index, term));
}

bool Safety::majority_holds(const raft::Membership& membership, raft::Index index,
                            raft::Term term) const {
  return majority(membership, [&](raft::NodeId id) { return holds(id, index, term); });
}

// What a leader counts towards a majority must be true: the follower has the entries up to `match`,
// and has answered `round` in this term.
void Safety::check_progress(const SimNode& node) {
  const raft::Node& core = core_of(node);
  if (!core.is_leader()) return;
  const storage::LogState& log = node.log_store().staged_log();
  for (const raft::PeerStatus& peer : core.status().peers) {
    // What a replaced node had is unknown.
    if (!node.means(*nodes_[peer.id - 1])) continue;
    const auto answered = answered_.find({core.term(), who(peer.id)});
    if (peer.round > (answered == answered_.end() ? 0 : answered->second)) {
      fail_(
          fmt::format("leader {} of term {} believes that node {} answered round {}, which it "
                      "did not in that term",
                      node.id(), core.term(), peer.id, peer.round));
    }
    if (peer.match == 0 || peer.match + 1 < log.extent().first_index) continue;
    // A follower of a newer leader may have lost the entry since.
    if (nodes_[peer.id - 1]->log_store().hard_state().term > core.term()) continue;
    if (holds(peer.id, peer.match, log.term_at(peer.match))) continue;
    fail_(
        fmt::format("leader {} of term {} believes that node {} holds entry {}, which it does not",
                    node.id(), core.term(), peer.id, peer.match));
  }
}

// A follower that answers must be able to catch up. So the leader must not cut its log before the
// index that the follower has reached, by the log or by a snapshot.
void Safety::check_catch_up(const SimNode& node, Seen& seen) {
  const raft::Node& core = core_of(node);
  if (!core.is_leader()) return;
  const uint64_t long_silence_us =
      std::min(kLongSilenceUs, node.profile().options.snapshots.limits.patience_us);
  for (const raft::PeerStatus& peer : core.status().peers) {
    Followed& followed = seen.followers[peer.id];
    // After a transfer, `match` is out of date until the follower has answered the next Append.
    const raft::Index reached = std::max(peer.match, node.transferred(peer.id));
    const bool on_log = peer.match != 0 && reached + 1 >= core.first_index();
    const bool was_there =
        followed.on_log || (peer.match != 0 && node.transferred(peer.id) == peer.match);
    followed.given_up |= peer.silent_us >= long_silence_us || node.disk_full();
    if (was_there && !on_log && !followed.given_up && peer.match >= followed.match) {
      fail_(fmt::format("leader {} cuts its log before {}, while node {} has reached {}", node.id(),
                        core.first_index(), peer.id, reached));
    }
    followed.match = peer.match;
    followed.on_log = on_log;
    if (on_log) followed.given_up = false;
  }
}

// What a damaged disk once held is unknown, so it counts as held. There are never enough such disks
// to make a difference.
bool Safety::holds(raft::NodeId id, raft::Index index, raft::Term term) const {
  const SimNode& node = *nodes_[id - 1];
  if (!node.sound() || lost_(node)) return true;
  const storage::LogState& log = node.log_store().synced_log();
  if (index <= log.snapshot_index()) return true;
  return index <= log.extent().last_index && index + 1 >= log.extent().first_index &&
         log.term_at(index) == term;
}

// --- promises ----------------------------------------------------------------------------------

uint64_t Safety::sent(const raft::Message& message) {
  ++messages_;
  const SimNode& from = *nodes_[message.from - 1];
  const storage::MemoryLogStore& disk = from.log_store();
  if (const auto* reply = std::get_if<raft::VoteReply>(&message.body)) {
    if (reply->granted && !reply->pre) check_vote(message);
  } else if (const auto* request = std::get_if<raft::VoteRequest>(&message.body)) {
    const raft::HardState& state = disk.hard_state();
    if (!request->pre &&
        (state.term < message.term || (state.term == message.term && state.vote != message.from))) {
      fail_(fmt::format("node {} asks for votes in term {}, which its disk does not know yet",
                        message.from, message.term));
    }
  } else if (const auto* answer = std::get_if<raft::AppendReply>(&message.body)) {
    if (answer->accepted && disk.hard_state().term == message.term &&
        answer->match >
            std::max(disk.synced_log().extent().last_index, disk.synced_log().snapshot_index())) {
      fail_(fmt::format("node {} acknowledges entry {}, but has synced {}", message.from,
                        answer->match, disk.synced_log().extent().last_index));
    }
  } else if (const auto* beat = std::get_if<raft::HeartbeatReply>(&message.body)) {
    uint64_t& newest = answered_[{message.term, who(message.from)}];
    newest = std::max(newest, beat->round);
  } else if (const auto* read = std::get_if<raft::ReadRequest>(&message.body)) {
    read_requests_[{message.from, read->number}] = messages_;
  } else if (const auto* grant = std::get_if<raft::ReadReply>(&message.body)) {
    if (!grant->refused) check_read_index(message, *grant);
  } else if (std::holds_alternative<raft::TimeoutNow>(message.body)) {
    const SimNode& to = *nodes_[message.to - 1];
    // The leader of a later term may have truncated the entries that the target had acknowledged.
    if (to.sound() && !lost_(to) && to.log_store().hard_state().term <= message.term &&
        to.log_store().synced_log().extent().last_index < disk.staged_log().extent().last_index) {
      fail_(fmt::format("node {} hands leadership to node {}, which lacks a part of its log",
                        message.from, message.to));
    }
  }
  return messages_;
}

void Safety::delivered(const raft::Message& message, uint64_t serial) {
  const auto leader = leader_of_term_.find(message.term);
  if (leader == leader_of_term_.end() || leader->second != message.to) return;
  if (std::holds_alternative<raft::AppendReply>(message.body) ||
      std::holds_alternative<raft::HeartbeatReply>(message.body) ||
      std::holds_alternative<raft::ReadRequest>(message.body)) {
    uint64_t& newest = heard_[{message.term, message.from}];
    newest = std::max(newest, serial);
  }
}

// A stale read needs a rare partition, so this checks the leader's evidence instead: a quorum must
// have been in the leader's term when the follower asked, or later.
void Safety::check_read_index(const raft::Message& message, const raft::ReadReply& reply) {
  const SimNode& leader = *nodes_[message.from - 1];
  if (leader.profile().read_mode == server::ReadMode::kLease) return;  // see check_lease()
  const uint64_t asked = read_requests_.at({message.to, reply.number});
  const auto confirms = [&](raft::NodeId id) {
    return id == message.from || heard_[{message.term, id}] >= asked;
  };
  // The membership may have changed in this turn, after the read was confirmed.
  if (!majority(core_of(leader).membership().membership, confirms) &&
      !majority(seen_[message.from].membership.membership, confirms)) {
    fail_(fmt::format("leader {} of term {} grants a read of node {} that no quorum has confirmed",
                      message.from, message.term, message.to));
  }
}

void Safety::check_vote(const raft::Message& message) {
  const storage::MemoryLogStore& disk = nodes_[message.from - 1]->log_store();
  const raft::HardState& state = disk.hard_state();
  // What a voter once had in its log decides for whom it may vote, even if it has lost that part.
  const SimNode& candidate = *nodes_[message.to - 1];
  if (candidate.sound() && candidate.log_store().hard_state().term == message.term &&
      candidate.log_end() < disk.staged_log().extent().lost()) {
    fail_(fmt::format(
        "node {} votes for {} in term {}, which lacks a part of the log that it had "
        "itself up to {} and has lost",
        message.from, message.to, message.term, disk.staged_log().extent().repair_until));
  }
  if (state.term < message.term || (state.term == message.term && state.vote != message.to)) {
    fail_(fmt::format("node {} votes for {} in term {}, but its disk does not know it",
                      message.from, message.to, message.term));
  }
  last_vote_[who(message.from)] = {message.term, message.to};
  const auto [it, fresh] = votes_.emplace(std::pair(message.term, who(message.from)), message.to);
  if (it->second != message.to) {
    fail_(fmt::format("node {} votes for {} and for {} in term {}", message.from, it->second,
                      message.to, message.term));
  }
}

// --- states and queues -------------------------------------------------------------------------

// A digest takes long, so it is computed only if the state may have changed. An undo need not
// change an index: a stopped command leaves no batch, and an undone batch may be in no log.
void Safety::check_state(SimNode& node, Seen& seen) {
  const server::Replica& replica = node.replica();
  if (replica.executor().scripts().paused() || replica.dataset().awaits_snapshot()) return;
  const bool ahead = !replica.batches().empty();
  if (ahead && (replica.batches().unproposed_bytes() != 0 || !replica.is_leader())) return;
  const StateVersion now{.ahead = ahead,
                         .index = ahead ? replica.consensus().last_index() : node.applied_index(),
                         .batch = replica.batches().newest(),
                         .stopped_commands = node.counts().stopped_commands};
  if (now.index % node.profile().digest_stride != 0) return;
  if (now.index == 0 || now == std::exchange(seen.state, now)) return;
  ahead ? check_executed(node) : check_applied(node);
}

// A leader that has proposed all its writes has the state of its last entry. Whoever applies that
// entry must get the same state.
void Safety::check_executed(SimNode& node) {
  const server::Consensus& core = node.replica().consensus();
  const server::StateMachine& state = node.replica().state();
  // The entry of an upgrade changes the leader's state only at its commit.
  const bool may_upgrade = state.cluster_version() < node.replica().options().cluster_version_max;
  if (may_upgrade && !node.replica().executor().has_applied_barriers()) return;
  const data::Keyspace::Digest digest = digest_at(state, core.last_time_us());
  const auto [it, fresh] = executed_.emplace(std::pair(core.last_index(), core.term()), digest);
  if (it->second != digest) {
    fail_(fmt::format("leader {} has changed its state after entry {} without a write in the log",
                      node.id(), core.last_index()));
  }
}

// Two replicas that have applied the same entries must have the same data.
void Safety::check_applied(SimNode& node) {
  const server::StateMachine& state = node.replica().state();
  const raft::Index applied = state.applied_index();
  const Applied now{state.log_time_us(), digest_at(state, state.log_time_us())};
  const auto [it, fresh] = applied_.emplace(applied, now);
  if (it->second.time_us != now.time_us || it->second.digest != now.digest) {
    return fail_(fmt::format("node {} differs from the others at index {}", node.id(), applied));
  }
  const auto entry = committed_.find(applied);
  if (entry == committed_.end()) return;
  const auto executed = executed_.find({applied, entry->second.term});
  if (executed != executed_.end() && executed->second != now.digest) {
    fail_(fmt::format("node {} differs at index {} from the leader that executed that entry",
                      node.id(), applied));
  }
}

void Safety::check_queues(SimNode& node, const Seen& seen) {
  const server::Replica& replica = node.replica();
  const size_t queued = replica.batches().unproposed_bytes();
  // One command of a slot move may carry the whole cache of another shard.
  const size_t import_bytes = replica.options().shard != 0 ? replica.options().maxmemory : 0;
  if (queued > 2 * (replica.options().queue_bytes_max + kQueueSlackBytes + import_bytes)) {
    fail_(fmt::format("node {} has {} bytes in its queues", node.id(), queued));
  }
  const raft::Node& core = core_of(node);
  if (!core.is_leader() || replica.options().digest_interval_us != 0) return;
  // Before a digest check, an upgrade or a clock reset, a leader proposes all its batches at once.
  if (replica.executor().is_ready_leader() && !replica.executor().has_applied_barriers()) return;
  const raft::Index settled = std::max(core.commit_index(), seen.led_from);
  if (core.last_index() > settled &&
      core.last_index() - settled >
          replica.options().entries_inflight_max * server::WriteBatches::kSlowCommitInflightFactor +
              kOtherEntriesInFlight) {
    fail_(
        fmt::format("leader {} has {} entries in flight", node.id(), core.last_index() - settled));
  }
}

}  // namespace raftkv::sim
