// The oracle for one change stream. It follows the committed log record by record, and keeps a copy
// of the matching keys. Each difference between that copy and the dataset must be explained by an
// event in the same log entry. It uses neither key events nor the server's matching code.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/replica/state/state_machine.h"
#include "tests/sim/changes/change_totals.h"
#include "tests/sim/workload.h"

namespace raftkv::sim {

// What clients do with a stream. It stays the same while the rule changes.
struct StreamPlan {
  static constexpr std::string_view kNamePrefix = "changes";

  std::string tag;  // a hash tag, with its braces
  std::string name = std::string(kNamePrefix) + tag;
  uint32_t database = 0;
  bool sharded = false;
  bool permanent = false;  // its rule is never deleted
  // These need a permanent rule, because an ordinary stream loses entries silently.
  bool trimmed_by_clients = false;
  std::string flush_command{};  // empty if none may be sent
};

struct ChangeEvent {
  std::string id;
  Words fields;  // names and values

  uint64_t number() const { return std::stoull(id.substr(id.find('-') + 1)); }
  std::optional<std::string> field(std::string_view name) const;
  friend bool operator==(const ChangeEvent&, const ChangeEvent&) = default;
};

// A failed check throws std::runtime_error.
class StreamShadow {
 public:
  using State = server::StateMachine;

  // `maxmemory` is that of all nodes, in bytes; 0: no limit.
  StreamShadow(StreamPlan plan, size_t maxmemory, ChangeTotals& totals)
      : plan_(std::move(plan)), maxmemory_(maxmemory), totals_(totals) {}

  // Call these with the replayed state of each shard, after it has run the record or the entry.
  void after_command(const State& state, server::Args args, uint32_t database);
  void after_expiry(const State& state);
  void after_entry(const State& state);
  // For the state of any node, which may be behind the committed log or ahead of it.
  void check_numbers(const State& state) const;

  const StreamPlan& plan() const { return plan_; }
  // All committed events, including the deleted ones. Event n has the index n - 1.
  const std::vector<ChangeEvent>& events() const { return events_; }
  uint64_t newest_deleted() const { return newest_deleted_; }

 private:
  struct Image {
    data::Type type = data::Type::kString;
    data::TimeMs expiry = data::kNoExpiry;
    size_t hash = 0;
    size_t string_bytes = 0;

    static Image of(const data::Entry& entry);
    friend bool operator==(const Image&, const Image&) = default;
  };
  // The events that the stream has yet to get for one key.
  struct Expected {
    std::vector<std::pair<ChangeOp, Image>> removals;  // `expired` and `evicted`, in order
    bool needs_write = false;  // `put` or `del`, which is optional if the key is unchanged
  };

  bool is_active(const State& state) const { return rule_ && state.shard().owns(slot_); }
  bool covers(std::string_view key) const;
  bool wants(ChangeOp op) const;
  data::Stream stream(const State& state) const;
  void set_rule(const State& state, server::Args args);
  void compare_key(const State& state, const std::string& key, bool evicts);
  void compare_all_keys(const State& state);
  void add_event(const State& state, server::Args xadd);
  void check_key_event(const State& state, const ChangeEvent& event, ChangeOp op);
  void check_value(const State& state, const ChangeEvent& event, const Image& image) const;
  bool may_omit_expired_values(const State& state) const;
  void check_place_in_item(const ChangeEvent& event);
  void change_owner(const State& state);
  void check_rule(const State& state) const;
  void end_item();
  void require(bool condition, std::string_view what, std::string_view key = "") const;

  const StreamPlan plan_;
  const size_t maxmemory_;
  const uint16_t slot_ = key_slot(plan_.name);
  ChangeTotals& totals_;
  std::optional<ChangeRule> rule_;  // as last committed by any shard
  const State* owner_ = nullptr;
  std::map<std::string, Image, std::less<>> copy_;
  std::map<std::string, Expected> expected_;
  std::string expected_marker_;   // "start", "end", "flush", or empty
  uint64_t left_ = 0;             // of the last event
  size_t bytes_ = 0;              // of the stream, before the present record
  bool entry_has_write_ = false;  // an event other than `evicted`
  bool client_trimmed_ = false;   // in the present entry
  std::vector<ChangeEvent> events_;
  uint64_t newest_deleted_ = 0;
};

}  // namespace raftkv::sim
