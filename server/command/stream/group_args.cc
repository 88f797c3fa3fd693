#include "server/command/stream/group_args.h"

#include <fmt/format.h>

#include <algorithm>

namespace raftkv::server::stream {
namespace {

// Returns now - since_ms, clamped to [0, now]: RESTORE can store any time, which could overflow.
int64_t passed_ms(data::TimeMs now, int64_t since_ms) {
  return now - std::clamp<int64_t>(since_ms, 0, now);
}

}  // namespace

std::optional<FoundGroup> find_group(const data::Entry* entry, std::string_view name) {
  const auto stream = data::view_of<Stream>(entry);
  const auto group = stream.groups().find(name);
  return group ? std::optional(FoundGroup{stream, *group}) : std::nullopt;
}

std::optional<FoundGroup> group_or_reply(DataContext& context, std::string_view key,
                                         std::string_view name) {
  const data::Entry* entry = lookup_read(context, key);
  if (!type_or_reply(context, entry, Stream::kType)) return std::nullopt;
  auto found = find_group(entry, name);
  if (!found) {
    context.reply.error(fmt::format("NOGROUP No such key '{}' or consumer group '{}'", key, name));
  }
  return found;
}

std::string no_group_for_key(std::string_view key, std::string_view name) {
  return fmt::format("NOGROUP No such consumer group '{}' for key name '{}'", name, key);
}

bool consumer_name_or_reply(DataContext& context, const FoundGroup& found,
                            std::string_view consumer) {
  if (found.stream.groups().is_collision_free(found.group.number, consumer)) return true;
  context.reply.error(kConsumerNameCollision);
  return false;
}

uint64_t touch_consumer(DataContext& context, StreamGroups::Editor& groups, uint64_t group,
                        std::string_view key, std::string_view name) {
  if (context.listener != nullptr && !groups.find_consumer(group, name)) {
    context.notify(EventClass::kStream, "xgroup-createconsumer", key);
  }
  return groups.touch_consumer(group, name, context.clock.now);
}

int64_t idle_ms(const DataContext& context, int64_t since_ms) {
  return passed_ms(context.clock.now, since_ms);
}

uint64_t until_idle_ms(data::TimeMs now, const StreamGroups::Delivery& delivery,
                       uint64_t min_idle_ms) {
  if (delivery.released()) return 0;
  return min_idle_ms - std::min<uint64_t>(min_idle_ms, passed_ms(now, delivery.time_ms));
}

bool skip_deleted(const Stream& stream, StreamGroups::Pending& entry) {
  while (entry && !stream.find(entry.id())) entry.next();
  return static_cast<bool>(entry);
}

}  // namespace raftkv::server::stream
