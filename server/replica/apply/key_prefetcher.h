// Reads the commands of a payload ahead, and prefetches the memory of their keys, several at a
// time. In a large dataset each lookup is a cache miss, but the misses of a group overlap. Main
// thread only.
#pragma once

#include <cstddef>
#include <string_view>

#include "server/replica/format/payload.h"
#include "storage/data/databases.h"

namespace raftkv::server {

class KeyPrefetcher {
 public:
  static constexpr size_t kCommands = 16;  // are prefetched together

  // Treats each command's first argument as a key. If it is none, the prefetch does no harm.
  explicit KeyPrefetcher(const data::Databases& databases) : databases_(databases) {}

  void begin(std::string_view payload) {
    reader_.reset(payload);
    fetched_ = 0;
  }
  // Call this before each command.
  void next() {
    if (fetched_ == 0) fetch();
    if (fetched_ > 0) --fetched_;
  }

 private:
  void fetch();

  PayloadReader reader_{""};
  const data::Databases& databases_;
  size_t fetched_ = 0;
};

}  // namespace raftkv::server
