// The writing side of a live migration: owns the token of the cluster's import mode, and tracks the
// progress.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/error.h"
#include "client/admin/reporter.h"
#include "client/migrate/comparer.h"
#include "client/migrate/migration_machine.h"
#include "client/transfer/batch_writer.h"

namespace raftkv::client {

class LiveMigration {
 public:
  LiveMigration(Target& target, Reporter& reporter) : target_(target), reporter_(reporter) {}

  // Takes over the running import, or begins one. The new token fences off any earlier writer.
  Result<> begin(const std::string& source, const std::optional<ImportStatus>& running);
  // Call this before the cluster's keys stop being a complete copy. It changes the token, so that a
  // cutover that has seen the complete copy fails.
  Result<> begin_copy(bool by_scan, uint64_t keys_expected);
  // Makes a cutover refuse the copy, also one that is under way. The keys and positions stay.
  Result<> mark_incomplete();
  Result<> end_copy();

  // Returns the command's index in the batch.
  size_t add(uint32_t database, Words command) { return writer_->add(database, command); }
  // Like add(), and sends the batch if it is full.
  void add_and_send(uint32_t database, Words command);
  // These replace or delete a key, and send batches as they fill up. They skip a key that RaftKV
  // can't hold if the operator allows that, and otherwise fail with its name.
  Result<> write_key(const ImportedKey& key);
  Result<> write_dump(const DatabaseKey& key, const RedisSource::Dump& dump);
  // `why` completes "cannot copy key K: ...".
  Result<> skip_key(const DatabaseKey& key, std::string_view why);
  // From now on the stale and the skipped keys are not listed, and the cutover compares all keys.
  void require_comparison(std::string_view reason);
  // Copies the keys that differ.
  Result<> repair(const BatchComparison& compared);
  // Sends the batch with the current progress, and prints the progress.
  void send();
  // Like send(), and waits for the commit.
  Result<> commit();
  // Lets the writer go on after a failed batch. The token changes, so that no attempt of that batch
  // can arrive late. False if that fails, or if the stored positions are not those of progress().
  bool discard_failed_batch();
  // Commits what has arrived, and `reason` as the cause of the interruption.
  Result<MigrationEvent> interrupt(std::string reason);
  // Sends the batch if none has been sent for a second.
  void keep_alive();
  void hide_progress() { shows_progress_ = false; }
  // For Progress::writes_per_s.
  void count_writes(uint64_t writes) { writes_ += writes; }

  Progress& progress() { return progress_; }
  BatchWriter& writer() { return *writer_; }
  const TargetLimits& limits() const { return limits_; }
  bool has_skipped_a_key() const { return has_skipped_a_key_; }
  const std::string& token() const { return token_; }
  Target& target() { return target_; }
  Reporter& reporter() { return reporter_; }

 private:
  Result<> acquire_import_token();

  Target& target_;
  Reporter& reporter_;
  std::string source_;
  std::string token_;
  TargetLimits limits_;
  Progress progress_;
  std::unique_ptr<BatchWriter> writer_;
  Clock::time_point last_sent_at_;
  Clock::time_point counted_since_ = Clock::now();
  uint64_t writes_ = 0;
  bool has_skipped_a_key_ = false;
  bool shows_progress_ = true;
};

}  // namespace raftkv::client
