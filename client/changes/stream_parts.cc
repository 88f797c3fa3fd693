#include "client/changes/stream_parts.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <string>

#include "base/printable_key.h"

namespace raftkv::client {
namespace {

void sort_by_first_slot(std::vector<ChangeRule>& rules) {
  std::ranges::sort(rules, {}, [](const ChangeRule& rule) { return rule.slots.first; });
}

std::string part_stream_name(const ChangeRule& whole, uint64_t tag) {
  return fmt::format("{}:{{{}}}", whole.stream, tag);
}

// Takes the lowest tag that hashes into `slots`, and that no other rule uses.
ChangeRule make_part(const RuleMap& map, const ChangeRule& whole, SlotRange slots) {
  ChangeRule part = whole;
  part.slots = slots;
  const auto has_same_stream = [&part](const ChangeRule& rule) { return rule.has_stream_of(part); };
  for (uint64_t tag = 0;; ++tag) {
    part.stream = part_stream_name(whole, tag);
    if (slots.contains(key_slot(part.stream)) && std::ranges::none_of(map.rules, has_same_stream))
      return part;
  }
}

// One word for bash.
std::string shell_word(std::string_view bytes) {
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || std::string_view(":._-/").contains(static_cast<char>(c));
  };
  if (std::ranges::all_of(bytes, is_plain)) return std::string(bytes);
  std::string word = "$'";
  for (const unsigned char c : bytes)
    word += is_plain(c) ? std::string(1, static_cast<char>(c)) : fmt::format("\\x{:02x}", c);
  return word + "'";
}

std::string create_command(const ChangeRule& whole, size_t parts) {
  std::string ops;
  for (size_t op = 0; op < std::size(kChangeOpNames); ++op) {
    if (whole.reports(static_cast<ChangeOp>(op)))
      ops.append(ops.empty() ? "" : ",").append(kChangeOpNames[op]);
  }
  return fmt::format(
      "raftkv-cli changes create {} --db={} --prefix={} --only={} --values={} --max_bytes={} "
      "--parts={}{}",
      shell_word(whole.stream), whole.database, shell_word(whole.prefix), ops,
      whole.value_bytes_max, whole.bytes_max, parts, whole.keep ? " --keep_unacknowledged" : "");
}

}  // namespace

Result<> check_supports_rules(const ShardReport& shard) {
  if (shard.cluster_version >= kChangeStreamsVersion) return {};
  return shard.error(
      "does not support change streams yet; upgrade all nodes to RaftKV 1.1 or later, then run "
      "'raftkv-cli upgrade finish'");
}

Result<RuleMap> read_rule_map(ClusterAdmin& cluster) {
  RAFTKV_TRY(cluster.check_coverage());
  RuleMap map;
  for (const auto& [number, listed] : cluster.shards()) {
    const ShardAdmin* const shard = RAFTKV_TRY(cluster.serving(number));
    RAFTKV_TRY(check_supports_rules(shard->report()));
    map.shards.push_back(shard->report());
    std::ranges::copy(shard->report().change_rules, std::back_inserter(map.rules));
  }
  sort_by_first_slot(map.rules);
  return map;
}

std::vector<ChangeRule> find_parts(const RuleMap& map, const ChangeRule& whole) {
  std::vector<ChangeRule> parts;
  for (const ChangeRule& rule : map.rules) {
    // A rule for the prefix "{7}:" may be named NAME:{7} without being a part.
    if (rule.database != whole.database || slots_of_prefix(rule.prefix) != ChangeRule::kAllSlots)
      continue;
    const auto tag = info_number(hash_tag_or_key(rule.stream));
    if (tag && rule.stream == part_stream_name(whole, *tag)) parts.push_back(rule);
  }
  return parts;
}

Result<std::vector<ChangeRule>> plan_parts(const RuleMap& map, const ChangeRule& whole,
                                           size_t count) {
  if (whole.stream.contains('{') || slots_of_prefix(whole.prefix) != ChangeRule::kAllSlots) {
    return std::unexpected(
        "cannot use --parts if the name contains '{' or the prefix contains a hash tag. Keys with "
        "the same hash tag need only one stream, whose name has that tag");
  }
  const std::vector<ChangeRule> existing = find_parts(map, whole);
  std::vector<ChangeRule> parts;
  for (const ChangeRule& old : existing) {
    ChangeRule& part = parts.emplace_back(whole);
    part.stream = old.stream;
    part.slots = old.slots;
  }
  const auto boundary = [count](size_t i) { return static_cast<uint16_t>(kSlotCount * i / count); };
  for (size_t i = 0; i < count; ++i) {
    const SlotRange share{boundary(i), static_cast<uint16_t>(boundary(i + 1) - 1)};
    SlotSet uncovered(share);
    for (const ChangeRule& part : existing) {
      if (!share.contains(part.slots.first)) continue;
      uncovered = uncovered - SlotSet(part.slots);
      if (share.contains(part.slots.last)) continue;
      return std::unexpected(fmt::format(
          "--parts {} would split the existing part {} (slots {}). Specify the original number of "
          "parts, or create the new parts under another name",
          count, printable_key(part.stream), SlotSet(part.slots).text()));
    }
    for (const ShardReport& shard : map.shards) {
      for (const SlotRange slots : (uncovered & shard.record.owned()).ranges())
        parts.push_back(make_part(map, whole, slots));
    }
  }
  for (const ShardReport& shard : map.shards) {
    const auto added = RAFTKV_TRY(rules_moving_with(parts, shard.record.owned()));
    const auto fits =
        check_rule_limits(shard.change_rules, added, static_cast<uint64_t>(shard.maxmemory));
    if (!fits) return shard.error("has no room for its parts: " + fits.error().text);
  }
  sort_by_first_slot(parts);
  return parts;
}

Result<std::vector<MissingParts>> find_missing_parts(ClusterAdmin& cluster) {
  const RuleMap map = RAFTKV_TRY(read_rule_map(cluster));
  std::vector<MissingParts> all;
  for (const ChangeRule& rule : map.rules) {
    ChangeRule whole = rule;
    whole.stream = rule.stream.substr(0, rule.stream.rfind(":{"));
    const std::vector<ChangeRule> parts = find_parts(map, whole);
    if (parts.empty() || parts.front() != rule) continue;
    SlotSet missing = SlotSet::all();
    size_t widest = 1;
    for (const ChangeRule& part : parts) {
      missing = missing - SlotSet(part.slots);
      widest = std::max(widest, SlotSet(part.slots).size());
    }
    if (missing.empty()) continue;
    // The original number of parts is not stored. A count of 1 fits any existing parts.
    size_t count = (kSlotCount + widest / 2) / widest;
    if (count > kChangeRulesMax || !plan_parts(map, whole, count)) count = 1;
    all.push_back({fmt::format("The change stream {} has no part for slots {}, so writes to those "
                               "slots produce no events.",
                               printable_key(whole.stream), slots_text(missing)),
                   "Create the missing parts, then resynchronize their readers: " +
                       create_command(whole, count)});
  }
  return all;
}

}  // namespace raftkv::client
