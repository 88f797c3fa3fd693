// The rule of a change stream: which changes of keys the leader appends to which stream
// (docs/using/change-streams.md). The server and the slot mover share it, because a rule moves with
// its slots.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/shard/slots.h"
#include "base/wire.h"

namespace raftkv {

inline constexpr uint32_t kChangeStreamsVersion = 2;  // the first cluster version with rules
inline constexpr size_t kChangeRulesMax = 128;        // in one shard

// What has happened to a key. The numbers are stored, as bit positions in ChangeRule::ops.
enum class ChangeOp : uint8_t { kPut, kDel, kExpired, kEvicted };
inline constexpr std::string_view kChangeOpNames[] = {"put", "del", "expired", "evicted"};
// Reads a list such as "put,del" as ChangeRule::ops.
std::optional<uint8_t> parse_change_ops(std::string_view list);

// The defaults and limits belong to the log's format, because replicas parse RAFT.CHANGES SET.
struct ChangeRule {
  static constexpr std::string_view kSnapshotPart = "change-rules";
  static constexpr uint8_t kAllOps = 0b1111;
  static constexpr SlotRange kAllSlots{0, kSlotCount - 1};

  uint32_t database = 0;
  std::string stream{};  // its slot is in `slots`
  std::string prefix{};
  uint8_t ops = kAllOps;
  uint64_t value_bytes_max = 0;  // 0: events have no values
  uint64_t bytes_max = uint64_t{16} << 20;
  bool keep = false;  // refuse writes instead of dropping unacknowledged events
  SlotRange slots = kAllSlots;

  bool reports(ChangeOp op) const { return (ops >> static_cast<int>(op) & 1) != 0; }
  // `slot`: that of the key.
  bool matches(uint32_t key_database, std::string_view key, uint16_t slot) const {
    return slots.contains(slot) && key_database == database && key.starts_with(prefix);
  }
  bool has_stream_of(const ChangeRule& other) const {
    return database == other.database && stream == other.stream;
  }
  bool gives_events_of(const ChangeRule& other) const {
    return prefix == other.prefix && ops == other.ops && slots == other.slots &&
           value_bytes_max == other.value_bytes_max;
  }
  bool lies_within(const SlotSet& set) const { return (SlotSet(slots) - set).empty(); }
  // The error names the option of RAFT.CHANGES SET that is out of range.
  Result<> validate() const;

  void encode(std::string& out) const;
  // Makes `in` fail unless the rule is valid.
  static ChangeRule decode(WireReader& in);

  friend bool operator==(const ChangeRule&, const ChangeRule&) = default;
};

// The slots of keys with this prefix: one slot if it contains a hash tag, or else all slots.
SlotRange slots_of_prefix(std::string_view prefix);

// Fails if a shard that has the `existing` rules has no room for the `added` ones, which may
// replace some of them. `maxmemory`: in bytes; 0 means no limit.
Result<> check_rule_limits(std::span<const ChangeRule> existing, std::span<const ChangeRule> added,
                           uint64_t maxmemory);

// The form in which RAFT.SHARD passes rules. It is empty if there is no rule.
std::string encode_change_rules(std::span<const ChangeRule> rules);
Result<std::vector<ChangeRule>> decode_change_rules(std::string_view bytes);

// A checksum of the rules that lie within `slots`, in any order. 1 if there are none. It is logged.
uint64_t digest_of_rules(std::span<const ChangeRule> rules, const SlotSet& slots);

// The rules that move with `slots`. Fails if the move would split the range of a rule.
Result<std::vector<ChangeRule>> rules_moving_with(std::span<const ChangeRule> rules,
                                                  const SlotSet& slots);

}  // namespace raftkv
