// Commands that create, change and remove groups of consumers, and acknowledge entries.

#include <utility>

#include "server/command/core/subcommand_text.h"
#include "server/command/stream/group_args.h"
#include "server/command/stream/handlers.h"

namespace raftkv::server::stream {
namespace {

struct GroupOptions {
  bool make_stream = false;
  int64_t entries_read = -1;
};

// Reads the options after the ID. `args`: the whole call.
GroupOptions read_group_options(ArgReader& in, Args args, bool create) {
  GroupOptions options;
  while (in.more()) {
    if (in.option("ENTRIESREAD", 1)) {
      options.entries_read =
          in.integer({.min = -1}, "ERR value for ENTRIESREAD must be positive or -1");
    } else if (!create || !in.flag("MKSTREAM", options.make_stream)) {
      in.fail(unknown_arguments(args));
    }
  }
  return options;
}

// A group can't have read more entries than were added; its lag would be negative. Older servers
// allow that, and a migration keeps their number.
int64_t entries_read_of(const DataContext& context, const GroupOptions& options,
                        const Stream& stream) {
  if (context.clock.imported) return options.entries_read;
  const uint64_t added = stream.head().entries_added;
  return std::cmp_greater(options.entries_read, added) ? static_cast<int64_t>(added)
                                                       : options.entries_read;
}

// The stream of the key, to be changed. Empty after an error reply.
std::optional<Stream> stream_or_reply(DataContext& context) {
  const data::Entry* entry = lookup_write(context, context.args[2]);
  if (!type_or_reply(context, entry, Stream::kType)) return std::nullopt;
  if (entry != nullptr) return std::optional(data::view_of<Stream>(entry));
  context.reply.error(
      "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to "
      "use the MKSTREAM option to create an empty stream automatically.");
  return std::nullopt;
}

std::optional<FoundGroup> present_group_or_reply(DataContext& context) {
  const auto stream = stream_or_reply(context);
  if (!stream) return std::nullopt;
  const auto group = stream->groups().find(context.args[3]);
  if (group) return FoundGroup{*stream, *group};
  context.reply.error(no_group_for_key(context.args[2], context.args[3]));
  return std::nullopt;
}

}  // namespace

void xgroup_create(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 5);
  const GroupOptions options = read_group_options(in, args, /*create=*/true);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, args[2]);
  if (!options.make_stream && !stream_or_reply(context)) return;
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto stream = data::view_of<Stream>(entry);
  const auto id = args[4] == "$" ? stream.head().last_id : id_or_reply(context, args[4]);
  if (!id) return;
  if (stream.groups().find(args[3])) {
    return context.reply.error("BUSYGROUP Consumer Group name already exists");
  }
  if (!stream.groups().is_collision_free(args[3]))
    return context.reply.error(kConsumerNameCollision);
  auto edited = context.keyspace.edit<Stream>(args[2]);
  edited->groups().create(args[3], *id, entries_read_of(context, options, *edited));
  notify_value_set(context, EventClass::kStream, "xgroup-create", args[2], entry);
  context.reply.ok();
}

void xgroup_setid(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 5);
  const GroupOptions options = read_group_options(in, args, /*create=*/false);
  if (in.failed()) return context.reply.error(in.error());
  const auto found = present_group_or_reply(context);
  if (!found) return;
  if (args[4].starts_with('(')) in.fail(kInvalidId);  // this is not a range
  const StreamId id =
      args[4] == "$" ? found->stream.head().last_id : bound_of(in, args[4], RangeEnd::kFirst);
  if (in.failed()) return context.reply.error(in.error());
  const int64_t entries_read = entries_read_of(context, options, found->stream);
  context.keyspace.edit<Stream>(args[2])->groups().set({found->group.number, id, entries_read});
  context.notify(EventClass::kStream, "xgroup-setid", args[2]);
  context.reply.ok();
}

void xgroup_destroy(DataContext& context) {
  const auto stream = stream_or_reply(context);
  if (!stream) return;
  const auto group = stream->groups().find(context.args[3]);
  if (group) {
    context.keyspace.edit<Stream>(context.args[2])->groups().destroy(group->number);
    context.notify(EventClass::kStream, "xgroup-destroy", context.args[2]);
  }
  context.reply.integer(group ? 1 : 0);
}

void xgroup_createconsumer(DataContext& context) {
  const std::string_view name = context.args[4];
  const auto found = present_group_or_reply(context);
  if (!found || !consumer_name_or_reply(context, *found, name)) return;
  const uint64_t group = found->group.number;
  const bool there = found->stream.groups().find_consumer(group, name).has_value();
  if (!there) {
    auto stream = context.keyspace.edit<Stream>(context.args[2]);
    StreamGroups::Editor groups = stream->groups();
    touch_consumer(context, groups, group, context.args[2], name);
  }
  context.reply.integer(there ? 0 : 1);
}

void xgroup_delconsumer(DataContext& context) {
  const auto found = present_group_or_reply(context);
  if (!found) return;
  const uint64_t group = found->group.number;
  const auto consumer = found->stream.groups().find_consumer(group, context.args[4]);
  uint64_t lost = 0;
  if (consumer) {
    auto stream = context.keyspace.edit<Stream>(context.args[2]);
    lost = stream->groups().erase_consumer(group, consumer->number);
    context.notify(EventClass::kStream, "xgroup-delconsumer", context.args[2]);
  }
  context.reply.integer(static_cast<int64_t>(lost));
}

void xack(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_read(context, args[1]);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto found = find_group(entry, args[2]);
  if (!found) return context.reply.integer(0);
  ArgReader in(args, 3);
  const std::vector<StreamId> ids = ids_of(in, in.rest());
  if (in.failed()) return context.reply.error(in.error());
  auto stream = context.keyspace.edit<Stream>(args[1]);
  StreamGroups::Editor groups = stream->groups();
  int64_t acknowledged = 0;
  for (const StreamId id : ids) acknowledged += groups.acknowledge(found->group.number, id);
  context.reply.integer(acknowledged);
}

}  // namespace raftkv::server::stream
