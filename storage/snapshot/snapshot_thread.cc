#include "storage/snapshot/snapshot_thread.h"

#include <pthread.h>
#include <sys/resource.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <utility>

#include "base/error.h"
#include "base/optional_system_calls.h"
#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/rdb/rdb_packer.h"

namespace raftkv::storage {
namespace {

using Clock = std::chrono::steady_clock;

// The rate limit is lifted while more copied bytes than this wait in memory, as when the old values
// of overwritten keys pile up.
constexpr size_t kThrottledBacklogMax = size_t{8} << 20;
constexpr int kNiceness = 10;  // a tenth of the share of a thread that competes for the same core

class SnapshotThread final : public SnapshotWriter {
 public:
  SnapshotThread(std::unique_ptr<SnapshotOutput> sink, SnapshotWriterOptions options)
      : sink_(std::move(sink)), options_(std::move(options)) {
    thread_ = std::thread([this] { run(); });
    pthread_setname_np(thread_.native_handle(), "snap-writer");
  }
  ~SnapshotThread() override {
    abandon();
    thread_.join();
  }
  SnapshotThread(const SnapshotThread&) = delete;
  SnapshotThread& operator=(const SnapshotThread&) = delete;

  size_t backlog_bytes() const override { return backlog_.load(std::memory_order_relaxed); }
  size_t copied_bytes() const override { return copied_.load(std::memory_order_relaxed); }
  size_t queue_bytes() const override { return options_.queue_bytes; }
  uint64_t bytes_written() const override { return written_.load(std::memory_order_relaxed); }

  void submit(RdbBlock block) override {
    backlog_ += block.size();
    copied_ += block.bytes.size();
    const std::lock_guard lock(mutex_);
    // Drop the block if the writer thread has stopped: nothing reads the queue any more.
    if (state_ != State::kWriting) return;
    queue_.push_back(std::move(block));
    wake_.notify_one();
  }
  void set_urgent(bool urgent) override {
    if (urgent == urgent_) return;
    const std::lock_guard lock(mutex_);
    urgent_ = urgent;
    wake_.notify_one();
    // Wake the owner now: the writer may have released the shared values that the owner waits for
    // just before urgent_ was set, without calling on_progress.
    if (urgent) wake_owner();
  }
  void finish() override {
    const std::lock_guard lock(mutex_);
    finishing_ = true;
    wake_.notify_one();
  }
  void abandon() override {
    const std::lock_guard lock(mutex_);
    abandoned_ = true;
    wake_.notify_one();
  }

  State state() const override {
    const std::lock_guard lock(mutex_);
    return state_;
  }
  Error error() const override {
    const std::lock_guard lock(mutex_);
    return error_;
  }

 private:
  enum class NextAction : uint8_t { kBlock, kCommit, kStop };

  void run() {
    lower_priority();
    const Result<> outcome = write_all();
    const bool done = outcome.has_value() && committed_;
    sink_.reset();  // removes an unfinished file
    {
      const std::lock_guard lock(mutex_);
      state_ = !outcome ? State::kFailed : done ? State::kDone : State::kAbandoned;
      if (!outcome) error_ = outcome.error();
      queue_.clear();
    }
    wake_owner();
  }

  // On a busy machine, threads that reply to clients go first. On Linux this affects only the
  // calling thread, and a lower priority is always granted.
  static void lower_priority() {
    if (!avoid_optional_system_calls) ::setpriority(PRIO_PROCESS, 0, kNiceness);
  }

  Result<> write_all() {
    if (Result<> opened = sink_->open(); !opened) return opened;
    RdbBlock block;
    while (true) {
      switch (next(block)) {
        case NextAction::kBlock:
          RAFTKV_TRY(write_block(block));
          continue;
        case NextAction::kCommit:
          RAFTKV_TRY(commit());
          committed_ = true;
          return {};
        case NextAction::kStop:
          return {};
      }
    }
  }

  NextAction next(RdbBlock& block) {
    std::unique_lock lock(mutex_);
    wake_.wait(lock, [this] { return abandoned_ || finishing_ || !queue_.empty(); });
    if (abandoned_) return NextAction::kStop;
    if (queue_.empty()) return NextAction::kCommit;
    block = std::move(queue_.front());
    queue_.pop_front();
    return NextAction::kBlock;
  }

  Result<> write_block(RdbBlock& block) {
    Result<> outcome;
    packer_.pack(block, packed_, [&](size_t bytes) {
      unpacked_bytes_ += bytes;
      if (outcome) outcome = write_packed();
      packed_.clear();
      throttle_to_rate_limit();
    });
    unpacked_bytes_ += block.bytes.size();
    if (outcome) outcome = write_packed();
    if (!outcome) return outcome;
    // Free a buffer that a huge value has enlarged, instead of keeping it for the rest of the file.
    if (packed_.capacity() > 4 * options_.queue_bytes) packed_ = {};
    packed_.clear();
    const size_t size = block.size();
    copied_ -= block.bytes.size();
    block = {};
    const size_t before = backlog_.fetch_sub(size);
    const bool full_before = before >= options_.queue_bytes;
    if (urgent_ || (full_before && before - size < options_.queue_bytes)) wake_owner();
    throttle_to_rate_limit();
    return {};
  }

  Result<> write_packed() {
    checksum_ = crc64(checksum_, packed_);
    RAFTKV_TRY(sink_->append(packed_));
    written_.store(sink_->bytes(), std::memory_order_relaxed);
    return {};
  }

  Result<> commit() {
    if (options_.append_checksum) {
      std::string bytes;
      put_fixed(bytes, checksum_);
      RAFTKV_TRY(sink_->append(bytes));
      written_.store(sink_->bytes(), std::memory_order_relaxed);
    }
    return sink_->commit();
  }

  // Sleeps until the rate allows more bytes, or until abandon(). Bytes count before compression,
  // because walking and packing them costs the same.
  void throttle_to_rate_limit() {
    if (options_.bytes_per_second_max == 0) return;
    const double seconds =
        static_cast<double>(unpacked_bytes_) / static_cast<double>(options_.bytes_per_second_max);
    const auto until = begun_ + std::chrono::duration_cast<Clock::duration>(
                                    std::chrono::duration<double>(seconds));
    std::unique_lock lock(mutex_);
    wake_.wait_until(lock, until,
                     [this] { return abandoned_ || urgent_ || copied_ > kThrottledBacklogMax; });
  }

  void wake_owner() {
    if (options_.on_progress) options_.on_progress();
  }

  // --- for this thread only
  std::unique_ptr<SnapshotOutput> sink_;
  const SnapshotWriterOptions options_;
  const Clock::time_point begun_ = Clock::now();
  RdbPacker packer_{options_.compress};
  std::string packed_;
  uint64_t unpacked_bytes_ = 0;  // bytes, before they were packed
  uint64_t checksum_ = 0;
  bool committed_ = false;

  std::atomic<size_t> backlog_ = 0;
  std::atomic<size_t> copied_ = 0;
  std::atomic<uint64_t> written_ = 0;
  std::atomic<bool> urgent_ = false;

  mutable std::mutex mutex_;
  std::condition_variable wake_;
  std::deque<RdbBlock> queue_;
  bool finishing_ = false;
  bool abandoned_ = false;
  State state_ = State::kWriting;
  Error error_;

  std::thread thread_;
};

}  // namespace

std::unique_ptr<SnapshotWriter> start_snapshot_thread(std::unique_ptr<SnapshotOutput> sink,
                                                      SnapshotWriterOptions options) {
  return std::make_unique<SnapshotThread>(std::move(sink), std::move(options));
}

}  // namespace raftkv::storage
