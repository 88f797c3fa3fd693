// Write-ahead log files for RocksDB that were filled with zeros before, in the background.
//
// Why? If bytes were appended to a file, a sync also commits the file system's journal, because the
// file has grown. If they were written over existing blocks, it does not. On an ext4 that makes a
// synced write of some kilobytes about 1.6 times faster. RocksDB's own way, recycle_log_file_num,
// crashes in release 7.8 whenever there is more than one column family: SyncClosedLogs closes a
// file that MarkLogsSynced then looks at. It is also off in all recovery modes but one.
//
// A spare file is prepared under another name, and synced. When RocksDB asks for its next
// write-ahead log, the spare is renamed. A file that RocksDB deletes becomes the next spare. After
// the last write in a file there are zeros, which RocksDB takes for the end of a preallocated file.
// If no spare is ready, or there is no room for one, RocksDB gets an ordinary file: spares only
// make it faster.
#pragma once

#include <rocksdb/file_system.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace raftkv::storage {

class WalPreallocator : public rocksdb::FileSystemWrapper {
 public:
  // Handles the write-ahead log of the database in `directory`, and passes everything else to
  // `base`. Keeps `files_max` spares of `file_bytes` each.
  //
  // RocksDB gives a file back when its content has been flushed, some time after the next file was
  // begun. For the time `recycle_wait` no new spare is made if there is one left. To write
  // zeros over an old file costs the disk less than to allocate new blocks and to free the old
  // ones.
  WalPreallocator(const std::shared_ptr<rocksdb::FileSystem>& base, std::string directory,
                  size_t files_max, size_t file_bytes,
                  std::chrono::milliseconds recycle_wait = std::chrono::seconds(2));
  ~WalPreallocator() override;

  // Any thread. Whether a sync of a write-ahead log has ever failed: then nothing may be written
  // again, whatever RocksDB says about that write.
  bool sync_failed() const { return sync_failed_; }

  // Starts to prepare spares, if any are wanted. Spares of an earlier process are used or removed.
  // Returns when the first one is ready. `directory` must exist.
  void start();

  const char* Name() const override { return "raftkv.WalPreallocator"; }
  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* result,
                                    rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus DeleteFile(const std::string& name, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;

 private:
  using Clock = std::chrono::steady_clock;
  enum class Pace : uint8_t { kAtOnce, kGentle };

  rocksdb::IOStatus open_prepared(const std::string& spare, const std::string& name,
                                  const rocksdb::FileOptions& options,
                                  std::unique_ptr<rocksdb::FSWritableFile>* result,
                                  rocksdb::IODebugContext* debug);
  bool is_wal(const std::string& name) const;
  bool is_right_size(uint64_t bytes) const;
  std::string spare_name(uint64_t number) const;
  void adopt_leftovers();
  void run();
  void wait_for_work(std::unique_lock<std::mutex>& lock);
  bool make_spare(const std::string& name, Pace pace);
  rocksdb::IOStatus prepare(const std::string& file, Pace pace);
  bool pause(Clock::duration length);

  const std::string directory_;
  const size_t files_max_;
  const size_t file_bytes_;
  const std::chrono::milliseconds recycle_wait_;

  std::atomic<bool> sync_failed_ = false;

  std::mutex mutex_;
  std::condition_variable wake_;
  std::vector<std::string> ready_;      // paths: zeroed and synced
  std::vector<std::string> recycled_;   // given back by RocksDB: paths without their suffix
  size_t preparing_ = 0;                // 1 while the thread works on a file
  Clock::time_point recycle_deadline_;  // until then, prefer waiting for a used WAL file
  uint64_t next_number_ = 1;
  bool stopping_ = false;
  bool no_room_ = false;  // the last attempt failed; wait until a file comes back

  std::thread thread_;
};

}  // namespace raftkv::storage
