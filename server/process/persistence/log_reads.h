// Serves committed entries to backup clients, and holds back log compaction for them as for a
// lagging follower. Like snapshot_reads.h, it reads in the main thread, a limited amount at a
// time. Single-threaded.
#pragma once

#include <cstdint>
#include <map>

#include "raft/log_reader.h"
#include "server/command/core/persistence.h"
#include "server/replica/replica.h"

namespace raftkv::server {

class LogReads {
 public:
  static constexpr uint64_t kReadBytesMax = uint64_t{1} << 20;
  static constexpr size_t kReadersMax = 16;  // for which the log is kept

  // The references must outlive this object.
  LogReads(Replica& replica, const raft::LogReader& log) : replica_(replica), log_(log) {}

  // See Persistence::read_log().
  LogPart read(const ClientState& client, raft::Index index, uint64_t bytes);
  // Call this periodically. Drops readers that have been idle for longer than a follower may be.
  void forget_idle();

 private:
  struct Reader {
    raft::Index first_needed_index = 0;
    uint64_t read_us = 0;
  };

  void record_reader(const ClientState& client, raft::Index index);

  Replica& replica_;
  const raft::LogReader& log_;
  std::map<uint64_t, Reader> readers_;  // by the id of the client
};

// The last entry that is committed, and can be read from this node's disk.
raft::Index last_readable_index(const Replica& replica);

}  // namespace raftkv::server
