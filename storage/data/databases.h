// The numbered databases of Redis, each with its own keyspace. Operations on the whole dataset
// (scans, expiry, memory, digests) are here.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/data/keyspace.h"
#include "storage/data/primitives/allocate.h"
#include "storage/data/undo_log.h"

namespace raftkv::data {

class Databases {
 public:
  // Database numbers are below this on every replica, whatever --databases says: a database that
  // the log names must exist everywhere.
  static constexpr uint32_t kMax = 1024;
  static constexpr uint32_t kDefaultCount = 16;

  explicit Databases(uint64_t hash_seed, uint32_t count = kDefaultCount);

  // The number of databases that clients may select.
  uint32_t count() const { return count_; }
  void set_count(uint32_t count);

  // `number` < kMax. A keyspace is created at its first use; until then it counts as empty. It
  // never moves, even if swap() gives it another number.
  Keyspace& at(uint32_t number) { return find_or_make(number); }
  const Keyspace& at(uint32_t number) const { return find_or_make(number); }
  // Calls visit(number, keyspace) for the keyspaces that were created so far, in order.
  template <typename Visit>
  void for_each(Visit visit) const {
    for (uint32_t number = 0; number < all_.size(); ++number) {
      if (all_[number] != nullptr) visit(number, std::as_const(*all_[number]));
    }
  }

  // The undo log for the keys of all databases and for swap(). This object may be moved only while
  // the undo log is empty.
  UndoLog& undo() { return *undo_; }
  const UndoLog& undo() const { return *undo_; }

  // Exchanges the contents of two databases. O(1). A scan continues over the keys it began with.
  void swap(uint32_t one, uint32_t other);
  void clear();
  // See Keyspace::replace_contents(). Also takes over the count, the epoch and the version.
  void replace_contents(Databases&& loaded);
  // See Keyspace::finish_load_slice().
  [[nodiscard]] bool finish_load_slice();

  // All times in the dataset are those of the log's clock, which never jumps. This is the time of
  // that clock at which Unix time is 0: add it to a time from outside, subtract it from a time that
  // goes out. It is 0 until an operator resets the clock.
  TimeMs unix_epoch() const { return unix_epoch_; }
  void set_unix_epoch(TimeMs epoch) { unix_epoch_ = epoch; }

  // The cluster version (cluster_version.h). Defaults to the newest that this release supports.
  uint32_t cluster_version() const { return cluster_version_; }
  void set_cluster_version(uint32_t version) { cluster_version_ = version; }

  uint64_t hash_seed() const { return hash_seed_; }
  void set_hash_seed(uint64_t hash_seed);  // all databases must be empty

  // --- totals over all databases; see Keyspace -------------------------------------------------
  size_t size() const;
  size_t size_with_expiry() const;
  size_t fields_with_expiry() const;
  size_t live_memory() const { return memory_->live(); }
  size_t memory_used() const { return memory_->used(); }
  TimeMs earliest_expiry() const;  // of keys and of fields

  // Deletes up to `limit` expired keys, database by database and earliest first. Returns how many.
  using OnExpired = std::function<void(uint32_t database, std::string_view key)>;
  size_t expire_due(TimeMs now, size_t limit, const OnExpired& on_expired = {},
                    const Keyspace::Spared& spared = {});
  using OnExpiredFields = std::function<void(uint32_t database, const Keyspace::ExpiredFields&)>;
  void expire_due_fields(TimeMs now, size_t limit, const OnExpiredFields& on_expired,
                         const Keyspace::Spared& spared = {});
  void resume_expiry();

  // --- snapshot scans and background work; see Keyspace ----------------------------------------
  // `on_entry` gets the number that the entry's database had when the scan began.
  using OnEntry = std::function<void(uint32_t database, const Entry&)>;
  void begin_scan(ScanKind kind, const OnEntry& on_entry);
  bool advance_scan(ScanKind kind, size_t entries);  // false also if none runs
  void abandon_scan(ScanKind kind);
  bool can_begin_scan(ScanKind kind) const;
  bool work_slice(size_t steps);
  bool defragment(Relocator& relocator);
  // Runs write(), and then frees as many bytes of garbage as that has allocated, in any database.
  // So deleted values never make the process grow, even if there is no time for work_slice(), as in
  // a replay or within a script.
  template <typename Write>
  void run_write(Write write) {
    const uint64_t before = bytes_allocated();
    write();
    garbage_owed_ += bytes_allocated() - before;
    if (garbage_owed_ >= kGarbageOwedMax) free_owed_garbage();
  }

  Keyspace::Digest digest(TimeMs now) const;

 private:
  Keyspace& find_or_make(uint32_t number) const {
    if (number < all_.size() && all_[number] != nullptr) [[likely]]
      return *all_[number];
    return make(number);
  }
  Keyspace& make(uint32_t number) const;
  void free_owed_garbage();

  // Garbage is freed only once writes have allocated this much, so that not every small write loops
  // over all databases.
  static constexpr size_t kGarbageOwedMax = size_t{16} << 10;

  size_t garbage_owed_ = 0;
  uint32_t defragmented_count_ = 0;  // databases that the present pass has finished
  uint64_t hash_seed_;
  uint32_t count_;
  uint32_t cluster_version_;
  TimeMs unix_epoch_ = 0;
  std::unique_ptr<Keyspace::MemoryTotal> memory_ = std::make_unique<Keyspace::MemoryTotal>();
  // By number; null: not created yet.
  mutable std::vector<std::unique_ptr<Keyspace>> all_;
  std::unique_ptr<UndoLog> undo_ = std::make_unique<UndoLog>();  // keyspaces point to it
};

}  // namespace raftkv::data
