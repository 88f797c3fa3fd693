#include "server/command/acl/categories.h"

#include <algorithm>
#include <unordered_map>

#include "server/command/args/local_text.h"
#include "server/command/table/describe.h"

namespace raftkv::server::acl {
namespace {

constexpr std::string_view kCategories[] = {
    "keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
    "string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
    "fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting"};

constexpr std::string_view kForeignCategories[] = {"array", "bloom",    "cms",     "cuckoo",
                                                   "json",  "search",   "tdigest", "timeseries",
                                                   "topk",  "vectorset"};

using FactsBySpec = std::unordered_map<const CommandSpec*, CommandFacts>;

void add_facts(const CommandSpec& spec, const CommandSpec* container, FactsBySpec& all) {
  CommandFacts facts{&spec, container};
  for (const std::string_view name : category_names(spec)) {
    facts.categories |= category_bit(name.substr(1));
  }
  all.emplace(&spec, facts);
  for (const CommandSpec& subcommand : spec.subcommands) add_facts(subcommand, &spec, all);
}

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

bool is_foreign_category(std::string_view name) {
  return std::ranges::any_of(kForeignCategories, [name](auto one) { return same_word(one, name); });
}

const CommandFacts& facts_of(const CommandSpec& spec) {
  static const FactsBySpec kAll = [] {
    FactsBySpec all;
    for (const CommandSpec* each : CommandTable::instance().all()) add_facts(*each, nullptr, all);
    return all;
  }();
  return kAll.at(&spec);
}

}  // namespace raftkv::server::acl
