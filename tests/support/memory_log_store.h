// A log store in memory. As on a disk, staged writes may be lost, and synced writes may not. For
// the simulator and for tests; single-threaded and deterministic.
//
// The simulator calls stage() at once, and sync_through() at the simulated time at which the sync
// completes. If the node crashes in between, it calls crash() instead. Tests that need no delay
// call write(), as with any LogStore.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "storage/log/log_state.h"
#include "storage/log/log_store.h"

namespace raftkv::storage {

class MemoryLogStore : public LogStore {
 public:
  // --- LogStore ----------------------------------------------------------------------------------

  // May be called again after crash(): the content of the disk is still there.
  Result<raft::RecoveredState> recover() override;
  const std::optional<LogDamage>& damage() const override { return damage_; }
  // Returns the snapshots recorded by synced writes. May be called at any time.
  std::vector<raft::SnapshotMeta> snapshots() const override { return synced_.snapshots(); }
  Result<> discard_log(Discard what) override;

  // Calls stage() for all, and then sync(). On a full disk nothing is staged.
  [[nodiscard]] Result<> write(std::span<const raft::DiskWrite* const> batch) override;
  bool disk_full() const override { return full_; }

  // Only for synced entries. Aborts for others.
  void read(raft::Index first, raft::Index last, size_t bytes_limit,
            std::vector<raft::Entry>& out) const override;

  // bytes_on_disk counts Entry::bytes().
  LogStoreStats stats() const override;

  // --- staged and synced writes ------------------------------------------------------------------

  // Hands a write to the simulated disk, where a crash may lose it until it is synced. Ignores its
  // `send_after_sync` messages.
  void stage(const raft::DiskWrite& persist);

  // Makes everything durable that was staged, or everything up to token.sequence `sequence`. After
  // an error (see fail_next_sync) the store is unusable, like a real one, until crash(). A full
  // disk is different: staged writes stay, and are synced once there is room.
  [[nodiscard]] Result<> sync();
  [[nodiscard]] Result<> sync_through(uint64_t sequence);

  // How many DiskWrites are staged and not yet synced.
  size_t staged() const { return staged_.size(); }
  // The log that a crash now would leave at least, and the log as it will be once all is synced.
  const LogState& synced_log() const { return synced_; }
  const LogState& staged_log() const { return staged_state_; }
  const raft::HardState& hard_state() const { return hard_state_; }  // synced

  // Simulates a crash of the process. The first `survivors` of the staged DiskWrites (0 to
  // staged()) have reached the disk. The others are lost, also a torn one, since an incomplete
  // write counts as none. A commit index without a write after it is lost too, unless `keep_hint`.
  // Call recover() again after this.
  void crash(size_t survivors, bool keep_hint = false);

  // --- faults ------------------------------------------------------------------------------------

  // The next sync() or sync_through() fails, and nothing that was staged becomes durable.
  void fail_next_sync(bool fail = true) { fail_next_sync_ = fail; }
  // While the disk is full, nothing becomes durable, and nothing is lost.
  void set_disk_full(bool full) { full_ = full; }
  // Flips a bit in a durable entry, and recover() notices that. The damage ends when the entry is
  // replaced or dropped.
  void damage(raft::Index index);
  // Flips a bit in the metadata, and recover() fails.
  void damage_metadata() { metadata_damaged_ = true; }

 private:
  void apply(const raft::DiskWrite& persist);
  void drop_to(raft::Index first_index);
  void truncate_from(raft::Index index);
  std::optional<raft::Membership> newest_intact_membership() const;

  // On the disk.
  std::deque<raft::Entry> entries_;  // [0] has index synced_.extent().first_index
  LogState synced_;
  raft::HardState hard_state_;
  std::set<raft::Index> damaged_;
  bool metadata_damaged_ = false;
  uint64_t bytes_ = 0;

  // The writes that are staged but not synced, in order, without their `send_after_sync` messages.
  std::deque<raft::DiskWrite> staged_;

  // Only in the process: lost in a crash.
  raft::Index commit_hint_ = 0;  // the newest commit index; reaches the disk with the next write
  LogState staged_state_;        // the log as it will be once all is synced
  std::optional<LogDamage> damage_;
  bool recovered_ = false;
  bool may_discard_ = false;
  bool fail_next_sync_ = false;
  bool failed_ = false;
  bool full_ = false;
};

}  // namespace raftkv::storage
