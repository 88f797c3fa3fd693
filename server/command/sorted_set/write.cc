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

  // The error if the options contradict each other, else null.
  const char* validate(size_t pairs) const {
    if (only_new && only_existing) {
      return "ERR XX and NX options at the same time are not compatible";
    }
    if (only_new + only_greater + only_less > 1) {
      return "ERR GT, LT, and/or NX options at the same time are not compatible";
    }
    if (increment && pairs > 1) return "ERR INCR option supports a single increment-element pair";
    return nullptr;
  }
};

// Takes the options from the front of `words`.
AddOptions consume_zadd_options(Args& words) {
  AddOptions options;
  struct Option {
    std::string_view word;
    bool AddOptions::*flag;
  };
  constexpr Option kOptions[] = {
      {"NX", &AddOptions::only_new},      {"XX", &AddOptions::only_existing},
      {"GT", &AddOptions::only_greater},  {"LT", &AddOptions::only_less},
      {"CH", &AddOptions::count_changed}, {"INCR", &AddOptions::increment}};
  while (!words.empty()) {
    const Option* found = nullptr;
    for (const Option& option : kOptions) {
      if (same_word(option.word, words.front())) found = &option;
    }
    if (found == nullptr) break;
    options.*found->flag = true;
    words = words.subspan(1);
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

std::optional<std::vector<double>> scores_or_reply(DataContext& context, Args pairs) {
  std::vector<double> scores;
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const auto score = data::parse_score(pairs[i]);
    if (!score) {
      context.reply.error(kNotAFloat);
      return std::nullopt;
    }
    scores.push_back(*score);
  }
  return scores;
}

void add(DataContext& context, Args pairs, const AddOptions& options) {
  const auto scores = scores_or_reply(context, pairs);
  if (!scores) return;
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, SortedSet::kType)) return;
  if (entry == nullptr && !options.only_existing) context.notify(EventClass::kNew, "new", key);
  auto set = context.keyspace.edit<SortedSet>(key);
  int64_t added = 0;
  int64_t changed = 0;
  std::optional<double> score;
  for (size_t i = 0; i < scores->size(); ++i) {
    const std::string_view member = pairs[2 * i + 1];
    const auto old = set->score(member);
    score = new_score(options, old, (*scores)[i]);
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
  Args pairs = context.args.subspan(2);
  const AddOptions options = consume_zadd_options(pairs);
  if (pairs.empty() || pairs.size() % 2 != 0) return context.reply.error(kSyntaxError);
  if (const char* error = options.validate(pairs.size() / 2)) return context.reply.error(error);
  add(context, pairs, options);
}

void zincrby(DataContext& context) {
  add(context, context.args.subspan(2), {.increment = true});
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
