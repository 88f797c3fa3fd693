#include "server/replica/replica.h"

#include <utility>

#include "base/check.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

Replica::Replica(ReplicaOptions options, const raft::RecoveredState& recovered,
                 const raft::LogReader& reader, storage::SnapshotStore& snapshots, Stats& stats,
                 ReplicaPorts& ports)
    : options_(std::move(options)),
      poison_vote_(options_.skip_commands),
      consensus_(options_, recovered, reader, ports),
      state_(options_.hash_seed, stats, options_.precise_clock_ns),
      clock_sync_(consensus_, state_),
      memory_(state_, ports, options_),
      defragmenter_(state_.databases(), memory_, ports),
      dataset_(consensus_, state_, memory_, poison_vote_, snapshots, recovered),
      members_(consensus_, memory_.limits(), recovered),
      versions_(consensus_, state_, members_),
      leadership_(consensus_, members_, stats),
      read_barrier_(consensus_, gates_),
      batches_(consensus_, state_.databases().undo(), gates_, read_barrier_,
               [this] { return access_.has_unannounced_change(); }),
      pub_sub_(consensus_, members_, shard_peers_, gates_, state_, delivery_),
      observers_(consensus_, state_, gates_, history_, delivery_),
      feed_(consensus_, state_, memory_, dataset_, snapshots, gates_, batches_),
      executor_(consensus_, state_, memory_, dataset_, leadership_, gates_, read_barrier_, batches_,
                observers_, pub_sub_, monitors_, feed_, pause_),
      digests_(consensus_, state_, memory_, dataset_, members_, leadership_, executor_),
      poison_recovery_(consensus_, state_, dataset_, members_, leadership_, poison_vote_, reader),
      applier_(consensus_, state_, dataset_, batches_, observers_, digests_, poison_vote_,
               executor_, defragmenter_, recovered),
      replay_lag_(consensus_, state_, dataset_, members_) {
  state_.databases().set_count(options_.databases);
  state_.databases().set_cluster_version(options_.cluster_version_max);  // until the log says
  state_.timing().configure(options_.timing);
  state_.shard().set_waits_to_join(options_.wait_to_join);
  state_.shard().set_identity(options_.shard, options_.snapshots.shard_id);
}

void Replica::set_shard_id(const std::string& id) {
  dataset_.snapshots().set_shard_id(id);
  state_.shard().set_identity(options_.shard, id);
}

// Ends any paused script, which would otherwise keep its session alive.
Replica::~Replica() {
  if (consensus_.leading()) stop_leading();
  executor_.stop_script(kStoppingError);
}

void Replica::step(raft::Message message) {
  consensus_.with_core([&](SharedCore& core) { core.step(std::move(message)); });
  visit_core();
}

void Replica::persisted(raft::DiskWrite write) {
  consensus_.with_core([&](SharedCore& core) { core.persisted(std::move(write)); });
  visit_core();
}

void Replica::visit_core() {
  const SharedCore::Inbox inbox = consensus_.visit();
  stats().standby_turns += inbox.standby_turns;
  // Starts leading at once, so that the commands in the rest of this turn are executed. There is no
  // other leader to redirect them to.
  if (consensus_.is_leader() && consensus_.term() != consensus_.leading_term())
    sync_role_with_core();
  if (inbox.recorded_snapshot != 0) {
    dataset_.snapshots().recorded(consensus_, inbox.recorded_snapshot);
  }
  for (const SharedCore::ReceivedSideMessage& message : inbox.side_messages)
    on_side_message(message);
}

// A message of an unknown type comes from a later release. Ignoring it does no harm.
void Replica::on_side_message(const SharedCore::ReceivedSideMessage& arrived) {
  const auto& [from, arrived_us, message] = arrived;
  if (message.empty()) return;
  switch (static_cast<SideMessageType>(message.front())) {
    case SideMessageType::kDigestReport:
      return digests_.on_side_message(from, message);
    case SideMessageType::kMemoryLimit:
      if (const auto limit = MemoryLimits::decode(message);
          limit && members_.find(from) != nullptr) {
        memory_.limits().learn(from, *limit);
      }
      return;
    case SideMessageType::kMemorySize:
      if (const auto size = MemoryLimits::decode_size(message);
          size && members_.find(from) != nullptr) {
        memory_.limits().learn_size(from, *size);
      }
      return;
    case SideMessageType::kPoisonWaiting:
    case SideMessageType::kPoisonApplied:
    case SideMessageType::kPoisonResync:
      if (const auto vote = PoisonVote::decode(message)) poison_recovery_.on_message(from, *vote);
      return;
    case SideMessageType::kBusFragment:
    case SideMessageType::kBusAck:
      return pub_sub_.on_message(from, message);
    case SideMessageType::kVersion:
      if (const auto version = VersionMessage::decode(message))
        versions_.on_message(from, *version);
      return;
    case SideMessageType::kReplayLag:
      return replay_lag_.on_side_message(from, message);
    case SideMessageType::kWallClock:
      return clock_sync_.on_side_message(from, message, arrived_us);
    case SideMessageType::kSharedChange:
      if (members_.find(from) != nullptr)
        shared_changes_.on_request({.node = from}, std::string_view(message).substr(1));
      return;
    case SideMessageType::kSharedChangeReply:
      return shared_changes_.on_reply(std::string_view(message).substr(1));
    case SideMessageType::kNodeReport:
    case SideMessageType::kSentinel:
    case SideMessageType::kStopping:
    case SideMessageType::kUserChanges:
    case SideMessageType::kUserChangesAck:
      consensus_.ports().on_process_message(from, message, monotonic_us() - arrived_us);
      return;
    default:
      return;
  }
}

void Replica::on_shard_message(std::string_view envelope) {
  consensus_.begin_turn();
  const std::optional<ShardPeers::Received> received = shard_peers_.open(envelope);
  if (!received) {
    if (const auto foreign = shard_peers_.open_foreign(envelope)) gossip_.on_foreign(*foreign);
    if (const auto token = ShardPeers::probe_token(envelope); !token.empty())
      grants_.on_probe(token);
    return;
  }
  const auto type = static_cast<SideMessageType>(received->message.front());
  const std::string_view body = received->message.substr(1);
  // These two also come from groups that the topology does not list.
  if (type == SideMessageType::kTopology) return gossip_.on_topology(*received, body);
  if (type == SideMessageType::kOffer) return grants_.on_offer(*received, body);
  if (!received->listed) return;
  switch (type) {
    case SideMessageType::kBusFragment:
    case SideMessageType::kBusAck:
      return pub_sub_.on_message(received->from, received->message);
    case SideMessageType::kLogPosition:
      return gossip_.on_log_position(*received, body);
    case SideMessageType::kLeaderHint:
      return gossip_.on_leader_hint(received->from, body);
    case SideMessageType::kSharedStateRequest:
      return gossip_.on_shared_state_request(received->from);
    case SideMessageType::kSharedState:
      return gossip_.on_shared_state(received->from, body);
    case SideMessageType::kSharedChange:
      return shared_changes_.on_request(received->from, body);
    case SideMessageType::kSharedChangeReply:
      return shared_changes_.on_reply(body);
    case SideMessageType::kSharedVersionRequest:
      return logins_.on_version_request(received->from, body);
    case SideMessageType::kSharedVersion:
      return logins_.on_version(body);
    default:
      return;
  }
}

void Replica::loaded(LoadedState state) {
  consensus_.begin_turn();
  if (!dataset_.awaits(state.meta)) return;
  dataset_.load(std::move(state));
  history_.restart_after(state_.applied_index());
  observers_.tracking().all_changed();  // for BCAST clients that have come meanwhile
  if (std::exchange(installing_, false)) observers_.snapshot_installed();
}

bool Replica::install(const raft::SnapshotMeta& meta) {
  consensus_.begin_turn();
  if (!dataset_.wants_snapshot(meta)) return false;
  dataset_.snapshots().abandon();
  if (!consensus_.restore(meta)) return false;
  // Leadership may have been lost in this turn.
  sync_role_with_core();
  executor_.stop_script(leadership_.redirect(0));
  digests_.forget();
  applier_.forget();
  observers_.before_snapshot_install();
  dataset_.install(meta);
  observers_.tracking().all_changed();
  installing_ = true;
  return true;
}

size_t Replica::blocked_count() const {
  return observers_.key_waits().size() + replication_waits_.size() + turn_waits_.blocked_count();
}

void Replica::set_client_limits(const ClientLimits& limits) {
  options_.busy_reply_ms = limits.busy_reply_ms;
  options_.unread_push_bytes_max = limits.unread_push_bytes_max;
  options_.backlog_bytes_max = limits.backlog_bytes_max;
  options_.external_replica_modules = limits.external_replica_modules;
}

raft::MonotonicUs Replica::next_deadline() const {
  return std::min({consensus_.next_deadline(), leadership_.next_deadline(is_drained()),
                   read_barrier_.next_deadline(), dataset_.next_deadline(),
                   batches_.next_deadline(), executor_.next_deadline(), pub_sub_.next_deadline(),
                   observers_.key_waits().next_deadline(), replication_waits_.next_deadline(),
                   turn_waits_.next_deadline(), feed_.next_deadline(), gossip_.next_deadline(),
                   logins_.next_deadline(), sidecar_links_.next_deadline(),
                   turn_waits_.empty() ? UINT64_MAX : pause_.next_change(monotonic_us())});
}

}  // namespace raftkv::server
