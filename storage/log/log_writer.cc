#include "storage/log/log_writer.h"

#include <pthread.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <span>
#include <thread>
#include <utility>

#include "base/check.h"
#include "base/histogram.h"

namespace raftkv::storage {
namespace {

using Clock = std::chrono::steady_clock;

constexpr uint64_t kFirstBucketUs = 100;
// Retrying on a full disk is usually cheap. Under a quota, however, each attempt reopens the store,
// so the pause grows with the duration of the attempt.
constexpr int kRetryPauseFactor = 10;
constexpr Clock::duration kRetryPauseMin = std::chrono::milliseconds(50);
constexpr Clock::duration kRetryPauseMax = std::chrono::seconds(5);

size_t bytes_of(const raft::DiskWrite& persist) {
  size_t bytes = 0;
  for (const raft::Entry& entry : persist.entries) bytes += entry.bytes();
  return bytes;
}

uint64_t payload_bytes_of(std::span<const raft::DiskWrite> group) {
  uint64_t bytes = 0;
  for (const raft::DiskWrite& persist : group) {
    for (const raft::Entry& entry : persist.entries) bytes += entry.payload_size();
  }
  return bytes;
}

}  // namespace

class LogWriter::Impl {
 public:
  Impl(LogStore& store, std::function<void()> on_durable,
       std::function<void(const std::string&)> on_failure, const LogWriterOptions& options)
      : store_(store),
        on_durable_(std::move(on_durable)),
        on_failure_(std::move(on_failure)),
        options_(options) {
    thread_ = std::thread([this] { run(); });
    pthread_setname_np(thread_.native_handle(), "log-writer");
  }

  ~Impl() {
    {
      const std::lock_guard lock(mutex_);
      stopping_ = true;
    }
    wake_.notify_one();
    thread_.join();
  }

  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  void submit(raft::DiskWrite persist) {
    bool asleep = false;
    {
      const std::lock_guard lock(mutex_);
      if (persist.compaction) newest_compaction_ = persist.compaction;
      queue_.push_back(std::move(persist));
      asleep = asleep_;
    }
    // A writer that is awake looks at the queue by itself, which saves a system call.
    if (asleep) wake_.notify_one();
  }

  std::vector<raft::DiskWrite> take_durable() {
    std::vector<raft::DiskWrite> durable;
    const std::lock_guard lock(mutex_);
    durable.swap(durable_);
    return durable;
  }

  bool disk_full() const { return waits_for_room_ || store_.disk_full(); }

  LogWriterStats stats() const {
    const std::lock_guard lock(mutex_);
    LogWriterStats stats = stats_;
    stats.sync_histogram.assign(sync_times_.buckets().begin(), sync_times_.buckets().end());
    return stats;
  }
  uint64_t take_longest_sync_us() {
    const std::lock_guard lock(mutex_);
    return std::exchange(longest_sync_us_, 0);
  }

 private:
  void run() {
    std::vector<raft::DiskWrite> work;
    while (wait_for_work(work)) {
      std::span<raft::DiskWrite> rest(work);
      while (!rest.empty()) {
        const std::span<raft::DiskWrite> group = rest.first(group_size(rest));
        if (!write_group(group)) return;
        rest = rest.subspan(group.size());
      }
      work.clear();
    }
  }

  // Takes the whole queue. False if the writer is shutting down and nothing is left.
  bool wait_for_work(std::vector<raft::DiskWrite>& work) {
    std::unique_lock lock(mutex_);
    asleep_ = true;
    wake_.wait(lock, [this] { return !queue_.empty() || stopping_; });
    asleep_ = false;
    work.swap(queue_);
    return !work.empty();
  }

  size_t group_size(std::span<const raft::DiskWrite> waiting) const {
    size_t bytes = 0;
    for (size_t i = 0; i < waiting.size(); ++i) {
      bytes += bytes_of(waiting[i]);
      if (i > 0 && bytes > options_.group_bytes_max) return i;
    }
    return waiting.size();
  }

  // False if the writer was shut down while the disk was full.
  bool write_group(std::span<raft::DiskWrite> group) {
    pointers_.clear();
    for (const raft::DiskWrite& persist : group) pointers_.push_back(&persist);

    auto start = Clock::now();
    auto written = store_.write(pointers_);
    while (!written) {
      exit_unless_disk_full(written.error());
      const Clock::duration attempt = Clock::now() - start;
      compact_ahead();
      if (!wait_for_room(attempt)) return false;
      start = Clock::now();
      written = store_.write(pointers_);
    }
    waits_for_room_.store(false, std::memory_order_relaxed);
    const auto took = std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - start);

    const uint64_t payload_bytes = payload_bytes_of(group);
    // Frees the payloads on the writer's thread, to take that work off the busier Raft thread.
    for (raft::DiskWrite& persist : group) persist.entries = {};
    {
      const std::lock_guard lock(mutex_);
      std::ranges::move(group, std::back_inserter(durable_));
      count(group.size(), payload_bytes, static_cast<uint64_t>(took.count()));
    }
    on_durable_();
    return true;
  }

  void exit_unless_disk_full(const Error& error) const {
    if (error.code == ErrorCode::kDiskFull) return;
    on_failure_(error.text);
    die("the log writer was to go on after a failed write: " + error.text);
  }

  void compact_ahead() {
    std::unique_lock lock(mutex_);
    auto compaction = std::exchange(newest_compaction_, std::nullopt);
    lock.unlock();
    if (!compaction || !options_.compact_ahead) return;
    const Result<> compacted = options_.compact_ahead(*compaction);
    if (compacted) return;
    exit_unless_disk_full(compacted.error());
    lock.lock();
    if (!newest_compaction_) newest_compaction_ = std::move(compaction);
  }

  // False if the writer is shutting down.
  bool wait_for_room(Clock::duration attempt) {
    const auto pause = std::clamp(kRetryPauseFactor * attempt, kRetryPauseMin, kRetryPauseMax);
    if (!waits_for_room_.exchange(true)) on_durable_();  // wakes the owner to see disk_full()
    std::unique_lock lock(mutex_);
    return !wake_.wait_for(lock, pause, [this] { return stopping_; });
  }

  void count(size_t persists, uint64_t payload_bytes, uint64_t sync_us) {
    stats_.syncs += 1;
    stats_.persists += persists;
    stats_.bytes += payload_bytes;
    stats_.last_sync_us = sync_us;
    stats_.sync_us += sync_us;
    longest_sync_us_ = std::max(longest_sync_us_, sync_us);
    sync_times_.add(sync_us / kFirstBucketUs);
  }

  LogStore& store_;
  const std::function<void()> on_durable_;
  const std::function<void(const std::string&)> on_failure_;
  const LogWriterOptions options_;

  mutable std::mutex mutex_;
  std::condition_variable wake_;
  std::vector<raft::DiskWrite> queue_;                    // submitted
  std::vector<raft::DiskWrite> durable_;                  // not yet taken back
  std::optional<raft::LogCompaction> newest_compaction_;  // may have been written already
  bool asleep_ = false;
  bool stopping_ = false;
  LogWriterStats stats_;         // without the histogram
  Histogram<0, 17> sync_times_;  // in units of kFirstBucketUs; the last bucket begins at 6.5 s
  uint64_t longest_sync_us_ = 0;

  std::atomic<bool> waits_for_room_ = false;      // the disk is full
  std::vector<const raft::DiskWrite*> pointers_;  // the writer's own: the group being written

  std::thread thread_;
};

LogWriter::LogWriter(LogStore& store, std::function<void()> on_durable,
                     std::function<void(const std::string& error)> on_failure,
                     const LogWriterOptions& options)
    : impl_(std::make_unique<Impl>(store, std::move(on_durable), std::move(on_failure), options)) {}

LogWriter::~LogWriter() = default;

void LogWriter::submit(raft::DiskWrite persist) {
  impl_->submit(std::move(persist));
}
std::vector<raft::DiskWrite> LogWriter::take_durable() {
  return impl_->take_durable();
}
bool LogWriter::disk_full() const {
  return impl_->disk_full();
}
LogWriterStats LogWriter::stats() const {
  return impl_->stats();
}
uint64_t LogWriter::take_longest_sync_us() {
  return impl_->take_longest_sync_us();
}

}  // namespace raftkv::storage
