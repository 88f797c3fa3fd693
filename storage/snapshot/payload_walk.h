// Goes through the bytes of a value in the form of an RDB file, without unpacking or copying its
// strings. So the time depends only on the size of the payload, and the loop may do it.
//
// It checks less than RdbInput, so it never stops before a decoder does. Once it has failed, it
// returns only zeros and empty strings.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace raftkv::storage {

class PayloadWalk {
 public:
  struct String {
    std::string_view bytes;  // as they are in the payload; empty for an integer
    uint64_t size = 0;       // when unpacked
    bool compressed = false;

    // The first bytes when unpacked, at most `wanted`. Empty if they can't be unpacked.
    std::string beginning(size_t wanted) const;
  };

  explicit PayloadWalk(std::string_view value) : rest_(value) {}

  uint8_t byte();
  uint64_t length();
  String string();
  std::string_view take(uint64_t bytes);

  bool failed() const { return failed_; }
  // The size of all compressed strings so far, when they are unpacked.
  uint64_t unpacked_bytes() const { return unpacked_bytes_; }

 private:
  uint64_t length_from(uint8_t first);
  String compressed();
  void fail();

  std::string_view rest_;
  bool failed_ = false;
  uint64_t unpacked_bytes_ = 0;
};

}  // namespace raftkv::storage
