// Sends the commands of a migration or a slot move as numbered batches (RAFT.IMPORT APPLY). The
// cluster executes each batch exactly once, whatever fails meanwhile. A thread sends, while the
// caller fills the next batches.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "base/error.h"
#include "client/cluster_client.h"
#include "client/transfer/key_writer.h"

namespace raftkv::client {

// A BatchWriter commits a batch at least this often, also if the source has no writes.
inline constexpr std::chrono::milliseconds kHeartbeatInterval{500};

// Once a batch has failed, all later ones are dropped, and status() returns the error. While there
// is nothing to send, the last progress is sent again each kHeartbeatInterval.
class BatchWriter {
 public:
  // `token`: a new one, with which the import has begun. Each batch is retried for up to `timeout`.
  // After `stop` is requested, status() fails.
  BatchWriter(std::vector<Address> nodes, std::chrono::milliseconds timeout, std::string token,
              std::stop_token stop = {});

  // Returns the command's index in the batch.
  size_t add(uint32_t database, Words command);
  bool is_full() const;
  // Ends the batch, which may be empty. Waits while too many are in flight.
  void send(std::string progress);
  // Waits until all batches are committed.
  Result<> drain();

  // If the failed batch has commands that the cluster refuses: returns their indexes, and clears
  // the error. The cluster has applied nothing of that batch.
  std::vector<size_t> take_refused();

  Result<> status() const;
  // True if the cluster has stopped the batch as a whole: OOM, or ERR as at its time limit.
  bool may_have_hit_a_limit() const;
  bool is_out_of_room() const;
  // True if the error is that the token has lost its validity.
  bool was_taken_over() const;

 private:
  struct Batch {
    std::string progress;
    std::string commands;
  };

  void append(Words command);
  void run(const std::stop_token& stop);
  Result<> commit(std::deque<Batch> batches);

  const std::stop_token stop_;

  // Used only by the thread.
  ClusterClient client_;
  const std::string token_;
  uint64_t sequence_ = 0;  // of the last committed batch

  std::string commands_;
  size_t command_count_ = 0;
  uint32_t database_ = 0;  // that commands_ has selected

  mutable std::mutex mutex_;  // guards the members below
  std::condition_variable_any changed_;
  std::deque<Batch> queue_;
  bool sending_ = false;
  std::optional<std::string> error_;  // the reply to the failed batch

  std::jthread thread_;
};

}  // namespace raftkv::client
