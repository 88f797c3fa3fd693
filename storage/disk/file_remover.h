// Removes large files without delaying others that use the same disk.
//
// The file system frees the blocks of a removed file in one transaction of its journal, and gives
// them back to the device when that is committed. This takes 20 ms for 64 MiB and half a second for
// a GiB, on an ext4 that is mounted with `discard`. A sync of the log on the same disk waits for
// all of it. So a file is first truncated step by step, with pauses. Then a sync waits for 2 ms.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <thread>

#include "base/error.h"

namespace raftkv::storage {

class FileRemover {
 public:
  // A file is truncated by this many bytes per step. A smaller file is freed at once.
  static constexpr uint64_t kStepBytes = uint64_t{1} << 20;

  FileRemover() = default;
  // Does not wait: what is left of the files is freed at once.
  ~FileRemover();
  FileRemover(const FileRemover&) = delete;
  FileRemover& operator=(const FileRemover&) = delete;

  // Removes the name `path`; it may be missing already. In the background, the removal becomes
  // durable, and the space is freed. If the file has another name or is open anywhere, its content
  // stays. The error says why the name is still there. Any thread.
  [[nodiscard]] Result<> remove(const std::string& path);

  // Like remove(), for a file that the caller has just unlinked from `directory`. `fd` is open for
  // writing; this object closes it. Any thread.
  void remove_unlinked(int fd, std::string directory);

 private:
  struct UnlinkedFile {
    int fd = -1;
    std::string directory;
  };

  void run();
  void shorten(int fd);
  bool pause(std::chrono::steady_clock::duration length);

  std::mutex mutex_;
  std::condition_variable wake_;
  std::deque<UnlinkedFile> files_;
  bool stopping_ = false;
  std::thread thread_;  // begun with the first file
};

}  // namespace raftkv::storage
