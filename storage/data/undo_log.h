// The undo log: what is needed to roll back the changes that the leader has executed, but that are
// not committed yet. It also tells which of these changes a read has seen. There is one for all
// databases (docs/internals/memory.md, "The undo log and the memory ceiling").
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/prefetch.h"

namespace raftkv::data {

class UndoLog {
 public:
  // The number of records that were ever appended, minus those that were rolled back.
  using Position = uint64_t;

  UndoLog() = default;
  UndoLog(const UndoLog&) = delete;
  UndoLog& operator=(const UndoLog&) = delete;

  // Turns recording on or off (the default). While it is off and the log is not empty, the dataset
  // must not be changed. Snapshot scans may continue either way, but begin only while the log is
  // empty.
  void set_recording(bool on);
  bool recording() const { return recording_; }

  // Grows with each change of replicated state, even if a value is overwritten with an equal one.
  // An Edit counts when it ends.
  Position position() const { return position_; }
  // A position for roll_back() and commit(). Savepoints nest. No Edit may exist.
  // A key is saved as a whole at most once after each savepoint. So if there is only one savepoint
  // for a script, the values that it creates and replaces again are freed at once.
  Position savepoint() { return savepoint_ = position_; }
  // Undoes the changes after the savepoint, the newest first. Takes about as long as they did, and
  // frees what they have allocated. Never throws.
  void roll_back(Position savepoint);
  // Drops the records before the savepoint. Large values are freed later, in slices.
  void commit(Position savepoint);

  bool is_committed(Position position) const { return position <= committed_; }
  bool empty() const { return position_ == committed_; }
  // About how much memory the records keep alive.
  size_t bytes() const { return bytes_; }

  // Records how to undo a change of state other than keys. `bytes`: the memory that `undo` keeps
  // alive. Only while recording.
  void add(std::move_only_function<void()> undo, size_t bytes);

  // The position after the newest uncommitted change that was visible to the lookups since the last
  // call; 0 if there is none. It may be too high, but is never above position(). A lookup of an
  // absent key counts as well. What concerns all keys, like size() or scan(), depends on all
  // changes.
  Position take_dependency();
  void depend_on_all() {
    if (!empty()) dependency_ = position();
  }

  // --- for the dataset ---------------------------------------------------------------------------

  class Record {
   public:
    virtual ~Record() = default;
    // Reverts the change. Later changes have been reverted already.
    virtual void undo() = 0;
    // Hands large values to the lazy free queue.
    virtual void commit() {}
  };
  // True if a change that is about to be made needs a record.
  bool needs_record() const {
    RAFTKV_CHECK(recording_ || empty(), "undo recording is off while changes are uncommitted");
    return recording_;
  }
  void append(std::unique_ptr<Record> record, size_t bytes);
  // Note that the newest record changed the key with this hash, or all keys, so that later lookups
  // depend on that record.
  void key_changed(uint64_t hash) { changed_at_[hash % kKeySlots] = position(); }
  void all_keys_changed() { all_changed_at_ = position(); }
  // Says that the newest record restores its key, whatever happens to the key later.
  void key_saved(uint64_t hash);
  // Returns the record since the newest savepoint that restores the whole key, or null. The caller
  // must compare keys, because hashes share slots. If they match, a further change needs only
  // saved_key_changed().
  const Record* saved_key(uint64_t hash) const {
    return changed_at_[hash % kKeySlots] <= savepoint_ ? nullptr : find_saved_key(hash);
  }
  void saved_key_changed(uint64_t hash);
  void prefetch_key(uint64_t hash) const {
    if (!empty()) prefetch(&changed_at_[hash % kKeySlots]);
  }
  void depend_on_key(uint64_t hash) {
    if (empty()) return;
    dependency_ = std::max({dependency_, all_changed_at_, changed_at_[hash % kKeySlots]});
  }

 private:
  struct SizedRecord {
    std::unique_ptr<Record> record;  // null if an earlier record undoes this change, too
    size_t bytes = 0;
    Position saved_at = 0;  // the position after the record that restores the whole key, if any
  };
  const SizedRecord& before(Position position) const { return records_[position - committed_ - 1]; }
  const Record* find_saved_key(uint64_t hash) const;

  static constexpr size_t kKeySlots = 65'536;

  bool recording_ = false;
  std::deque<SizedRecord> records_;
  Position committed_ = 0;
  Position position_ = 0;
  Position savepoint_ = 0;  // the newest one
  size_t bytes_ = 0;
  // By the hash of a key: the position after its last change. Keys that share a slot, and numbers
  // that remain after a rollback, only make a dependency too high. So nothing needs cleaning.
  std::vector<Position> changed_at_;
  Position all_changed_at_ = 0;
  Position dependency_ = 0;
};

// Records how to undo a change of state other than keys, if `log` exists and is recording.
template <typename Undo>
void record_undo(UndoLog* log, size_t bytes, Undo undo) {
  if (log != nullptr && log->needs_record()) log->add(std::move(undo), bytes);
}

}  // namespace raftkv::data
