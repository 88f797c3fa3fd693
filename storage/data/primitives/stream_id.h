// The ID of a stream entry: a time in milliseconds, and a sequence number within that time.
#pragma once

#include <compare>
#include <cstdint>
#include <limits>
#include <optional>

namespace raftkv::data {

struct StreamId {
  uint64_t ms = 0;
  uint64_t seq = 0;

  friend constexpr auto operator<=>(const StreamId&, const StreamId&) = default;
};

inline constexpr StreamId kStreamIdMax{std::numeric_limits<uint64_t>::max(),
                                       std::numeric_limits<uint64_t>::max()};

// The next higher ID. Nothing if `id` is the highest one.
constexpr std::optional<StreamId> id_after(StreamId id) {
  if (id == kStreamIdMax) return std::nullopt;
  return id.seq == kStreamIdMax.seq ? StreamId{id.ms + 1, 0} : StreamId{id.ms, id.seq + 1};
}
constexpr std::optional<StreamId> id_before(StreamId id) {
  if (id == StreamId{}) return std::nullopt;
  return id.seq == 0 ? StreamId{id.ms - 1, kStreamIdMax.seq} : StreamId{id.ms, id.seq - 1};
}

}  // namespace raftkv::data
