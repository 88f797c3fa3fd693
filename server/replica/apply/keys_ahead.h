// Reads the commands of a payload ahead, and prefetches the memory of their keys, several at a
// time. In a large dataset each lookup waits for memory, but a group of prefetches waits only once.
#pragma once

#include <cstddef>
#include <string_view>

#include "server/replica/payload.h"
#include "storage/data/databases.h"

namespace raftkv::server {

class KeysAhead {
 public:
  static constexpr size_t kCommands = 16;  // are prefetched together

  // `key_place`: the argument that is a key in nearly all commands. For other commands the prefetch
  // is useless, and does no harm.
  explicit KeysAhead(const data::Databases& databases, size_t key_place = 1)
      : databases_(databases), key_place_(key_place) {}

  void begin(std::string_view payload) {
    reader_.reset(payload);
    in_item_ = fetched_ = 0;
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
  const size_t key_place_;
  size_t in_item_ = 0;
  size_t fetched_ = 0;
};

}  // namespace raftkv::server
