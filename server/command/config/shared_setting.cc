#include "server/command/config/shared_setting.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <limits>
#include <set>

#include "server/command/config/config_command.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

// Reads a number of at least `min`. The error is in Redis's words.
Result<> set_number(uint32_t& number, std::string_view text, int64_t min) {
  constexpr int64_t kMax = std::numeric_limits<int32_t>::max();
  const std::optional<int64_t> value = parse_integer(text);
  if (!value) return std::unexpected("argument couldn't be parsed into an integer");
  if (*value < min || *value > kMax) {
    return std::unexpected(fmt::format("argument must be between {} and {} inclusive", min, kMax));
  }
  number = static_cast<uint32_t>(*value);
  return {};
}

Result<> set_events(SharedSettingValues& values, std::string_view text) {
  const auto events = EventClasses::parse(text);
  if (!events) return std::unexpected("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
  values.events = *events;
  return {};
}

Result<> set_policy(SharedSettingValues& values, std::string_view text) {
  const auto policy = find_eviction_policy(text);
  if (!policy) {
    return std::unexpected("argument(s) must be one of the following: " + eviction_policy_names());
  }
  values.eviction.policy = *policy;
  values.eviction.access.frequency = policy->order == EvictionPolicy::Order::kLfu;
  values.eviction.access.lookups = policy->order != EvictionPolicy::Order::kLrm;
  return {};
}

template <std::shared_ptr<const EvictionList> EvictionLists::* kList>
std::string list_text(const SharedSettingValues& values) {
  const auto& list = values.eviction.lists.*kList;
  return list != nullptr ? list->text() : std::string(kUnsetList);
}

template <std::shared_ptr<const EvictionList> EvictionLists::* kList>
Result<> set_list(SharedSettingValues& values, std::string_view text) {
  std::shared_ptr<const EvictionList> list;
  if (text != kUnsetList)
    list = std::make_shared<EvictionList>(RAFTKV_TRY(EvictionList::parse(text)));
  values.eviction.lists.*kList = std::move(list);
  return {};
}

struct SharedSetting {
  std::string_view name;
  std::string (*text)(const SharedSettingValues&);
  Result<> (*set)(SharedSettingValues&, std::string_view text);
  std::string_view meaning;
  uint32_t cluster_version = 1;
};
constexpr SharedSetting kSettings[] = {
    {kNotifyEvents, [](const SharedSettingValues& values) { return values.events.letters(); },
     set_events,
     "The keyspace notifications to publish, using Redis's event class letters: "
     "`Ag$lshzxeKEtmdn`. An empty value disables notifications."},
    {"maxmemory-policy",
     [](const SharedSettingValues& values) { return std::string(name_of(values.eviction.policy)); },
     set_policy,
     "The eviction policy that applies when the dataset reaches `maxmemory`. "
     "Accepts Redis's policy names, such as `allkeys-lru` or `volatile-ttl`. "
     "With `noeviction`, no keys are evicted, and writes that need memory are refused."},
    {kEvictOnlySetting, list_text<&EvictionLists::evict_only>, set_list<&EvictionLists::evict_only>,
     "If not empty, only the keys that match this list can be evicted. Its items are separated by "
     "spaces, and consist of a database number or `*`, a slash and a glob pattern: "
     "`1/* 0/cache:*`. The limit is 64 items and 4,096 bytes. Requires cluster version 5.",
     kEvictionListsVersion},
    {kNoEvictSetting, list_text<&EvictionLists::no_evict>, set_list<&EvictionLists::no_evict>,
     "The keys that are never evicted, even if they match `maxmemory-evict-only`. The list has the "
     "same form: `*/cache:session:*`. These keys still expire. Requires cluster version 5.",
     kEvictionListsVersion},
    {"maxmemory-samples",
     [](const SharedSettingValues& values) { return std::to_string(values.eviction.samples); },
     [](SharedSettingValues& values, std::string_view text) {
       return set_number(values.eviction.samples, text, 1);
     },
     "The number of keys that are sampled for each eviction. Must be at least 1."},
    {"lfu-log-factor",
     [](const SharedSettingValues& values) {
       return std::to_string(values.eviction.access.log_factor);
     },
     [](SharedSettingValues& values, std::string_view text) {
       return set_number(values.eviction.access.log_factor, text, 0);
     },
     "Controls how quickly a key's LFU counter grows. "
     "The higher the value, the more accesses are needed to increment the counter."},
    {"lfu-decay-time",
     [](const SharedSettingValues& values) {
       return std::to_string(values.eviction.access.decay_minutes);
     },
     [](SharedSettingValues& values, std::string_view text) {
       return set_number(values.eviction.access.decay_minutes, text, 0);
     },
     "The number of minutes that a key must be idle before its LFU counter is decremented. "
     "A value of 0 disables decay."},
};

const SharedSetting* setting_named(std::string_view name) {
  for (const SharedSetting& setting : kSettings) {
    if (same_word(setting.name, name)) return &setting;
  }
  return nullptr;
}

// Appends CONFIG SET's name-value pairs to `words`: those of cluster-wide settings if `shared`,
// else those of per-node settings.
void append_pairs(Args config_set, bool shared, std::vector<std::string_view>& words) {
  for (size_t i = 2; i + 1 < config_set.size(); i += 2) {
    const SharedSetting* setting = setting_named(config_set[i]);
    if ((setting != nullptr) != shared) continue;
    words.insert(words.end(), {shared ? setting->name : config_set[i], config_set[i + 1]});
  }
}

// Returns the first invalid value or repeated name in `pairs`, which must be names of cluster-wide
// settings with their values.
std::optional<SettingError> validate_setting_pairs(Args pairs) {
  std::set<const SharedSetting*> named;
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const SharedSetting* setting = setting_named(pairs[i]);
    SharedSettingValues unused;
    const Result<> result = named.insert(setting).second ? setting->set(unused, pairs[i + 1])
                                                         : std::unexpected("duplicate parameter");
    if (!result) return SettingError{std::string(setting->name), result.error().text};
  }
  return std::nullopt;
}

}  // namespace

std::span<const std::string_view> SharedSettingValues::names() {
  static const std::vector<std::string_view> kNames = [] {
    std::vector<std::string_view> names;
    for (const SharedSetting& setting : kSettings) names.push_back(setting.name);
    return names;
  }();
  return kNames;
}

std::string_view SharedSettingValues::meaning(std::string_view name) {
  return setting_named(name)->meaning;
}

std::string SharedSettingValues::text(std::string_view name) const {
  const std::string text = setting_named(name)->text(*this);
  return text == kUnsetList ? "" : text;
}

std::string SharedSettingValues::exact_text(std::string_view name) const {
  // The text for CONFIG GET leaves out "n" after "A".
  const bool adds_new = name == kNotifyEvents && events.has(EventClass::kNew);
  return setting_named(name)->text(*this) + (adds_new ? "n" : "");
}

uint32_t SharedSettingValues::cluster_version(std::string_view name, std::string_view value) {
  const SharedSetting& setting = *setting_named(name);
  if (setting.set != set_policy) return setting.cluster_version;
  return find_eviction_policy(value)->cluster_version();
}

Result<> SharedSettingValues::check_version(uint32_t version) const {
  for (const std::string_view name : names()) {
    const std::string value = exact_text(name);
    if (value == kUnsetList || cluster_version(name, value) <= version) continue;
    return std::unexpected(
        fmt::format("{} '{}' requires cluster version {}; remove --max_cluster_version", name,
                    value, cluster_version(name, value)));
  }
  return {};
}

Result<> SharedSettingValues::set(std::string_view name, std::string_view value) {
  return setting_named(name)->set(*this, value);
}

std::string validate_shared_setting(Args config_set) {
  const auto setting = shared_setting_of(config_set);
  if (!setting) return {};
  if (config_set.size() % 2 != 0) return kSyntaxError;
  const auto error = validate_setting_pairs(Args(*setting).subspan(1));
  return error ? config_set_failure(error->name, error->reason) : "";
}

std::optional<std::vector<std::string_view>> shared_setting_of(Args config_set) {
  std::vector<std::string_view> words = {"raft.setting"};
  append_pairs(config_set, /*shared=*/true, words);
  return words.size() > 1 ? std::optional(std::move(words)) : std::nullopt;
}

std::vector<std::string_view> per_node_setting_pairs(Args config_set) {
  std::vector<std::string_view> pairs;
  append_pairs(config_set, /*shared=*/false, pairs);
  return pairs;
}

std::string validate_setting(Args args) {
  if (args.size() % 2 == 0) return kSyntaxError;
  for (size_t i = 1; i < args.size(); i += 2) {
    if (setting_named(args[i]) != nullptr) continue;
    return fmt::format("ERR '{}' is not a cluster-wide setting; expected one of: {}", args[i],
                       fmt::join(SharedSettingValues::names(), ", "));
  }
  const auto error = validate_setting_pairs(args.subspan(1));
  return error ? "ERR " + error->reason : "";
}

}  // namespace raftkv::server
