#include "server/command/args/container_args.h"

#include <algorithm>
#include <numeric>
#include <unordered_set>
#include <utility>

namespace raftkv::server {

void notify_removal(DataContext& context, EventClass event_class, std::string_view event,
                    std::string_view key, uint64_t left) {
  context.notify(event_class, event, key);
  if (left == 0) context.notify(EventClass::kGeneric, "del", key);
}

void store_result(DataContext& context, EventClass event_class, std::string_view event,
                  std::string_view key, data::ValueRef result, uint64_t size) {
  if (size == 0) {
    erase_live(context, key);
  } else {
    notify_value_set(context, event_class, event, key);
    context.keyspace.set_value(key, std::move(result));
  }
  context.reply.integer(static_cast<int64_t>(size));
}

uint64_t random_below(DataContext& context, uint64_t limit) {
  // The high half of the product is distributed evenly, and needs no division.
  return static_cast<uint64_t>((static_cast<unsigned __int128>(context.random()) * limit) >> 64);
}

std::vector<uint64_t> distinct_random_below(DataContext& context, uint64_t limit, uint64_t count) {
  std::vector<uint64_t> drawn;
  drawn.reserve(std::min(limit, count));
  if (count >= limit) {
    drawn.resize(limit);
    std::iota(drawn.begin(), drawn.end(), uint64_t{0});
  } else if (count > limit / 3) {
    // Takes each number with the probability (numbers still needed) / (numbers left).
    for (uint64_t number = 0; drawn.size() < count; ++number) {
      if (random_below(context, limit - number) < count - drawn.size()) drawn.push_back(number);
    }
  } else {
    // Floyd's algorithm: if a number was drawn already, the highest one so far replaces it.
    std::unordered_set<uint64_t> seen;
    for (uint64_t highest = limit - count; highest < limit; ++highest) {
      const uint64_t number = random_below(context, highest + 1);
      drawn.push_back(seen.insert(number).second ? number : highest);
      seen.insert(drawn.back());
    }
    std::ranges::sort(drawn);
  }
  return drawn;
}

}  // namespace raftkv::server
