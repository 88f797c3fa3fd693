// Commands that add members, change their scores, and remove them.

#include <cmath>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/sorted_set/handlers.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::server::sorted_set {
namespace {

using data::SortedSet;

constexpr char kNotANumber[] = "ERR resulting score is not a number (NaN)";

struct AddOptions {
  bool only_new = false;
  bool only_existing = false;
  bool only_greater = false;
  bool only_less = false;
  bool count_changed = false;
  bool increment = false;
};

// Leaves the pairs of scores and members.
AddOptions read_zadd_options(ArgReader& in) {
  AddOptions options;
  while (in.flag("NX", options.only_new) || in.flag("XX", options.only_existing) ||
         in.flag("GT", options.only_greater) || in.flag("LT", options.only_less) ||
         in.flag("CH", options.count_changed) || in.flag("INCR", options.increment)) {
  }
  if (!in.more() || in.left() % 2 != 0) in.fail(kSyntaxError);
  if (options.only_new && options.only_existing) {
    in.fail("ERR XX and NX options at the same time are not compatible");
  }
  if (options.only_new + options.only_greater + options.only_less > 1) {
    in.fail("ERR GT, LT, and/or NX options at the same time are not compatible");
  }
  if (options.increment && in.left() > 2) {
    in.fail("ERR INCR option supports a single increment-element pair");
  }
  return options;
}

// The member's new score. Empty if the options forbid the change. NaN if the increment adds
// infinity to minus infinity.
std::optional<double> new_score(const AddOptions& options, const std::optional<double>& old,
                                double given) {
  if (!old) return options.only_existing ? std::nullopt : std::optional(given);
  if (options.only_new) return std::nullopt;
  const double score = options.increment ? *old + given : given;
  if (options.only_less && score >= *old) return std::nullopt;
  if (options.only_greater && score <= *old) return std::nullopt;
  return score;
}

void add(DataContext& context, ArgReader& in, const AddOptions& options) {
  const Args pairs = in.rest();
  std::vector<double> scores;
  for (size_t i = 0; i < pairs.size(); i += 2) {
    scores.push_back(in.require(data::parse_score(pairs[i]), kNotAFloat));
  }
  if (in.failed()) return context.reply.error(in.error());
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, SortedSet::kType)) return;
  if (entry == nullptr && !options.only_existing) context.notify(EventClass::kNew, "new", key);
  auto set = context.keyspace.edit<SortedSet>(key);
  int64_t added = 0;
  int64_t changed = 0;
  std::optional<double> score;
  for (size_t i = 0; i < scores.size(); ++i) {
    const std::string_view member = pairs[2 * i + 1];
    const auto old = set->score(member);
    score = new_score(options, old, scores[i]);
    if (!score) continue;
    if (std::isnan(*score)) return context.reply.error(kNotANumber);
    added += old ? 0 : 1;
    changed += old && *old != *score ? 1 : 0;
    set->set(member, *score);
  }
  if (added + changed != 0) {
    context.notify(EventClass::kSortedSet, options.increment ? "zincr" : "zadd", key);
  }
  if (!options.increment) {
    context.reply.integer(options.count_changed ? added + changed : added);
  } else if (score) {
    context.reply.double_value(*score);
  } else {
    context.reply.null();
  }
}

}  // namespace

void zadd(DataContext& context) {
  ArgReader in(context.args, 2);
  add(context, in, read_zadd_options(in));
}

void zincrby(DataContext& context) {
  ArgReader in(context.args, 2);
  add(context, in, {.increment = true});
}

void zrem(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, SortedSet::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  auto set = context.keyspace.edit<SortedSet>(args[1]);
  int64_t removed = 0;
  for (const std::string_view member : args.subspan(2)) removed += set->erase(member) ? 1 : 0;
  if (removed != 0) notify_removal(context, EventClass::kSortedSet, "zrem", args[1], set->size());
  context.reply.integer(removed);
}

}  // namespace raftkv::server::sorted_set
