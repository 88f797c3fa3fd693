// Reads a decimal number from a text that has nothing else.
#pragma once

#include <charconv>
#include <string_view>

namespace raftkv {

// False if `text` is not a number of this type. Then `value` has no meaning.
template <typename Number>
[[nodiscard]] bool parse_number(std::string_view text, Number& value) {
  const char* const last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, value);
  return error == std::errc() && end == last;
}

}  // namespace raftkv
