#include "storage/data/string_buffer.h"

#include <algorithm>
#include <cstring>
#include <limits>
#include <new>

#include "base/check.h"
#include "base/memory_ceiling.h"
#include "storage/data/primitives/allocate.h"

namespace raftkv::data {
namespace {

size_t buffer_size(size_t capacity) {
  constexpr size_t kPage = 4096;
  return size_for_value(sizeof(StringBuffer) + capacity, kPage);
}

// Grows by at least half, so that a long series of appends copies each byte only a few times.
// Doubling would waste too much memory for very long strings.
size_t grown_capacity(size_t capacity, size_t needed) {
  constexpr size_t kDoubleUpTo = size_t{1} << 20;
  return std::max(needed, capacity < kDoubleUpTo ? 2 * capacity : capacity + capacity / 2);
}

}  // namespace

StringBuffer::StringBuffer(std::string_view bytes, size_t capacity) : capacity_(capacity) {
  set_length(bytes.size());
  if (!bytes.empty()) std::memcpy(data(), bytes.data(), bytes.size());
}

void StringBuffer::set_length(size_t length) {
  RAFTKV_CHECK(length <= capacity_ && length <= std::numeric_limits<uint32_t>::max(),
               "a string exceeds its buffer's capacity or 4 GiB");
  length_ = static_cast<uint32_t>(length);
}

StringBuffer* StringBuffer::create(std::string_view bytes, size_t capacity) {
  const size_t size = buffer_size(std::max(capacity, bytes.size()));
  MemoryCeiling::check_point(size);
  return new (allocate(size)) StringBuffer(bytes, size - sizeof(StringBuffer));
}

size_t StringBuffer::capacity_for(size_t length) const {
  return length <= capacity_ ? capacity_ : grown_capacity(capacity_, length);
}

StringBuffer* StringBuffer::writable(StringBuffer* buffer, size_t length) {
  if (buffer->has_room_for(length)) return buffer;
  const size_t capacity = buffer->capacity_for(length);
  if (buffer->shared()) {
    StringBuffer* own = create(buffer->view(), capacity);
    release(buffer);
    return own;
  }
  const size_t size = buffer_size(capacity);
  buffer = static_cast<StringBuffer*>(reallocate(buffer, buffer->memory(), size));
  buffer->capacity_ = size - sizeof(StringBuffer);
  return buffer;
}

StringBuffer* StringBuffer::defragment(StringBuffer* buffer, Relocator& relocator) {
  if (!relocator.should_move(buffer, buffer->memory())) return buffer;
  if (buffer->shared() && !relocator.copies_shared()) return buffer;
  buffer = writable(buffer, buffer->length_);
  return relocator.move(buffer, buffer->memory());
}

void StringBuffer::release(StringBuffer* buffer) {
  if (!buffer->shared() || buffer->ref_count().fetch_sub(1, std::memory_order_acq_rel) == 1) {
    deallocate(buffer, buffer->memory());
  }
}

}  // namespace raftkv::data
