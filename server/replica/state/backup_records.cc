#include "server/replica/state/backup_records.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/wire.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kUsPerSecond = 1'000'000;

uint64_t backup_number(std::string_view argument) {
  return static_cast<uint64_t>(parse_integer(argument).value_or(0));
}

}  // namespace

void BackupRecords::run(StateOperation operation, DataContext& context, uint64_t now_us) {
  if (data::UndoLog& undo = context.databases.undo(); undo.needs_record()) {
    undo.add([this, before = *this] { *this = before; }, 0);
  }
  const Args args = context.args;
  const std::string location(args[2]);
  if (operation == StateOperation::kEndBackup) {
    return context.reply.integer(static_cast<int64_t>(records_.erase(location)));
  }
  if (first_unix_s_ == 0) {
    const int64_t unix_ms = context.to_unix(static_cast<data::TimeMs>(now_us / 1000));
    first_unix_s_ = std::max<int64_t>(unix_ms / 1000, 1);
  }
  Record& record = record_of(location);
  if (operation == StateOperation::kRecordVerification) {
    add_verification(record, args, now_us);
    return context.reply.bulk(record.failure);
  }
  record.reported_us = now_us;
  if (operation == StateOperation::kExpectBackup) {
    record.max_age_s = backup_number(args[3]);
    return context.reply.ok();
  }
  add_report(record, args, now_us);
  context.reply.integer(static_cast<int64_t>(record.failed_us));
}

BackupRecords::Record& BackupRecords::record_of(const std::string& location) {
  if (records_.size() >= kLocationsMax && !records_.contains(location)) {
    // A backup that is expected goes last, so that single backups can't end its warning.
    records_.erase(std::ranges::min_element(records_, {}, [](const auto& one) {
      return std::pair(one.second.max_age_s != 0, one.second.reported_us);
    }));
  }
  return records_[location];
}

// Without --keep nothing is ever removed. But a backup without any limit may be a temporary copy.
bool BackupRecords::Record::retains(const Period& period, uint64_t now_us) const {
  if (keep_s == 0) return max_age_s != 0;
  return (now_us - std::min(period.until_us, now_us)) / kUsPerSecond < keep_s;
}

void BackupRecords::add_report(Record& record, Args args, uint64_t now_us) {
  if (args[4].empty() || record.problem.empty()) record.problem_us = args[4].empty() ? 0 : now_us;
  record.problem = args[4];
  if (parse_integer(args[3]) >= 0) record.restorable_us = std::min(backup_number(args[3]), now_us);
  if (args.size() > 5) add_window(record, args.subspan(5), now_us);
}

// The cluster compares each window with the earlier ones, so it also notices a loss that happens
// while no archiver runs. The time for which none ran is a gap, but no loss.
void BackupRecords::add_window(Record& record, Args window, uint64_t now_us) {
  record.oldest_us = std::min(backup_number(window[0]), now_us);
  record.continuous_us = std::min(backup_number(window[1]), now_us);
  // A backup by hand does not end the retention period of the scheduled one.
  if (const uint64_t keep_s = backup_number(window[2])) record.keep_s = keep_s;
  Periods known;
  // A cluster that was recovered from a lost quorum begins a new archive beside the old one.
  if (const std::string archive = std::exchange(record.archive, window[3]); archive == window[3]) {
    std::ranges::merge(record.restorable, record.lost, std::back_inserter(known), {},
                       &Period::first, &Period::first);
  } else if (!archive.empty()) {
    record.verified_us = 0;
  }

  Periods present;
  for (size_t i = 4; i < window.size(); i += 2)
    present.push_back({backup_number(window[i]), backup_number(window[i + 1])});
  // An archiver knows only some times without downloading older files.
  const auto until = [&](uint64_t index) {
    if (index <= present.front().first) return record.oldest_us;
    const uint64_t bound_us =
        index <= present.back().first ? record.continuous_us : uint64_t{UINT64_MAX};
    const auto holder = std::ranges::lower_bound(known, index, {}, &Period::last);
    const uint64_t newest_us = index <= present.back().last ? record.restorable_us : now_us;
    return std::min({bound_us, holder == known.end() ? now_us : holder->until_us, newest_us});
  };
  for (Period& period : present) period.until_us = until(period.last);

  record.lost.clear();
  for (const Period& period : known) {
    const auto add_loss = [&](uint64_t first, uint64_t last) {
      const Period loss{first, last, std::min(period.until_us, until(last))};
      if (first <= last && record.retains(loss, now_us)) record.lost.push_back(loss);
    };
    uint64_t next = period.first;
    for (auto kept = std::ranges::lower_bound(present, next, {}, &Period::last);
         kept != present.end() && kept->first <= period.last; ++kept) {
      add_loss(next, kept->first - 1);
      next = kept->last + 1;
    }
    add_loss(next, period.last);
  }
  record.gaps = present.size() - 1;
  record.restorable = std::move(present);
  for (Periods* periods : {&record.restorable, &record.lost}) {
    if (periods->size() > kPeriodsMax)
      periods->erase(periods->begin(), periods->end() - kPeriodsMax);
  }
}

void BackupRecords::add_verification(Record& record, Args args, uint64_t now_us) {
  const uint64_t began_us = now_us - std::min(backup_number(args[3]), now_us / 1000) * 1000;
  const uint64_t restored_us = std::min(backup_number(args[4]), now_us);
  // Otherwise the archiver has reported meanwhile, and knows a newer state of the archive.
  const bool current = record.reported_us <= began_us;
  const uint64_t age_s = (began_us - std::min(restored_us, began_us)) / kUsPerSecond;
  record.failure = args[5];
  if (record.failure.empty() && current && restored_us < record.restorable_us) {
    record.failure = "the most recent writes are missing from the archive";
  } else if (record.failure.empty() && record.max_age_s != 0 && age_s > record.max_age_s) {
    record.failure =
        fmt::format("the latest restorable state was {} s old, exceeding the limit of {} s", age_s,
                    record.max_age_s);
  }
  if (current) record.restorable_us = restored_us;
  if (record.failure.empty()) {
    record.verified_us = now_us;
    record.failed_us = 0;
  } else if (record.failed_us == 0) {
    record.failed_us = now_us;
  }
}

BackupsStatus BackupRecords::status(uint64_t now_us, std::string_view shard_id) const {
  const auto age_s = [now_us](uint64_t time_us) -> std::optional<uint64_t> {
    if (time_us == 0) return std::nullopt;
    return (now_us - std::min(time_us, now_us)) / kUsPerSecond;
  };
  BackupsStatus status{.first_unix_s = first_unix_s_};
  for (const auto& [location, record] : records_) {
    BackupStatus& backup = status.all.emplace_back(
        BackupStatus{.location = location,
                     .max_age_s = record.max_age_s,
                     .problem = record.problem,
                     .failure = record.failure,
                     .problem_age_s = age_s(record.problem_us).value_or(0)});
    if (!record.archive.empty() && !record.archive.ends_with(shard_id)) continue;
    backup.age_s = age_s(record.restorable_us);
    backup.verified_age_s = age_s(record.verified_us);
    backup.gaps = record.gaps;
    if (backup.age_s) {
      backup.window_s = age_s(record.oldest_us);
      backup.continuous_s = age_s(record.continuous_us);
    }
    if (!record.lost.empty() && record.retains(record.lost.back(), now_us))
      backup.lost_age_s = age_s(record.lost.back().until_us);
  }
  return status;
}

std::string BackupRecords::encode() const {
  std::string bytes;
  if (first_unix_s_ == 0) return bytes;
  put_varint(bytes, static_cast<uint64_t>(first_unix_s_));
  for (const auto& [location, record] : records_) {
    for (const std::string* text : {&location, &record.archive, &record.problem, &record.failure}) {
      put_varint(bytes, text->size());
      bytes += *text;
    }
    for (const auto number : kNumbers) put_varint(bytes, record.*number);
    for (const Periods* periods : {&record.restorable, &record.lost}) {
      put_varint(bytes, periods->size());
      for (const Period& period : *periods) {
        for (const uint64_t number : {period.first, period.last, period.until_us})
          put_varint(bytes, number);
      }
    }
  }
  return bytes;
}

Result<BackupRecords> BackupRecords::decode(std::string_view bytes) {
  BackupRecords decoded;
  WireReader reader(bytes);
  decoded.first_unix_s_ = static_cast<int64_t>(reader.varint("the first time"));
  while (!reader.rest().empty()) {
    std::string location;
    Record record;
    for (std::string* text : {&location, &record.archive, &record.problem, &record.failure}) {
      *text = reader.take(reader.varint("a length"), "a text");
    }
    for (const auto number : kNumbers) record.*number = reader.varint("a number");
    for (Periods* periods : {&record.restorable, &record.lost}) {
      const uint64_t count = reader.varint("the number of periods");
      if (count > kPeriodsMax) return std::unexpected("too many periods");
      periods->resize(count);
      for (Period& period : *periods) {
        for (uint64_t* number : {&period.first, &period.last, &period.until_us})
          *number = reader.varint("a period");
      }
    }
    decoded.records_[location] = std::move(record);
  }
  if (reader.failed()) return std::unexpected(reader.error());
  if (decoded.records_.size() > kLocationsMax) return std::unexpected("too many locations");
  return decoded;
}

data::Keyspace::Digest BackupRecords::digest() const {
  const std::string bytes = encode();
  if (bytes.empty()) return {};
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.low64, hash.high64};
}

}  // namespace raftkv::server
