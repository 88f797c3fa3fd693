// Acts as a replica of one server (PSYNC). A thread reads the socket at full speed into spools:
// otherwise the server's output buffer would overflow during the copy, again and again.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "base/error.h"
#include "client/migrate/source/redis_source.h"
#include "client/transfer/spool.h"

namespace raftkv::client {

class ReplicationLink {
 public:
  // A position in a server's replication stream.
  struct Position {
    std::string id{};  // the replication id; empty: none, so a full copy is needed
    uint64_t offset = 0;
  };
  enum class Start : uint8_t {
    kCopy,       // full resync: rdb() has the data up to position(), stream() what follows
    kContinue,   // partial resync: stream() resumes at the requested position
    kForbidden,  // the server does not allow PSYNC
    kFailed,
  };
  struct End {
    std::string reason;
    bool fatal = false;  // another link would fail, too
  };

  ReplicationLink(RedisSource::Options source, Position from, std::string spool_dir);

  // Waits for the server's answer. After kForbidden and kFailed, end() has the reason.
  Start start();
  Spool& rdb() { return rdb_; }
  bool has_whole_rdb() const { return has_whole_rdb_; }
  Spool& stream() { return stream_; }
  // Returns the current replication id, and the offset at which stream() begins.
  Position position() const;
  uint64_t received_offset() const { return received_; }
  // Set when no more bytes will come. The link itself reconnects after short interruptions.
  std::optional<End> end() const;

 private:
  void run();
  Result<Start> request_psync();
  Result<> receive_rdb();
  Result<> receive_stream();
  bool reconnect();
  Result<> receive_some();
  Result<std::string> receive_line();
  Result<> store(Spool& spool, size_t bytes);
  void set_start(Start start);

  const RedisSource::Options options_;
  const std::string spool_dir_;
  Spool rdb_;
  Spool stream_;
  std::atomic<uint64_t> received_;
  std::atomic<bool> has_whole_rdb_ = false;

  // Used only by the thread.
  std::stop_token stop_;
  std::optional<RedisSource> server_;
  std::string input_;
  Clock::time_point last_received_;
  std::string refusal_;
  bool spool_failed_ = false;

  mutable std::mutex mutex_;  // guards the members below
  std::condition_variable started_;
  Position position_;
  std::optional<Start> start_;
  std::optional<End> end_;

  std::jthread thread_;
};

}  // namespace raftkv::client
