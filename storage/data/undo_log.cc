#include "storage/data/undo_log.h"

#include <utility>

#include "base/check.h"
#include "base/memory_ceiling.h"

namespace raftkv::data {
namespace {

// The estimated overhead of an undo record: the object, and its slot in the log.
constexpr size_t kUndoRecordBytes = 96;

class CallbackRecord final : public UndoLog::Record {
 public:
  explicit CallbackRecord(std::move_only_function<void()> undo) : undo_(std::move(undo)) {}
  void undo() override { undo_(); }

 private:
  std::move_only_function<void()> undo_;
};

}  // namespace

void UndoLog::set_recording(bool on) {
  recording_ = on;
  if (on && changed_at_.empty()) [[unlikely]] {
    const MemoryCeiling::UninterruptibleScope uninterruptible;
    changed_at_.resize(kKeySlots);
  }
}

void UndoLog::append(std::unique_ptr<Record> record, size_t bytes) {
  RAFTKV_CHECK(recording_, "a record was added while the undo log is not recording");
  records_.push_back({std::move(record), kUndoRecordBytes + bytes});
  bytes_ += kUndoRecordBytes + bytes;
  ++position_;
}

void UndoLog::add(std::move_only_function<void()> undo, size_t bytes) {
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  append(std::make_unique<CallbackRecord>(std::move(undo)), bytes);
}

void UndoLog::key_saved(uint64_t hash) {
  records_.back().saved_at = position_;
  key_changed(hash);
}

const UndoLog::Record* UndoLog::find_saved_key(uint64_t hash) const {
  const Position changed_at = changed_at_[hash % kKeySlots];
  if (changed_at > position_) return nullptr;  // that was rolled back
  const Position saved_at = before(changed_at).saved_at;
  // A record from before a flush restores the key in the old contents.
  return saved_at > std::max(savepoint_, all_changed_at_) ? before(saved_at).record.get() : nullptr;
}

void UndoLog::saved_key_changed(uint64_t hash) {
  const Position saved_at = before(changed_at_[hash % kKeySlots]).saved_at;
  records_.push_back({nullptr, sizeof(SizedRecord), saved_at});
  bytes_ += sizeof(SizedRecord);
  ++position_;
  key_changed(hash);
}

void UndoLog::roll_back(Position savepoint) {
  if (savepoint == position_) return;
  RAFTKV_CHECK(savepoint >= committed_, "a rollback would undo committed changes");
  RAFTKV_CHECK(savepoint <= savepoint_, "the savepoint is invalid, or was already rolled back");
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  for (; position_ > savepoint; --position_) {
    if (records_.back().record) records_.back().record->undo();
    bytes_ -= records_.back().bytes;
    records_.pop_back();
  }
  savepoint_ = savepoint;
  all_changed_at_ = std::min(all_changed_at_, savepoint);
}

void UndoLog::commit(Position savepoint) {
  RAFTKV_CHECK(savepoint <= position(), "the savepoint was rolled back");
  savepoint_ = std::max(savepoint_, savepoint);
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  for (; committed_ < savepoint; ++committed_) {
    if (records_.front().record) records_.front().record->commit();
    bytes_ -= records_.front().bytes;
    records_.pop_front();
  }
}

UndoLog::Position UndoLog::take_dependency() {
  const Position dependency = std::min(std::exchange(dependency_, 0), position());
  return dependency > committed_ ? dependency : 0;
}

}  // namespace raftkv::data
