// A byte queue in an unlinked temporary file. One thread writes, another one reads. It is limited
// by the free disk space; the space of bytes that were read is released by punching holes.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>

#include "base/descriptor.h"
#include "base/error.h"
#include "storage/snapshot/format/rdb_source.h"

namespace raftkv::client {

class Spool final : public storage::ByteSource {
 public:
  // Creates the temporary file in `folder`. Call this first.
  Result<> open(const std::string& folder);

  Result<> write(std::string_view bytes);
  // No more bytes will come.
  void close();

  // Waits for bytes. Returns 0 when all are read and the spool is closed.
  Result<size_t> read(char* to, size_t size) override;
  std::optional<uint64_t> remaining() const override { return std::nullopt; }
  uint64_t unread() const;

 private:
  std::unexpected<Error> failure() const;

  std::string folder_;
  Descriptor file_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  uint64_t written_ = 0;
  uint64_t read_ = 0;
  uint64_t freed_bytes_ = 0;
  bool closed_ = false;
};

}  // namespace raftkv::client
