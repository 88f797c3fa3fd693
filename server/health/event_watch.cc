#include "server/health/event_watch.h"

#include <fmt/format.h>

#include <utility>

#include "base/plural.h"
#include "server/command/info/info.h"
#include "server/health/membership_text.h"
#include "server/health/rules.h"

namespace raftkv::server {

namespace {

// A shorter time without a leader is not worth mentioning.
constexpr uint64_t kLeaderlessReportMinUs = 100'000;

std::string why_leader_stepped_down(const raft::Status& status, raft::Term led_in) {
  if (status.term > led_in)
    return fmt::format("another node started an election in term {}", status.term);
  if (status.durable < status.last) return "its disk did not complete an fsync in time";
  return "a quorum did not respond in time";
}

}  // namespace

void EventWatch::on_message(const raft::Message& message) {
  if (std::holds_alternative<raft::TimeoutNow>(message.body)) transfer_term_ = message.term + 1;
  const auto* request = std::get_if<raft::VoteRequest>(&message.body);
  if (request != nullptr && !request->pre) transfer_term_ = request->transfer ? message.term : 0;
}

void EventWatch::on_leadership(const raft::Status& status, uint64_t now_us) {
  const raft::NodeId before = std::exchange(leader_, status.leader);
  const raft::Term led_in = std::exchange(term_, status.term);
  // No leader talks to a node that was removed, and that is no failure.
  if (!members_.empty() && status.leader == 0 && !member_with_id(members_, status.id)) return;
  if (before != 0 && status.term > led_in && status.term == transfer_term_) {
    report_(Severity::kNote, "leadership",
            fmt::format("n{}{} is transferring leadership, which triggered an election in term {}.",
                        before, before == status.id ? " (this node)" : "", status.term));
  } else if (before == status.id) {
    report_(Severity::kWarning, "leadership",
            fmt::format("This node is no longer the leader: {}.",
                        why_leader_stepped_down(status, led_in)));
  } else if (before != 0 && status.leader == 0) {
    report_(
        Severity::kWarning, "leadership",
        status.term > led_in
            ? fmt::format("A node started an election in term {}; the previous leader was n{}.",
                          status.term, before)
            : fmt::format("The leader, n{}, is not responding; an election will follow.", before));
  }
  if (status.leader == 0) {
    if (before != 0) leader_lost_at_us_ = now_us;
    return;
  }
  const std::string pause =
      before == 0 && leader_lost_at_us_ != 0 &&
              now_us - leader_lost_at_us_ >= kLeaderlessReportMinUs
          ? fmt::format(", after {:.1f} s without a leader",
                        static_cast<double>(now_us - leader_lost_at_us_) / 1e6)
          : "";
  report_(Severity::kGood, "leadership",
          fmt::format("n{}{} is the leader in term {}{}.", status.leader,
                      status.leader == status.id ? " (this node)" : "", status.term, pause));
}

void EventWatch::on_membership(const MembershipStatus& membership,
                               const std::vector<Member>& members, uint64_t now_us) {
  // A new node passes through old memberships while it catches up.
  if (membership.self == MembershipState::kWaiting) return;
  if (members_.empty()) {
    members_before_series_ = members_ = members;
    report_(Severity::kNote, "members", describe_membership(members));
    return;
  }
  if (membership.joint || !membership.committed) return;
  const bool catching_up = std::ranges::any_of(members_, [](const Member& member) {
    return member.role == MemberRole::kLearner && member.promote;
  });
  if (!catching_up && now_us > members_changed_us_ + kSeriesGapUs)
    members_before_series_ = members_;
  const bool replaced = is_replacement(members_before_series_, members);
  std::string text =
      describe_membership_change(replaced ? members_before_series_ : members_, members);
  members_ = members;
  members_changed_us_ = now_us;
  if (replaced) members_before_series_ = members;
  if (!text.empty()) report_(Severity::kNote, "members", std::move(text));
}

void EventWatch::report_slow_turn(uint64_t us, uint64_t now_us) {
  if (turn_reported_us_ != 0 && now_us < turn_reported_us_ + kRepeatIntervalUs) return;
  turn_reported_us_ = now_us;
  report_(Severity::kWarning, "slow",
          fmt::format("The event loop was blocked for {} ms, delaying all clients. Look for a slow "
                      "command (SLOWLOG) or an overloaded CPU.",
                      us / 1000));
}

void EventWatch::tick(const Persistence& persistence, uint64_t now_us) {
  report_snapshots(persistence.snapshot_status());
  report_slow_syncs(persistence.disk(), now_us);
  report_flushes(now_us);
}

void EventWatch::report_snapshots(const SnapshotStatus& now) {
  if (now.saves > snapshots_.saves) {
    report_(Severity::kNote, "snapshot",
            fmt::format("A snapshot was taken at index {}: {} in {:.1f} s.", now.index,
                        human_bytes(now.bytes), static_cast<double>(now.took_us) / 1e6));
  }
  if (now.failures > snapshots_.failures) {
    report_(Severity::kError, "snapshot", fmt::format("A snapshot failed: {}", now.error));
  }
  if (now.installs > snapshots_.installs) {
    report_(Severity::kNote, "snapshot",
            fmt::format("The leader's snapshot at index {} was installed.", now.index));
  }
  snapshots_ = now;
}

void EventWatch::report_slow_syncs(const DiskStats& disk, uint64_t now_us) {
  uint64_t slow = 0;
  for (size_t i = 0; i < disk.sync_histogram.size(); ++i) {
    // Bucket i begins at 100 us * 2^(i - 1).
    if (i > 0 && uint64_t{100} << (i - 1) >= kSlowSyncOrTurnUs) slow += disk.sync_histogram[i];
  }
  if (slow == slow_syncs_) slowest_sync_us_ = 0;
  // Waits for record_slowest_sync(): the histogram may count a slow sync one tick earlier.
  if (slowest_sync_us_ < kSlowSyncOrTurnUs) return;
  if (sync_reported_us_ != 0 && now_us < sync_reported_us_ + kRepeatIntervalUs) return;
  const uint64_t news = slow - std::exchange(slow_syncs_, slow);
  sync_reported_us_ = now_us;
  report_(Severity::kWarning, "slow",
          fmt::format("The slowest log fsync took {} ms ({} took over {} ms).",
                      std::exchange(slowest_sync_us_, 0) / 1000, plural(news, "fsync"),
                      kSlowSyncOrTurnUs / 1000));
}

void EventWatch::on_flush(std::string_view command, std::string_view client, raft::Index index,
                          uint64_t now_us) {
  if (flush_count_++ == 0) {
    first_flush_text_ = fmt::format("All keys{} were deleted by {}{}{} at log index {}",
                                    command == "FLUSHDB" ? " in one database" : "", command,
                                    client.empty() ? "" : " from client ", client, index);
  }
  report_flushes(now_us);
}

// Reports the first flush at once, then rate-limits: test suites of applications flush constantly.
void EventWatch::report_flushes(uint64_t now_us) {
  if (flush_count_ == 0 ||
      (flush_reported_us_ != 0 && now_us < flush_reported_us_ + kRepeatIntervalUs))
    return;
  flush_reported_us_ = now_us;
  report_(Severity::kWarning, "data",
          fmt::format(
              "{}{}.", first_flush_text_,
              flush_count_ == 1 ? "" : fmt::format(" (the first of {} flushes)", flush_count_)));
  flush_count_ = 0;
}

// Reports another member's new divergence here, because that member restarts and so loses its own
// event log. A divergence that is already in the member's first report is not new.
void EventWatch::on_members(const ClusterStatus& cluster) {
  for (const MemberStatus& member : cluster.members) {
    if (!member.report || member.id == cluster.self) continue;
    const uint64_t differed_s = member.report->differed_s;
    uint64_t& known = differed_s_.try_emplace(member.id, differed_s).first->second;
    if (std::exchange(known, differed_s) == differed_s || differed_s == 0) continue;
    report_(Severity::kError, "data",
            fmt::format("n{0}'s data diverged from the other nodes. n{0} is discarding its data "
                        "and resyncing from the leader. Earlier reads from n{0} may have returned "
                        "wrong results. See the event log on n{0} for details. Investigate the "
                        "cause: faulty memory, a faulty disk, or a bug in RaftKV.",
                        member.id));
  }
}

void EventWatch::on_shards(const ClusterStatus& cluster) {
  const ShardStatus& now = cluster.shard;
  const std::optional<ShardStatus> before = std::exchange(shard_, now);
  if (now.suspension.cause != Suspension::Cause::kUnknown &&
      (!before || before->suspension.cause != now.suspension.cause)) {
    report_(Severity::kError, "shards",
            fmt::format("Shard {} has suspended itself: {}.", now.number, now.suspension.text));
  }
  if (!before) return;
  // A shard that waits to join, or has never had another shard, has no slots to compare.
  if (before->record.number != 0) report_slots(before->record, now.record);
  if (before->phase != now.phase) {
    report_(now.phase == ShardPhase::kDetached ? Severity::kError : Severity::kNote, "shards",
            shard_phase_text(now));
  }
  // Without a leader this node hears no shard, whether or not that runs.
  if (cluster.leader == 0) return;
  for (const ShardLink& link : other_shards(cluster)) {
    if (link.is_silent()) {
      if (silent_shards_.insert(link.shard).second)
        report_(Severity::kWarning, "shards",
                fmt::format("Shard {} is not responding.", link.shard));
    } else if (link.heard && silent_shards_.erase(link.shard) != 0) {
      report_(Severity::kGood, "shards", fmt::format("Shard {} is responding again.", link.shard));
    }
  }
}

void EventWatch::report_slots(const ShardRecord& before, const ShardRecord& now) {
  const auto report = [&](const std::string& text) {
    report_(Severity::kNote, "shards", fmt::format("Shard {} {}.", before.number, text));
  };
  const SlotSet gained = now.owned() - before.owned();
  const SlotSet lost = before.owned() - now.owned();
  for (const auto& [other, info] : now.topology.shards) {
    if (const SlotSet slots = gained & before.topology.slots.slots_of(other); !slots.empty())
      report(fmt::format("took over {} from shard {}", slots_text(slots), other));
    if (const SlotSet slots = lost & now.topology.slots.slots_of(other); !slots.empty())
      report(fmt::format("handed off {} to shard {}", slots_text(slots), other));
  }
  if (before.import_epoch != now.import_epoch || before.importing != now.importing) {
    if (const SlotSet aborted = before.importing - gained; !aborted.empty())
      report("aborted the import of " + slots_text(aborted));
    if (!now.importing.empty()) report("started importing " + slots_text(now.importing));
  }
  if (before.cleaning != now.cleaning) {
    report(fmt::format("{} cleaning up keys in slots that it does not own",
                       now.cleaning ? "started" : "finished"));
  }
}

}  // namespace raftkv::server
