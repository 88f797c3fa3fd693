// Listpacks: many short strings packed into one. Redis stores small containers in this form, and
// writes them to RDB files.
//
//   size in bytes, 4 | number of elements, 2 (all ones: count them) | elements | 0xff
//
// An element is its form with a length or a number, then its bytes, then the length of all that,
// for readers that go backwards. Everything is little-endian except for the lengths in a form.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace raftkv::storage {

// False for the three string lengths whose listpack encoding differs between Redis 7, which we
// follow, and Redis 8.8 and Valkey 9.1. Those two load the old encoding, but crash when they read
// the element.
inline bool is_portable(std::string_view text) {
  return text.size() != 16'378 && text.size() != 2'097'146 && text.size() != 268'435'450;
}

// Converts a valid listpack to the form of Redis 8.8 and Valkey 9.1, which older servers misread.
// Returns nothing if the two forms are the same.
std::optional<std::string> with_short_backlens(std::string_view listpack);

class ListpackWriter {
 public:
  ListpackWriter();
  // A text that is written like an integer is stored as one.
  void append(std::string_view text);
  void append_integer(int64_t value);
  size_t count() const { return count_; }
  size_t size() const { return bytes_.size() + 1; }  // of the listpack if finish() was called now
  // Returns the listpack. To be called once, and only if less than 4 GiB were appended.
  std::string finish();
  // Changes the first element of a finished listpack. The old and the new one are numbers below
  // 128.
  static void set_first(std::string& listpack, uint8_t number);

 private:
  std::string bytes_;
  size_t count_ = 0;
};

// Reads the elements one after the other.
class ListpackReader {
 public:
  explicit ListpackReader(std::string_view bytes);

  // Integers are returned as text. `element` is valid until the next call. False at the end, and if
  // the bytes are not a listpack.
  [[nodiscard]] bool next(std::string_view& element);
  // Like next(), but also fails if the element is not an integer.
  std::optional<int64_t> next_integer();
  // True if next() has reached the end without finding damage.
  bool ended_intact() const;

 private:
  // Moves past an element of `size` bytes and its trailing length. 0: the element is damaged.
  bool consume(size_t size);

  std::string_view rest_;
  bool damaged_ = false;
  size_t count_in_header_ = 0;
  size_t count_ = 0;
  char digits_[24];  // of an integer
};

// Called for each element of something packed, with integers as text. Returns false to stop.
using PackedVisitor = std::function<bool(std::string_view element)>;

// False if the bytes are not a listpack, or if `visit` returned false.
[[nodiscard]] bool read_listpack(std::string_view bytes, const PackedVisitor& visit);

}  // namespace raftkv::storage
