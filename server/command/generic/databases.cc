// Commands that change other databases than the client's, or empty whole databases.

#include "server/command/args/args.h"
#include "server/command/generic/handlers.h"

namespace raftkv::server::generic {
namespace {

constexpr char kSameObject[] = "ERR source and destination objects are the same";

uint32_t read_database(ArgReader& in, const DataContext& context) {
  return in.require(parse_database(in.word(), context.databases.count()));
}

// Implements FLUSHALL and FLUSHDB. With both ASYNC and SYNC, the memory is freed lazily, a little
// between event loop turns, so that no client has to wait for it.
template <typename Contents>
void flush(DataContext& context, Contents& contents, const AffectedDatabases& affected) {
  ArgReader in(context.args, 1);
  if (!in.option("SYNC")) in.option("ASYNC");
  in.expect_end();
  if (in.failed()) return context.reply.error(in.error());
  contents.clear();
  if (context.listener != nullptr) context.listener->all_changed(affected);
  context.reply.ok();
}

}  // namespace

void copy(DataContext& context) {
  const Args args = context.args;
  bool replace = false;
  uint32_t to = context.database;
  ArgReader in(args, 3);
  while (in.more()) {
    if (in.option("DB", 1)) {
      to = read_database(in, context);
    } else if (!in.flag("REPLACE", replace)) {
      in.fail(kSyntaxError);
    }
  }
  if (to == context.database && args[1] == args[2]) in.fail(kSameObject);
  if (in.failed()) return context.reply.error(in.error());
  if (!lookup_read(context, args[1])) return context.reply.integer(0);
  if (lookup_write_in(context, to, args[2]) && !replace) return context.reply.integer(0);
  context.keyspace.copy(args[1], context.databases.at(to), args[2]);
  context.notify_in(to, EventClass::kNew, "new", args[2]);
  context.notify_in(to, EventClass::kGeneric, "copy_to", args[2]);
  context.reply.integer(1);
}

void move(DataContext& context) {
  const std::string_view key = context.args[1];
  // Older releases reject any further argument without logging the call.
  if (context.args.size() > 3 && !context.require_version(3)) return;
  ArgReader in(context.args, 2);
  const uint32_t to = read_database(in, context);
  const bool replace = in.option("REPLACE");
  in.expect_end();
  if (to == context.database) in.fail(kSameObject);
  if (in.failed()) return context.reply.error(in.error());
  if (!lookup_write(context, key)) return context.reply.integer(0);
  if (lookup_write_in(context, to, key) && !replace) return context.reply.integer(0);
  context.keyspace.rename(key, context.databases.at(to), key);
  context.notify_in(to, EventClass::kNew, "new", key);
  context.notify(EventClass::kGeneric, "move_from", key);
  context.notify_in(to, EventClass::kGeneric, "move_to", key);
  context.reply.integer(1);
}

void swapdb(DataContext& context) {
  ArgReader in(context.args, 1);
  const int64_t one = in.number({INT32_MIN, INT32_MAX}, "ERR invalid first DB index");
  const int64_t other = in.number({INT32_MIN, INT32_MAX}, "ERR invalid second DB index");
  const int64_t count = context.databases.count();
  if (one < 0 || one >= count || other < 0 || other >= count) in.fail(kNoSuchDatabase);
  if (in.failed()) return context.reply.error(in.error());
  if (one == other) return context.reply.ok();
  const AffectedDatabases swapped{.first = static_cast<uint32_t>(one),
                                  .second = static_cast<uint32_t>(other)};
  context.databases.swap(swapped.first, swapped.second);
  if (context.listener != nullptr) context.listener->all_changed(swapped);
  context.reply.ok();
}

void flushdb(DataContext& context) {
  flush(context, context.keyspace, {.first = context.database, .second = context.database});
}
void flushall(DataContext& context) {
  flush(context, context.databases, {.all = true});
}

}  // namespace raftkv::server::generic
