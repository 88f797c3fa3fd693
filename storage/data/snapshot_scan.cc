#include "storage/data/snapshot_scan.h"

#include <utility>

#include "base/check.h"

namespace raftkv::data {

void SnapshotScan::begin(Table& table, std::function<void(const Entry&)> on_entry) {
  RAFTKV_CHECK(idle(), "a scan began before the previous scan was cleaned up");
  static_assert(Entry::kMarkBits > static_cast<unsigned>(ScanKind::kDigest));
  table_ = &table;
  position_ = 0;
  cleaning_ = false;
  on_entry_ = std::move(on_entry);
}

bool SnapshotScan::advance(size_t entries) {
  RAFTKV_CHECK(!idle(), "a finished scan was advanced");
  size_t passed = 0;
  do {
    ++passed;
    position_ = table_->walk(position_, [&](Entry& entry) {
      ++passed;
      if ((entry.marks() & mark_) != 0) {
        entry.set_marks(entry.marks() & ~mark_);
      } else if (!cleaning_) {
        on_entry_(entry);
      }
    });
  } while (position_ != 0 && passed < entries);
  if (position_ == 0) forget_table();
  return !idle();
}

void SnapshotScan::abandon() {
  cleaning_ = true;
  on_entry_ = nullptr;
}

void SnapshotScan::forget_table() {
  table_ = nullptr;
  on_entry_ = nullptr;
}

void SnapshotScan::before_change(Entry& entry, uint64_t hash) {
  if (!has_yet_to_visit(entry, hash)) return;
  on_entry_(entry);
  entry.set_marks(entry.marks() | mark_);
}

void SnapshotScan::created(Entry& entry, uint64_t hash) {
  if (!passed(hash)) entry.set_marks(entry.marks() | mark_);
}

}  // namespace raftkv::data
