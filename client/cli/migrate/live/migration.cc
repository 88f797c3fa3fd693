#include "client/cli/migrate/live/migration.h"

#include <utility>

#include "client/cli/migrate/live/slices.h"

namespace raftkv::client {

OrError<> Migration::begin(const std::string& source, const std::optional<ImportStatus>& running) {
  source_ = source;
  if (running) token_ = running->token;
  if (auto taken = acquire_import_token(); !taken) return taken;
  // The earlier writer may have committed batches since `running` was read.
  const auto now = target_.running_import();
  if (now) progress_ = now->progress;
  return without_value(now);
}

OrError<> Migration::acquire_import_token() {
  const auto token = target_.begin(source_, token_);
  if (!token) return std::unexpected(token.error());
  token_ = *token;
  writer_ = std::make_unique<BatchWriter>(target_.clone(), token_);
  return {};
}

OrError<> Migration::begin_copy(bool by_scan, uint64_t keys_expected) {
  progress_.by_scan = by_scan;
  progress_.following = false;
  progress_.trouble.clear();
  progress_.positions.clear();
  progress_.keys_copied = 0;
  progress_.keys_expected = keys_expected;
  reporter_.progress(progress_.text(), /*at_once=*/true);
  if (auto committed = commit(); !committed) return committed;
  return acquire_import_token();
}

OrError<> Migration::end_copy() {
  progress_.following = true;
  if (auto committed = commit(); !committed) return committed;
  reporter_.result("copied " + std::to_string(progress_.keys_copied) +
                   " keys, and follows the source now. Next: raftkv-cli migrate cutover");
  return {};
}

void Migration::add_and_send(uint32_t database, Words command) {
  add(database, command);
  if (writer_->is_full()) send();
}

OrError<> Migration::repair(const BatchComparison& compared) {
  const Emit emit = [&](Words command) { add_and_send(compared.database, command); };
  for (const auto& [key, what, theirs] : compared.differences) {
    if (theirs.payload.empty()) {
      emit({{"DEL", key}});
    } else if (auto done = emit_payload(key, theirs.payload, theirs.expiry_ms, emit); !done) {
      return done;
    }
  }
  count_writes(compared.differences.size());
  if (!compared.differences.empty()) send();
  keep_alive();
  return writer_->status();
}

void Migration::send() {
  last_sent_at_ = Clock::now();
  if (const std::chrono::duration<double> span = last_sent_at_ - counted_since_;
      span.count() >= 1) {
    progress_.writes_per_s =
        static_cast<uint64_t>(static_cast<double>(std::exchange(writes_, 0)) / span.count());
    counted_since_ = last_sent_at_;
  }
  writer_->send(progress_);
  if (shows_progress_) reporter_.progress(progress_.text());
}

OrError<> Migration::commit() {
  send();
  return writer_->drain();
}

OrError<Interruption> Migration::interrupt(std::string reason) {
  progress_.trouble = reason;
  if (const auto committed = commit(); !committed) return std::unexpected(committed.error());
  return Interruption{.reason = std::move(reason),
                      .during_copy = !progress_.following && progress_.keys_expected != 0};
}

void Migration::keep_alive() {
  if (Clock::now() - last_sent_at_ >= std::chrono::seconds(1)) send();
}

}  // namespace raftkv::client
