#include "server/command/sort/options.h"

#include "server/command/core/local_text.h"
#include "server/command/sort/handlers.h"

namespace raftkv::server::sort {

std::expected<Options, const char*> parse_options(Args words, bool may_store) {
  Options options;
  while (!words.empty()) {
    const auto is = [&](std::string_view name, size_t arguments) {
      return words.size() > arguments && same_word(words[0], name);
    };
    size_t used = 1;
    if (is("ASC", 0)) {
      options.descending = false;
    } else if (is("DESC", 0)) {
      options.descending = true;
    } else if (is("ALPHA", 0)) {
      options.alpha = true;
    } else if (is("LIMIT", 2)) {
      const auto start = parse_integer(words[1]);
      const auto count = parse_integer(words[2]);
      if (!start || !count) return std::unexpected(kNotAnInteger);
      options.start = *start < 0 ? 0 : static_cast<uint64_t>(*start);
      options.count =
          *count < 0 ? std::numeric_limits<uint64_t>::max() : static_cast<uint64_t>(*count);
      used = 3;
    } else if (may_store && is("STORE", 1)) {
      options.destination = words[1];
      used = 2;
    } else if (is("BY", 1)) {
      options.by = words[1];
      // A BY pattern without '*' turns sorting off for good, even if another BY follows, as in
      // Redis.
      if (words[1].find('*') == std::string_view::npos) options.ordered = false;
      used = 2;
    } else if (is("GET", 1)) {
      options.get.push_back(words[1]);
      used = 2;
    } else {
      return std::unexpected(kSyntaxError);
    }
    words = words.subspan(used);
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
  const auto options = parse_options(args.subspan(2), /*may_store=*/true);
  if (!options) return nullptr;
  if (options->by && options->by->contains('*')) return "BY";
  return options->get.empty() ? nullptr : "GET";
}

const char* error_with_shards(Args args) {
  const auto options = parse_options(args.subspan(2), /*may_store=*/true);
  if (!options) return nullptr;
  // The names that a pattern makes are in the key's slot only if a hash tag precedes the star.
  const auto may_leave_slot = [&](std::string_view pattern) {
    if (!pattern.contains('*')) return false;
    const std::string_view prefix = pattern.substr(0, pattern.find('*'));
    return hash_tag_or_key(prefix).size() == prefix.size() || key_slot(prefix) != key_slot(args[1]);
  };
  if (options->by && may_leave_slot(*options->by)) {
    return "ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in "
           "different slots.";
  }
  if (std::ranges::none_of(options->get, may_leave_slot)) return nullptr;
  return "ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in "
         "different slots.";
}

size_t unknown_key_index(Args) {
  return 0;
}

}  // namespace raftkv::server::sort
