// Counts with their nouns, for messages.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace raftkv {

// "1 key", "2 keys". Only for nouns whose plural adds an s.
inline std::string plural(uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

}  // namespace raftkv
