// The value of Redis's setting `save`.
#pragma once

#include <cstdint>
#include <optional>
#include <ranges>
#include <string_view>
#include <vector>

#include "base/parse_number.h"

namespace raftkv::server {

// A dump is due once both this time has passed and this many writes were made since the last one.
struct SavePoint {
  uint64_t seconds = 0;
  uint64_t writes = 0;
};

inline constexpr SavePoint kDefaultSavePoints[] = {{3600, 1}, {300, 100}, {60, 10000}};

// Parses pairs of numbers, such as "3600 1 300 100". Returns nothing if `text` is invalid.
inline std::optional<std::vector<SavePoint>> parse_save_points(std::string_view text) {
  std::vector<SavePoint> points;
  bool expects_seconds = true;
  for (const auto word : std::views::split(text, ' ')) {
    uint64_t& number = expects_seconds ? points.emplace_back().seconds : points.back().writes;
    if (!parse_number(std::string_view(word), number) || points.back().seconds == 0)
      return std::nullopt;
    expects_seconds = !expects_seconds;
  }
  return expects_seconds ? std::optional(points) : std::nullopt;
}

}  // namespace raftkv::server
