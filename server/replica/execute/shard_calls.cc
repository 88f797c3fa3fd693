// What an item checks if there are several shards, and the part of RAFT.SHARD that only the leader
// runs. The log gets a call only if it has passed these checks.
#include <fmt/format.h>

#include "server/command/connection/access.h"
#include "server/command/core/local_text.h"
#include "server/replica/execute/item.h"
#include "server/stats/shard_status.h"
#include "storage/data/cluster_version.h"

namespace raftkv::server {

std::optional<uint16_t> Item::foreign_slot(const CommandSpec& spec, Args args) const {
  std::optional<uint16_t> foreign;
  for_each_key(spec, args, [&](std::string_view key) {
    const uint16_t slot = key_slot(key);
    if (!foreign && !state_.shard().serves(slot)) foreign = slot;
  });
  return foreign;
}

bool Item::admits_by_slot(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  const ShardState& shard = state_.shard();
  // A deposed leader may have taken over slots of which it has only half of the keys.
  depend_on(shard.changed_at());
  const WrappedCommand call = unwrap(spec, args);
  if (changes_shared_state(spec)) {
    if (shard.shares_state() && !requester_->client.forwarded) stop(kSharedChangeInMultiError);
    return !stopped();
  }
  if (call.spec->data == nullptr && (!call.spec->runs_script() || call.spec->is_write()))
    return true;
  if (const std::string down = shard.down_error(); !down.empty()) {
    stop(down);
  } else if (spec.may_cross_slots && crosses_slots(spec, args)) {
    // It was queued, or has blocked, while there was only one shard.
    stop(kCrossSlotError);
  } else if (const auto slot = foreign_slot(spec, args); slot && spec.wrapped_at == nullptr) {
    // RAFT.ONCE looks for an earlier attempt first.
    ++state_.counter().stats().moved_replies;
    stop(shard.redirect(*slot));
  } else if (shard.imports_slots() && find_flush_command(spec, args) != nullptr) {
    stop(
        "TRYAGAIN this shard is importing slots; wait for the slot move to finish, or run "
        "'raftkv-cli shards abort'");
  } else if (const char* error = error_with_shards(spec, args)) {
    state_.counter().count_call(*call.spec, "-");
    state_.counter().count_error("-ERR ");
    reply.error(error);
    return false;
  }
  return !stopped();
}

void Item::run_shard_command(const CommandSpec& spec, Args args, resp::ReplyWriter& reply,
                             const Caller& caller) {
  depend_on_all();
  const ShardCall call = parse_shard_call(spec.operation, args);
  if (const std::string error = validate_shard_call(spec.operation, call); !error.empty())
    return stop(error);
  const ShardPhase phase = state_.shard().phase();
  if (spec.operation == StateOperation::kJoinShard &&
      (phase == ShardPhase::kJoining || phase == ShardPhase::kServing)) {
    return reply.ok();  // a retry
  }
  const ShardRecord& record = state_.shard().record();
  if (spec.operation == StateOperation::kLearnTopology &&
      call.topology.cluster_id == record.topology.cluster_id) {
    const std::string accepted = record.merged_with(call.topology, 0).encode();
    const std::string_view logged[] = {args[0], args[1], accepted};
    run_write(spec, logged, 0, reply, caller);
  } else {
    run_write(spec, args, 0, reply, caller);
  }
  // Topologies and rules are too long for the audit trail.
  const size_t shown =
      call.topology.cluster_id.empty() ? args.size() - (call.rules.empty() ? 0 : 1) : 2;
  if (wrote()) audit(acl::Audit::describe(requester_->client, args.first(shown)));
}

std::string Item::validate_shard_call(StateOperation operation, const ShardCall& call) const {
  const ShardState& shard = state_.shard();
  if (operation == StateOperation::kJoinShard) {
    const std::string lack = consensus_.ports().why_peers_impossible();
    if (!lack.empty()) return "ERR this node cannot connect to other shards: " + lack;
    return shard.validate_join(call, state_.databases().size());
  }
  if (shard.record().number == 0) return "";  // the state machine refuses the call
  if (!shard.is_connected()) return shard.down_error();
  // A shard that has yet to reach the others must be able to learn their addresses, to replace
  // them, or to leave.
  if (operation == StateOperation::kLearnTopology || operation == StateOperation::kGrantShards ||
      operation == StateOperation::kLeaveCluster) {
    return "";
  }
  if (std::string error = shard.down_error(); !error.empty()) return error;
  if (operation == StateOperation::kImportSlots) return validate_rule_limits(call.rules);
  if (operation == StateOperation::kHandOffSlots) {
    if (state_.import().active())
      return "ERR a shard cannot hand off slots while an import is in progress";
    // The leader executes first, so no write can get between this check and the log.
    if (!feed_.has_no_write_after(call.replication_id, call.offset))
      return "TRYAGAIN the replication stream has ended, or there have been writes since this "
             "offset";
    const auto rules = rules_moving_with(state_.change_rules().within(SlotSet::all()), call.slots);
    if (!rules) return "ERR " + rules.error().text;
    if (*rules != call.rules) {
      return "STALEEPOCH the target does not have the current change stream rules of these slots; "
             "repeat the move with the raftkv-cli of this release";
    }
  }
  return "";
}

void Item::show_shard(const CommandSpec& spec, resp::ReplyWriter& reply) {
  depend_on_all();
  state_.counter().count_call(spec, "*");
  const ShardState& shard = state_.shard();
  const Host& host = requester_->host;
  const raft::Status status = host.cluster.raft_status();
  Topology self;
  ShardInfo& info = self.shards[shard.number()];
  info = {.shard_id = host.cluster.shard_id(), .term = status.term, .leader = status.leader};
  for (const Member& member : host.cluster.members()) info.nodes.push_back(shard_node_of(member));
  // An idle sidecar proxy has no links. Only the leader counts the sessions, as all nodes are
  // asked.
  uint64_t plain_clients = consensus_.leading() ? state_.once().proxies().size() : 0;
  host.clients.for_each([&](const ClientState& client) {
    plain_clients += (client.standalone || client.sentinel) && client.id != requester_->client.id;
  });
  const acl::UserSet& users = state_.users().executed();
  const bool password_required = host.services.access().password_required();
  const bool password_in_log = users.changes != 0 && !users.find(acl::kDefaultUser)->nopass();
  const ShardLink* own = link_to(shard.number(), host.cluster.shard_links());
  reply.map(20);
  number_field(reply, "number", shard.number());
  text_field(reply, "phase", name_of(shard.phase()));
  text_field(reply, "record", shard.record().encode());
  text_field(reply, "self", self.encode());
  text_field(reply, "change_rules",
             encode_change_rules(state_.change_rules().within(shard.record().owned())));
  number_field(reply, "import_idle_ms", static_cast<uint64_t>(state_.import().idle_ms(clock_.now)));
  number_field(reply, "keys", state_.databases().size());
  number_field(reply, "used_memory", memory_.used());
  number_field(reply, "protected_memory", memory_.protection().bytes());
  number_field(reply, "maxmemory", memory_.limits().smallest());
  number_field(reply, "refuses_imports",
               own != nullptr && own->summary && own->summary->refuses_imports ? 1 : 0);
  number_field(reply, "slot_conflict",
               own != nullptr && own->summary && own->summary->has_slot_conflict ? 1 : 0);
  number_field(reply, "refuses_copies", feed_.lacks_space_for_copy() ? 1 : 0);
  number_field(reply, "disputed", shard.is_disputed() ? 1 : 0);
  number_field(reply, "time_ms", static_cast<uint64_t>(clock_.now - state_.unix_epoch()));
  number_field(reply, "cluster_version", state_.cluster_version());
  number_field(reply, "supports", data::newest_cluster_version());
  number_field(reply, "cross_slot_calls", state_.counter().stats().cross_slot_calls);
  number_field(reply, "plain_clients", plain_clients);
  text_field(reply, "password", !password_required ? "none" : password_in_log ? "shared" : "own");
}

}  // namespace raftkv::server
