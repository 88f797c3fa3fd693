// Reads a decimal number or a size from a text that has nothing else.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string_view>

namespace raftkv {

// False if `text` is not a number of this type. Then `value` has no meaning.
template <typename Number>
[[nodiscard]] bool parse_number(std::string_view text, Number& value) {
  const char* const last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, value);
  return error == std::errc() && end == last;
}

// A number of bytes as CONFIG SET takes it: "1024", "64kb" (1024 each), "64k" (1000), up to gb,
// or with units that leave no doubt: "64KiB".
// Case does not matter.
std::optional<uint64_t> parse_bytes(std::string_view text);

}  // namespace raftkv
