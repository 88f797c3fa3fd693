// The log's housekeeping thread: frees the space of entries that log compaction dropped, and
// monitors the free disk space. Neither may delay a sync.
//
// To free space, RocksDB deletes a table file whose keys are all before the log's first index,
// without reading or rewriting anything. That costs an entry in its manifest. No tombstone is
// written that later reads would pay for. Some dropped entries remain, in the file that contains
// that index and in memory. Reads never see them, because they begin at the log's first index, and
// a later sweep removes them. The blocks of a deleted table are freed incrementally
// (slow_unlink.h).
#pragma once

#include <rocksdb/listener.h>

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include "storage/log/rocksdb/rocks_database.h"

namespace raftkv::storage {

class LogSweeper {
 public:
  // The thread calls `sweep` after each request(), and `refresh` about once a second.
  LogSweeper(std::function<void()> sweep, std::function<void()> refresh);
  ~LogSweeper();

  void start();
  // When this returns, no call is running, and none will follow until start().
  void stop();
  // Any thread. Several requests may become one.
  void request();

 private:
  void run();

  const std::function<void()> sweep_;
  const std::function<void()> refresh_;
  std::mutex mutex_;
  std::condition_variable wake_;
  bool requested_ = false;
  bool stopping_ = false;
  std::thread thread_;
};

// Notified by RocksDB. New table files may have nothing but dropped entries, so each one leads to a
// sweep. Background errors that come from a full disk are remembered.
class LogListener : public rocksdb::EventListener {
 public:
  explicit LogListener(LogSweeper& sweeper) : sweeper_(sweeper) {}

  bool background_full() const { return background_full_; }
  void forget_background_full() { background_full_ = false; }

  void OnFlushCompleted(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& /*info*/) override {
    sweeper_.request();
  }
  void OnCompactionCompleted(rocksdb::DB* /*db*/,
                             const rocksdb::CompactionJobInfo& /*info*/) override {
    sweeper_.request();
  }
  void OnBackgroundError(rocksdb::BackgroundErrorReason /*reason*/,
                         rocksdb::Status* error) override {
    if (is_disk_full(*error)) background_full_ = true;
  }
  // RocksDB resumes by itself after ENOSPC, whatever max_bgerror_resume_count says. In release
  // 7.8 a later flush may then wait for the failed one forever. The store reopens it instead.
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason /*reason*/, rocksdb::Status /*error*/,
                            bool* auto_recovery) override {
    *auto_recovery = false;
  }

 private:
  LogSweeper& sweeper_;
  std::atomic<bool> background_full_ = false;
};

}  // namespace raftkv::storage
