// The output of the core (Ready, as in etcd/raft): what the host must send, persist and apply. A
// message that must wait for a disk write is part of that write (DiskWrite::send_after_sync), so
// that a host can't send it too early.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "raft/types.h"

namespace raftkv::raft {

// Identifies one disk write. Term and index are those of its last entry. They serve to check that a
// completion belongs to this write.
struct PersistToken {
  uint64_t sequence = 0;  // grows by one with each DiskWrite of a node, from 1
  Term last_term = 0;     // both 0 if the write carries no entries
  Index last_index = 0;
};

// Compacts the log's prefix (Raft paper 7). A compaction that replaces the log comes before the
// write's entries are appended. Any other comes after them, because its snapshot may cover some of
// them.
struct LogCompaction {
  // The snapshot that replaces the dropped entries. Its file is durable already. This write records
  // it as the newest one.
  SnapshotMeta snapshot;
  // Entries before this index may be dropped; at most snapshot.index + 1. Entries from here to the
  // snapshot are kept for followers that are a little behind.
  Index first_index = 0;
  // The snapshot came from another node, and our log contradicts it or does not reach it. Every
  // entry is dropped, and the log begins after the snapshot (first_index = snapshot.index + 1).
  bool replaces_log = false;
};

// One atomic disk write. DiskWrites must become durable in the order of their sequence; any number
// of consecutive ones may share one sync.
struct DiskWrite {
  PersistToken token;
  std::optional<HardState> hard_state;
  std::optional<LogCompaction> compaction{};
  // Contiguous. They replace all stored entries from entries.front().index on.
  std::vector<Entry> entries;
  // To be sent when, and only when, this write and all writes before it are durable.
  std::vector<Message> send_after_sync;
  bool is_probe = false;  // sync even if nothing has changed (Node::probe_disk)
};

// The reads numbered `first` to `last` (inclusive, see Node::read) may run once the state machine
// has applied `index`.
struct ReadGrant {
  uint64_t first = 0;
  uint64_t last = 0;
  Index index = 0;
};

// A follower needs entries that the log no longer has. The host must send it the newest snapshot,
// over a separate connection, and report the end with Node::snapshot_sent(). There is one request
// for each transfer.
struct SnapshotRequest {
  NodeId to = 0;
};

struct Ready {
  std::vector<Message> send_now;  // needs no local disk: appends, heartbeats, pre-votes, refusals
  std::optional<DiskWrite> persist;
  std::vector<Entry> apply;  // committed, in order, each handed out once
  std::vector<ReadGrant> reads;
  std::vector<SnapshotRequest> snapshots;

  bool empty() const {
    return send_now.empty() && !persist && apply.empty() && reads.empty() && snapshots.empty();
  }
};

}  // namespace raftkv::raft
