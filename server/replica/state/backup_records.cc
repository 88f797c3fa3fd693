#include "server/replica/state/backup_records.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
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

// The cluster compares each report with the one before, so it also notices a loss that happens
// while no archiver runs.
void BackupRecords::add_report(Record& record, Args args, uint64_t now_us) {
  const auto time_at = [&](size_t i) { return std::min(backup_number(args[i]), now_us); };
  // A cluster that was recovered from a lost quorum begins a new archive beside the old one.
  if (args.size() > 5 && std::exchange(record.archive, args[9]) != args[9])
    record.oldest_us = record.lost_us = 0;
  const Record before = record;
  record.problem = args[4];
  if (record.problem.empty() || before.problem.empty())
    record.problem_us = record.problem.empty() ? 0 : now_us;
  if (parse_integer(args[3]) >= 0) record.restorable_us = time_at(3);
  uint64_t lost_us = record.restorable_us < before.restorable_us ? before.restorable_us : 0;
  if (args.size() > 5) {
    record.oldest_us = time_at(5);
    record.continuous_us = time_at(6);
    record.gaps = backup_number(args[7]);
    // A backup by hand does not end the retention period of the scheduled one.
    if (const uint64_t keep_s = backup_number(args[8])) record.keep_s = keep_s;
    if (before.oldest_us != 0 && record.oldest_us > before.oldest_us)
      lost_us = std::max(lost_us, record.oldest_us);
    // A gap after the previous end is the time for which no archiver ran. It was never restorable.
    const bool has_new_gap =
        record.gaps > before.gaps || record.continuous_us > before.continuous_us;
    if (before.oldest_us != 0 && has_new_gap && record.continuous_us <= before.restorable_us)
      lost_us = std::max(lost_us, record.continuous_us);
  }
  if (lost_us != 0 && (now_us - lost_us) / kUsPerSecond < record.keep_s)
    record.lost_us = std::max(record.lost_us, lost_us);
  // The files are back, or the archiver has copied the entries again.
  if (args.size() > 5 && record.continuous_us < record.lost_us &&
      record.lost_us <= record.restorable_us)
    record.lost_us = 0;
}

void BackupRecords::add_verification(Record& record, Args args, uint64_t now_us) {
  const uint64_t began_us = now_us - std::min(backup_number(args[3]), now_us / 1000) * 1000;
  const uint64_t restored_us = std::min(backup_number(args[4]), now_us);
  // Otherwise the archiver has reported meanwhile, and knows a newer state of the archive.
  const bool current = record.reported_us <= began_us;
  const uint64_t age_s = (began_us - std::min(restored_us, began_us)) / kUsPerSecond;
  record.failure = args[5];
  if (record.failure.empty() && current && restored_us < record.restorable_us) {
    record.failure = "the archive has lost its newest writes";
  } else if (record.failure.empty() && record.max_age_s != 0 && age_s > record.max_age_s) {
    record.failure = fmt::format("its newest state was {} s old, and only {} s are allowed", age_s,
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

BackupsStatus BackupRecords::status(uint64_t now_us) const {
  const auto age_s = [now_us](uint64_t time_us) -> std::optional<uint64_t> {
    if (time_us == 0) return std::nullopt;
    return (now_us - std::min(time_us, now_us)) / kUsPerSecond;
  };
  BackupsStatus status{.first_unix_s = first_unix_s_};
  for (const auto& [location, record] : records_) {
    const auto lost_age_s = age_s(record.lost_us);
    const bool restores = record.restorable_us != 0;
    status.all.push_back({.location = location,
                          .max_age_s = record.max_age_s,
                          .age_s = age_s(record.restorable_us),
                          .verified_age_s = age_s(record.verified_us),
                          .problem = record.problem,
                          .failure = record.failure,
                          .problem_age_s = age_s(record.problem_us).value_or(0),
                          .window_s = restores ? age_s(record.oldest_us) : std::nullopt,
                          .continuous_s = restores ? age_s(record.continuous_us) : std::nullopt,
                          .gaps = record.gaps,
                          .lost_age_s = lost_age_s < record.keep_s ? lost_age_s : std::nullopt});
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
  }
  return bytes;
}

std::optional<BackupRecords> BackupRecords::decode(std::string_view bytes) {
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
    decoded.records_[location] = std::move(record);
  }
  if (reader.failed() || decoded.records_.size() > kLocationsMax) return std::nullopt;
  return decoded;
}

data::Keyspace::Digest BackupRecords::digest() const {
  const std::string bytes = encode();
  if (bytes.empty()) return {};
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.low64, hash.high64};
}

}  // namespace raftkv::server
