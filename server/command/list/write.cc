// Commands that add, replace and remove elements.

#include <algorithm>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/list/events.h"
#include "server/command/list/handlers.h"
#include "storage/data/type/list.h"

namespace raftkv::server::list {
namespace {

using data::Cursor;
using data::List;
using data::ListEnd;

void push(DataContext& context, ListEnd end, bool only_existing) {
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, List::kType)) return;
  if (entry == nullptr && only_existing) return context.reply.integer(0);
  if (entry == nullptr) context.notify(EventClass::kNew, "new", key);
  auto list = context.keyspace.edit<List>(key);
  for (const std::string_view element : context.args.subspan(2)) list->push(end, element);
  context.notify(EventClass::kList, push_event(end), key);
  context.reply.integer(static_cast<int64_t>(list->size()));
}

// The indexes of the first `count` elements that are equal to `element`, or, with a negative count,
// of the last ones; 0: of all. The highest index comes first.
std::vector<uint64_t> matching_indexes(const List& list, std::string_view element, int64_t count) {
  const bool backward = count < 0;
  const uint64_t most = backward ? 0 - static_cast<uint64_t>(count) : static_cast<uint64_t>(count);
  std::vector<uint64_t> indexes;
  const uint64_t size = list.size();
  Cursor at = list.at(backward ? size - 1 : 0);
  for (uint64_t seen = 0; seen < size && (most == 0 || indexes.size() < most); ++seen) {
    if (at.key() == element) indexes.push_back(backward ? size - 1 - seen : seen);
    if (backward) {
      at.previous();
    } else {
      at.next();
    }
  }
  // Highest index first, so that removing an element does not shift those still to be removed.
  if (!backward) std::ranges::reverse(indexes);
  return indexes;
}

}  // namespace

void lpush(DataContext& context) {
  push(context, ListEnd::kHead, false);
}
void rpush(DataContext& context) {
  push(context, ListEnd::kTail, false);
}
void lpushx(DataContext& context) {
  push(context, ListEnd::kHead, true);
}
void rpushx(DataContext& context) {
  push(context, ListEnd::kTail, true);
}

void linsert(DataContext& context) {
  const Args args = context.args;
  const bool after = same_word(args[2], "AFTER");
  if (!after && !same_word(args[2], "BEFORE")) return context.reply.error(kSyntaxError);
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, List::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  auto list = context.keyspace.edit<List>(args[1]);
  const std::vector<uint64_t> pivot = matching_indexes(*list, args[3], 1);
  if (pivot.empty()) return context.reply.integer(-1);
  list->insert(pivot.front() + (after ? 1 : 0), args[4]);
  context.notify(EventClass::kList, "linsert", args[1]);
  context.reply.integer(static_cast<int64_t>(list->size()));
}

void lset(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_write(context, args[1]);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  if (!type_or_reply(context, entry, List::kType)) return;
  const auto index = integer_or_reply(context, args[2]);
  if (!index) return;
  const IndexRange position = index_range(*index, *index, data::view_of<List>(entry).size());
  if (position.count == 0) return context.reply.error("ERR index out of range");
  auto list = context.keyspace.edit<List>(args[1]);
  list->replace(list->at(position.first), args[3]);
  context.notify(EventClass::kList, "lset", args[1]);
  context.reply.ok();
}

void lrem(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 2);
  const int64_t count = read_signed_count(in);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, List::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  auto list = context.keyspace.edit<List>(args[1]);
  const std::vector<uint64_t> indexes = matching_indexes(*list, args[3], count);
  for (const uint64_t position : indexes) list->erase(list->at(position));
  if (!indexes.empty()) notify_removal(context, EventClass::kList, "lrem", args[1], list->size());
  context.reply.integer(static_cast<int64_t>(indexes.size()));
}

void ltrim(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 2);
  const int64_t start = in.integer();
  const int64_t stop = in.integer();
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, List::kType)) return;
  if (entry == nullptr) return context.reply.ok();
  auto list = context.keyspace.edit<List>(args[1]);
  const uint64_t size = list->size();
  const IndexRange kept = index_range(start, stop, size);
  const uint64_t end = kept.first + kept.count;
  if (end < size) list->erase(end, size - end);
  if (kept.first > 0) list->erase(0, kept.first);
  notify_removal(context, EventClass::kList, "ltrim", args[1], list->size());
  context.reply.ok();
}

}  // namespace raftkv::server::list
