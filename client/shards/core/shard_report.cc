#include "client/shards/core/shard_report.h"

#include <fmt/format.h>

#include <map>
#include <string_view>
#include <utility>

namespace raftkv::client {

bool ShardReport::has_epoch(const SlotSet& slots, uint64_t epoch) const {
  return (slots - record.topology.slots.slots_at(epoch)).empty();
}

std::unexpected<Error> ShardReport::error(std::string_view predicate) const {
  return std::unexpected<Error>(fmt::format("shard {} ({}) {}", number,
                                            client_addresses(self).front().to_string(), predicate));
}

Result<ShardReport> parse_shard_report(const Reply& reply, std::chrono::milliseconds asked_at,
                                       std::chrono::milliseconds answered_at) {
  std::map<std::string_view, Reply> fields;
  for (size_t i = 0; i + 1 < reply.elements.size(); i += 2)
    fields.emplace(reply.elements[i].text, reply.elements[i + 1]);
  const auto phase = parse_shard_phase(fields["phase"].text);
  auto record = ShardRecord::decode(fields["record"].text);
  const auto self = Topology::decode(fields["self"].text);
  auto rules = decode_change_rules(fields["change_rules"].text);
  if (!phase || !rules || !record || !self || self->shards.size() != 1) {
    return std::unexpected(Error{ErrorCode::kErrorReply,
                                 "could not parse the reply to RAFT.SHARD STATE; make sure that "
                                 "raftkv-cli and the nodes are the same version"});
  }
  return ShardReport{.number = self->shards.begin()->first,
                     .phase = *phase,
                     .record = *std::move(record),
                     .self = self->shards.begin()->second,
                     .change_rules = *std::move(rules),
                     .import_idle_ms = fields["import_idle_ms"].integer,
                     .keys = fields["keys"].integer,
                     .used_memory = fields["used_memory"].integer,
                     .maxmemory = fields["maxmemory"].integer,
                     .refuses_imports = fields["refuses_imports"].integer != 0,
                     .time_ms = fields["time_ms"].integer,
                     .cluster_version = fields["cluster_version"].integer,
                     .cross_slot_calls = fields["cross_slot_calls"].integer,
                     .plain_clients = fields["plain_clients"].integer,
                     .refuses_copies = fields["refuses_copies"].integer != 0,
                     .requires_password = fields["password"].text != "none",
                     .has_own_password = fields["password"].text == "own",
                     .asked_at = asked_at,
                     .answered_at = answered_at};
}

std::vector<Address> client_addresses(const ShardInfo& shard) {
  std::vector<Address> addresses;
  for (const ShardNode& node : shard.nodes) {
    addresses.insert(node.id == shard.leader ? addresses.begin() : addresses.end(),
                     {node.client_host, node.client_port});
  }
  return addresses;
}

std::string slots_text(const SlotSet& slots) {
  constexpr size_t kBytesMax = 60;
  const std::string text = slots.text();
  if (text.size() <= kBytesMax) return text.empty() ? "none" : text;
  return text.substr(0, text.rfind(',', kBytesMax)) + ",...";
}

std::string memory_text(int64_t bytes) {
  const double mib = static_cast<double>(bytes) / (1 << 20);
  return mib < 1024 ? fmt::format("{:.1f} MiB", mib) : fmt::format("{:.1f} GiB", mib / 1024);
}

}  // namespace raftkv::client
