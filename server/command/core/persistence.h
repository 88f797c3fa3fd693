// This node's log and snapshots, as commands report on them and as backups read them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "server/command/core/client_state.h"
#include "server/stats/backup_status.h"
#include "storage/data/keyspace.h"

namespace raftkv::server {

struct DiskStats {
  bool full = false;  // or nearly so: writes are refused
  uint64_t log_bytes = 0;
  uint64_t first_index = 0;
  uint64_t syncs = 0;
  uint64_t persists = 0;
  uint64_t synced_bytes = 0;
  uint64_t last_sync_us = 0;
  std::vector<uint64_t> sync_histogram;
};

// The snapshots that this node has taken or received since it started.
struct SnapshotStatus {
  uint64_t index = 0;           // last log index in the newest snapshot, 0: none
  uint64_t recorded_index = 0;  // of the newest one that the next start can load
  bool requested = false;       // a snapshot was requested and has not begun
  bool in_progress = false;
  uint64_t keys_done = 0;      // of the one in progress
  uint64_t keys_total = 0;     // in the dataset when that snapshot began
  uint64_t began_wall_us = 0;  // of the running snapshot, or of the last attempt
  uint64_t saved_wall_us = 0;  // when the newest was finished or installed, 0: before this process
  uint64_t took_us = 0;        // the last attempt
  uint64_t bytes = 0;          // of the last file written here
  uint64_t saves = 0;
  uint64_t failures = 0;
  uint64_t failed_index = 0;  // of the last attempt that failed
  uint64_t installs = 0;      // snapshots received from the leader
  std::string error;          // of the last attempt, empty if it succeeded
};

// The file of a snapshot.
struct SnapshotFileInfo {
  uint64_t index = 0;  // 0: there is none
  uint64_t term = 0;
  uint64_t time_us = 0;  // by the log's clock: of its last entry
  uint64_t bytes = 0;
};

// The current phase of loading. Some phases count keys or log entries instead of bytes.
struct LoadStatus {
  uint64_t bytes = 0;
  uint64_t bytes_total = 0;
  uint64_t elapsed_us = 0;
};

// Results of comparing this node's dataset with those of the other members, since it started.
struct DigestStatus {
  bool in_progress = false;  // the digest is being computed
  uint64_t checks = 0;       // digests of this node that were compared with a majority's
  uint64_t mismatches = 0;   // how many differed; in Persistence: also before the last start
  uint64_t skipped = 0;      // checks that came before the digest of an earlier one was finished
  uint64_t undecided = 0;    // checks in which no majority agreed on a digest
  uint64_t last_index = 0;   // of the newest digest computed here, 0: none
  data::Keyspace::Digest last_value;
  uint64_t last_ok_index = 0;  // of the newest that agreed with a majority's
  uint64_t last_ok_wall_us = 0;
  std::string last_mismatch{};  // human-readable
};

struct LogPart {
  // The committed entries that the node has. `first` is last + 1 if there are none.
  uint64_t first = 0;
  uint64_t last = 0;
  std::string records{};  // see storage/archive/segment.h
};

// The dump (dump.rdb) of a node that has replaced Redis. Main thread only.
class RedisDump {
 public:
  // Asks for a dump of the current data. Returns the argument for outcome().
  virtual uint64_t request() = 0;
  // Nothing until that request has been served.
  virtual std::optional<Result<>> outcome(uint64_t request) const = 0;
  // True until every request has been served. An automatic save does not count.
  virtual bool has_requests() const = 0;
  // Like the status of snapshots, but the times, the counts and the error are those of dumps.
  virtual SnapshotStatus status() const = 0;
  virtual uint64_t unsaved_writes() const = 0;
  // True if the node also writes append-only files, which it does only when it stops.
  virtual bool is_append_only() const = 0;
  // True if each save also puts its dump into the directory of the append-only files.
  virtual bool saves_beside_aof() const = 0;

 protected:
  ~RedisDump() = default;
};

// Main thread only. The defaults are those of a node without files, as in the simulator.
class Persistence {
 public:
  virtual ~Persistence() = default;

  virtual DiskStats disk() const { return {}; }
  virtual DigestStatus digest_status() const { return {}; }

  virtual uint64_t snapshot_index() const { return 0; }  // 0: none yet
  virtual SnapshotStatus snapshot_status() const { return {}; }
  // Nothing unless a snapshot is being loaded.
  virtual std::optional<LoadStatus> load_progress() const { return std::nullopt; }
  // False if the node has no dataset to save.
  virtual bool request_snapshot() { return false; }
  // Null unless this node currently writes a dump.
  virtual RedisDump* dump() { return nullptr; }
  // What BGSAVE, LASTSAVE and INFO report on.
  SnapshotStatus save_status() { return dump() != nullptr ? dump()->status() : snapshot_status(); }

  // The file of the newest snapshot, or why it can't be read: a text without an error code.
  virtual Result<SnapshotFileInfo> snapshot_file() { return {}; }
  // Up to `count` bytes of a snapshot's file from `offset` on; fewer only at its end. The error
  // begins with a code ("ERR").
  virtual Result<std::string> read_snapshot(uint64_t index, uint64_t term, uint64_t offset,
                                            uint64_t count) {
    (void)index, (void)term, (void)offset, (void)count;
    return std::unexpected(std::string("ERR this node does not store snapshots"));
  }
  // The entries from `index` on that fit into `bytes`, but at least one. None if `bytes` is 0, or
  // if the node does not have that entry.
  virtual LogPart read_log(const ClientState& client, uint64_t index, uint64_t bytes) {
    (void)client, (void)index, (void)bytes;
    return {.first = 1, .last = 0};
  }
  // Lets the leader begin a digest check now, whatever the interval is.
  virtual void request_digest() {}
  virtual BackupsStatus backups() const { return {}; }
};

}  // namespace raftkv::server
