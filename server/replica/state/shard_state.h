// This shard's place in its cluster, as replicated state (docs/internals/shards.md). A shard that
// has never run RAFT.SHARD JOIN has none, and owns all slots. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/shard/topology.h"
#include "server/command/cluster/shard_command.h"
#include "server/replica/state/import_state.h"
#include "storage/data/keyspace.h"
#include "storage/data/undo_log.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

class ShardState final : public storage::SnapshotPart {
 public:
  static constexpr std::string_view kName = ShardRecord::kSnapshotPart;
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override { take(record_.encode()); }
  bool advance_scan(size_t) override { return false; }
  void abandon_scan() override {}

  // --- equal on all replicas, so a write may depend on these

  const ShardRecord& record() const { return record_; }
  const Topology& topology() const { return record_.topology; }
  bool owns(uint16_t slot) const { return owned_.contains(slot); }
  bool imports_slots() const { return record_.import_epoch != 0; }
  // True if the keyspace may have keys of slots that this shard does not own.
  bool has_hidden_keys() const { return record_.cleaning || imports_slots(); }
  bool hides(std::string_view key) const { return has_hidden_keys() && !owns(key_slot(key)); }
  bool imports(std::string_view key) const {
    return imports_slots() && record_.importing.contains(key_slot(key));
  }
  // Null if this shard has never run RAFT.SHARD JOIN.
  const SlotSet* owned_slots() const { return record_.number != 0 ? &owned_ : nullptr; }
  // Null unless has_hidden_keys().
  const SlotSet* visible_slots() const { return has_hidden_keys() ? &owned_ : nullptr; }

  // --- these also depend on this node, so they only decide which commands it executes

  // `number`: the setting `shard`. `shard_id`: empty while it is not known.
  void set_identity(uint32_t number, std::string shard_id);
  // The setting `wait_to_join`. Call this before set_identity().
  void set_waits_to_join(bool waits) { waits_to_join_ = waits; }
  // See Gossip::is_disputed(). The node serves no keys meanwhile.
  void set_disputed(bool disputed) {
    if (std::exchange(disputed_, disputed) != disputed) refresh();
  }
  bool is_disputed() const { return disputed_; }
  uint32_t number() const { return record_.number != 0 ? record_.number : configured_number_; }
  ShardPhase phase() const { return phase_; }
  bool checks_slots() const { return phase_ != ShardPhase::kSingle; }
  // True if it exchanges messages with other shards, or would if there were any.
  bool is_connected() const { return record_.number != 0 && phase_ != ShardPhase::kDetached; }
  // True if changes of the shared state must pass through shard 1.
  bool shares_state() const { return is_connected() && checks_slots(); }
  // Empty if commands on keys are executed or redirected; else their error.
  std::string down_error() const;
  bool serves(uint16_t slot) const { return served_.contains(slot); }
  // The error for a slot that this shard does not serve: MOVED, or down_error().
  std::string redirect(uint16_t slot) const;
  // Empty if the leader may execute RAFT.SHARD JOIN; else the error. `keys`: how many it has.
  std::string validate_join(const ShardCall& call, size_t keys) const;
  // True if the shard can't adopt `merged` yet, because it would gain slots too early. `unix_ms`:
  // this shard's time.
  bool must_delay(const Topology& merged, int64_t unix_ms) const;

  // The position in the undo log after the last change, also of the shared state.
  data::UndoLog::Position changed_at() const { return changed_at_; }
  // ShardRecord::shared_version without the changes in flight.
  uint64_t committed_shared_version() const { return committed_shared_version_; }
  // These counters only grow, also in a rollback: with each change of record(); if slots are no
  // longer served; and if more keys may have to be cleaned up.
  uint64_t revision() const { return revision_; }
  uint64_t losses() const { return losses_; }
  uint64_t cleanups() const { return cleanups_; }
  // The slots that were not served at some time since the last call, although they were before.
  SlotSet take_lost_slots() { return std::exchange(lost_, {}); }

  // --- changes

  // Executes a write of RAFT.SHARD, which may begin or end `import`.
  void run(StateOperation operation, const ShardCall& call, DataContext& context,
           ImportState& import);
  // Call this when a command has changed users, libraries or cluster-wide settings.
  void count_shared_change(bool of_users, data::UndoLog& undo);
  void restore(ShardRecord record);
  // Equal on two replicas if their records are equal. Zero if there is none.
  data::Keyspace::Digest digest() const;

 private:
  class Change;

  void join(const ShardCall& call, DataContext& context, ImportState& import);
  void learn(const Topology& other, DataContext& context, ImportState& import);
  void grant(const Topology& other, DataContext& context);
  void fence(const SlotSet& slots, DataContext& context);
  void begin_import(const ShardCall& call, DataContext& context, ImportState& import);
  void hand_off(const ShardCall& call, DataContext& context);
  void leave(DataContext& context);
  void change_slots(ShardRecord next, DataContext& context);
  void change(ShardRecord next, data::UndoLog& undo);
  ShardPhase find_phase() const;
  void refresh();

  ShardPhase phase_ = ShardPhase::kSingle;
  ShardRecord record_;
  uint32_t configured_number_ = 1;
  std::string shard_id_;
  bool waits_to_join_ = false;
  bool disputed_ = false;
  data::UndoLog::Position changed_at_ = 0;
  uint64_t committed_shared_version_ = 0;
  uint64_t revision_ = 0;
  uint64_t losses_ = 0;
  uint64_t cleanups_ = 0;
  SlotSet lost_;
  // These follow from the fields above; each command looks at them.
  SlotSet owned_ = SlotSet::all();
  SlotSet served_ = SlotSet::all();
  SlotSet kept_ = SlotSet::all();  // owned or imported
};

}  // namespace raftkv::server
