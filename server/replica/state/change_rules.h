// The rules of this shard's change streams, as replicated state (docs/internals/change-streams.md).
// The streams themselves are ordinary keys. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/shard/change_rule.h"
#include "server/command/core/command.h"
#include "server/replica/state/database_key.h"
#include "server/stats/change_stream_status.h"
#include "storage/data/type/stream.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

// The stream of a rule; an empty one if the key is not a stream. Valid until the key changes.
data::Stream stream_of(const ChangeRule& rule, const data::Databases& databases);
// True if the stream has KEEP, exceeds its limit, and cannot drop its oldest event.
bool is_blocked(const ChangeRule& rule, const data::Databases& databases);
// The number of entries before the first one that `group` has not acknowledged.
uint64_t count_acknowledged(const data::Stream& stream, const data::StreamGroups::Group& group);
// The number of the newest event that is gone from the start of the stream; 0 if there is none.
uint64_t last_trimmed_number(const data::Stream& stream);
// True if such events had not been delivered to `group`, and it has read nothing since.
bool precedes_trimmed_events(const data::Stream& stream, const data::StreamGroups::Group& group);

class ChangeRules final : public storage::SnapshotPart {
 public:
  static constexpr std::string_view kName = ChangeRule::kSnapshotPart;
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override { take(encode()); }
  bool advance_scan(size_t) override { return false; }
  void abandon_scan() override {}

  // These include the rules of slots that are being imported. Rules are sorted by database and
  // stream, and references are valid until a rule is set or deleted.
  bool empty() const { return records_.empty(); }
  size_t size() const { return records_.size(); }
  const ChangeRule& at(size_t index) const { return records_[index].rule; }
  size_t index_of(const DatabaseKeyView& stream) const;  // size() if the key has no rule
  bool is_stream(const DatabaseKeyView& key) const { return index_of(key) != size(); }

  // These cover the rules that lie within `slots`. `now`: the log's time.
  std::vector<ChangeRule> within(const SlotSet& slots) const;
  std::vector<ChangeStreamStatus> status(const SlotSet& slots, const data::Databases& databases,
                                         data::TimeMs now) const;

  // Executes a write of RAFT.CHANGES. The `start` or `end` event follows in the log.
  void run(StateOperation operation, DataContext& context);
  // Adds the rules, or replaces those of the same streams.
  void set(std::span<const ChangeRule> rules, data::UndoLog& undo);
  // Deletes the rules that do not lie within `slots`.
  void keep_only(const SlotSet& slots, data::UndoLog& undo);

  // The error says what is wrong with the bytes.
  static Result<ChangeRules> decode(std::string_view bytes);
  // Equal on two replicas if their states are equal. Zero if there is no rule.
  data::Keyspace::Digest digest() const;

 private:
  struct Drops {
    uint64_t events = 0;
    uint64_t last_unix_ms = 0;

    friend bool operator==(const Drops&, const Drops&) = default;
  };
  struct Record {
    ChangeRule rule;
    Drops drops{};

    DatabaseKeyView key() const { return {rule.database, rule.stream}; }
    friend bool operator==(const Record&, const Record&) = default;
  };

  void count_drops(size_t index, DataContext& context);
  void change(std::vector<Record> records, data::UndoLog& undo);
  std::string encode() const;

  std::vector<Record> records_;
};

}  // namespace raftkv::server
