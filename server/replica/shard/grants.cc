#include "server/replica/shard/grants.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

std::string Grants::offer(uint32_t number, const Topology& topology) {
  std::string error =
      shard_.validate_join({.shard = number, .topology = topology}, state_.databases().size());
  if (!error.empty()) return error;
  std::string message(1, static_cast<char>(SideMessageType::kOffer));
  put_text(message, Topology{.shards = {{number, *topology.find(number)}}}.encode());
  put_varint(message, state_.cluster_version());
  put_varint(message, state_.database_count());
  peers_.send_as(number, topology, message);
  return "";
}

void Grants::on_offer(const ShardPeers::Received& received, std::string_view bytes) {
  WireReader in(bytes);
  const auto entry = Topology::decode(in.text("entry"));
  const ShardInfo* group = entry ? entry->find(received.from.shard) : nullptr;
  if (group == nullptr) return;
  const Offer offer{*group, in.varint("cluster version"), in.varint("databases")};
  if (!in.failed()) offers_.insert_or_assign(received.from.shard, offer);
}

std::string Grants::probe(uint32_t number, const Topology& topology) {
  if (!topology.is_live(number)) return fmt::format("ERR the topology lacks shard {}", number);
  peers_.send_as(number, topology, std::string(1, static_cast<char>(SideMessageType::kProbe)));
  return std::ranges::count(probes_, topology.cluster_id) != 0
             ? ""
             : "NOLINK the probe of the other Raft group has not arrived";
}

void Grants::on_probe(std::string_view token) {
  constexpr size_t kProbesMax = 16;
  constexpr size_t kTokenBytesMax = 64;
  if (probes_.size() == kProbesMax) probes_.pop_front();
  probes_.emplace_back(token.substr(0, kTokenBytesMax));
}

std::string Grants::obstacle(const Topology& proposed) const {
  if (shard_.record().number == 0)
    return "ERR sharding is not set up on this node; see 'raftkv-cli shards'";
  if (!shard_.is_connected()) return shard_.down_error();
  if (proposed.cluster_id != shard_.topology().cluster_id) {
    return fmt::format("ERR this shard belongs to cluster {}, not {}", shard_.topology().cluster_id,
                       proposed.cluster_id);
  }
  for (const auto& [number, group] : proposed.shards) {
    if (std::string error = obstacle(number, group); !error.empty()) return error;
  }
  return "";
}

std::string Grants::obstacle(uint32_t number, const ShardInfo& group) const {
  const Topology& topology = shard_.topology();
  const ShardInfo* known = topology.find(number);
  // A lost shard without slots is removed by a grant that no group holds. This shard may have that
  // grant from gossip already, and still lack a last handoff that only the lost shard can prove.
  const bool revokes = known != nullptr && group.shard_id.empty();
  if (revokes && (number == 1 || !topology.slots.slots_of(number).empty()))
    return fmt::format(
        "ERR shard {} cannot be removed because it {}; use 'raftkv-cli shards replace' instead",
        number, number == 1 ? "coordinates the cluster" : "owns slots");
  if (known != nullptr && known->grant == group.grant) return "";
  if (number == shard_.number())
    return "ERR a shard cannot assign its own shard number to another Raft group";
  if (known != nullptr && known->grant.generation >= group.grant.generation) {
    return fmt::format(
        "ERR shard {} was assigned to Raft group {} in the meantime; retry the command", number,
        known->shard_id);
  }
  if (topology.is_live(number) && gossip_.may_be_running(number)) {
    return fmt::format(
        "INUSE shard {} is still running, or was last seen less than {} s ago. To replace or "
        "remove it anyway, stop its nodes first",
        number, kSilentShardUs / 1'000'000);
  }
  if (const auto offer = offers_.find(number);
      offer != offers_.end() && offer->second.group == group)
    return incompatibility(number, offer->second);
  if (revokes) return "";
  return fmt::format(
      "NOOFFER the new shard {} has not contacted shard {}. All nodes must have the same cluster "
      "secret and be able to reach each other's peer ports",
      number, shard_.number());
}

// A replacement may be newer: a restore must not depend on finishing an upgrade.
std::string Grants::incompatibility(uint32_t number, const Offer& offer) const {
  const uint32_t version = state_.cluster_version();
  if (offer.cluster_version < version ||
      (offer.cluster_version > version && !shard_.topology().is_live(number))) {
    return fmt::format(
        "ERR the new shard {} is at cluster version {}, but shard {} is at version {}. Create the "
        "new shard using the same release and set max_cluster_version = {}, or finish the upgrade "
        "first",
        number, offer.cluster_version, shard_.number(), version, version);
  }
  if (offer.databases == state_.database_count()) return "";
  return fmt::format(
      "ERR the new shard {} has databases = {}, but shard {} has {}; use the same value on all "
      "shards",
      number, offer.databases, shard_.number(), state_.database_count());
}

bool Grants::needs_confirmed_login(const Topology& proposed) const {
  bool changes_any = false;
  bool changes_first = false;
  for (const auto& [number, group] : proposed.shards) {
    const ShardInfo* known = shard_.topology().find(number);
    if (known != nullptr && known->grant == group.grant) continue;
    if (group.shard_id.empty()) return true;
    changes_any = true;
    changes_first |= number == 1;
  }
  return changes_any && !changes_first;
}

}  // namespace raftkv::server
