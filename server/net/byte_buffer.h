// The input of a connection: bytes are appended at the end and removed from the front. The buffer
// grows with the bytes that have arrived, not with the length that a client announces.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <memory>
#include <span>
#include <string_view>
#include <utility>

namespace raftkv::server {

class ByteBuffer {
 public:
  std::string_view view() const { return {memory_.get() + head_, size_}; }
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  size_t capacity() const { return capacity_; }

  // How much room to ask prepare() for when `needed` more bytes are announced: at least `least`,
  // and otherwise at most a multiple of the present content. The multiple is large because each
  // growth costs a copy, while memory that is not touched yet costs nothing.
  size_t room_for(size_t needed, size_t least) const {
    return std::clamp(needed, least, std::max(least, kGrowth * size_));
  }
  // Bytes that prepare(bytes) would allocate.
  size_t growth_for(size_t bytes) const {
    // The content is moved only if it is smaller than the room that this gains. Otherwise each
    // small read could move a large content.
    const bool fits = capacity_ - size_ >= bytes + (head_ >= size_ ? 0 : head_);
    return fits ? 0 : size_ + std::max(bytes, size_);
  }
  // Room for at least `bytes` (more than 0) after the content. Invalidates views.
  std::span<char> prepare(size_t bytes) {
    if (capacity_ - head_ - size_ < bytes) make_room(bytes);
    return {memory_.get() + head_ + size_, capacity_ - head_ - size_};
  }
  // Adds the first `bytes` of the room that prepare() returned to the content.
  void commit(size_t bytes) { size_ += bytes; }
  // Grows the buffer in smaller steps than prepare(), because it is used for input that waits.
  void append(std::string_view bytes) {
    if (bytes.empty()) return;
    if (growth_for(bytes.size()) != 0) reallocate(size_ + std::max(bytes.size(), size_ / 4));
    std::memcpy(prepare(bytes.size()).data(), bytes.data(), bytes.size());
    commit(bytes.size());
  }
  // Drops the first `bytes` of the content. Views of the rest stay valid.
  void consume(size_t bytes) {
    size_ -= bytes;
    head_ = size_ == 0 ? 0 : head_ + bytes;
  }
  // Frees the memory that the content does not need. Invalidates views.
  void shrink_to_fit() {
    ByteBuffer fitting;
    fitting.append(view());
    *this = std::move(fitting);
  }
  // Drops the content and frees the memory.
  void reset() { *this = ByteBuffer(); }

 private:
  static constexpr size_t kGrowth = 8;

  void make_room(size_t bytes) {
    const size_t capacity = growth_for(bytes);
    if (capacity != 0) return reallocate(capacity);
    std::memmove(memory_.get(), memory_.get() + head_, size_);
    head_ = 0;
  }
  void reallocate(size_t capacity) {
    auto memory = std::make_unique_for_overwrite<char[]>(capacity);
    if (size_ != 0) std::memcpy(memory.get(), memory_.get() + head_, size_);
    memory_ = std::move(memory);
    capacity_ = capacity;
    head_ = 0;
  }

  std::unique_ptr<char[]> memory_;
  size_t capacity_ = 0;
  size_t head_ = 0;  // where the content begins
  size_t size_ = 0;
};

}  // namespace raftkv::server
