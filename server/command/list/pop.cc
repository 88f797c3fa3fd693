// Commands that take elements from the ends of lists. Some push them to another list.

#include <algorithm>
#include <string>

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

constexpr Keyword<ListEnd> kListEnds[] = {{"LEFT", ListEnd::kHead}, {"RIGHT", ListEnd::kTail}};

// Removes up to `count` elements, beginning at this end, and replies with an array of them.
void pop_some(DataContext& context, std::string_view key, ListEnd end, uint64_t count) {
  auto list = context.keyspace.edit<List>(key);
  const uint64_t size = list->size();
  count = std::min(count, size);
  context.reply.array(count);
  if (count == 0) return;
  Cursor at = list->at(list->rank_of(end));
  for (uint64_t i = 0; i < count; ++i) {
    context.reply.bulk(at.key());
    if (end == ListEnd::kHead) {
      at.next();
    } else {
      at.previous();
    }
  }
  list->erase(end == ListEnd::kHead ? 0 : size - count, count);
  notify_removal(context, EventClass::kList, pop_event(end), key, list->size());
}

void pop_one(DataContext& context, std::string_view key, ListEnd end) {
  auto list = context.keyspace.edit<List>(key);
  const Cursor at = list->at(list->rank_of(end));
  context.reply.bulk(at.key());
  list->erase(at);
  notify_removal(context, EventClass::kList, pop_event(end), key, list->size());
}

void pop(DataContext& context, ListEnd end, const char* command) {
  const Args args = context.args;
  ArgReader in(args, 2);
  if (in.left() > 1) in.fail(wrong_number_of_arguments(command));
  const std::optional<uint64_t> count = read_pop_count(in);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, args[1]);
  if (entry == nullptr) return count ? context.reply.null_array() : context.reply.null();
  if (!type_or_reply(context, entry, List::kType)) return;
  if (count) return pop_some(context, args[1], end, *count);
  pop_one(context, args[1], end);
}

void move(DataContext& context, ListEnd from, ListEnd to) {
  const Args args = context.args;
  const data::Entry* source = lookup_write(context, args[1]);
  if (source == nullptr) return context.reply.null();
  if (!type_or_reply(context, source, List::kType)) return;
  if (!may_create_or_reply<List>(context, args[2])) return;
  context.notify(EventClass::kList, push_event(to), args[2]);
  const uint64_t left = data::view_of<List>(source).size() - (args[1] == args[2] ? 0 : 1);
  notify_removal(context, EventClass::kList, pop_event(from), args[1], left);
  std::string element;
  {
    auto list = context.keyspace.edit<List>(args[1]);
    const Cursor at = list->at(list->rank_of(from));
    element = at.key();
    // Within one list, the element is pushed before it is removed. Otherwise a list of one element
    // would become empty, and the key would be deleted with its TTL.
    if (args[1] == args[2]) {
      const uint64_t old_index = at.rank() + (to == ListEnd::kHead ? 1 : 0);
      list->push(to, element);
      list->erase(list->at(old_index));
      return context.reply.bulk(element);
    }
    list->erase(at);
  }
  context.keyspace.edit<List>(args[2])->push(to, element);
  context.reply.bulk(element);
}

}  // namespace

void lpop(DataContext& context) {
  pop(context, ListEnd::kHead, "lpop");
}
void rpop(DataContext& context) {
  pop(context, ListEnd::kTail, "rpop");
}

void lmove(DataContext& context) {
  ArgReader in(context.args, 3);
  const ListEnd from = in.choice(kListEnds);
  const ListEnd to = in.choice(kListEnds);
  if (in.failed()) return context.reply.error(in.error());
  move(context, from, to);
}

void rpoplpush(DataContext& context) {
  move(context, ListEnd::kTail, ListEnd::kHead);
}

namespace {

// Implements LMPOP and BLMPOP. `numkeys`: the index of that argument.
void multi_pop(DataContext& context, size_t numkeys) {
  ArgReader in(context.args, numkeys);
  const MultiPop call = read_multi_pop(in, "LEFT", "RIGHT");
  if (in.failed()) return context.reply.error(in.error());
  for (const std::string_view key : call.keys) {
    const data::Entry* entry = lookup_write(context, key);
    if (entry == nullptr) continue;
    if (!type_or_reply(context, entry, List::kType)) return;
    context.reply.array(2);
    context.reply.bulk(key);
    return pop_some(context, key, call.from_first ? ListEnd::kHead : ListEnd::kTail, call.count);
  }
  context.reply.null_array();
}

// Pops an element from the first key that has one.
void pop_from_first_nonempty(DataContext& context, ListEnd end) {
  const Args args = context.args;
  if (!timeout_or_reply(context, args.back())) return;
  for (const std::string_view key : args.subspan(1, args.size() - 2)) {
    const data::Entry* entry = lookup_write(context, key);
    if (entry == nullptr) continue;
    if (!type_or_reply(context, entry, List::kType)) return;
    context.reply.array(2);
    context.reply.bulk(key);
    return pop_one(context, key, end);
  }
  context.reply.null_array();
}

}  // namespace

void lmpop(DataContext& context) {
  multi_pop(context, 1);
}

// --- blocking commands: these handlers do not wait -----------------------------------------------

void blpop(DataContext& context) {
  pop_from_first_nonempty(context, ListEnd::kHead);
}
void brpop(DataContext& context) {
  pop_from_first_nonempty(context, ListEnd::kTail);
}

void blmpop(DataContext& context) {
  if (timeout_or_reply(context, context.args[1])) multi_pop(context, 2);
}

void blmove(DataContext& context) {
  ArgReader in(context.args, 3);
  const ListEnd from = in.choice(kListEnds);
  const ListEnd to = in.choice(kListEnds);
  in.require(parse_timeout(in.word()));
  if (in.failed()) return context.reply.error(in.error());
  move(context, from, to);
}

void brpoplpush(DataContext& context) {
  if (timeout_or_reply(context, context.args[3])) rpoplpush(context);
}

}  // namespace raftkv::server::list
