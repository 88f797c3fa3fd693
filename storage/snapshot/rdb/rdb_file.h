// Reads an RDB file from the disk, from its beginning to its end.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/error.h"
#include "storage/snapshot/format/rdb_source.h"

namespace raftkv::storage {

class RdbFile : public ByteSource {
 public:
  // Opens only regular files: the file may have to be read twice, and its size must be known. The
  // error gives the reason, without the path.
  [[nodiscard]] static Result<RdbFile> open(const std::string& path);
  RdbFile(RdbFile&& other) noexcept;
  RdbFile& operator=(RdbFile&&) = delete;
  ~RdbFile() override;

  Result<size_t> read(char* to, size_t size) override;
  std::optional<uint64_t> remaining() const override { return left_; }

 private:
  explicit RdbFile(int fd) : fd_(fd) {}

  int fd_;
  uint64_t left_ = 0;
};

}  // namespace raftkv::storage
