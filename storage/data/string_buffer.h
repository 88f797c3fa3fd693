// The bytes of a long string, with spare capacity after them, and the number of their holders:
// entries and versions. Before writing, check shared(): bytes with another holder never change.
//
// The number is atomic, because versions cross threads: the writer of a snapshot reads values and
// releases them while the dataset changes. Only long strings need one, so its cost does not matter.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace raftkv::data {

class StringBuffer {
 public:
  // The caller is the only holder, and must call release().
  static StringBuffer* create(std::string_view bytes, size_t capacity);
  // A buffer with the same bytes, no other holder, and room for `length`. It replaces `buffer`,
  // which the caller no longer holds.
  static StringBuffer* writable(StringBuffer* buffer, size_t length);
  // Whether a string of this length can be written here. If not, writable() copies all bytes.
  bool has_room_for(size_t length) { return length <= capacity_ && !shared(); }
  // The capacity of that copy.
  size_t capacity_for(size_t length) const;
  // Ends one hold. The last one frees the buffer.
  static void release(StringBuffer* buffer);

  StringBuffer* hold() {
    holders().fetch_add(1, std::memory_order_relaxed);
    return this;
  }
  // Only a holder can add another one. So a sole holder remains the only one until it adds another.
  bool shared() { return holders().load(std::memory_order_acquire) != 1; }

  char* data() { return reinterpret_cast<char*>(this + 1); }
  std::string_view view() const { return {reinterpret_cast<const char*>(this + 1), length_}; }
  size_t capacity() const { return capacity_; }
  void set_length(size_t length);
  size_t memory() const { return sizeof(StringBuffer) + capacity_; }

 private:
  StringBuffer(std::string_view bytes, size_t capacity);

  // A plain number, so that realloc() may move the buffer.
  std::atomic_ref<uint32_t> holders() { return std::atomic_ref<uint32_t>(holders_); }

  uint32_t holders_ = 1;
  uint32_t length_ = 0;
  size_t capacity_;
};
static_assert(sizeof(StringBuffer) == 16);

}  // namespace raftkv::data
