// Sends the file of a snapshot as Redis sends an RDB file to a replica: "$", its size, and its
// bytes. The cluster's own state is left out, because it has the users' password hashes and the
// replies that sessions keep. Values get the format of the replica.
//
// A thread reads the file twice. The first pass finds the size, and anything that the replica can't
// hold. The second one copies, and decodes only up to the last record that has to change. Both need
// the memory of the largest value for a moment; transfers take turns for that. The methods are for
// one other thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <expected>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "base/shard/slots.h"
#include "server/replica/effects/recording.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::server {

// True if a replica gets a file with these contents in the format of Redis 8.8, although it may be
// older. Whether it loads the file then tells its version.
bool needs_redis_88(const ReplicationObstacles& met, const ReplicaHandshake& replica);

class RdbTransfer {
 public:
  struct Options {
    ReplicaHandshake replica;
    std::optional<SlotSet> slots{};  // the keys of other slots are left out
    // The reader is another shard. It gets the file without its size, after a single pass.
    bool for_shard = false;
  };

  RdbTransfer(std::shared_ptr<const storage::SnapshotFile> file, const Options& options);
  // Stops the thread at its next read, and waits for it.
  ~RdbTransfer();

  // The next bytes; empty if none are ready.
  std::expected<std::string, ReplicationObstacle> take();
  // True once all bytes are taken.
  bool done() const;
  // What the file has that not all replicas can hold. Complete from the first piece on.
  ReplicationObstacles met() const;

 private:
  class Pass;

  void run();
  void put(std::string_view bytes);

  const std::shared_ptr<const storage::SnapshotFile> file_;
  const Options options_;
  std::atomic<bool> stopped_ = false;

  mutable std::mutex mutex_;
  std::condition_variable has_room_;
  std::deque<std::string> pieces_;
  ReplicationObstacles met_;
  std::optional<std::expected<void, ReplicationObstacle>> result_;

  std::thread thread_;
};

}  // namespace raftkv::server
