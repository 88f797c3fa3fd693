// Sends the commands of a migration as numbered batches (RAFT.IMPORT APPLY). The cluster executes
// each batch exactly once, whatever fails meanwhile. A thread sends, while the caller fills the
// next batches.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <thread>

#include "client/cli/migrate/live/target.h"

namespace raftkv::client {

using Words = std::span<const std::string_view>;

// Once a batch has failed, all later ones are dropped, and status() returns the error.
class BatchWriter {
 public:
  // `token`: a new one, from Target::begin().
  BatchWriter(Target target, std::string token);

  void add(uint32_t database, Words command);
  bool is_full() const;
  // Ends the batch, which may be empty. Waits while too many are in flight.
  void send(const Progress& progress);
  // Waits until all batches are committed.
  OrError<> drain();

  OrError<> status() const;
  bool is_idle() const;        // true if no batch is in flight
  Progress committed() const;  // as of the last committed batch

 private:
  struct Batch {
    Command command;
    Progress progress;
  };

  void append(Words command);
  void run(const std::stop_token& stop);
  OrError<> commit(std::span<const Command> commands);

  Target target_;  // used only by the thread
  const std::string token_;
  uint64_t sequence_ = 0;
  std::string commands_;
  uint32_t database_ = 0;  // that commands_ has selected

  mutable std::mutex mutex_;  // guards the members below
  std::condition_variable_any changed_;
  std::deque<Batch> queue_;
  bool sending_ = false;
  Progress committed_;
  OrError<> status_;

  std::jthread thread_;
};

}  // namespace raftkv::client
