// Contiguous bytes that are appended at the end and consumed from the front.
#pragma once

#include <string>
#include <string_view>

#include "base/check.h"

namespace raftkv::client::proxy {

class ByteQueue {
 public:
  static constexpr size_t kKeptBytes = 4096;  // the capacity that an empty buffer may keep

  // Valid until the next change.
  std::string_view view() const { return std::string_view(bytes_).substr(consumed_); }
  size_t size() const { return bytes_.size() - consumed_; }
  bool empty() const { return size() == 0; }
  size_t memory() const { return bytes_.capacity(); }

  void append(std::string_view bytes) { bytes_ += bytes; }
  void clear() { consume(size()); }
  void consume(size_t count) {
    RAFTKV_CHECK(count <= size(), "more bytes were consumed than the queue holds");
    consumed_ += count;
    if (consumed_ < size()) return;
    bytes_.erase(0, consumed_);
    consumed_ = 0;
    if (memory() > kKeptBytes && memory() / 8 > size() && count != 0) bytes_.shrink_to_fit();
  }

 private:
  std::string bytes_;
  size_t consumed_ = 0;
};

}  // namespace raftkv::client::proxy
