// Helpers for the handlers of container commands: typed lookups and random sampling.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "server/command/args/args.h"
#include "storage/data/container.h"

namespace raftkv::server {

// The container of the key, for reading; an empty one if there is no such key. If the key has
// another type, replies with the error and returns nothing.
template <typename T>
std::optional<T> container_or_reply(DataContext& context, std::string_view key) {
  const data::Entry* entry = lookup_read(context, key);
  if (!type_or_reply(context, entry, T::kType)) return std::nullopt;
  return std::optional<T>(data::view_of<T>(entry));
}

// True if a command may call Keyspace::edit<T>() for the key, which also creates a missing
// container; sends the event "new" in that case. If the key has another type, replies with the
// error and returns false.
template <typename T>
bool may_create_or_reply(DataContext& context, std::string_view key) {
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, T::kType)) return false;
  if (entry == nullptr) context.notify(EventClass::kNew, "new", key);
  return true;
}

// Sends the events after elements were removed from the container of the key. `left`: how many it
// still has.
void notify_removal(DataContext& context, EventClass event_class, std::string_view event,
                    std::string_view key, uint64_t left);

// Replaces the value of the key by a container that a command has made, and replies with its size.
// If the container is empty, deletes the key.
void store_result(DataContext& context, EventClass event_class, std::string_view event,
                  std::string_view key, data::ValueRef result, uint64_t size);

// Draws a random number in [0, limit) from the command's generator. `limit` must not be 0.
uint64_t random_below(DataContext& context, uint64_t limit);
// `count` different random numbers below `limit`, ascending; all of them if `count` is too high.
std::vector<uint64_t> distinct_random_below(DataContext& context, uint64_t limit, uint64_t count);

// How often a call may name the same container, or the same entry of one, if each time costs work.
// Without this limit, a short call could run for hours, and a write would do so on every node.
inline constexpr size_t kSameNameRepeatsMax = 16;
template <typename T>
bool repeats_too_often(std::vector<T> names) {
  if (names.size() <= kSameNameRepeatsMax) return false;
  std::ranges::sort(names);
  for (size_t i = kSameNameRepeatsMax; i < names.size(); ++i) {
    if (names[i] == names[i - kSameNameRepeatsMax]) return true;
  }
  return false;
}

// How many elements a call may draw with repetition. Redis has no limit but its memory.
inline constexpr int64_t kRandomPicksWithRepeatsMax = 1'000'000;

}  // namespace raftkv::server
