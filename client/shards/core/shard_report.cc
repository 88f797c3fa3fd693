#include "client/shards/core/shard_report.h"

#include <fmt/format.h>

#include <string_view>
#include <utility>

namespace raftkv::client {

bool ShardReport::has_epoch(const SlotSet& slots, uint64_t epoch) const {
  return (slots - record.topology.slots.slots_at(epoch)).empty();
}

std::string ShardReport::address() const {
  return client_addresses(self).front().to_string();
}

std::unexpected<Error> ShardReport::error(std::string_view predicate) const {
  return std::unexpected<Error>(fmt::format("shard {} ({}) {}", number, address(), predicate));
}

Result<ShardReport> parse_shard_report(const Reply& reply, std::chrono::milliseconds asked_at,
                                       std::chrono::milliseconds answered_at) {
  const auto phase = parse_shard_phase(reply.field("phase").text);
  auto record = ShardRecord::decode(reply.field("record").text);
  const auto self = Topology::decode(reply.field("self").text);
  auto rules = decode_change_rules(reply.field("change_rules").text);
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
                     .import_idle_ms = reply.field("import_idle_ms").integer,
                     .keys = reply.field("keys").integer,
                     .used_memory = reply.field("used_memory").integer,
                     .protected_memory = reply.field("protected_memory").integer,
                     .maxmemory = reply.field("maxmemory").integer,
                     .refuses_imports = reply.field("refuses_imports").integer != 0,
                     .has_slot_conflict = reply.field("slot_conflict").integer != 0,
                     .time_ms = reply.field("time_ms").integer,
                     .cluster_version = reply.field("cluster_version").integer,
                     .supported_version = reply.field("supports").integer,
                     .cross_slot_calls = reply.field("cross_slot_calls").integer,
                     .plain_clients = reply.field("plain_clients").integer,
                     .refuses_copies = reply.field("refuses_copies").integer != 0,
                     .is_disputed = reply.field("disputed").integer != 0,
                     .requires_password = reply.field("password").text != "none",
                     .has_own_password = reply.field("password").text == "own",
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
