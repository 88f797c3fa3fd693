#include "base/parse_number.h"

#include <charconv>
#include <limits>

#include "base/ascii.h"

namespace raftkv {

std::optional<uint64_t> parse_bytes(std::string_view text) {
  struct Unit {
    std::string_view name;
    uint64_t bytes;
  };
  constexpr uint64_t kKilo = 1000;
  constexpr uint64_t kKibi = 1024;
  constexpr Unit kUnits[] = {{"", 1},
                             {"b", 1},
                             {"k", kKilo},
                             {"kb", kKibi},
                             {"m", kKilo * kKilo},
                             {"mb", kKibi * kKibi},
                             {"g", kKilo * kKilo * kKilo},
                             {"gb", kKibi * kKibi * kKibi},
                             {"kib", kKibi},
                             {"mib", kKibi * kKibi},
                             {"gib", kKibi * kKibi * kKibi}};
  uint64_t value = 0;
  const char* const last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, value);
  if (error != std::errc{}) return std::nullopt;
  for (const Unit& unit : kUnits) {
    if (!same_word({end, last}, unit.name)) continue;
    if (value > std::numeric_limits<uint64_t>::max() / unit.bytes) return std::nullopt;
    return value * unit.bytes;
  }
  return std::nullopt;
}

}  // namespace raftkv
