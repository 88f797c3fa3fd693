// Commands that return, count or store intersections, unions and differences of sets.

#include <algorithm>
#include <limits>
#include <unordered_set>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/set/handlers.h"
#include "storage/data/type/set.h"

namespace raftkv::server::set {
namespace {

using data::Cursor;
using data::Set;

constexpr uint64_t kNoMemberLimit = std::numeric_limits<uint64_t>::max();

// A new set that does not belong to a key yet.
class NewSet {
 public:
  NewSet() : set_(trees_, lazy_free_) {}

  void add(std::string_view member) { set_.add(member); }
  const Set& view() const { return set_; }
  data::ValueRef value() { return {Set::kType, std::move(trees_)}; }

 private:
  data::Trees trees_;
  data::LazyFreeQueue lazy_free_;
  Set::Editor set_;
};

// The sets of these keys; an absent key has an empty one. After the first set, each one is included
// only once, even if the call repeats it: otherwise a short call could keep all replicas busy for
// hours. Nothing after an error reply.
std::optional<std::vector<Set>> sets_or_reply(DataContext& context, Args keys) {
  std::vector<Set> sets;
  std::unordered_set<const data::Entry*> seen;
  for (const std::string_view key : keys) {
    const data::Entry* entry = lookup_read(context, key);
    if (!type_or_reply(context, entry, Set::kType)) return std::nullopt;
    if (!sets.empty() && !seen.insert(entry).second) continue;
    sets.push_back(data::view_of<Set>(entry));
  }
  return sets;
}

// Returns up to `limit` members of the intersection. The views are valid until a set changes.
std::vector<std::string_view> common_members(const std::vector<Set>& sets, uint64_t limit) {
  const Set& smallest = *std::ranges::min_element(sets, {}, &Set::size);
  std::vector<std::string_view> common;
  for (Cursor at = smallest.first(); at && common.size() < limit; at.next()) {
    const std::string_view member = at.key();
    const auto has = [&](const Set& set) { return &set == &smallest || set.has(member); };
    if (std::ranges::all_of(sets, has)) common.push_back(member);
  }
  return common;
}

// Members of the first set that no other one has.
std::vector<std::string_view> difference_members(const std::vector<Set>& sets) {
  std::vector<std::string_view> left;
  const Set& first = sets.front();
  const std::span<const Set> others = std::span(sets).subspan(1);
  uint64_t other_members = 0;
  for (const Set& set : others) other_members += set.size();
  // If the other sets are many and small, it is faster to look up their members in the first set.
  const bool many = others.size() > 16 && other_members < first.size() * others.size();
  std::vector<std::string_view> gone;
  for (const Set& set : many ? others : std::span<const Set>()) {
    for (Cursor at = set.first(); at; at.next()) {
      if (first.has(at.key())) gone.push_back(at.key());
    }
  }
  std::ranges::sort(gone);
  for (Cursor at = first.first(); at; at.next()) {
    const std::string_view member = at.key();
    const auto has = [&](const Set& set) { return set.has(member); };
    const bool stays =
        many ? !std::ranges::binary_search(gone, member) : std::ranges::none_of(others, has);
    if (stays) left.push_back(member);
  }
  return left;
}

void unite(const std::vector<Set>& sets, NewSet& all) {
  for (const Set& set : sets) {
    for (Cursor at = set.first(); at; at.next()) all.add(at.key());
  }
}

void reply_members(DataContext& context, const std::vector<std::string_view>& members) {
  context.reply.set(members.size());
  for (const std::string_view member : members) context.reply.bulk(member);
}

void store(DataContext& context, std::string_view event, NewSet& set) {
  const uint64_t size = set.view().size();
  store_result(context, EventClass::kSet, event, context.args[1], set.value(), size);
}

void store_members(DataContext& context, std::string_view event,
                   const std::vector<std::string_view>& members) {
  NewSet result;
  for (const std::string_view member : members) result.add(member);
  store(context, event, result);
}

}  // namespace

void sinter(DataContext& context) {
  const auto sets = sets_or_reply(context, context.args.subspan(1));
  if (sets) reply_members(context, common_members(*sets, kNoMemberLimit));
}
void sinterstore(DataContext& context) {
  const auto sets = sets_or_reply(context, context.args.subspan(2));
  if (sets) store_members(context, "sinterstore", common_members(*sets, kNoMemberLimit));
}

void sdiff(DataContext& context) {
  const auto sets = sets_or_reply(context, context.args.subspan(1));
  if (sets) reply_members(context, difference_members(*sets));
}
void sdiffstore(DataContext& context) {
  const auto sets = sets_or_reply(context, context.args.subspan(2));
  if (sets) store_members(context, "sdiffstore", difference_members(*sets));
}

void sunion(DataContext& context) {
  const auto sets = sets_or_reply(context, context.args.subspan(1));
  if (!sets) return;
  NewSet all;
  unite(*sets, all);
  context.reply.set(all.view().size());
  for (Cursor at = all.view().first(); at; at.next()) context.reply.bulk(at.key());
}
void sunionstore(DataContext& context) {
  const auto sets = sets_or_reply(context, context.args.subspan(2));
  if (!sets) return;
  NewSet all;
  unite(*sets, all);
  store(context, "sunionstore", all);
}

void sintercard(DataContext& context) {
  ArgReader in(context.args, 1);
  const int64_t keys = in.number({.min = 1}, "ERR numkeys should be greater than 0");
  const Args names = in.words(keys, "ERR Number of keys can't be greater than number of args");
  uint64_t limit = 0;
  while (in.option("LIMIT", 1)) limit = in.number({.min = 0}, "ERR LIMIT can't be negative");
  in.expect_end();
  if (in.failed()) return context.reply.error(in.error());
  const auto sets = sets_or_reply(context, names);
  if (!sets) return;
  const size_t common = common_members(*sets, limit == 0 ? kNoMemberLimit : limit).size();
  context.reply.integer(static_cast<int64_t>(common));
}

}  // namespace raftkv::server::set
