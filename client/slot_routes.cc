#include "client/slot_routes.h"

#include <algorithm>

#include "base/shard/slots.h"

namespace raftkv::client {
namespace {

struct ListedRange {
  uint16_t last = 0;
  std::vector<Address> nodes{};  // the leader first
  std::vector<std::string> names{};
};

// Each range is "first last node ...", and each node "host port name ...". Leaves out what has
// another form.
std::vector<ListedRange> parse_slot_ranges(const Reply& slots, const Address& from) {
  std::vector<ListedRange> ranges;
  for (const Reply& listed : slots.elements) {
    if (listed.elements.size() < 3) continue;
    ListedRange range{.last = static_cast<uint16_t>(listed.elements[1].integer)};
    for (const Reply& node : std::span(listed.elements).subspan(2)) {
      if (node.elements.size() < 3) continue;
      const std::string& host = node.elements[0].text;
      range.nodes.push_back(
          {host.empty() ? from.host : host, static_cast<uint16_t>(node.elements[1].integer)});
      range.names.push_back(node.elements[2].text);
    }
    if (!range.nodes.empty()) ranges.push_back(std::move(range));
  }
  return ranges;
}

}  // namespace

NodeGroup& SlotRoutes::owner_of(std::string_view key) {
  if (owners_.empty()) return given_;
  const auto range = owners_.lower_bound(key_slot(key));
  return range == owners_.end() ? given_ : range->second->group;
}

NodeGroup* SlotRoutes::holder_of(int64_t session) {
  for (Shard& shard : shards_) {
    if (shard.group.session.id() == session) return &shard.group;
  }
  return given_.session.id() == session ? &given_ : nullptr;
}

NodeGroup* SlotRoutes::shard_with(const Address& address) {
  for (const auto& [last, shard] : owners_) {
    if (shard->group.lists(address)) return &shard->group;
  }
  return nullptr;
}

std::optional<Address> SlotRoutes::next_node_outside(const NodeGroup& group) {
  std::vector<Address> others = given_.nodes();
  for (const Shard& shard : shards_)
    others.insert(others.end(), shard.group.nodes().begin(), shard.group.nodes().end());
  std::erase_if(others, [&group](const Address& node) { return group.lists(node); });
  if (others.empty()) return std::nullopt;
  return others[next_node_++ % others.size()];
}

SlotRoutes::Shard& SlotRoutes::update_shard(std::vector<Address> nodes,
                                            std::vector<std::string> names) {
  const auto known = std::ranges::find_if(shards_, [&names](const Shard& shard) {
    return std::ranges::find_first_of(shard.names, names) != shard.names.end();
  });
  Shard& shard = known != shards_.end() ? *known : shards_.emplace_back(nodes);
  shard.group.set_nodes(std::move(nodes));
  shard.names = std::move(names);
  return shard;
}

void SlotRoutes::learn(const Reply& slots, const Address& from, bool surely_shards) {
  std::vector<ListedRange> ranges = parse_slot_ranges(slots, from);
  const bool first = !has_shards();
  if (ranges.size() < (first && !surely_shards ? 2U : 1U)) return;
  owners_.clear();
  for (ListedRange& range : ranges)
    owners_[range.last] = &update_shard(std::move(range.nodes), std::move(range.names));
  changed_ = true;
  // The given nodes may be of several shards, but only one of these knows the session.
  NodeGroup* const holder = first ? shard_with(given_.session_node) : nullptr;
  if (holder != nullptr) holder->session = std::exchange(given_.session, {});
}

void SlotRoutes::prune() {
  if (!std::exchange(changed_, false)) return;
  shards_.remove_if([this](const Shard& shard) {
    return std::ranges::none_of(owners_, [&](const auto& range) { return range.second == &shard; });
  });
  for (Shard& shard : shards_) shard.group.close_unlisted_connections();
}

}  // namespace raftkv::client
