// Case conversion as Redis does it: only ASCII letters change, whatever the locale.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace raftkv {

constexpr char ascii_lower(char c) {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}

constexpr char ascii_upper(char c) {
  return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
}

inline std::string lower_word(std::string_view word) {
  std::string result(word);
  for (char& c : result) c = ascii_lower(c);
  return result;
}

inline std::string upper_word(std::string_view word) {
  std::string result(word);
  for (char& c : result) c = ascii_upper(c);
  return result;
}

// Compares without regard to case.
constexpr bool same_word(std::string_view a, std::string_view b) {
  return std::ranges::equal(a, b, {}, ascii_lower, ascii_lower);
}

}  // namespace raftkv
