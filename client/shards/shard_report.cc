#include "client/shards/shard_report.h"

#include <map>
#include <string_view>
#include <utility>

namespace raftkv::client {

Result<ShardReport> read_shard_report(ClusterClient& shard) {
  const auto reply = RAFTKV_TRY(shard.command({"RAFT.SHARD", "STATE"}, Retry::kRead));
  std::map<std::string_view, Reply> fields;
  for (size_t i = 0; i + 1 < reply.elements.size(); i += 2)
    fields.emplace(reply.elements[i].text, reply.elements[i + 1]);
  const auto phase = parse_shard_phase(fields["phase"].text);
  auto record = ShardRecord::decode(fields["record"].text);
  const auto self = Topology::decode(fields["self"].text);
  if (!phase || !record || !self || self->shards.size() != 1) {
    return std::unexpected(Error{
        ErrorCode::kErrorReply,
        "the reply to RAFT.SHARD STATE can't be read; use the raftkv-cli of the nodes' release"});
  }
  return ShardReport{.number = self->shards.begin()->first,
                     .phase = *phase,
                     .record = *std::move(record),
                     .self = self->shards.begin()->second,
                     .import_idle_ms = fields["import_idle_ms"].integer,
                     .keys = fields["keys"].integer,
                     .used_memory = fields["used_memory"].integer,
                     .maxmemory = fields["maxmemory"].integer,
                     .refuses_imports = fields["refuses_imports"].integer != 0,
                     .time_ms = fields["time_ms"].integer,
                     .cluster_version = fields["cluster_version"].integer,
                     .cross_slot_calls = fields["cross_slot_calls"].integer,
                     .plain_clients = fields["plain_clients"].integer,
                     .requires_password = fields["password"].text != "none",
                     .has_own_password = fields["password"].text == "own"};
}

std::vector<Address> client_addresses(const ShardInfo& shard) {
  std::vector<Address> addresses;
  for (const ShardNode& node : shard.nodes) {
    addresses.insert(node.id == shard.leader ? addresses.begin() : addresses.end(),
                     {node.client_host, node.client_port});
  }
  return addresses;
}

}  // namespace raftkv::client
