#include "client/migrate/source/shards.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <ranges>

#include "base/text/split.h"

namespace raftkv::client {
namespace {

// A line of CLUSTER NODES.
struct ClusterNode {
  std::string id;
  std::optional<Address> address;
  std::string hostname;
  bool is_self = false;
  bool is_live_primary = false;
  uint64_t epoch = 0;
  SlotSet slots;
  std::map<uint16_t, std::string> migrating;  // slot to node id; only in the node's own line
};

// The fields are: id, ip:port@bus[,hostname], flags, primary, ping, pong, epoch, link, and slots.
std::optional<ClusterNode> parse_cluster_node(std::string_view line) {
  constexpr size_t kFirstSlotField = 8;
  const std::vector<std::string_view> fields = split_fields(line, " ");
  if (fields.size() < kFirstSlotField) return std::nullopt;
  ClusterNode node;
  node.id = fields[0];
  node.epoch = info_number(fields[6]).value_or(0);
  if (const auto address = parse_address(fields[1].substr(0, fields[1].find('@'))))
    node.address = *address;
  if (const auto names = split_fields(fields[1], ","); names.size() > 1) node.hostname = names[1];
  const auto has_flag = [flags = split_fields(fields[2], ",")](std::string_view flag) {
    return std::ranges::count(flags, flag) != 0;
  };
  node.is_self = has_flag("myself");
  node.is_live_primary = has_flag("master") && !has_flag("fail");
  for (const std::string_view field : fields | std::views::drop(kFirstSlotField)) {
    // An import alone changes nothing for clients: only the owner redirects them with ASK.
    if (field.contains("-<-")) continue;
    const size_t arrow = field.find("->-");  // "[93->-id]"
    const auto slots = SlotSet::parse(arrow == field.npos ? field : field.substr(1, arrow - 1));
    if (!slots || slots->empty()) return std::nullopt;
    if (arrow == field.npos) {
      node.slots = node.slots | *slots;
    } else {
      const std::string_view target = field.substr(arrow + 3);
      node.migrating[slots->ranges().front().first] = target.substr(0, target.find(']'));
    }
  }
  return node;
}

Result<std::vector<ClusterNode>> read_nodes(RedisSource& server) {
  const auto reply = RAFTKV_TRY(server.call({"CLUSTER", "NODES"}));
  std::vector<ClusterNode> nodes;
  for (const std::string_view line : split_fields(reply.text, "\n")) {
    if (line.empty()) continue;
    const auto node = parse_cluster_node(line);
    if (!node) return server.error("sent an unexpected reply to CLUSTER NODES");
    nodes.push_back(*node);
  }
  return nodes;
}

// The slots of each primary, by the address that CLUSTER SLOTS gives to clients.
Result<std::map<Address, SlotSet>> read_slots(RedisSource& node) {
  const auto rows = RAFTKV_TRY(node.call({"CLUSTER", "SLOTS"}));
  std::map<Address, SlotSet> slots;
  int64_t covered = 0;
  for (const Reply& row : rows.elements) {
    if (row.elements.size() < 3 || row.elements[2].elements.size() < 2 ||
        row.elements[0].integer < 0 || row.elements[0].integer > row.elements[1].integer ||
        row.elements[1].integer >= kSlotCount) {
      return node.error("sent an unexpected reply to CLUSTER SLOTS");
    }
    const std::vector<Reply>& primary = row.elements[2].elements;
    const Address address{primary[0].text.empty() ? node.options().address.host : primary[0].text,
                          static_cast<uint16_t>(primary[1].integer)};
    slots[address].add({static_cast<uint16_t>(row.elements[0].integer),
                        static_cast<uint16_t>(row.elements[1].integer)});
    covered += row.elements[1].integer - row.elements[0].integer + 1;
  }
  if (covered == kSlotCount) return slots;
  return node.error(
      fmt::format("reports that only {} of {} slots are assigned. To assign the remaining slots, "
                  "run: redis-cli --cluster fix {}",
                  covered, kSlotCount, node.options().address.to_string()));
}

// What a primary says about itself.
Result<ClusterNode> read_own_node(RedisSource& server) {
  const auto nodes = RAFTKV_TRY(read_nodes(server));
  const auto self = std::ranges::find_if(nodes, &ClusterNode::is_self);
  if (self == nodes.end()) return server.error("does not list itself in CLUSTER NODES");
  return *self;
}

// Only for a message, so it falls back to the id.
std::string address_of_node(RedisSource& server, const std::string& id) {
  for (const ClusterNode& node : read_nodes(server).value_or(std::vector<ClusterNode>())) {
    if (node.id == id && node.address) return node.address->to_string();
  }
  return "node " + id;
}

Result<Shards> open_slot_owners(const RedisSource::Options& options) {
  auto given = RAFTKV_TRY(RedisSource::open(options));
  Shards shards;
  if (given.info().text("cluster_enabled") != "1") {
    shards.push_back({.server = std::move(given)});
    return shards;
  }
  const auto primaries = RAFTKV_TRY(read_slots(given));
  for (const auto& [address, slots] : primaries) {
    auto server = RAFTKV_TRY(given.open_peer(address));
    const uint64_t epoch = RAFTKV_TRY(read_own_node(server)).epoch;
    shards.push_back(
        {.server = std::move(server), .in_cluster = true, .slots = slots, .epoch = epoch});
  }
  return shards;
}

}  // namespace

Result<Shards> open_shards(const RedisSource::Options& options) {
  auto shards = RAFTKV_TRY(open_slot_owners(options));
  if (!shards.front().in_cluster) return shards;
  bool is_moving = false;
  bool by_hostname = false;  // as CLUSTER SLOTS names the owners
  for (Shard& shard : shards) {
    const auto self = RAFTKV_TRY(read_own_node(shard.server));
    is_moving |= !self.migrating.empty();
    by_hostname |= self.hostname == shard.server.options().address.host;
  }
  const auto nodes = RAFTKV_TRY(read_nodes(shards.front().server));
  for (const ClusterNode& node : nodes) {
    if (!node.is_live_primary || !node.slots.empty() || !node.address) continue;
    const std::string& host =
        by_hostname && !node.hostname.empty() ? node.hostname : node.address->host;
    auto server = shards.front().server.open_peer({host, node.address->port});
    if (!server && is_moving) return std::unexpected(server.error());
    if (server) shards.push_back({.server = *std::move(server), .in_cluster = true, .slots = {}});
  }
  return shards;
}

Result<Shards> open_primaries(const RedisSource::Options& options) {
  auto shards = RAFTKV_TRY(open_slot_owners(options));
  for (const Shard& shard : shards) {
    if (shard.server.info().text("role") == "slave")
      return shard.server.error("is a replica; specify its primary instead");
  }
  RAFTKV_TRY(check_slots_stable(shards));
  return shards;
}

Result<> check_slots_stable(Shards& shards) {
  for (Shard& shard : shards) {
    if (!shard.in_cluster) continue;
    const auto self = RAFTKV_TRY(read_own_node(shard.server));
    const std::string address = shard.server.options().address.to_string();
    if (self.slots != shard.slots) {
      return shard.server.error(fmt::format(
          "disagrees with the CLUSTER SLOTS output about which slots it owns. Try again in a few "
          "seconds. If the source's nodes still disagree, run: redis-cli --cluster fix {}",
          address));
    }
    if (self.epoch != shard.epoch)
      return shard.server.error("has a new config epoch, so slots may have moved. Try again");
    for (const auto& [slot, target] : self.migrating) {
      if (!self.slots.contains(slot)) continue;
      // A MIGRATE that has timed out leaves its keys on both nodes. Then the fix alone fails
      // halfway, which hides the moved keys, and --cluster-replace may overwrite newer values.
      return shard.server.error(fmt::format(
          "is moving slot {} to {}. Wait for the resharding to finish. If it was interrupted, move "
          "the slot's remaining keys with MIGRATE ... REPLACE, because the other node may hold "
          "stale copies. Then run: redis-cli --cluster fix {}",
          slot, address_of_node(shard.server, target), address));
    }
  }
  return {};
}

Result<bool> has_moved_slots(Shard& shard) {
  if (!shard.in_cluster) return false;
  const auto self = RAFTKV_TRY(read_own_node(shard.server));
  return self.is_live_primary && (self.slots != shard.slots || self.epoch != shard.epoch);
}

Result<uint64_t> count_stray_keys(Shard& shard) {
  // RaftKV removes such keys by itself, and would walk all keys for each slot.
  if (!shard.server.info().text("raftkv_version").empty()) return 0;
  std::vector<std::string> foreign;
  for (uint16_t slot = 0; slot < kSlotCount; ++slot) {
    if (!shard.slots.contains(slot)) foreign.push_back(std::to_string(slot));
  }
  const auto counts =
      RAFTKV_TRY(shard.server.call_for_each({"CLUSTER", "COUNTKEYSINSLOT"}, foreign));
  uint64_t keys = 0;
  for (const Reply& count : counts) keys += static_cast<uint64_t>(count.integer);
  return keys;
}

std::vector<std::vector<std::string>> keys_by_shard(const Shards& shards,
                                                    std::vector<std::string> keys) {
  std::vector<std::vector<std::string>> sorted(shards.size());
  for (std::string& key : keys) {
    // The last shard gets a key that none owns, and redirects the request for it.
    size_t owner = 0;
    while (owner + 1 < shards.size() && !shards[owner].owns(key)) ++owner;
    sorted[owner].push_back(std::move(key));
  }
  return sorted;
}

}  // namespace raftkv::client
