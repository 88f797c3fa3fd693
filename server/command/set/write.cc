// Commands that add and remove members.

#include <algorithm>
#include <string>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/set/handlers.h"
#include "storage/data/type/set.h"

namespace raftkv::server::set {
namespace {

using data::Set;

void pop_some(DataContext& context, uint64_t count) {
  auto set = context.keyspace.edit<Set>(context.args[1]);
  const std::vector<uint64_t> ranks = distinct_random_below(context, set->size(), count);
  context.reply.set(ranks.size());
  // From the last rank to the first: removing a member moves only those after it.
  for (auto rank = ranks.rbegin(); rank != ranks.rend(); ++rank) {
    const data::Cursor at = set->at(*rank);
    context.reply.bulk(at.key());
    set->erase(at);
  }
  if (count != 0) {
    notify_removal(context, EventClass::kSet, "spop", context.args[1], set->size());
  }
}

}  // namespace

void sadd(DataContext& context) {
  const Args args = context.args;
  if (!may_create_or_reply<Set>(context, args[1])) return;
  auto set = context.keyspace.edit<Set>(args[1]);
  int64_t added = 0;
  for (const std::string_view member : args.subspan(2)) added += set->add(member) ? 1 : 0;
  if (added != 0) context.notify(EventClass::kSet, "sadd", args[1]);
  context.reply.integer(added);
}

void srem(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, Set::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  auto set = context.keyspace.edit<Set>(args[1]);
  int64_t removed = 0;
  for (const std::string_view member : args.subspan(2)) removed += set->erase(member) ? 1 : 0;
  if (removed != 0) notify_removal(context, EventClass::kSet, "srem", args[1], set->size());
  context.reply.integer(removed);
}

void smove(DataContext& context) {
  const Args args = context.args;
  const std::string_view member = args[3];
  const data::Entry* source = lookup_write(context, args[1]);
  if (source == nullptr) return context.reply.integer(0);
  if (!type_or_reply(context, source, Set::kType)) return;
  const bool has = data::view_of<Set>(source).has(member);
  const data::Entry* destination = lookup_write(context, args[2]);
  if (!type_or_reply(context, destination, Set::kType)) return;
  if (has && args[1] != args[2]) {
    const uint64_t left = data::view_of<Set>(source).size() - 1;
    context.keyspace.edit<Set>(args[1])->erase(member);
    notify_removal(context, EventClass::kSet, "srem", args[1], left);
    if (destination == nullptr) context.notify(EventClass::kNew, "new", args[2]);
    const bool added = context.keyspace.edit<Set>(args[2])->add(member);
    if (added) context.notify(EventClass::kSet, "sadd", args[2]);
  }
  context.reply.integer(has ? 1 : 0);
}

void spop(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 2);
  const std::optional<uint64_t> count = read_pop_count(in);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, Set::kType)) return;
  if (entry == nullptr) return count ? context.reply.set(0) : context.reply.null();
  if (count) return pop_some(context, *count);
  auto set = context.keyspace.edit<Set>(args[1]);
  const data::Cursor at = set->at(random_below(context, set->size()));
  context.reply.bulk(at.key());
  set->erase(at);
  notify_removal(context, EventClass::kSet, "spop", args[1], set->size());
}

}  // namespace raftkv::server::set
