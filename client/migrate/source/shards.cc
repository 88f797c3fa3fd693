#include "client/migrate/source/shards.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/slots.h"

namespace raftkv::client {
namespace {

// Returns the slot ranges of each primary, by its address, from CLUSTER SLOTS.
Result<std::map<std::string, Shard::Slots>> read_slots(RedisSource& node) {
  const auto rows = RAFTKV_TRY(node.call({"CLUSTER", "SLOTS"}));
  std::map<std::string, Shard::Slots> slots;
  int64_t covered = 0;
  for (const Reply& row : rows.elements) {
    if (row.elements.size() < 3 || row.elements[2].elements.size() < 2 ||
        row.elements[0].integer < 0 || row.elements[0].integer > row.elements[1].integer ||
        row.elements[1].integer >= kSlotCount) {
      return node.error("does not answer CLUSTER SLOTS as Redis does");
    }
    const std::vector<Reply>& primary = row.elements[2].elements;
    const Address address{primary[0].text.empty() ? node.options().address.host : primary[0].text,
                          static_cast<uint16_t>(primary[1].integer)};
    slots[address.to_string()].emplace_back(row.elements[0].integer, row.elements[1].integer);
    covered += row.elements[1].integer - row.elements[0].integer + 1;
  }
  if (covered == kSlotCount) return slots;
  return node.error(fmt::format("knows a primary for only {} of {} slots", covered, kSlotCount));
}

}  // namespace

std::string Shard::name() const {
  std::string text;
  for (const auto& [first, last] : slots) {
    text += fmt::format("{}{}-{}", text.empty() ? "" : ",", first, last);
  }
  return text.empty() ? "all" : text;
}

Result<Shards> open_shards(const RedisSource::Options& options) {
  auto given = RAFTKV_TRY(RedisSource::open(options));
  Shards shards;
  if (given.info().text("cluster_enabled") != "1") {
    shards.push_back({{}, std::move(given)});
    return shards;
  }
  auto primaries = RAFTKV_TRY(read_slots(given));
  for (auto& [address, slots] : primaries) {
    const auto parsed = parse_address(address);
    if (!parsed) return given.error("names a primary in a wrong form: " + parsed.error().text);
    RedisSource::Options there = options;
    there.address = *parsed;
    auto server = RAFTKV_TRY(RedisSource::open(std::move(there)));
    std::ranges::sort(slots);
    shards.push_back({std::move(slots), std::move(server)});
  }
  return shards;
}

Result<Shards> open_primaries(const RedisSource::Options& options) {
  auto shards = open_shards(options);
  if (!shards) return shards;
  for (const Shard& shard : *shards) {
    if (shard.server.info().text("role") != "slave") continue;
    return shard.server.error("is a replica: give its primary");
  }
  return shards;
}

Result<std::vector<std::vector<std::string>>> keys_by_shard(Shards& shards,
                                                            std::vector<std::string> keys) {
  std::vector<std::vector<std::string>> sorted(shards.size());
  if (shards.size() == 1) {
    sorted[0] = std::move(keys);
    return sorted;
  }
  const auto slots = RAFTKV_TRY(shards[0].server.call_for_each({"CLUSTER", "KEYSLOT"}, keys));
  for (size_t i = 0; i < keys.size(); ++i) {
    const Reply& slot = slots[i];
    const auto owner = std::ranges::find_if(shards, [&slot](const Shard& shard) {
      return std::ranges::any_of(shard.slots, [&slot](const auto& range) {
        return range.first <= slot.integer && slot.integer <= range.second;
      });
    });
    if (slot.is_error() || owner == shards.end()) {
      return shards[0].server.error("refuses CLUSTER KEYSLOT: " + slot.text);
    }
    sorted[static_cast<size_t>(owner - shards.begin())].push_back(std::move(keys[i]));
  }
  return sorted;
}

uint64_t key_count(const Shards& shards) {
  uint64_t keys = 0;
  for (const Shard& shard : shards) keys += key_count(shard.server.info());
  return keys;
}

}  // namespace raftkv::client
