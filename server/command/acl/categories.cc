#include "server/command/acl/categories.h"

#include <algorithm>
#include <vector>

#include "server/command/core/describe.h"
#include "server/command/core/local_text.h"

namespace raftkv::server::acl {
namespace {

constexpr std::string_view kCategories[] = {
    "keyspace", "read",        "write",      "set",         "sortedset", "list",  "hash", "string",
    "bitmap",   "hyperloglog", "geo",        "stream",      "pubsub",    "admin", "fast", "slow",
    "blocking", "dangerous",   "connection", "transaction", "scripting", "bloom", "json"};

constexpr std::string_view kUnsupportedCategories[] = {
    "array", "cms",       "cuckoo",        "search",    "tdigest",  "timeseries",
    "topk",  "vectorset", "cuckoo_filter", "ft_search", "throttle", "pathhash"};

}  // namespace

std::span<const std::string_view> all_categories() {
  return kCategories;
}

uint32_t category_bit(std::string_view name) {
  for (size_t i = 0; i < std::size(kCategories); ++i) {
    if (same_word(kCategories[i], name)) return 1u << i;
  }
  return 0;
}

bool is_unsupported_category(std::string_view name) {
  return std::ranges::any_of(kUnsupportedCategories,
                             [name](auto one) { return same_word(one, name); });
}

uint32_t categories_of(const CommandSpec& spec) {
  static const std::vector<uint32_t> kById = [] {
    std::vector<uint32_t> by_id;
    for (const CommandSpec& each : CommandTable::instance().by_id()) {
      uint32_t& bits = by_id.emplace_back();
      for (const std::string_view name : category_names(each)) bits |= category_bit(name.substr(1));
    }
    return by_id;
  }();
  return kById.at(spec.id);
}

}  // namespace raftkv::server::acl
