#include "server/settings/inert_settings.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <optional>

#include "base/parse_number.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

enum class InertValueKind : uint8_t { kNone, kBytes, kSwitch };

struct InertSettingSpec {
  std::string_view name;
  std::string_view former_name;  // empty: none
  InertValueKind unit;
  int64_t min;
  int64_t max;
  int64_t default_value;
  std::string_view why_inert =
      "All nodes use the default, because replicas must behave identically.";
};

constexpr int64_t kNoUpperLimit = std::numeric_limits<int64_t>::max();
constexpr int64_t kLowest = std::numeric_limits<int32_t>::min();
constexpr int64_t kHighest = std::numeric_limits<int32_t>::max();

constexpr std::string_view kNoLazyFree =
    "Large values are always freed incrementally between commands.";

constexpr InertSettingSpec kInertSettingSpecs[] = {
    {"hash-max-listpack-entries", "hash-max-ziplist-entries", InertValueKind::kNone, 0,
     kNoUpperLimit, 512},
    {"hash-max-listpack-value", "hash-max-ziplist-value", InertValueKind::kBytes, 0, kNoUpperLimit,
     64},
    {"hll-sparse-max-bytes", "", InertValueKind::kBytes, 0, kNoUpperLimit, 3000},
    {"list-compress-depth", "", InertValueKind::kNone, 0, kHighest, 0},
    {"list-max-listpack-size", "list-max-ziplist-size", InertValueKind::kNone, kLowest, kHighest,
     -2},
    {"set-max-intset-entries", "", InertValueKind::kNone, 0, kNoUpperLimit, 512},
    {"set-max-listpack-entries", "", InertValueKind::kNone, 0, kNoUpperLimit, 128},
    {"set-max-listpack-value", "", InertValueKind::kBytes, 0, kNoUpperLimit, 64},
    {"stream-node-max-bytes", "", InertValueKind::kBytes, 0, kNoUpperLimit, 4096},
    {"stream-node-max-entries", "", InertValueKind::kNone, 0, kNoUpperLimit, 100},
    {"zset-max-listpack-entries", "zset-max-ziplist-entries", InertValueKind::kNone, 0,
     kNoUpperLimit, 128},
    {"zset-max-listpack-value", "zset-max-ziplist-value", InertValueKind::kBytes, 0, kNoUpperLimit,
     64},
    {"hz", "", InertValueKind::kNone, 0, kHighest, 10,
     "Key expiry and timeouts are processed when they are due."},
    {"lazyfree-lazy-eviction", "", InertValueKind::kSwitch, 0, 1, 0, kNoLazyFree},
    {"lazyfree-lazy-expire", "", InertValueKind::kSwitch, 0, 1, 0, kNoLazyFree},
    {"lazyfree-lazy-server-del", "", InertValueKind::kSwitch, 0, 1, 0, kNoLazyFree},
    {"lazyfree-lazy-user-del", "", InertValueKind::kSwitch, 0, 1, 0, kNoLazyFree},
    {"lazyfree-lazy-user-flush", "", InertValueKind::kSwitch, 0, 1, 0, kNoLazyFree},
    {"stop-writes-on-bgsave-error", "", InertValueKind::kSwitch, 0, 1, 1,
     "The log keeps writes durable even if snapshots fail."},
};

const InertSettingSpec* find(std::string_view name) {
  const auto* const found =
      std::ranges::find_if(kInertSettingSpecs, [name](const InertSettingSpec& limit) {
        return name == limit.name || (!name.empty() && name == limit.former_name);
      });
  return found == std::end(kInertSettingSpecs) ? nullptr : found;
}

// Parses a value for CONFIG SET, and checks its range. The errors are worded as in Redis.
Result<int64_t> parse(const InertSettingSpec& limit, std::string_view text) {
  if (limit.unit == InertValueKind::kSwitch) {
    if (same_word(text, "yes") || same_word(text, "no")) return same_word(text, "yes") ? 1 : 0;
    return std::unexpected("argument must be 'yes' or 'no'");
  }
  std::optional<int64_t> value;
  if (limit.unit == InertValueKind::kBytes) {
    const std::optional<uint64_t> bytes = parse_bytes(text);
    if (!bytes || *bytes > kNoUpperLimit) return std::unexpected("argument must be a memory value");
    value = static_cast<int64_t>(*bytes);
  } else {
    value = parse_integer(text);
    if (!value) return std::unexpected("argument couldn't be parsed into an integer");
  }
  if (*value < limit.min || *value > limit.max) {
    return std::unexpected(
        fmt::format("argument must be between {} and {} inclusive", limit.min, limit.max));
  }
  return *value;
}

}  // namespace

InertSettings::InertSettings() {
  for (const InertSettingSpec& limit : kInertSettingSpecs)
    values_[limit.name] = limit.default_value;
}

void InertSettings::add_to(std::vector<Setting>& settings, const SettingFilter& wanted) const {
  for (const InertSettingSpec& limit : kInertSettingSpecs) {
    for (const std::string_view name : {limit.name, limit.former_name}) {
      if (name.empty() || (wanted && !wanted(name))) continue;
      const int64_t number = values_.at(limit.name);
      const std::string value = limit.unit != InertValueKind::kSwitch ? std::to_string(number)
                                : number != 0                         ? "yes"
                                                                      : "no";
      settings.push_back({std::string(name), value, true});
    }
  }
}

std::string_view InertSettings::why_inert(std::string_view name) {
  return find(name)->why_inert;
}

bool InertSettings::has(std::string_view name) {
  return find(name) != nullptr;
}

Result<> InertSettings::change(std::string_view name, std::string_view value) {
  const InertSettingSpec& limit = *find(name);
  const auto parsed = RAFTKV_TRY(parse(limit, value));
  values_[limit.name] = parsed;
  return {};
}

}  // namespace raftkv::server
