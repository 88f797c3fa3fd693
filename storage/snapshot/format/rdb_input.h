// Reads an RDB file field by field. Has a buffer over a source, knows the offset and the checksum
// of what was read, and decodes lengths and strings.
//
// The first error is kept in error(), and from then on every method returns false. The only memory
// is the buffer, and the strings that the caller provides. These grow only as their bytes arrive.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "storage/snapshot/format/rdb_format.h"
#include "storage/snapshot/format/rdb_source.h"

namespace raftkv::storage {

class RdbInput {
 public:
  // Strings that are longer than `string_bytes_max` are refused, even if they are shorter in their
  // compressed form.
  explicit RdbInput(ByteSource& source, uint64_t string_bytes_max = rdb::kStringBytesMax);

  // `what` names the field in errors: "the file ends within <what>".
  [[nodiscard]] bool byte(uint8_t& value, const char* what);
  // A little-endian number of 1 to 8 bytes.
  [[nodiscard]] bool integer(uint64_t& value, size_t bytes, const char* what);
  [[nodiscard]] bool length(uint64_t& value, const char* what);
  // A string of any form; integers are returned as text. `value` is in the buffer or in `memory`,
  // and valid until the next call that uses either of them.
  [[nodiscard]] bool string(std::string_view& value, std::string& memory, const char* what);
  // Hands over a string of any form in parts. A long one needs no memory, unless it is compressed.
  [[nodiscard]] bool string_in_parts(const std::function<void(std::string_view)>& on_part,
                                     const char* what);
  // Skips a string of any form, without decompressing it.
  [[nodiscard]] bool skip_string(const char* what);
  [[nodiscard]] bool skip(uint64_t bytes, const char* what);
  // Consumes `bytes` (at most kRawReadBytesMax) and returns true if the input continues with them.
  // Otherwise consumes nothing and returns false, which is not an error.
  [[nodiscard]] bool skip_if(std::string_view bytes);
  // Reads `bytes` raw bytes, at most kRawReadBytesMax. Valid until the next call.
  [[nodiscard]] bool take(std::string_view& value, size_t bytes, const char* what);
  static constexpr size_t kRawReadBytesMax = 64;

  // Passes all bytes that are consumed from now on to `tap`, in non-empty pieces. The last piece
  // comes with the next call, whose `tap` may be empty.
  using Tap = std::function<void(std::string_view)>;
  void set_tap(Tap tap);

  // True at the end of the source; false before it, and when reading fails.
  bool at_end();

  uint64_t offset() const { return base_ + begin_; }
  uint64_t checksum();  // of everything before offset()
  // An upper bound for the bytes that are left, if known.
  std::optional<uint64_t> remaining() const;

  // Records what is wrong, and at which offset. Always returns false.
  bool fail(uint64_t at, std::string_view problem, ErrorCode code = ErrorCode::kCorruption);
  // After a failure: adds to the error what was being read. Always returns false.
  bool fail_in(std::string_view what);
  bool failed() const { return !error_.text.empty(); }
  // kCorruption, unless the source has failed.
  const Error& error() const { return error_; }

 private:
  bool ensure(size_t bytes, const char* what);
  bool refill(size_t bytes, const char* what);
  void make_room();
  bool fetch();  // reads once from the source; false if nothing came
  bool length_from_first_byte(uint8_t first, uint64_t& value, const char* what);
  bool raw(uint64_t length, std::string_view& value, std::string& memory, const char* what);
  bool integer_text(uint8_t form, std::string_view& value, const char* what);
  bool compressed(std::string_view& value, std::string& memory, const char* what);
  bool fits(uint64_t length, uint64_t at, const char* what);
  void digest();

  ByteSource& source_;
  const uint64_t string_bytes_max_;
  const size_t capacity_;  // of the buffer
  std::vector<char> buffer_;
  size_t begin_ = 0;   // where the unread bytes begin
  size_t end_ = 0;     // where the bytes from the source end
  uint64_t base_ = 0;  // the file's offset of the buffer's first byte
  size_t digested_ = 0;
  uint64_t checksum_ = 0;  // of all before buffer_[digested_]
  std::string packed_;     // scratch space for a compressed string
  char text_[24];          // scratch space for the text of an integer-encoded string
  Tap tap_;
  Error error_;
};

}  // namespace raftkv::storage
