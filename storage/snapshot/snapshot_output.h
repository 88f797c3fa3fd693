// Writes one snapshot file to the disk. Its calls wait for the disk: for the writer's thread only.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>

#include "base/error.h"

namespace raftkv::storage {

class SnapshotOutput {
 public:
  static constexpr char kTemporarySuffix[] = ".tmp";

  // Writes to `path` + kTemporarySuffix until commit(), in steps of `step_bytes` (rounded up to
  // whole pages).
  SnapshotOutput(std::string directory, std::string path, size_t step_bytes);
  // Removes the file if it was not committed.
  ~SnapshotOutput();
  SnapshotOutput(const SnapshotOutput&) = delete;
  SnapshotOutput& operator=(const SnapshotOutput&) = delete;

  // Errors name the file and say why. After an error, only the destructor may be called.
  [[nodiscard]] Result<> open();
  [[nodiscard]] Result<> append(std::string_view bytes);
  // Syncs the file, renames it to its final name, and syncs the directory.
  [[nodiscard]] Result<> commit();

  uint64_t bytes() const { return appended_; }

 private:
  struct BufferDeleter {
    void operator()(char* memory) const { std::free(memory); }
  };

  Result<> write_step();
  Result<> write_all(std::string_view bytes);
  Result<> write_back();
  bool stop_direct();

  void close();

  const std::string directory_;
  const std::string path_;
  const std::string temporary_;
  const size_t step_bytes_;
  int fd_ = -1;
  bool direct_ = false;                          // writes bypass the page cache
  std::unique_ptr<char, BufferDeleter> buffer_;  // a step, aligned for direct writes
  size_t buffered_ = 0;
  uint64_t appended_ = 0;
  uint64_t written_ = 0;
};

}  // namespace raftkv::storage
