// A reference-counted, copy-on-write buffer for a long string, with spare capacity. Entries and
// ValueRefs refer to it. Before writing, check shared(): a shared buffer never changes.
//
// The number is atomic, because ValueRefs cross threads: the writer of a snapshot reads values and
// releases them while the dataset changes. Only long strings need one, so its cost does not matter.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace raftkv::data {

class Relocator;

class StringBuffer {
 public:
  // The caller has the only reference, and must call release().
  static StringBuffer* create(std::string_view bytes, size_t capacity);
  // Returns an unshared buffer with the same bytes and room for `length`. It replaces `buffer`,
  // whose reference it consumes.
  static StringBuffer* writable(StringBuffer* buffer, size_t length);
  // True if a string of this length can be written here. If not, writable() copies all bytes.
  bool has_room_for(size_t length) { return length <= capacity_ && !shared(); }
  // Returns the capacity that writable() asks for to hold `length` bytes.
  size_t capacity_for(size_t length) const;
  // Drops one reference. The last one frees the buffer.
  static void release(StringBuffer* buffer);
  // Returns the buffer that replaces `buffer`, with the same capacity.
  static StringBuffer* defragment(StringBuffer* buffer, Relocator& relocator);

  StringBuffer* share() {
    ref_count().fetch_add(1, std::memory_order_relaxed);
    return this;
  }
  // True if there are other references. False can't become stale: only an owner can add one.
  bool shared() { return ref_count().load(std::memory_order_acquire) != 1; }

  char* data() { return reinterpret_cast<char*>(this + 1); }
  std::string_view view() const { return {reinterpret_cast<const char*>(this + 1), length_}; }
  size_t capacity() const { return capacity_; }
  void set_length(size_t length);
  size_t memory() const { return sizeof(StringBuffer) + capacity_; }

 private:
  StringBuffer(std::string_view bytes, size_t capacity);

  // ref_count_ is a plain integer, not a std::atomic, so that realloc() may move the buffer.
  std::atomic_ref<uint32_t> ref_count() { return std::atomic_ref<uint32_t>(ref_count_); }

  uint32_t ref_count_ = 1;
  uint32_t length_ = 0;
  size_t capacity_;
};
static_assert(sizeof(StringBuffer) == 16);

}  // namespace raftkv::data
