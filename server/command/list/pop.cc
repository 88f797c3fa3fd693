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

// LEFT or RIGHT. Empty after an error reply.
std::optional<ListEnd> list_end_or_reply(DataContext& context, std::string_view word) {
  if (same_word(word, "LEFT")) return ListEnd::kHead;
  if (same_word(word, "RIGHT")) return ListEnd::kTail;
  context.reply.error(kSyntaxError);
  return std::nullopt;
}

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
  if (args.size() > 3) return context.reply.error(wrong_number_of_arguments(command));
  std::optional<int64_t> count;
  if (args.size() == 3) {
    count = number_or_reply(context, args[2], 0, kNotPositive);
    if (!count) return;
  }
  const data::Entry* entry = lookup_write(context, args[1]);
  if (entry == nullptr) return count ? context.reply.null_array() : context.reply.null();
  if (!type_or_reply(context, entry, List::kType)) return;
  if (count) return pop_some(context, args[1], end, static_cast<uint64_t>(*count));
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
  const auto from = list_end_or_reply(context, context.args[3]);
  if (!from) return;
  const auto to = list_end_or_reply(context, context.args[4]);
  if (to) move(context, *from, *to);
}

void rpoplpush(DataContext& context) {
  move(context, ListEnd::kTail, ListEnd::kHead);
}

namespace {

// Implements LMPOP and BLMPOP. `words`: the arguments from numkeys on.
void multi_pop(DataContext& context, Args words) {
  const auto call = multi_pop_or_reply(context, words, "LEFT", "RIGHT");
  if (!call) return;
  for (const std::string_view key : call->keys) {
    const data::Entry* entry = lookup_write(context, key);
    if (entry == nullptr) continue;
    if (!type_or_reply(context, entry, List::kType)) return;
    context.reply.array(2);
    context.reply.bulk(key);
    return pop_some(context, key, call->from_first ? ListEnd::kHead : ListEnd::kTail, call->count);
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
  multi_pop(context, context.args.subspan(1));
}

// --- blocking commands: these handlers do not wait -----------------------------------------------

void blpop(DataContext& context) {
  pop_from_first_nonempty(context, ListEnd::kHead);
}
void brpop(DataContext& context) {
  pop_from_first_nonempty(context, ListEnd::kTail);
}

void blmpop(DataContext& context) {
  if (timeout_or_reply(context, context.args[1])) multi_pop(context, context.args.subspan(2));
}

void blmove(DataContext& context) {
  const auto from = list_end_or_reply(context, context.args[3]);
  if (!from) return;
  const auto to = list_end_or_reply(context, context.args[4]);
  if (to && timeout_or_reply(context, context.args[5])) move(context, *from, *to);
}

void brpoplpush(DataContext& context) {
  if (timeout_or_reply(context, context.args[3])) rpoplpush(context);
}

}  // namespace raftkv::server::list
