#include "base/shard/change_rule.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "base/ascii.h"
#include "base/printable_key.h"

namespace raftkv {

std::optional<uint8_t> parse_change_ops(std::string_view list) {
  uint8_t ops = 0;
  for (const auto part : std::views::split(list, ',')) {
    const auto* found = std::ranges::find_if(kChangeOpNames, [&part](std::string_view name) {
      return same_word(name, {part.begin(), part.end()});
    });
    if (found == std::end(kChangeOpNames)) return std::nullopt;
    ops |= 1U << (found - kChangeOpNames);
  }
  return ops == 0 ? std::nullopt : std::optional(ops);
}

Result<> ChangeRule::validate() const {
  constexpr size_t kNameBytesMax = 1024;
  if (stream.size() > kNameBytesMax || prefix.size() > kNameBytesMax)
    return std::unexpected("the stream name and PREFIX must not exceed 1024 bytes each");
  if (value_bytes_max > uint64_t{64} << 10) return std::unexpected("VALUES must not exceed 64 KiB");
  // Memory is freed in pages, so a smaller stream would lose all its events at each trim.
  if (bytes_max < uint64_t{4} << 10 || bytes_max > uint64_t{1} << 40)
    return std::unexpected(
        fmt::format("MAXBYTES must be between 4 KiB and 1024 GiB, not {} bytes", bytes_max));
  const SlotRange tagged = slots_of_prefix(prefix);
  if (tagged != kAllSlots && !slots.contains(tagged.first)) {
    return std::unexpected(fmt::format(
        "all keys with this prefix hash to slot {}, which SLOTS must include", tagged.first));
  }
  if (slots.contains(key_slot(stream))) return {};
  return std::unexpected(fmt::format(
      "the stream {} hashes to slot {}, which is outside the rule's slots ({}); {}",
      printable_key(stream), key_slot(stream), SlotSet(slots).text(),
      tagged != kAllSlots ? "add the hash tag of the prefix to the stream name"
                          : "use 'raftkv-cli changes create --parts' to generate suitable names"));
}

void ChangeRule::encode(std::string& out) const {
  put_varint(out, database);
  put_text(out, stream);
  put_text(out, prefix);
  put_byte(out, ops);
  put_varint(out, value_bytes_max);
  put_varint(out, bytes_max);
  put_flags(out, keep, false);
  put_varint(out, slots.first);
  put_varint(out, slots.last);
}

ChangeRule ChangeRule::decode(WireReader& in) {
  constexpr const char* kWhat = "a change stream rule";
  const auto below = [&in](uint64_t end) {
    const uint64_t value = in.varint(kWhat);
    return static_cast<uint16_t>(value < end ? value : in.fail("number out of range in ", kWhat));
  };
  ChangeRule rule{.database = below(UINT16_MAX),
                  .stream = std::string(in.text(kWhat)),
                  .prefix = std::string(in.text(kWhat)),
                  .ops = in.flags(std::size(kChangeOpNames), kWhat),
                  .value_bytes_max = in.varint(kWhat),
                  .bytes_max = in.varint(kWhat),
                  .keep = in.flags(1, kWhat) != 0,
                  .slots = {below(kSlotCount), below(kSlotCount)}};
  if (rule.slots.first > rule.slots.last || !rule.validate()) in.fail("invalid options in ", kWhat);
  return rule;
}

SlotRange slots_of_prefix(std::string_view prefix) {
  if (hash_tag_or_key(prefix).size() == prefix.size()) return ChangeRule::kAllSlots;
  return {key_slot(prefix), key_slot(prefix)};
}

Result<> check_rule_limits(std::span<const ChangeRule> existing, std::span<const ChangeRule> added,
                           uint64_t maxmemory) {
  size_t count = added.size();
  uint64_t bytes = 0;
  uint64_t bytes_before = 0;
  for (const ChangeRule& rule : added) bytes += rule.bytes_max;
  for (const ChangeRule& rule : existing) {
    bytes_before += rule.bytes_max;
    if (std::ranges::any_of(added, [&](const auto& one) { return one.has_stream_of(rule); }))
      continue;
    bytes += rule.bytes_max;
    ++count;
  }
  if (count > std::max(kChangeRulesMax, existing.size())) {
    return std::unexpected(
        fmt::format("a shard can have at most {} change streams; use fewer parts, or remove unused "
                    "streams with RAFT.CHANGES DEL",
                    kChangeRulesMax));
  }
  // After maxmemory was lowered, rules must still be able to shrink one by one.
  if (maxmemory == 0 || bytes <= std::max(maxmemory / 4, bytes_before)) return {};
  return std::unexpected(fmt::format(
      "the MAXBYTES of the shard's change streams would add up to {} bytes, but the limit is "
      "{} (a quarter of maxmemory); lower MAXBYTES or increase maxmemory",
      bytes, maxmemory / 4));
}

std::string encode_change_rules(std::span<const ChangeRule> rules) {
  std::string bytes;
  for (const ChangeRule& rule : rules) rule.encode(bytes);
  return bytes;
}

Result<std::vector<ChangeRule>> decode_change_rules(std::string_view bytes) {
  std::vector<ChangeRule> rules;
  WireReader in(bytes);
  while (!in.rest().empty()) {
    if (rules.size() == kChangeRulesMax) return std::unexpected("too many change stream rules");
    rules.push_back(ChangeRule::decode(in));
  }
  if (in.failed()) return std::unexpected(in.error());
  return rules;
}

uint64_t digest_of_rules(std::span<const ChangeRule> rules, const SlotSet& slots) {
  uint64_t digest = 1;
  for (const ChangeRule& rule : rules) {
    uint64_t hash = 0xcbf29ce484222325;  // FNV-1a
    for (const unsigned char byte : encode_change_rules({&rule, 1}))
      hash = (hash ^ byte) * 0x100000001b3;
    if (rule.lies_within(slots)) digest += hash;
  }
  return digest;
}

Result<std::vector<ChangeRule>> rules_moving_with(std::span<const ChangeRule> rules,
                                                  const SlotSet& slots) {
  std::vector<ChangeRule> moving;
  for (const ChangeRule& rule : rules) {
    if ((SlotSet(rule.slots) & slots).empty()) continue;
    if (!rule.lies_within(slots)) {
      return std::unexpected(fmt::format(
          "the change stream {} covers slots {}, which can only move together. Move the whole "
          "range, or replace the stream with smaller parts under another name ('raftkv-cli changes "
          "create --parts')",
          printable_key(rule.stream), SlotSet(rule.slots).text()));
    }
    moving.push_back(rule);
  }
  return moving;
}

}  // namespace raftkv
