#include "storage/log/log_state.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "raft/codec.h"

namespace raftkv::storage {
namespace {

using Terms = std::vector<raft::TermStart>;
using Snapshots = std::vector<raft::SnapshotMeta>;

constexpr size_t kSnapshotsMax = 2;

void check_order(const std::vector<raft::Entry>& entries) {
  for (size_t i = 1; i < entries.size(); ++i) {
    const raft::Entry& before = entries[i - 1];
    const raft::Entry& entry = entries[i];
    if (entry.index != before.index + 1) {
      die(fmt::format("entry {} was to be written behind entry {}", entry.index, before.index));
    }
    if (entry.term < before.term) {
      die(fmt::format("entry {} of term {} was to follow an entry of term {}", entry.index,
                      entry.term, before.term));
    }
  }
}

void clear_loss_if_repaired(LogExtent& extent) {
  if (extent.end() >= extent.lost()) extent.repair_until = extent.lost_term = 0;
}

}  // namespace

LogState::LogState() : LogState(LogExtent{}, {}, {}) {}

LogState::LogState(const LogExtent& extent, Terms terms, Snapshots snapshots)
    : extent_(extent),
      terms_(std::make_shared<const Terms>(std::move(terms))),
      snapshots_(std::make_shared<const Snapshots>(std::move(snapshots))) {}

void LogState::apply(const raft::DiskWrite& persist) {
  const bool replaces_log = persist.compaction && persist.compaction->replaces_log;
  if (replaces_log) compact(*persist.compaction);
  if (!persist.entries.empty()) append(persist.entries);
  if (persist.compaction && !replaces_log) compact(*persist.compaction);
  clear_loss_if_repaired(extent_);
}

void LogState::compact_ahead(raft::LogCompaction compaction) {
  if (includes(compaction)) return;
  const raft::SnapshotMeta& snapshot = compaction.snapshot;
  compaction.replaces_log =
      snapshot.index > extent_.last_index || term_at(snapshot.index) != snapshot.term;
  if (compaction.replaces_log) compaction.first_index = snapshot.index + 1;
  compact(compaction);
  clear_loss_if_repaired(extent_);
}

LogExtent extent_after_discard(const LogExtent& lost, const raft::SnapshotMeta& base) {
  const raft::LogEnd end = std::max(lost.end(), lost.lost());
  LogExtent extent = {.first_index = base.index + 1,
                      .base_term = base.term,
                      .last_index = base.index,
                      .last_term = base.term,
                      .repair_until = end.index,
                      .lost_term = end.term};
  clear_loss_if_repaired(extent);
  return extent;
}

raft::Term LogState::term_at(raft::Index index) const {
  if (index + 1 == extent_.first_index) return extent_.base_term;
  if (index < extent_.first_index || index > extent_.last_index) {
    die(fmt::format("the term of entry {} was asked for, the log has {} to {}", index,
                    extent_.first_index, extent_.last_index));
  }
  const auto behind = std::ranges::upper_bound(*terms_, index, {}, &raft::TermStart::first_index);
  return std::prev(behind)->term;
}

void LogState::compact(const raft::LogCompaction& compaction) {
  const raft::SnapshotMeta& snapshot = compaction.snapshot;
  if (snapshot.index == 0) die("the log can't be compacted without a snapshot");
  if (snapshot.index < snapshot_index()) {
    die(fmt::format("a snapshot at {} was to follow one at {}", snapshot.index, snapshot_index()));
  }
  if (compaction.first_index > snapshot.index + 1) {
    die(fmt::format("the log was to begin at {} behind a snapshot at {}", compaction.first_index,
                    snapshot.index));
  }
  if (compaction.replaces_log) {
    if (compaction.first_index != snapshot.index + 1) {
      die(fmt::format("a log that begins anew behind a snapshot at {} was to begin at {}",
                      snapshot.index, compaction.first_index));
    }
    extent_ = {.first_index = snapshot.index + 1,
               .base_term = snapshot.term,
               .last_index = snapshot.index,
               .last_term = snapshot.term,
               .repair_until = extent_.repair_until,
               .lost_term = extent_.lost_term};
    terms_ = std::make_shared<const Terms>();
  } else {
    if (snapshot.index + 1 < extent_.first_index || snapshot.index > extent_.last_index) {
      die(fmt::format("a snapshot at {} was to stand for a part of the log, which has {} to {}",
                      snapshot.index, extent_.first_index, extent_.last_index));
    }
    if (term_at(snapshot.index) != snapshot.term) {
      die(fmt::format("a snapshot at {} has term {}, but the entry has term {}", snapshot.index,
                      snapshot.term, term_at(snapshot.index)));
    }
    // The log's first index never moves back: a lower `first_index` drops nothing.
    if (compaction.first_index > extent_.first_index) drop_before(compaction.first_index);
  }
  record(snapshot);
}

void LogState::drop_before(raft::Index first_index) {
  extent_.base_term = term_at(first_index - 1);
  extent_.first_index = first_index;
  Terms left;
  if (!extent_.empty()) {
    left.push_back({.term = term_at(first_index), .first_index = first_index});
    std::ranges::copy_if(*terms_, std::back_inserter(left), [first_index](const auto& start) {
      return start.first_index > first_index;
    });
  }
  terms_ = std::make_shared<const Terms>(std::move(left));
}

void LogState::record(const raft::SnapshotMeta& snapshot) {
  Snapshots recorded = *snapshots_;
  if (recorded.empty() || recorded.front().index != snapshot.index) {
    recorded.insert(recorded.begin(), snapshot);
  } else {
    recorded.front() = snapshot;
  }
  if (recorded.size() > kSnapshotsMax) recorded.resize(kSnapshotsMax);
  snapshots_ = std::make_shared<const Snapshots>(std::move(recorded));
}

void LogState::append(const std::vector<raft::Entry>& entries) {
  const raft::Entry& front = entries.front();
  if (front.index == 0) die("an entry with index 0 was given to the log");
  if (front.index > extent_.last_index + 1) {
    die(fmt::format("a gap in the log was to be written: it ends at {} and the next entry is {}",
                    extent_.last_index, front.index));
  }
  if (front.index < extent_.first_index) {
    die(fmt::format("entry {} was to be written into a log that begins at {}", front.index,
                    extent_.first_index));
  }
  const raft::Term term_before = term_at(front.index - 1);
  if (front.term < term_before) {
    die(fmt::format("entry {} of term {} was to follow an entry of term {}", front.index,
                    front.term, term_before));
  }
  check_order(entries);

  const raft::Entry& back = entries.back();
  const bool same_term =
      front.index == extent_.last_index + 1 && !extent_.empty() && back.term == extent_.last_term;
  if (!same_term) record_terms(entries);
  extent_.last_index = back.index;
  extent_.last_term = back.term;
}

void LogState::record_terms(const std::vector<raft::Entry>& entries) {
  Terms terms = *terms_;
  while (!terms.empty() && terms.back().first_index >= entries.front().index) terms.pop_back();
  for (const raft::Entry& entry : entries) {
    if (!terms.empty() && terms.back().term == entry.term) continue;
    terms.push_back({.term = entry.term, .first_index = entry.index});
  }
  terms_ = std::make_shared<const Terms>(std::move(terms));
}

bool needs_sync(const raft::DiskWrite& persist, const raft::HardState& stored) {
  if (!persist.entries.empty() || persist.compaction || persist.is_probe) return true;
  if (!persist.hard_state) return false;
  return persist.hard_state->term != stored.term || persist.hard_state->vote != stored.vote;
}

LogRecovery::LogRecovery(const LogExtent& extent) {
  recovered_.first_index = extent.first_index;
  recovered_.base_term = extent.base_term;
  recovered_.last_index = extent.first_index - 1;
}

Result<> LogRecovery::add(const raft::Entry& entry) {
  if (entry.index != recovered_.last_index + 1) {
    return make_error(ErrorCode::kCorruption,
                      recovered_.last_index + 2 == entry.index
                          ? fmt::format("log entry {} is missing", recovered_.last_index + 1)
                          : fmt::format("log entries {} to {} are missing",
                                        recovered_.last_index + 1, entry.index - 1));
  }
  if (entry.term < last_term()) {
    return make_error(ErrorCode::kCorruption,
                      fmt::format("log entry {} has term {}, but the previous entry has term {}",
                                  entry.index, entry.term, last_term()));
  }
  if (entry.kind == raft::EntryKind::kMembership) {
    auto membership = raft::decode_membership(entry.payload ? *entry.payload : std::string_view());
    if (!membership) {
      return make_error(ErrorCode::kUnsupportedFormat,
                        fmt::format("invalid membership in log entry {}: {}", entry.index,
                                    membership.error().text));
    }
    recovered_.memberships.push_back({.index = entry.index, .membership = *std::move(membership)});
  }
  if (recovered_.term_starts.empty() || entry.term != last_term()) {
    recovered_.term_starts.push_back({.term = entry.term, .first_index = entry.index});
  }
  recovered_.last_index = entry.index;
  recovered_.last_time_us = entry.time_us;
  return {};
}

raft::RecoveredState LogRecovery::finish(const raft::HardState& hard_state,
                                         const LogState& state) && {
  recovered_.hard_state = hard_state;
  if (!state.snapshots().empty()) recovered_.snapshot = state.snapshots().front();
  if (recovered_.term_starts.empty()) recovered_.last_time_us = recovered_.snapshot.time_us;
  recovered_.repair_until = state.extent().repair_until;
  recovered_.lost_term = state.extent().lost_term;
  return std::move(recovered_);
}

}  // namespace raftkv::storage
