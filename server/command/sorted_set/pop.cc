// Commands that remove and return the members with the lowest or the highest scores.

#include <algorithm>

#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/sorted_set/handlers.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::server::sorted_set {
namespace {

using data::SortedSet;

enum class End : uint8_t { kLowest, kHighest };

std::string_view event_of(End end) {
  return end == End::kLowest ? "zpopmin" : "zpopmax";
}

// Removes up to `count` members, and replies with them and their scores. `pairs`: the reply has an
// array for each member, else one array for all.
void pop_some(DataContext& context, std::string_view key, End end, uint64_t count, bool pairs) {
  auto set = context.keyspace.edit<SortedSet>(key);
  const uint64_t size = set->size();
  count = std::min(count, size);
  context.reply.array(pairs ? count : 2 * count);
  if (count == 0) return;
  SortedSet::Iterator at = set->at(end == End::kLowest ? 0 : size - 1);
  for (uint64_t i = 0; i < count; ++i) {
    if (pairs) context.reply.array(2);
    context.reply.bulk(at.member());
    context.reply.double_value(at.score());
    if (end == End::kLowest) {
      at.next();
    } else {
      at.previous();
    }
  }
  set->erase(end == End::kLowest ? 0 : size - count, count);
  notify_removal(context, EventClass::kSortedSet, event_of(end), key, set->size());
}

void pop(DataContext& context, End end) {
  const Args args = context.args;
  ArgReader in(args, 2);
  const std::optional<uint64_t> count = read_pop_count(in);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, SortedSet::kType)) return;
  if (entry == nullptr) return context.reply.array(0);
  const bool pairs = count && context.reply.protocol() == resp::Protocol::kResp3;
  pop_some(context, args[1], end, count.value_or(1), pairs);
}

}  // namespace

void zpopmin(DataContext& context) {
  pop(context, End::kLowest);
}
void zpopmax(DataContext& context) {
  pop(context, End::kHighest);
}

namespace {

// Implements ZMPOP and BZMPOP. `numkeys`: the index of that argument.
void multi_pop(DataContext& context, size_t numkeys) {
  ArgReader in(context.args, numkeys);
  const MultiPop call = read_multi_pop(in, "MIN", "MAX");
  if (in.failed()) return context.reply.error(in.error());
  for (const std::string_view key : call.keys) {
    const data::Entry* entry = lookup_write(context, key);
    if (entry == nullptr) continue;
    if (!type_or_reply(context, entry, SortedSet::kType)) return;
    context.reply.array(2);
    context.reply.bulk(key);
    return pop_some(context, key, call.from_first ? End::kLowest : End::kHighest, call.count, true);
  }
  context.reply.null_array();
}

// Pops a member from the first key that has one, and replies with key, member and score.
void pop_from_first_nonempty(DataContext& context, End end) {
  const Args args = context.args;
  if (!timeout_or_reply(context, args.back())) return;
  for (const std::string_view key : args.subspan(1, args.size() - 2)) {
    const data::Entry* entry = lookup_write(context, key);
    if (entry == nullptr) continue;
    if (!type_or_reply(context, entry, SortedSet::kType)) return;
    auto set = context.keyspace.edit<SortedSet>(key);
    const uint64_t rank = end == End::kLowest ? 0 : set->size() - 1;
    const SortedSet::Iterator at = set->at(rank);
    context.reply.array(3);
    context.reply.bulk(key);
    context.reply.bulk(at.member());
    context.reply.double_value(at.score());
    set->erase(rank, 1);
    return notify_removal(context, EventClass::kSortedSet, event_of(end), key, set->size());
  }
  context.reply.null_array();
}

}  // namespace

void zmpop(DataContext& context) {
  multi_pop(context, 1);
}

// --- blocking commands: these handlers do not wait -----------------------------------------------

void bzpopmin(DataContext& context) {
  pop_from_first_nonempty(context, End::kLowest);
}
void bzpopmax(DataContext& context) {
  pop_from_first_nonempty(context, End::kHighest);
}
void bzmpop(DataContext& context) {
  if (timeout_or_reply(context, context.args[1])) multi_pop(context, 2);
}

}  // namespace raftkv::server::sorted_set
