#include "server/replica/state/shard_state.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/plural.h"

namespace raftkv::server {
namespace {

// The slots as an error shows them.
std::string quoted_slots(const SlotSet& slots) {
  constexpr size_t kBytesMax = 100;
  const std::string text = slots.text();
  return text.size() <= kBytesMax ? text : text.substr(0, text.rfind(',', kBytesMax)) + ",...";
}

void end_slot_import(ShardRecord& record, DataContext& context, ImportState& import) {
  record.importing = {};
  record.import_epoch = 0;
  import.end_for_slots(context);
}

}  // namespace

// --- what follows from the record ----------------------------------------------------------------

void ShardState::set_identity(uint32_t number, std::string shard_id) {
  configured_number_ = number;
  shard_id_ = std::move(shard_id);
  refresh();
}

ShardPhase ShardState::find_phase() const {
  if (waits_to_join_ && record_.number == 0) return ShardPhase::kWaiting;
  if (record_.is_alone() && record_.shared_version >= record_.required_version &&
      !record_.detached) {
    return configured_number_ == 1 && !disputed_ ? ShardPhase::kSingle : ShardPhase::kWaiting;
  }
  const ShardInfo& self = record_.self();
  // --force_new_cluster keeps the record, but changes the shard ID.
  if (record_.detached || (!shard_id_.empty() && self.shard_id != shard_id_))
    return ShardPhase::kDetached;
  if (self.left) return ShardPhase::kLeft;
  return disputed_ || record_.shared_version < record_.required_version ? ShardPhase::kJoining
                                                                        : ShardPhase::kServing;
}

void ShardState::refresh() {
  ++revision_;
  phase_ = find_phase();
  owned_ = record_.owned();
  const SlotSet served = down_error().empty() ? owned_ : SlotSet();
  if (const SlotSet lost = std::exchange(served_, served) - served; !lost.empty()) {
    lost_ = lost_ | lost;
    ++losses_;
  }
  const SlotSet kept = owned_ | record_.importing;
  if (!(std::exchange(kept_, kept) - kept).empty()) ++cleanups_;
}

std::string ShardState::down_error() const {
  switch (phase_) {
    case ShardPhase::kWaiting:
      if (disputed_) {
        return "CLUSTERDOWN another cluster has this node's address registered for its shard 1; "
               "run 'raftkv-cli doctor'";
      }
      return fmt::format(
          "CLUSTERDOWN shard {} has not joined a cluster yet; run 'raftkv-cli shards create', "
          "'raftkv-cli shards add' or 'raftkv-cli shards replace'",
          configured_number_);
    case ShardPhase::kDetached:
      if (record_.replaced) {
        return fmt::format(
            "CLUSTERDOWN shard {} was replaced, removed, superseded or reverted to old data, so "
            "this node is no longer part of the cluster; connect to another shard, or run "
            "'raftkv-cli doctor'",
            number());
      }
      return fmt::format(
          "CLUSTERDOWN shard {} was restored and has not rejoined a cluster yet; run 'raftkv-cli "
          "shards create' or 'raftkv-cli shards replace'",
          number());
    case ShardPhase::kJoining:
      if (disputed_) {
        return fmt::format(
            "CLUSTERDOWN shard {} has no contact with the other shards, and an unknown Raft group "
            "reports that this shard was replaced or reverted",
            number());
      }
      return fmt::format(
          "CLUSTERDOWN shard {} is waiting to receive users, functions and settings from the other "
          "shards",
          number());
    default:
      return "";
  }
}

std::string ShardState::redirect(uint16_t slot) const {
  if (std::string error = down_error(); !error.empty()) return error;
  const ShardNode& leader = topology().find(topology().slots.at(slot).shard)->leader_node();
  return fmt::format("MOVED {} {}:{}", slot, leader.client_host, leader.client_port);
}

std::string ShardState::validate_join(const ShardCall& call, size_t keys) const {
  const ShardInfo* listed = call.topology.find(call.shard);
  if (listed == nullptr || listed->left || listed->shard_id != shard_id_) {
    return fmt::format("ERR the topology does not list this Raft group ({}) as shard {}", shard_id_,
                       call.shard);
  }
  if (call.shard != configured_number_ && call.shard != number()) {
    return fmt::format(
        "ERR this shard is configured with shard = {}, so it cannot join as shard {}",
        configured_number_, call.shard);
  }
  const bool rejoins =
      call.shard == record_.number && call.topology.cluster_id == topology().cluster_id;
  if (phase_ == ShardPhase::kJoining || phase_ == ShardPhase::kServing) {
    if (rejoins && listed->grant == record_.self().grant) return "";  // a retry
    return fmt::format("ERR this shard has already joined as shard {} of cluster {}", number(),
                       topology().cluster_id);
  }
  if (rejoins && listed->grant <= record_.self().grant && phase_ != ShardPhase::kSingle)
    return "ERR this authorization to join has already been used; run 'raftkv-cli shards replace' "
           "to obtain a new one";
  const SlotSet slots = call.topology.slots.slots_of(call.shard);
  if (record_.is_alone() && keys != 0 && slots != SlotSet::all()) {
    return fmt::format(
        "ERR this shard contains {}, so it can only join as shard 1 and must own all slots. To "
        "distribute the keys afterwards, run 'raftkv-cli shards add' and 'raftkv-cli shards "
        "rebalance'",
        plural(keys, "key"));
  }
  if (record_.cleaning && !(slots - kept_).empty())
    return "TRYAGAIN this shard is still cleaning up keys from slots that were moved to another "
           "shard";
  return "";
}

// A shard whose clock is behind the source's would show keys that have expired there. And slots
// that come without an import, from a replaced shard, may have keys that wait for the cleanup.
bool ShardState::must_delay(const Topology& merged, int64_t unix_ms) const {
  const SlotSet gained = merged.slots.slots_of(record_.number) - owned_;
  if (gained.empty()) return false;
  return merged.slots.newest(gained).handoff_ms > unix_ms ||
         (record_.cleaning && !(gained - kept_).empty());
}

data::Keyspace::Digest ShardState::digest() const {
  if (record_.number == 0) return {};
  const std::string bytes = record_.encode();
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.low64, hash.high64};
}

// --- changes -------------------------------------------------------------------------------------

void ShardState::run(StateOperation operation, const ShardCall& call, DataContext& context,
                     ImportState& import) {
  if (operation == StateOperation::kJoinShard) return join(call, context, import);
  if (record_.number == 0)
    return context.reply.error("ERR sharding is not set up on this node; see 'raftkv-cli shards'");
  ShardRecord next = record_;
  switch (operation) {
    case StateOperation::kGrantShards:
      return grant(call.topology, context);
    case StateOperation::kLearnTopology:
      return learn(call.topology, context, import);
    case StateOperation::kFenceSlots:
      return fence(call.slots, context);
    case StateOperation::kImportSlots:
      return begin_import(call, context, import);
    case StateOperation::kHandOffSlots:
      return hand_off(call, context);
    case StateOperation::kLeaveCluster:
      return leave(context);
    case StateOperation::kEndCleanup:
      next.cleaning = false;
      break;
    case StateOperation::kSetSharedVersion:
      next.shared_version = call.shared_version;
      next.definitions_version = call.definitions_version;
      next.definitions_settled = call.definitions_settled;
      break;
    case StateOperation::kRecordReplacement:
      next.detached = next.replaced = true;
      next.suspension = call.suspension;
      break;
    default:
      die("the operation is not a write of RAFT.SHARD");
  }
  change(std::move(next), context.databases.undo());
  context.reply.ok();
}

void ShardState::join(const ShardCall& call, DataContext& context, ImportState& import) {
  if (import.active() && !imports_slots()) {
    return context.reply.error(
        "ERR this shard is in import mode; complete or abort the migration first");
  }
  ShardRecord next = record_;
  if (imports_slots()) end_slot_import(next, context, import);
  next.number = call.shard;
  next.detached = next.replaced = false;
  next.suspension.clear();
  next.data_time_ms = 0;
  next.restored.clear();
  next.topology = call.topology;
  // Without a required version, this shard is the source of the shared state.
  next.required_version = call.shared_version;
  next.shared_version = call.shared_version == 0 ? std::max<uint64_t>(next.shared_version, 1) : 0;
  change_slots(std::move(next), context);
  context.reply.ok();
}

void ShardState::learn(const Topology& other, DataContext& context, ImportState& import) {
  if (other.cluster_id != topology().cluster_id) {
    return context.reply.error(fmt::format("ERR this shard belongs to cluster {}, not {}",
                                           topology().cluster_id, other.cluster_id));
  }
  ShardRecord next = record_;
  next.topology.merge(other);
  RAFTKV_CHECK(next.self().grant == record_.self().grant && (owned_ - next.owned()).empty(),
               "a received topology changed this shard's grant or removed its slots");
  if (imports_slots() && next.topology.slots.newest(next.importing).epoch > next.import_epoch)
    end_slot_import(next, context, import);
  change_slots(std::move(next), context);
  context.reply.ok();
}

void ShardState::grant(const Topology& other, DataContext& context) {
  ShardRecord next = record_;
  for (const auto& [number, theirs] : other.shards) {
    const ShardInfo* ours = topology().find(number);
    if (ours == nullptr || theirs.grant > ours->grant) next.topology.shards[number] = theirs;
  }
  RAFTKV_CHECK(next.self() == record_.self(), "a shard changed its own grant");
  change(std::move(next), context.databases.undo());
  context.reply.ok();
}

void ShardState::fence(const SlotSet& slots, DataContext& context) {
  if (const SlotSet foreign = slots - owned_; !foreign.empty()) {
    return context.reply.error(fmt::format("ERR shard {} does not own these slots: {}",
                                           record_.number, quoted_slots(foreign)));
  }
  ShardRecord next = record_;
  SlotOwner owner = topology().slots.newest(slots);
  owner.shard = record_.number;
  ++owner.epoch;
  next.topology.slots.assign(slots, owner);
  change(std::move(next), context.databases.undo());
  context.reply.integer(static_cast<int64_t>(owner.epoch));
}

void ShardState::begin_import(const ShardCall& call, DataContext& context, ImportState& import) {
  resp::ReplyWriter& reply = context.reply;
  if (import.token() == call.token && record_.importing == call.slots &&
      record_.import_epoch == call.epoch) {
    return reply.ok();  // a retry
  }
  if (!(call.slots - topology().slots.slots_at(call.epoch)).empty() ||
      !(call.slots & owned_).empty()) {
    return reply.error(
        "STALEEPOCH these slots have a different epoch or already belong to this shard");
  }
  if (topology().find(record_.number)->left)
    return reply.error("ERR this shard has left the cluster");
  if (import.active()) {
    return reply.error(
        fmt::format("ERR shard {} is already importing from {}", record_.number, import.source()));
  }
  if (record_.cleaning)
    return reply.error("TRYAGAIN this shard is still cleaning up after an earlier slot move");
  ShardRecord next = record_;
  next.importing = call.slots;
  next.import_epoch = call.epoch;
  const uint32_t source = topology().slots.at(call.slots.ranges().front().first).shard;
  import.begin_for_slots(context, call.token, fmt::format("shard-{}", source));
  change(std::move(next), context.databases.undo());
  reply.ok();
}

void ShardState::hand_off(const ShardCall& call, DataContext& context) {
  if (!(call.slots - (owned_ & topology().slots.slots_at(call.epoch))).empty())
    return context.reply.error("STALEEPOCH the epoch or owner of these slots has changed");
  const ShardInfo* target = topology().find(call.shard);
  if (target == nullptr || target->left || call.shard == record_.number) {
    return context.reply.error(
        fmt::format("ERR target shard {} must be a different shard in this cluster", call.shard));
  }
  // The keys are at the group that the mover has written to, and not at its replacement.
  if (target->grant.token != call.grant_token)
    return context.reply.error("STALEEPOCH the target shard has been replaced");
  ShardRecord next = record_;
  next.topology.slots.assign(call.slots, {.shard = call.shard,
                                          .epoch = call.epoch + 1,
                                          .handoff_ms = context.to_unix(context.clock.now)});
  change_slots(std::move(next), context);
  context.reply.ok();
}

// Only the shard's own log can decide this: another shard may not know of its latest import.
void ShardState::leave(DataContext& context) {
  if (record_.number == 1) return context.reply.error("ERR shard 1 cannot be removed");
  if (!kept_.empty()) {
    return context.reply.error(
        fmt::format("ERR shard {} still owns or is importing these slots: {}", record_.number,
                    quoted_slots(kept_)));
  }
  ShardRecord next = record_;
  ShardInfo& self = next.topology.shards.at(next.number);
  if (!std::exchange(self.left, true)) ++self.revision;
  change(std::move(next), context.databases.undo());
  context.reply.ok();
}

void ShardState::count_shared_change(bool of_users, data::UndoLog& undo) {
  if (record_.number != 1) return;
  ShardRecord next = record_;
  ++next.shared_version;
  if (!of_users) {
    next.definitions_version = next.shared_version;
    next.definitions_settled = next.is_alone();
  }
  change(std::move(next), undo);
}

// Like change(), and begins a cleanup if the shard loses slots that it has owned or imported.
void ShardState::change_slots(ShardRecord next, DataContext& context) {
  const bool loses = !(kept_ - (next.owned() | next.importing)).empty();
  next.cleaning |= loses && context.databases.size() != 0;
  change(std::move(next), context.databases.undo());
}

class ShardState::Change final : public data::UndoLog::Record {
 public:
  Change(ShardState& shard, uint64_t shared_version)
      : shard_(shard),
        before_(shard.record_),
        changed_at_(shard.changed_at_),
        shared_version_(shared_version) {}

  void undo() override {
    shard_.record_ = std::move(before_);
    shard_.changed_at_ = changed_at_;
    shard_.refresh();
  }
  void commit() override { shard_.committed_shared_version_ = shared_version_; }

 private:
  ShardState& shard_;
  ShardRecord before_;
  const data::UndoLog::Position changed_at_;
  const uint64_t shared_version_;  // after the change
};

void ShardState::change(ShardRecord next, data::UndoLog& undo) {
  if (next == record_) return;
  RAFTKV_CHECK(
      (next.importing & next.owned()).empty() && next.importing.empty() == (next.import_epoch == 0),
      "a shard imports its own slots, or its import slots and epoch disagree");
  RAFTKV_CHECK(next.topology.is_live(next.number) || next.owned().empty(),
               "a shard that has left still owns slots");
  if (undo.needs_record()) {
    undo.append(std::make_unique<Change>(*this, next.shared_version), sizeof(Change));
  } else {
    committed_shared_version_ = next.shared_version;
  }
  record_ = std::move(next);
  changed_at_ = undo.position();
  refresh();
}

void ShardState::restore(ShardRecord record) {
  // A snapshot may skip a move of slots away from this shard and back.
  const int64_t gained_ms = topology().slots.newest(owned_).handoff_ms;
  for (const auto& [range, owner] : record.topology.slots.ranges()) {
    if (owner.shard != record.number || owner.handoff_ms <= gained_ms) continue;
    lost_ = lost_ | (SlotSet(range) & served_);
    ++losses_;
  }
  record_ = std::move(record);
  committed_shared_version_ = record_.shared_version;
  refresh();
}

}  // namespace raftkv::server
