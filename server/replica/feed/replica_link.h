// The connection of one external replica, after its SYNC or PSYNC. It gets a snapshot and then the
// backlog, but only as fast as it reads. The mover of slots gets both at the same time, in frames
// (base/shard/mover_frames.h). Main thread only.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "resp/reply_buffer.h"
#include "server/command/core/host.h"
#include "server/replica/feed/backlog.h"
#include "server/replica/feed/rdb_transfer.h"

namespace raftkv::server {

class ReplicaLink {
 public:
  // The parts of the replica's client connection. They must outlive the link.
  struct Connection {
    ClientState& client;
    Host& host;
    resp::ReplyBuffer& output;
    std::function<void()> output_ready;
  };
  enum class Phase : uint8_t {
    kWaiting,   // for a snapshot to begin
    kSaving,    // for the file of that snapshot
    kChecking,  // for the first pass of the transfer
    kSending,
    kOnline,
    kEnded,
  };

  // `replication_id`: empty for SYNC, which has no offsets. `moving_slots`: only for a mover.
  ReplicaLink(Connection connection, std::string replication_id, uint64_t now_us,
              const std::optional<SlotSet>& moving_slots);

  bool is_mover() const { return moving_slots_.has_value(); }
  Phase phase() const { return phase_; }
  const ReplicaHandshake& handshake() const { return connection_.client.replica; }
  // "10.0.0.5:6379", with the port at which the replica listens.
  std::string name() const;
  ExternalReplicaStatus status(const Backlog& backlog) const;
  // True if the replica will need the backlog from offset() on.
  bool needs_backlog() const {
    return phase_ != Phase::kWaiting && phase_ != Phase::kEnded && !handshake().rdb_only;
  }
  // True if the replica was sent the whole RDB file, but has never sent REPLCONF ACK, as it would
  // after loading the file.
  bool awaits_first_ack() const {
    return phase_ == Phase::kOnline && !replication_id_.empty() && !acked_offset_ && !is_mover();
  }
  // True from the first byte of a file that only Redis 8.8 loads, until the replica has loaded it.
  bool tests_version() const { return tests_version_ && !acked_offset_ && phase_ != Phase::kEnded; }
  // Returns what was sent, or left out, since the last call and that the replica may not hold.
  ReplicationObstacles take_obstacles_met() { return std::exchange(met_, {}); }
  uint64_t offset() const { return offset_; }
  storage::SnapshotId snapshot() const { return snapshot_; }

  // --- from kWaiting on
  // Begins a partial resync: the replica has everything before `offset`.
  void resume(uint64_t offset);
  // Begins a full resync: the snapshot has everything before `offset`.
  // `visible_slots`: null unless it has hidden keys.
  void begin_full_resync(storage::SnapshotId snapshot, uint64_t offset,
                         const SlotSet* visible_slots);
  void send_file(std::shared_ptr<const storage::SnapshotFile> file);

  // Sends what the connection has room for. Call this in each turn.
  std::expected<void, ReplicationObstacle> advance(const Backlog& backlog, uint64_t now_us);
  // Handles a command from the replica. It never replies: the replica would take that for a write.
  void on_command(Args args);
  // Closes the connection. The replica gets `error` if it still waits for a reply.
  void end(std::string_view error);

 private:
  size_t output_room() const;
  void send(std::string_view bytes);
  // Sends only the bytes, unless this is a mover.
  void send_frame(std::string_view kind, std::string_view bytes);
  std::expected<void, ReplicationObstacle> send_snapshot();
  std::expected<void, ReplicationObstacle> send_backlog(const Backlog& backlog);

  Connection connection_;
  const std::string replication_id_;
  const std::optional<SlotSet> moving_slots_;
  std::optional<SlotSet> file_slots_;  // whose keys the file has; nothing: all
  Phase phase_ = Phase::kWaiting;
  storage::SnapshotId snapshot_;
  std::unique_ptr<RdbTransfer> transfer_;
  uint64_t offset_ = 0;  // of the next byte to send
  std::optional<uint64_t> acked_offset_;
  bool tests_version_ = false;
  ReplicationObstacles met_;
  uint64_t last_keepalive_us_;  // when the last keep-alive newline was sent
  uint64_t last_activity_us_;   // when bytes last moved, or the connection had room
  uint64_t traffic_bytes_ = 0;  // bytes read and written on the connection at last_activity_us_
};

}  // namespace raftkv::server
