// Values with tags, so that a later release can add more: tag (1), length (2), value. All integers
// are little-endian. Tags ascend, so no tag occurs twice. A reader skips unknown tags.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/wire.h"

namespace raftkv::server {

inline constexpr size_t kFieldHeadBytes = 3;

void put_field(std::string& out, uint8_t tag, std::string_view value);

template <std::unsigned_integral Number>
void put_field(std::string& out, uint8_t tag, Number value) {
  char bytes[sizeof value];
  store_fixed(bytes, value);
  put_field(out, tag, std::string_view(bytes, sizeof bytes));
}

// A parsed list of tagged fields. It points into the bytes given to parse(), which must outlive it.
class TaggedFields {
 public:
  // Splits `bytes` into fields. Fails if a field is truncated or the tags do not ascend.
  static Result<TaggedFields> parse(std::string_view bytes);

  bool has(uint8_t tag) const { return find(tag) != nullptr; }
  // False, and `value` stays as it was, if there is no such field or it has another form.
  template <std::unsigned_integral Number>
  bool get(uint8_t tag, Number& value) const {
    const std::string_view* const bytes = find(tag);
    if (bytes == nullptr || bytes->size() != sizeof value) return false;
    value = load_fixed<Number>(bytes->data());
    return true;
  }
  bool get(uint8_t tag, size_t bytes_max, std::string& value) const;

 private:
  struct Field {
    uint8_t tag;
    std::string_view value;
  };
  const std::string_view* find(uint8_t tag) const;

  std::vector<Field> fields_;
};

}  // namespace raftkv::server
