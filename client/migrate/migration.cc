#include "client/migrate/migration.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/plural.h"
#include "client/transfer/skipped_data.h"
#include "storage/data/container.h"
#include "storage/data/type/stream.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::client {
namespace {

// Of Progress::listed_key_bytes(). The cluster takes a progress of up to 1 MiB.
constexpr size_t kListedKeyBytesMax = size_t{256} << 10;
// What a batch may have besides its last command: the progress, and the commands before.
constexpr size_t kBatchOverheadBytes = size_t{1} << 20;

bool has_consumer_groups(const ImportedKey& key) {
  return key.container != nullptr && key.container->type() == data::Type::kStream &&
         data::view_of<data::Stream>(*key.container).groups().size() != 0;
}

}  // namespace

Result<> LiveMigration::begin(const std::string& source,
                              const std::optional<ImportStatus>& running) {
  const auto limits = RAFTKV_TRY(target_.limits());
  limits_ = limits;
  source_ = source;
  if (running) token_ = running->token;
  RAFTKV_TRY(acquire_import_token());
  // The earlier writer may have committed batches since `running` was read.
  const auto now = target_.running_import();
  if (now) progress_ = now->progress;
  return without_value(now);
}

Result<> LiveMigration::acquire_import_token() {
  const auto token = RAFTKV_TRY(target_.begin(source_, token_));
  token_ = token;
  writer_ = target_.make_writer(token_);
  return {};
}

Result<> LiveMigration::begin_copy(bool by_scan, uint64_t keys_expected) {
  progress_.by_scan = by_scan;
  progress_.following = false;
  progress_.trouble.clear();
  progress_.needs_comparison = by_scan;
  progress_.positions.clear();
  progress_.skipped.clear();
  progress_.keys_copied = 0;
  progress_.keys_expected = keys_expected;
  reporter_.progress(progress_.text(), /*important=*/true);
  return mark_incomplete();
}

Result<> LiveMigration::mark_incomplete() {
  progress_.following = false;
  RAFTKV_TRY(commit());
  RAFTKV_TRY(acquire_import_token());
  send();  // starts the heartbeat, while the source prepares its RDB file
  return {};
}

Result<> LiveMigration::end_copy() {
  progress_.following = true;
  RAFTKV_TRY(commit());
  reporter_.result("copied " + plural(progress_.keys_copied, "key") +
                   "; now following the source. Next: raftkv-cli migrate cutover");
  return {};
}

void LiveMigration::add_and_send(uint32_t database, Words command) {
  add(database, command);
  if (writer_->is_full()) send();
}

Result<> LiveMigration::write_key(const ImportedKey& key) {
  const auto skip = [&](std::string_view why) {
    return skip_key({std::string(key.name), key.database}, why);
  };
  if (progress_.skip.names_key(key.name)) return skip("");
  if (key.database >= limits_.databases) {
    return skip("the database number is out of range (increase --databases on the nodes)");
  }
  bool fits = true;
  const Emit emit = [&](Words command) {
    size_t bytes = 0;
    for (const std::string_view word : command) bytes += word.size();
    fits &= bytes <= 2 * kSliceBytes || bytes + kBatchOverheadBytes <= limits_.entry_bytes;
    if (fits) add_and_send(key.database, command);
  };
  if (!emit_whole_key(key, /*replace=*/true, kSliceBytes, emit)) emit_key_in_slices(key, emit);
  if (!fits)
    return skip("one of its elements is too large (increase --max_entry_bytes on the nodes)");
  if (has_consumer_groups(key)) ++progress_.group_changes;
  return {};
}

Result<> LiveMigration::write_dump(const DatabaseKey& key, const RedisSource::Dump& dump) {
  if (dump.payload.empty()) {
    if (key.database < limits_.databases) add_and_send(key.database, {{"DEL", key.name}});
    progress_.skipped.erase(key);
    return {};
  }
  const auto value = storage::restore_value(dump.payload);
  if (!value) {
    const bool known = value.error().kind == storage::PayloadError::Kind::kUnsupported;
    const std::string why = known ? "RaftKV cannot store keys " : "could not decode its value: ";
    return skip_key(key, why + value.error().text);
  }
  progress_.skipped.erase(key);
  return write_key({.database = key.database,
                    .name = key.name,
                    .expiry_ms = dump.expiry_ms,
                    .string = value->string(),
                    .container = value->type() == data::Type::kString ? nullptr : &*value});
}

Result<> LiveMigration::skip_key(const DatabaseKey& key, std::string_view why) {
  const std::string name = key_in_database(key.name, key.database);
  if (!progress_.skip.unsupported && !progress_.skip.names_key(key.name)) {
    return std::unexpected(
        fmt::format("cannot copy key {}: {}.\n"
                    "Delete the key on the source, or rerun the migration with --skip_key='{}'. To "
                    "skip all such keys, use --skip_unsupported.",
                    name, why, escape_name(key.name)));
  }
  has_skipped_a_key_ = true;
  if (!progress_.needs_comparison) progress_.skipped.insert(key);
  reporter_.warn(fmt::format("skipped key {}{}{}", name, why.empty() ? "" : ": ", why));
  if (key.database < limits_.databases) add_and_send(key.database, {{"DEL", key.name}});
  keep_alive();
  return {};
}

void LiveMigration::require_comparison(std::string_view reason) {
  if (progress_.needs_comparison) return;
  progress_.require_comparison();
  reporter_.warn(fmt::format(
      "{}. As a result, writes will be blocked while the cutover compares all keys", reason));
}

Result<> LiveMigration::repair(const BatchComparison& compared) {
  for (const Difference& one : compared.differences) {
    RAFTKV_TRY(write_dump({one.key, compared.database}, one.theirs));
  }
  count_writes(compared.differences.size());
  if (!compared.differences.empty()) send();
  keep_alive();
  return writer_->status();
}

void LiveMigration::send() {
  last_sent_at_ = Clock::now();
  if (const std::chrono::duration<double> span = last_sent_at_ - counted_since_;
      span.count() >= 1) {
    progress_.writes_per_s =
        static_cast<uint64_t>(static_cast<double>(std::exchange(writes_, 0)) / span.count());
    counted_since_ = last_sent_at_;
  }
  if (progress_.listed_key_bytes() > kListedKeyBytesMax) {
    require_comparison("too many keys are skipped or waiting to be recopied");
  }
  writer_->send(progress_.encode());
  if (shows_progress_) reporter_.progress(progress_.text());
}

Result<> LiveMigration::commit() {
  send();
  return writer_->drain();
}

bool LiveMigration::discard_failed_batch() {
  if (!acquire_import_token()) return false;
  const auto stored = target_.running_import();
  const auto offset = [](const auto& shard) { return shard.second.offset; };
  return stored &&
         std::ranges::equal(stored->progress.positions, progress_.positions, {}, offset, offset);
}

Result<MigrationEvent> LiveMigration::interrupt(std::string reason) {
  progress_.trouble = reason;
  RAFTKV_TRY(commit());
  return MigrationEvent{MigrationEvent::Kind::kInterrupted, std::move(reason)};
}

void LiveMigration::keep_alive() {
  if (Clock::now() - last_sent_at_ >= std::chrono::seconds(1)) send();
}

}  // namespace raftkv::client
