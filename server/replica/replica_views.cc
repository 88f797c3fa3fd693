#include "server/replica/replica_views.h"

#include <algorithm>

#include "server/stats/shard_status.h"

namespace raftkv::server {

MemoryStats ReplicaDatasetView::memory() const {
  const MemoryBudget& memory = replica_->memory();
  return {.counted = memory.used(),
          .smallest_maxmemory = memory.limits().smallest(),
          .counted_peak = std::max(memory.used_peak(), memory.used()),
          .receipts = replica_->state().once().receipt_bytes(),
          .ceiling = memory.ceiling(),
          .safe_maxmemory = memory.limits().own_plan().safe_maxmemory,
          .can_evict = replica_->executor().evictions().has_enough_candidates(),
          .protected_bytes = memory.protection().bytes(),
          .unmatched_items = memory.protection().unmatched_items(),
          .retained = memory.retained(),
          .reply_bytes = memory.reply_bytes(),
          .excess_reply_bytes = memory.excess_reply_bytes(replica_->is_leader()),
          .replies_over_budget = memory.replies_over_budget(),
          .commands_wait = memory.reserved() != 0,
          .defragmenting = replica_->defragmenter().running(),
          .defragmented_bytes = replica_->defragmenter().moved_bytes()};
}

ShardStatus ReplicaDatasetView::shard() const {
  const StateMachine& state = replica_->state();
  const data::TimeMs idle_ms = state.import().idle_ms(replica_->consensus().log_now_ms());
  return {.phase = state.shard().phase(),
          .number = state.shard().number(),
          .record = state.shard().record(),
          .import_idle_ms = static_cast<uint64_t>(idle_ms),
          .contacts = replica_->gossip().contacts(),
          .slot_conflict = replica_->gossip().slot_conflict(),
          .suspension = replica_->gossip().suspension(),
          .disputed = state.shard().is_disputed()};
}

SessionStats ReplicaDatasetView::sessions() const {
  return {replica_->state().once().count(), replica_->state().once().bytes()};
}

ObservedKeys ReplicaCommandServices::observed_keys() const {
  return {.watched = replica_->observers().watches().key_count(),
          .watching_clients = replica_->observers().watches().client_count(),
          .blocking = replica_->observers().key_waits().key_count(),
          .blocking_on_deletion = replica_->observers().key_waits().group_key_count()};
}

}  // namespace raftkv::server
