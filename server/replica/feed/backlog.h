// The newest committed writes, as the bytes that external replicas get. Each byte has an offset,
// which begins at 0. All replicas read from one backlog. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>

#include "server/replica/effects/recording.h"

namespace raftkv::server {

class Backlog {
 public:
  uint64_t begin() const { return chunks_.empty() ? end_ : chunks_.front().offset; }
  uint64_t end() const { return end_; }

  void append(Recording recording);
  // Frees the chunks that end at or before `offset`.
  void drop_before(uint64_t offset);

  struct Slice {
    std::string_view bytes;                 // never empty
    const ReplicationObstacles& obstacles;  // of each of them
  };
  // Returns some bytes from `offset` on, which must be in [begin(), end()). Valid until the next
  // change.
  Slice at(uint64_t offset) const;

 private:
  struct Chunk {
    uint64_t offset = 0;
    Recording recording;
  };

  std::deque<Chunk> chunks_;
  uint64_t end_ = 0;
};

// Appends `next` to `last` if the same replicas can hold both, and `last` stays small. Otherwise
// the overhead of small recordings would exceed their bytes.
[[nodiscard]] bool merge_recordings(Recording& last, const Recording& next);

}  // namespace raftkv::server
