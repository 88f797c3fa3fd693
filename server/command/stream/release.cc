// XNACK: a consumer gives pending entries back, so that another one can claim them at once.

#include <fmt/format.h>

#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/stream/group_args.h"
#include "server/command/stream/handlers.h"

namespace raftkv::server::stream {
namespace {

// An event class that no subscriber gets. Redis publishes no keyspace notification for XNACK, but
// clients blocked in XREADGROUP CLAIM must still be woken.
constexpr EventClass kWakeOnlyEventClass{};

struct XnackArgs {
  bool silent = false;            // the last delivery does not count
  std::optional<uint64_t> count;  // the new number of deliveries
  bool force = false;             // also entries that are not pending
  Args ids;
  std::optional<int64_t> unix_ms;  // only in an import: when another shard has released them
};

// Reads the option at `index`, which moves to the option's last word. Returns the error, if any.
std::string parse_xnack_option(const DataContext& context, size_t& index, XnackArgs& release) {
  const Args args = context.args;
  const std::string_view word = args[index];
  const size_t more = args.size() - 1 - index;
  if (same_word(word, "FORCE")) {
    release.force = true;
  } else if (more != 0 && same_word(word, "RETRYCOUNT")) {
    const auto count = parse_integer(args[++index]);
    if (!count) return kNotAnInteger;
    if (*count < 0) return "ERR Invalid RETRYCOUNT value, must be >= 0";
    release.count = static_cast<uint64_t>(*count);
  } else if (more != 0 && context.clock.imported && same_word(word, "TIME")) {
    release.unix_ms = parse_integer(args[++index]);
    if (!release.unix_ms) return kNotAnInteger;
  } else if (more != 0 && same_word(word, "IDS")) {
    const auto count = parse_integer(args[++index]);
    if (!count || *count < 1) return "ERR numids must be a positive integer";
    if (static_cast<uint64_t>(*count) >= more) return "ERR number of IDs doesn't match numids";
    release.ids = args.subspan(index + 1, static_cast<size_t>(*count));
    index += release.ids.size();
  } else {
    return fmt::format("ERR Unrecognized XNACK option '{}'", word);
  }
  return "";
}

std::expected<XnackArgs, std::string> parse_xnack_args(const DataContext& context) {
  const Args args = context.args;
  XnackArgs release;
  release.silent = same_word(args[3], "SILENT");
  if (same_word(args[3], "FATAL")) {
    release.count = kDeliveriesMax;
  } else if (!release.silent && !same_word(args[3], "FAIL")) {
    return std::unexpected("ERR mode must be SILENT, FAIL, or FATAL");
  }
  for (size_t index = 4; index < args.size(); ++index) {
    std::string error = parse_xnack_option(context, index, release);
    if (!error.empty()) return std::unexpected(std::move(error));
  }
  if (release.ids.empty()) return std::unexpected("ERR syntax error, expected IDS keyword");
  return release;
}

}  // namespace

void xnack(DataContext& context) {
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);  // unlike XCLAIM, it counts no miss
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto found = find_group(entry, context.args[2]);
  if (!found) {
    return context.reply.error(
        fmt::format("NOGROUP No such key '{}' or consumer group '{}'", key, context.args[2]));
  }
  const auto release = parse_xnack_args(context);
  if (!release) return context.reply.error(release.error());
  const std::vector<StreamId> ids = ids_or_reply(context, release->ids);
  if (ids.empty()) return;
  const uint64_t group = found->group.number;
  auto stream = context.keyspace.edit<Stream>(key);
  StreamGroups::Editor groups = stream->groups();
  const data::TimeMs time =
      release->unix_ms ? context.from_unix(*release->unix_ms) : context.clock.now;
  int64_t released = 0;
  for (const StreamId id : ids) {
    const auto delivery = groups.delivery(group, id);
    if (!delivery && !(release->force && stream->find(id))) continue;
    uint64_t count = delivery ? delivery->count : 0;
    if (release->silent && count != 0) --count;
    groups.deliver(group, id, {StreamGroups::kReleased, time, release->count.value_or(count)});
    ++released;
  }
  if (released != 0) context.notify(kWakeOnlyEventClass, "xgroup-release", key);
  context.reply.integer(released);
}

}  // namespace raftkv::server::stream
