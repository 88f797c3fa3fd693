// The reference count of copy-on-write data. Shared data never change.
//
// The number is atomic, because ValueRefs cross threads: the writer of a snapshot reads values and
// releases them while the dataset changes.
#pragma once

#include <atomic>
#include <cstdint>

namespace raftkv::data {

class References {
 public:
  void add() { count().fetch_add(1, std::memory_order_relaxed); }
  // True if there is one reference. Only its owner can add another, so there is no race.
  bool unique() const { return count().load(std::memory_order_acquire) == 1; }
  // True if that was the last reference. The caller must then free the data.
  [[nodiscard]] bool drop() {
    return unique() || count().fetch_sub(1, std::memory_order_acq_rel) == 1;
  }

 private:
  // count_ is a plain integer, not a std::atomic, so that realloc() may move the object.
  std::atomic_ref<uint32_t> count() const { return std::atomic_ref<uint32_t>(count_); }

  mutable uint32_t count_ = 1;
};
static_assert(sizeof(References) == 4);

}  // namespace raftkv::data
