// XNACK: a consumer gives pending entries back, so that another one can claim them at once.

#include <fmt/format.h>

#include "server/command/args/container_args.h"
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

XnackArgs read_xnack_args(ArgReader& in, const DataContext& context) {
  XnackArgs release;
  if (in.option("FATAL")) {
    release.count = kDeliveriesMax;
  } else if (!in.flag("SILENT", release.silent) && !in.option("FAIL")) {
    in.fail("ERR mode must be SILENT, FAIL, or FATAL");
  }
  while (in.more()) {
    if (in.option("RETRYCOUNT", 1)) {
      release.count = in.integer({.min = 0}, "ERR Invalid RETRYCOUNT value, must be >= 0");
    } else if (context.clock.imported && in.option("TIME", 1)) {
      release.unix_ms = in.integer();
    } else if (in.option("IDS", 1)) {
      const int64_t count = in.number({.min = 1}, "ERR numids must be a positive integer");
      release.ids = in.words(count, "ERR number of IDs doesn't match numids");
    } else if (!in.flag("FORCE", release.force)) {
      in.fail(fmt::format("ERR Unrecognized XNACK option '{}'", in.peek()));
    }
  }
  if (release.ids.empty()) in.fail("ERR syntax error, expected IDS keyword");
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
  ArgReader in(context.args, 3);
  const XnackArgs release = read_xnack_args(in, context);
  const std::vector<StreamId> ids = ids_of(in, release.ids);
  if (in.failed()) return context.reply.error(in.error());
  const uint64_t group = found->group.number;
  auto stream = context.keyspace.edit<Stream>(key);
  StreamGroups::Editor groups = stream->groups();
  const data::TimeMs time =
      release.unix_ms ? context.from_unix(*release.unix_ms) : context.clock.now;
  int64_t released = 0;
  for (const StreamId id : ids) {
    const auto delivery = groups.delivery(group, id);
    if (!delivery && !(release.force && stream->find(id))) continue;
    uint64_t count = delivery ? delivery->count : 0;
    if (release.silent && count != 0) --count;
    groups.deliver(group, id, {StreamGroups::kReleased, time, release.count.value_or(count)});
    ++released;
  }
  if (released != 0) context.notify(kWakeOnlyEventClass, "xgroup-release", key);
  context.reply.integer(released);
}

}  // namespace raftkv::server::stream
