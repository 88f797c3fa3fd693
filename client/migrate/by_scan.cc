#include "client/migrate/by_scan.h"

#include <thread>

namespace raftkv::client {
namespace {

// Warns unless notify-keyspace-events has E and A. It does not set them: the setting belongs to the
// source's owner, and managed services do not let clients change it.
void check_notifications(RedisSource& server, Reporter& reporter) {
  const auto setting = server.call({"CONFIG", "GET", "notify-keyspace-events"});
  const std::string letters =
      setting && setting->elements.size() == 2 ? setting->elements[1].text : "";
  if (letters.contains('E') && letters.contains('A')) return;
  reporter.warn("make sure that notify-keyspace-events on " + server.options().address.to_string() +
                " includes the flags E and A; otherwise changes are not copied until the cutover");
}

}  // namespace

Result<MigrationEvent> ScanTasks::copy() {
  RAFTKV_TRY(migration_.begin_copy(true, migration_.target().expected_keys(shards_)));
  for (size_t i = 0; i < shards_.size(); ++i) {
    check_notifications(shards_[i].server, migration_.reporter());
    RAFTKV_TRY(changes_[i].start(shards_[i].server.options()));
  }
  RAFTKV_TRY(compare_all(shards_, migration_.target(), [this](const BatchComparison& compared) {
    migration_.progress().keys_copied += compared.count;
    return migration_.repair(compared);
  }));
  for (const Shard& shard : shards_)
    migration_.progress().positions[shard.name()].id = shard.server.info().text("run_id");
  RAFTKV_TRY(migration_.end_copy());
  return MigrationEvent();
}

Result<MigrationEvent> ScanTasks::follow() {
  Result<> copied;
  while (copied) copied = copy_changes();
  RAFTKV_TRY(repaired_);
  return migration_.interrupt(copied.error().text);
}

Result<> ScanTasks::copy_changes() {
  const Clock::time_point begun = Clock::now();
  bool any = false;
  for (size_t i = 0; i < shards_.size(); ++i) {
    const auto changed = RAFTKV_TRY(changes_[i].take_changed_keys());
    for (const auto& [database, keys] : changed) {
      any = true;
      RAFTKV_TRY(compare_keys(shards_[i].server, migration_.target(), database,
                              std::vector(keys.begin(), keys.end()),
                              [this](const BatchComparison& compared) {
                                return repaired_ = migration_.repair(compared);
                              }));
    }
  }
  ++migration_.progress().rounds;
  migration_.keep_alive();
  // Wait for the commit of these repairs, because the next round reads the keys from the cluster.
  Result<> status = any ? migration_.commit() : migration_.writer().status();
  migration_.progress().lag_ms =
      static_cast<uint64_t>((Clock::now() - begun) / std::chrono::milliseconds(1));
  std::this_thread::sleep_until(begun + std::chrono::milliseconds(10));
  return status;
}

}  // namespace raftkv::client
