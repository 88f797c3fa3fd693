#include "base/printable_key.h"

#include <fmt/format.h>

namespace raftkv {

std::string escaped_key(std::string_view key) {
  std::string text;
  for (const char c : key) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte < 0x20 || byte >= 0x7f || c == '\'' || c == '\\') {
      text += fmt::format("\\x{:02x}", byte);
    } else {
      text += c;
    }
  }
  return text;
}

std::string printable_key(std::string_view key) {
  constexpr size_t kShownMax = 64;
  std::string text = fmt::format("'{}'", escaped_key(key.substr(0, kShownMax)));
  if (key.size() > kShownMax) text += fmt::format("... ({} bytes)", key.size());
  return text;
}

}  // namespace raftkv
