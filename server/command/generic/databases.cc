// Commands that change other databases than the client's, or empty whole databases.

#include <limits>

#include "server/command/args/args.h"
#include "server/command/generic/handlers.h"

namespace raftkv::server::generic {
namespace {

constexpr char kSameObject[] = "ERR source and destination objects are the same";

// An argument of SWAPDB as a number. Whether there is such a database is checked later, once both
// are known to be numbers, as in Redis.
std::optional<int64_t> swapdb_index_or_reply(DataContext& context, size_t index,
                                             const char* error) {
  const std::optional<int64_t> number = parse_integer(context.args[index]);
  const bool fits = number && *number >= std::numeric_limits<int32_t>::min() &&
                    *number <= std::numeric_limits<int32_t>::max();
  if (fits) return number;
  context.reply.error(error);
  return std::nullopt;
}

// Implements FLUSHALL and FLUSHDB. With both ASYNC and SYNC, the memory is freed lazily, a little
// between event loop turns, so that no client has to wait for it.
template <typename Contents>
void flush(DataContext& context, Contents& contents, const AffectedDatabases& affected) {
  const Args args = context.args;
  const bool known =
      args.size() == 1 ||
      (args.size() == 2 && (same_word(args[1], "SYNC") || same_word(args[1], "ASYNC")));
  if (!known) return context.reply.error(kSyntaxError);
  contents.clear();
  if (context.listener != nullptr) context.listener->all_changed(affected);
  context.reply.ok();
}

}  // namespace

void copy(DataContext& context) {
  const Args args = context.args;
  bool replace = false;
  uint32_t to = context.database;
  for (size_t i = 3; i < args.size(); ++i) {
    if (same_word(args[i], "REPLACE")) {
      replace = true;
    } else if (same_word(args[i], "DB") && i + 1 < args.size()) {
      const std::optional<uint32_t> named = database_or_reply(context, args[++i]);
      if (!named) return;
      to = *named;
    } else {
      return context.reply.error(kSyntaxError);
    }
  }
  if (to == context.database && args[1] == args[2]) return context.reply.error(kSameObject);
  if (!lookup_read(context, args[1])) return context.reply.integer(0);
  if (lookup_write_in(context, to, args[2]) && !replace) return context.reply.integer(0);
  context.keyspace.copy(args[1], context.databases.at(to), args[2]);
  context.notify_in(to, EventClass::kNew, "new", args[2]);
  context.notify_in(to, EventClass::kGeneric, "copy_to", args[2]);
  context.reply.integer(1);
}

void move(DataContext& context) {
  const std::string_view key = context.args[1];
  const std::optional<uint32_t> to = database_or_reply(context, context.args[2]);
  if (!to) return;
  if (*to == context.database) return context.reply.error(kSameObject);
  if (!lookup_write(context, key)) return context.reply.integer(0);
  if (lookup_write_in(context, *to, key)) return context.reply.integer(0);
  context.keyspace.rename(key, context.databases.at(*to), key);
  context.notify_in(*to, EventClass::kNew, "new", key);
  context.notify(EventClass::kGeneric, "move_from", key);
  context.notify_in(*to, EventClass::kGeneric, "move_to", key);
  context.reply.integer(1);
}

void swapdb(DataContext& context) {
  const auto one = swapdb_index_or_reply(context, 1, "ERR invalid first DB index");
  if (!one) return;
  const auto other = swapdb_index_or_reply(context, 2, "ERR invalid second DB index");
  if (!other) return;
  const int64_t count = context.databases.count();
  if (*one < 0 || *one >= count || *other < 0 || *other >= count) {
    return context.reply.error(kNoSuchDatabase);
  }
  if (*one == *other) return context.reply.ok();
  const AffectedDatabases swapped{.first = static_cast<uint32_t>(*one),
                                  .second = static_cast<uint32_t>(*other)};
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
