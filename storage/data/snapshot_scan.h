// A snapshot scan: an incremental point-in-time iteration over a table, while writes continue. It
// keeps no old versions. For the dataset's thread only.
//
// The walk goes through the positions of the hashes in order (Table::walk). So the hash of a key
// alone tells whether the walk has passed the key, even if the table grows or shrinks. Before a key
// changes that the walk has not passed, the scan visits its old state and marks the entry. An entry
// that is created at a position not yet passed is marked, too. The walk skips marked entries and
// removes their marks.
//
// So no entry is marked while no scan runs, and a scan marks only entries that it has not passed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "storage/data/entry.h"
#include "storage/data/keyspace.h"
#include "storage/data/table.h"

namespace raftkv::data {

class SnapshotScan {
 public:
  explicit SnapshotScan(ScanKind kind) : mark_(1u << static_cast<unsigned>(kind)) {}
  SnapshotScan(const SnapshotScan&) = delete;
  SnapshotScan& operator=(const SnapshotScan&) = delete;

  bool idle() const { return table_ == nullptr; }
  bool is_running() const { return !idle() && !cleaning_; }
  bool is_clearing_marks() const { return !idle() && cleaning_; }
  // True if the scan must be notified of changes of this table.
  bool watches(const Table& table) const { return table_ == &table && !cleaning_; }
  // True if the table must not be freed yet.
  bool needs(const Table& table) const { return table_ == &table; }

  // Must be idle. `table` must exist as long as needs() is true for it.
  void begin(Table& table, std::function<void(const Entry&)> on_entry);
  // Advances the scan by about `entries` entries. True while there is more; else the scan is idle.
  bool advance(size_t entries);
  // Visits no more entries. advance() then only removes the marks.
  void abandon();
  // The table will be destroyed without a walk over it: its marks don't matter any more.
  void forget_table();

  // True if the walk still needs the current state of `entry`, which is in the table.
  bool has_yet_to_visit(const Entry& entry, uint64_t hash) const {
    return !passed(hash) && (entry.marks() & mark_) == 0;
  }

  // --- only while it watches the table ----------------------------------------------------------
  // `entry` is about to be changed or destroyed. It is in this table, or was just taken out of it.
  void before_change(Entry& entry, uint64_t hash);
  // `entry` is being added to the table.
  void created(Entry& entry, uint64_t hash);

 private:
  bool passed(uint64_t hash) const { return Table::position_of(hash) < position_; }

  const unsigned mark_;
  Table* table_ = nullptr;
  uint64_t position_ = 0;  // everything below has been passed
  bool cleaning_ = false;
  std::function<void(const Entry&)> on_entry_;
};

}  // namespace raftkv::data
