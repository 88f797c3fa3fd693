#include "server/restore/survey.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "server/replica/format/digest_codec.h"
#include "server/replica/format/flush.h"
#include "server/replica/format/payload.h"
#include "server/restore/time_text.h"

namespace raftkv::server {
namespace {

using storage::SnapshotHeader;

Moment moment_of(raft::Index index, uint64_t log_time_us, int64_t epoch_us) {
  return {.index = index, .unix_us = static_cast<int64_t>(log_time_us) - epoch_us};
}

class Surveyor {
 public:
  Surveyor(const History& history, SurveyDepth depth) : history_(history), depth_(depth) {}

  Survey run() && {
    survey_.problems = history_.problems();
    const std::vector<SnapshotHeader> bases = usable_bases();
    for (size_t i = 0; i < bases.size(); ++i) {
      scan_from_snapshot(bases[i], i + 1 < bases.size() ? &bases[i + 1] : nullptr);
      if (depth_ == SurveyDepth::kEverything) history_.release();
    }
    std::erase_if(survey_.periods,
                  [](const RestorablePeriod& period) { return period.last.index == 0; });
    return std::move(survey_);
  }

 private:
  std::vector<SnapshotHeader> usable_bases() {
    std::vector<SnapshotHeader> bases;
    for (const storage::ArchivedSnapshot& base : history_.bases()) {
      print_progress("snapshots checked", bases.size(), history_.bases().size());
      if (auto header = header_of(base)) {
        bases.push_back(*std::move(header));
      } else {
        add_problem(header.error());
      }
    }
    return bases;
  }

  Result<SnapshotHeader> header_of(const storage::ArchivedSnapshot& base) {
    if (base.id.index == 0) return SnapshotHeader();
    return depth_ == SurveyDepth::kTimes ? history_.read_header(base) : history_.verify(base);
  }

  // A file that --keep has just removed is no problem: a later listing would not have it either.
  void add_problem(const Error& error) {
    if (error.code != ErrorCode::kCancelled) survey_.problems.push_back(error.text);
  }

  // Extends the survey from the snapshot `base` up to the snapshot `next` (null: none), or as far
  // as there are consecutive entries.
  void scan_from_snapshot(const SnapshotHeader& base, const SnapshotHeader* next) {
    const raft::Index index = base.meta.index;
    if (survey_.periods.empty() || period().last.index != index) {
      begin_period(index, base.meta.time_us, base.unix_epoch * 1000);
    }
    const raft::Index last =
        std::min(history_.last_contiguous_index(index), next ? next->meta.index : UINT64_MAX);
    const bool plain = next != nullptr && last == next->meta.index && has_begun() &&
                       next->unix_epoch == base.unix_epoch;
    if (plain && depth_ == SurveyDepth::kTimes) {
      period().last = moment_of(last, next->meta.time_us, period().epoch_us);
      return;
    }
    const auto walked = history_.walk(index, last, [this](const raft::Entry& entry) {
      on_entry(entry);
      return true;
    });
    if (!walked) add_problem(walked.error());
  }

  void on_entry(const raft::Entry& entry) {
    print_progress("entries read", entry.index, end_);
    const Moment moment = moment_of(entry.index, entry.time_us, period().epoch_us);
    if (!has_begun()) period().first = moment;
    if (const auto epoch_us = new_epoch_us(entry)) {
      period().last.unix_us = moment.unix_us;
      log_time_at_reset_us_ = static_cast<int64_t>(entry.time_us);
      return begin_period(entry.index, entry.time_us, *epoch_us);
    }
    period().last = moment;
    if (depth_ == SurveyDepth::kTimes || entry.kind != raft::EntryKind::kCommands || !entry.payload)
      return;
    for_each_command(*entry.payload, [&](const CommandSpec& spec, Args args, uint32_t database) {
      const CommandSpec* flush = find_flush_command(spec, args);
      if (flush == nullptr) return;
      const bool all = (flush->flags & kFlushesAllDatabases) != 0;
      add_flush({moment, all ? "FLUSHALL" : fmt::format("FLUSHDB of database {}", database)});
    });
  }

  void add_flush(ListedFlush flush) {
    std::vector<ListedFlush>& flushes = survey_.flushes;
    if (++survey_.flush_count > Survey::kFlushesMax) {
      flushes.erase(flushes.begin() + Survey::kFlushesMax / 2);
    }
    flushes.push_back(std::move(flush));
  }

  void begin_period(raft::Index index, uint64_t log_time_us, int64_t epoch_us) {
    const Moment moment = moment_of(index, log_time_us, epoch_us);
    survey_.periods.push_back({.first = moment, .last = moment, .epoch_us = epoch_us});
  }
  RestorablePeriod& period() { return survey_.periods.back(); }
  // True if the current period has a real start time. Only entries with commands are sure to have
  // their own time: a cluster's first entry may have none, and a clock reset has that of the write
  // before it.
  bool has_begun() { return period().first.unix_us + period().epoch_us != log_time_at_reset_us_; }

  const History& history_;
  const SurveyDepth depth_;
  const raft::Index end_ = history_.end();
  int64_t log_time_at_reset_us_ = 0;  // the log's time at the last reset
  Survey survey_;
};

Result<raft::Index> index_at_time_in_period(const History& history, const RestorablePeriod& period,
                                            int64_t unix_us) {
  const auto time_us = static_cast<uint64_t>(unix_us + period.epoch_us);
  raft::Index index = period.first.index;
  raft::Index last = period.last.index;
  for (const storage::ArchivedSnapshot& base : history.bases()) {
    if (base.id.index <= index || base.id.index > period.last.index) continue;
    const auto header = history.read_header(base);
    if (!header) continue;
    if (header->meta.time_us > time_us) {
      last = base.id.index;
      break;
    }
    index = base.id.index;
  }
  const auto walked = history.walk(index, last, [&](const raft::Entry& entry) {
    if (entry.time_us <= time_us) index = entry.index;
    return entry.time_us <= time_us;
  });
  if (!walked) return std::unexpected(walked.error());
  return index;
}

std::string time_not_covered_error(const History& history, const Survey& found, int64_t unix_us,
                                   uint32_t shard) {
  std::string text =
      fmt::format("{} has no restore point for {}", history.path(), time_text(unix_us));
  const auto& periods = found.periods;
  const auto before =
      std::find_if(periods.rbegin(), periods.rend(),
                   [&](const RestorablePeriod& period) { return period.last.unix_us < unix_us; });
  if (before != periods.rend()) {
    text += fmt::format(". The closest earlier restore point is {}; to restore it, use {}",
                        time_text(before->last.unix_us),
                        before_index_flags(shard, before->last.index + 1));
  } else if (!periods.empty()) {
    text += ". The earliest restorable time is " + time_text(periods.front().first.unix_us);
  }
  for (const std::string& problem : found.problems) text += ". " + problem;
  return text;
}

}  // namespace

std::optional<int64_t> new_epoch_us(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kInternal || !entry.payload) return std::nullopt;
  const InternalEntry what = decode_internal_entry(*entry.payload);
  const auto* reset = std::get_if<ClockReset>(&what);
  return reset != nullptr ? std::optional(reset->unix_epoch * 1000) : std::nullopt;
}

Survey survey(const History& history, SurveyDepth depth) {
  return Surveyor(history, depth).run();
}

std::vector<TimeRange> common_times(
    const std::map<uint32_t, std::vector<RestorablePeriod>>& shards) {
  if (shards.empty()) return {};
  std::vector<TimeRange> common = {{INT64_MIN, INT64_MAX}};
  for (const auto& [number, periods] : shards) {
    for (const TimeRange& range : std::exchange(common, {})) {
      for (const RestorablePeriod& period : periods) {
        const TimeRange both{std::max(range.first_us, period.first.unix_us),
                             std::min(range.last_us, period.last.unix_us)};
        if (both.first_us <= both.last_us) common.push_back(both);
      }
    }
  }
  std::ranges::sort(common, {}, &TimeRange::first_us);
  return common;
}

Result<raft::Index> last_index_at_time(const History& history, int64_t unix_us, uint32_t shard) {
  const Survey found = survey(history, SurveyDepth::kTimes);
  std::vector<raft::Index> indexes;
  for (const RestorablePeriod& period : found.periods) {
    if (unix_us < period.first.unix_us || unix_us > period.last.unix_us) continue;
    const auto index = RAFTKV_TRY(index_at_time_in_period(history, period, unix_us));
    indexes.push_back(index);
  }
  if (indexes.empty())
    return std::unexpected(time_not_covered_error(history, found, unix_us, shard));
  if (indexes.size() == 1) return indexes.front();
  return std::unexpected(fmt::format(
      "{} is ambiguous, because the cluster's clock was set back: use {} "
      "for the first occurrence of this time, or {} for the last",
      time_text(unix_us), before_index_flags(shard, indexes.front() + 1), indexes.back() + 1));
}

}  // namespace raftkv::server
