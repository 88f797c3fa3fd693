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

#include "client/cli/migrate/source/spool.h"

namespace raftkv::client {

class ReplicationLink {
 public:
  // A place in a server's replication stream.
  struct Place {
    std::string id{};  // the replication id; empty: none, so a full copy is needed
    uint64_t offset = 0;
  };
  enum class Start : uint8_t {
    kCopy,       // rdb() has the data up to place(), and stream() has what follows
    kContinue,   // stream() goes on at the place that was asked for
    kForbidden,  // the server does not allow PSYNC
    kFailed,
  };
  struct End {
    std::string reason;
    bool fatal = false;  // another link would fail, too
  };

  ReplicationLink(RedisSource::Options source, Place from, std::string spool_dir);

  // Waits for the server's answer. After kForbidden and kFailed, end() has the reason.
  Start start();
  Spool& rdb() { return rdb_; }
  Spool& stream() { return stream_; }
  // The present id, and the offset at which stream() begins.
  Place place() const;
  uint64_t received_offset() const { return received_; }
  // The server learns that the stream is stored up to here, for example for WAIT.
  void acknowledge(uint64_t offset) { acknowledged_ = offset; }
  // Set when no more bytes will come. The link itself reconnects after short interruptions.
  std::optional<End> end() const;

 private:
  void run();
  OrError<Start> ask();
  OrError<> receive_rdb();
  OrError<> receive_stream();
  bool reconnect();
  OrError<> receive_some();
  OrError<std::string> receive_line();
  OrError<> store(Spool& spool, size_t bytes);
  void set_start(Start start);

  const RedisSource::Options options_;
  const std::string spool_dir_;
  Spool rdb_;
  Spool stream_;
  std::atomic<uint64_t> received_;
  std::atomic<uint64_t> acknowledged_;

  // Only for the thread.
  std::stop_token stop_;
  std::optional<RedisSource> server_;
  std::string input_;
  Clock::time_point heard_;
  std::string refusal_;
  bool spool_failed_ = false;

  mutable std::mutex mutex_;  // for the following
  std::condition_variable started_;
  Place place_;
  std::optional<Start> start_;
  std::optional<End> end_;

  std::jthread thread_;
};

}  // namespace raftkv::client
