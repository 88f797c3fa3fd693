#include "server/command/sort/options.h"

#include "server/command/core/local_text.h"
#include "server/command/sort/handlers.h"

namespace raftkv::server::sort {

Options read_options(ArgReader& in, bool may_store) {
  Options options;
  while (in.more()) {
    if (const auto descending = in.keyword<bool>({{"ASC", false}, {"DESC", true}})) {
      options.descending = *descending;
    } else if (in.option("LIMIT", 2)) {
      options.start = std::max<int64_t>(in.integer(), 0);
      const int64_t count = in.integer();
      options.count = count < 0 ? UINT64_MAX : static_cast<uint64_t>(count);
    } else if (may_store && in.option("STORE", 1)) {
      options.destination = in.word();
    } else if (in.option("BY", 1)) {
      options.by = in.word();
      // A BY pattern without '*' turns sorting off for good, even if another BY follows, as in
      // Redis.
      if (!options.by->contains('*')) options.ordered = false;
    } else if (in.option("GET", 1)) {
      options.get.push_back(in.word());
    } else if (!in.flag("ALPHA", options.alpha)) {
      in.fail(kSyntaxError);
    }
  }
  return options;
}

size_t stored_key_index(Args args) {
  size_t index = 0;
  for (size_t i = 2; i + 1 < args.size(); ++i) {
    if (same_word(args[i], "LIMIT")) {
      i += 2;
    } else if (same_word(args[i], "BY") || same_word(args[i], "GET")) {
      i += 1;
    } else if (same_word(args[i], "STORE")) {
      index = ++i;
    }
  }
  return index;
}

const char* option_with_pattern(Args args) {
  ArgReader in(args, 2);
  const Options options = read_options(in, /*may_store=*/true);
  if (in.failed()) return nullptr;
  if (options.by && options.by->contains('*')) return "BY";
  return options.get.empty() ? nullptr : "GET";
}

const char* error_with_shards(Args args) {
  ArgReader in(args, 2);
  const Options options = read_options(in, /*may_store=*/true);
  if (in.failed()) return nullptr;
  // The names that a pattern makes are in the key's slot only if a hash tag precedes the star.
  const auto may_leave_slot = [&](std::string_view pattern) {
    if (!pattern.contains('*')) return false;
    const std::string_view prefix = pattern.substr(0, pattern.find('*'));
    return hash_tag_or_key(prefix).size() == prefix.size() || key_slot(prefix) != key_slot(args[1]);
  };
  if (options.by && may_leave_slot(*options.by)) {
    return "ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in "
           "different slots.";
  }
  if (std::ranges::none_of(options.get, may_leave_slot)) return nullptr;
  return "ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in "
         "different slots.";
}

size_t unknown_key_index(Args) {
  return 0;
}

}  // namespace raftkv::server::sort
