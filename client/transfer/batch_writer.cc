#include "client/transfer/batch_writer.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>
#include <vector>

#include "base/printable_key.h"
#include "base/shard/mover_frames.h"
#include "base/text/reply_markers.h"
#include "client/admin/info_text.h"
#include "resp/request_parser.h"

namespace raftkv::client {
namespace {

// The size at which a RAFT.IMPORT APPLY batch is full. A node executes it in a few milliseconds.
constexpr size_t kImportBatchBytes = size_t{256} << 10;
constexpr size_t kQueuedBatchesMax = 16;

// Reads the indexes in "REFUSED 0,7 ...". Empty for another error.
std::vector<size_t> refused_indexes(std::string_view error) {
  constexpr std::string_view kCode = "REFUSED ";
  if (!error.starts_with(kCode)) return {};
  error.remove_prefix(kCode.size());
  std::vector<size_t> indexes;
  for (const auto part : std::views::split(error.substr(0, error.find(' ')), ',')) {
    if (const auto index = info_number({part.begin(), part.end()})) indexes.push_back(*index);
  }
  return indexes;
}

std::string key_of_largest_command(std::string_view commands) {
  resp::RequestParser parser;
  std::string key;
  for (size_t largest = 0; parser.parse(commands) == resp::ParseStatus::kRequest;
       commands.remove_prefix(parser.consumed())) {
    const Words words = parser.args();
    const size_t key_at = words[0] == mover_frame::kPatterns ? 3 : 1;
    if (parser.consumed() <= largest || key_at >= words.size()) continue;
    largest = parser.consumed();
    key = printable_key(words[key_at]);
  }
  return key;
}

}  // namespace

BatchWriter::BatchWriter(std::vector<Address> nodes, std::chrono::milliseconds timeout,
                         std::string token, std::stop_token stop)
    : stop_(std::move(stop)),
      client_(std::move(nodes), {.command_timeout = timeout, .attempt_timeout = timeout / 4}),
      token_(std::move(token)),
      thread_([this](const std::stop_token& destroyed) { run(destroyed); }) {}

size_t BatchWriter::add(uint32_t database, Words command) {
  if (std::exchange(database_, database) != database) {
    append({{"SELECT", std::to_string(database)}});
  }
  append(command);
  return command_count_ - 1;
}

void BatchWriter::append(Words command) {
  const auto append_size = [this](char mark, size_t size) {
    const fmt::format_int digits(size);
    commands_.append(1, mark).append(digits.data(), digits.size()).append("\r\n");
  };
  ++command_count_;
  append_size('*', command.size());
  for (const std::string_view word : command) {
    append_size('$', word.size());
    commands_.append(word).append("\r\n");
  }
}

bool BatchWriter::is_full() const {
  return commands_.size() >= kImportBatchBytes;
}

void BatchWriter::send(std::string progress) {
  Batch batch{std::move(progress), std::exchange(commands_, {})};
  command_count_ = 0;
  database_ = 0;
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return queue_.size() < kQueuedBatchesMax; });
  if (!error_) queue_.push_back(std::move(batch));
  changed_.notify_all();
}

Result<> BatchWriter::drain() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return queue_.empty() && !sending_; });
  lock.unlock();
  return status();
}

std::vector<size_t> BatchWriter::take_refused() {
  const std::lock_guard lock(mutex_);
  std::vector<size_t> indexes = refused_indexes(error_.value_or(""));
  if (!indexes.empty()) error_.reset();
  return indexes;
}

Result<> BatchWriter::status() const {
  const std::lock_guard lock(mutex_);
  if (stop_.stop_requested()) return std::unexpected("stopped because another shard failed");
  if (!error_) return {};
  return std::unexpected(
      fmt::format("could not commit a batch of writes: {}{}", *error_,
                  error_->starts_with("OOM ") ? " (increase maxmemory on the nodes)" : ""));
}

bool BatchWriter::may_have_hit_a_limit() const {
  const std::lock_guard lock(mutex_);
  return error_ && (error_->starts_with("OOM ") || error_->starts_with("ERR "));
}

bool BatchWriter::is_out_of_room() const {
  const std::lock_guard lock(mutex_);
  return error_ && (error_->starts_with("OOM ") || error_->starts_with("NOSPACE ") ||
                    error_->starts_with("MISCONF "));
}

bool BatchWriter::was_taken_over() const {
  const std::lock_guard lock(mutex_);
  return error_ && error_->starts_with("NOIMPORT ");
}

void BatchWriter::run(const std::stop_token& stop) {
  std::string committed_progress;
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait_for(lock, stop, kHeartbeatInterval, [this] { return !queue_.empty(); });
    if (stop.stop_requested()) return;
    if (queue_.empty() && (error_ || committed_progress.empty())) continue;
    if (queue_.empty()) queue_.push_back({committed_progress, ""});
    std::deque<Batch> batches = std::exchange(queue_, {});
    std::string progress = batches.back().progress;
    sending_ = true;
    changed_.notify_all();
    lock.unlock();
    const auto done = commit(std::move(batches));
    lock.lock();
    if (done) {
      committed_progress = std::move(progress);
    } else {
      error_ = done.error().text;
      queue_.clear();
    }
    sending_ = false;
    changed_.notify_all();
  }
}

Result<> BatchWriter::commit(std::deque<Batch> batches) {
  std::vector<Command> all;
  for (Batch& batch : batches) {
    const std::string sequence = std::to_string(sequence_ + all.size() + 1);
    all.push_back({.args = {"RAFT.IMPORT", "APPLY", token_, sequence}, .retry = Retry::kSafe});
    all.back().args.push_back(std::move(batch.progress));
    all.back().args.push_back(std::move(batch.commands));
  }
  for (std::span<const Command> commands = all; !commands.empty();) {
    const std::vector<Result<Reply>> results = client_.pipeline(commands);
    const auto failed = std::ranges::find(results, false, &Result<Reply>::has_value);
    const auto committed = static_cast<size_t>(failed - results.begin());
    sequence_ += committed;
    // OUTOFORDER is retried, unless it is the first batch's reply: during a failover a batch can
    // overtake an earlier one, which ClusterClient has sent again by now.
    if (failed != results.end() &&
        (committed == 0 || !failed->error().text.starts_with("OUTOFORDER"))) {
      Error error = failed->error();
      if (error.text.contains(kEntryTooLargeMarker))
        error.text +=
            fmt::format(" (key {})", key_of_largest_command(commands[committed].args.back()));
      return std::unexpected(std::move(error));
    }
    commands = commands.subspan(committed);
  }
  return {};
}

}  // namespace raftkv::client
