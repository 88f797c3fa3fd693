#include "client/cli/migrate/live/batch_writer.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace raftkv::client {
namespace {

// The size at which a RAFT.IMPORT APPLY batch is full. A node executes it in a few milliseconds.
constexpr size_t kImportBatchBytes = size_t{256} << 10;
constexpr size_t kQueuedBatchesMax = 16;

}  // namespace

BatchWriter::BatchWriter(Target target, std::string token)
    : target_(std::move(target)),
      token_(std::move(token)),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

void BatchWriter::add(uint32_t database, Words command) {
  if (std::exchange(database_, database) != database) {
    append({{"SELECT", std::to_string(database)}});
  }
  append(command);
}

void BatchWriter::append(Words command) {
  const auto append_size = [this](char mark, size_t size) {
    const fmt::format_int digits(size);
    commands_.append(1, mark).append(digits.data(), digits.size()).append("\r\n");
  };
  append_size('*', command.size());
  for (const std::string_view word : command) {
    append_size('$', word.size());
    commands_.append(word).append("\r\n");
  }
}

bool BatchWriter::is_full() const {
  return commands_.size() >= kImportBatchBytes;
}

void BatchWriter::send(const Progress& progress) {
  Batch batch{
      {.args = {"RAFT.IMPORT", "APPLY", token_, std::to_string(++sequence_), progress.encode()},
       .retry = Retry::kSafe},
      progress};
  batch.command.args.push_back(std::exchange(commands_, {}));
  database_ = 0;
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return queue_.size() < kQueuedBatchesMax || !status_; });
  if (status_) queue_.push_back(std::move(batch));
  changed_.notify_all();
}

OrError<> BatchWriter::drain() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return (queue_.empty() && !sending_) || !status_; });
  return status_;
}

OrError<> BatchWriter::status() const {
  const std::lock_guard lock(mutex_);
  return status_;
}

bool BatchWriter::is_idle() const {
  const std::lock_guard lock(mutex_);
  return queue_.empty() && !sending_;
}

Progress BatchWriter::committed() const {
  const std::lock_guard lock(mutex_);
  return committed_;
}

void BatchWriter::run(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  while (status_ && changed_.wait(lock, stop, [this] { return !queue_.empty(); })) {
    std::vector<Command> commands;
    for (Batch& batch : queue_) commands.push_back(std::move(batch.command));
    Progress last = std::move(queue_.back().progress);
    queue_.clear();
    sending_ = true;
    changed_.notify_all();
    lock.unlock();
    OrError<> done = commit(commands);
    lock.lock();
    if (done) committed_ = std::move(last);
    status_ = std::move(done);
    sending_ = false;
    changed_.notify_all();
  }
}

OrError<> BatchWriter::commit(std::span<const Command> commands) {
  while (!commands.empty()) {
    const std::vector<Result> results = target_.client().pipeline(commands);
    const auto failed = std::ranges::find(results, false, &Result::has_value);
    // OUTOFORDER is retried, unless it is the first batch's reply: during a failover a batch can
    // overtake an earlier one, which ClusterClient has sent again by now.
    if (failed != results.end() &&
        (failed == results.begin() || !failed->error().text.starts_with("OUTOFORDER"))) {
      return std::unexpected("the cluster has not taken a batch: " + failed->error().text);
    }
    commands = commands.subspan(static_cast<size_t>(failed - results.begin()));
  }
  return {};
}

}  // namespace raftkv::client
