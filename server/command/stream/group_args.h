// What the commands of consumer groups share.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/args/container_args.h"
#include "server/command/stream/ids.h"

namespace raftkv::server::stream {

struct FoundGroup {
  Stream stream;
  StreamGroups::Group group;
};
// Returns the consumer group `name` of the stream `entry` (may be null); nothing if there is none.
std::optional<FoundGroup> find_group(const data::Entry* entry, std::string_view name);
// Like find_group(), but replies with an error if there is none, or the key holds another type.
std::optional<FoundGroup> group_or_reply(DataContext& context, std::string_view key,
                                         std::string_view name);

// "NOGROUP No such consumer group 'g' for key name 's'".
std::string no_group_for_key(std::string_view key, std::string_view name);

// True if the group can have a consumer of this name. Consumers are stored under a number derived
// from the name (data::StreamGroups); if another name has that number, replies with an error.
bool consumer_name_or_reply(DataContext& context, const FoundGroup& found,
                            std::string_view consumer);
inline constexpr char kConsumerNameCollision[] =
    "ERR this name has a hash collision with an existing name; choose a different name";

// Records that the consumer has tried to get entries, and returns its number. Creates it if it does
// not exist.
uint64_t touch_consumer(DataContext& context, StreamGroups::Editor& groups, uint64_t group,
                        std::string_view key, std::string_view name);

// A delivery count saturates at the largest RESP integer: one_more_delivery() never exceeds it.
inline constexpr uint64_t kDeliveriesMax = INT64_MAX;
inline uint64_t one_more_delivery(uint64_t count) {
  return std::min(count, kDeliveriesMax - 1) + 1;
}

// The time that has passed since `since_ms`, by the log's clock; never negative.
int64_t idle_ms(const DataContext& context, int64_t since_ms);
// Returns how long until a pending entry has been idle for `min_idle_ms`; 0 if it already has, or
// if XNACK has released it.
uint64_t until_idle_ms(data::TimeMs now, const StreamGroups::Delivery& delivery,
                       uint64_t min_idle_ms);
inline bool is_idle(const DataContext& context, const StreamGroups::Delivery& delivery,
                    uint64_t min_idle_ms) {
  return until_idle_ms(context.clock.now, delivery, min_idle_ms) == 0;
}

// Moves on to a pending entry that is still in the stream. False if there is none.
bool skip_deleted(const Stream& stream, StreamGroups::Pending& entry);

}  // namespace raftkv::server::stream
