#include "base/shard/topology.h"

#include <algorithm>
#include <array>
#include <type_traits>
#include <utility>

#include "base/check.h"
#include "base/parse_number.h"

namespace raftkv {
namespace {

constexpr std::array<std::string_view, 6> kPhaseNames = {"single",  "waiting", "detached",
                                                         "joining", "serving", "left"};
constexpr size_t kShardNodesMax = 256;

// Removes and returns the text before `separator`, or all of it.
std::string_view take_until(std::string_view& text, char separator) {
  const std::string_view part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), part.size() + 1));
  return part;
}

template <typename... Fields>
void put_line(std::string& out, std::string_view name, const Fields&... fields) {
  const auto put = [&out]<typename Field>(const Field& field) {
    out += ' ';
    if constexpr (std::is_same_v<Field, std::string>) {
      out += field.empty() ? "-" : field;
    } else {
      out += std::to_string(field);
    }
  };
  out += name;
  (put(fields), ...);
  out += '\n';
}

// False unless `words` has exactly these fields.
template <typename... Fields>
bool read_fields(std::string_view words, Fields&... fields) {
  const auto read = [&words]<typename Field>(Field& field) {
    const std::string_view word = take_until(words, ' ');
    if constexpr (std::is_same_v<Field, std::string>) {
      field = word == "-" ? "" : word;
      // Hosts become part of MOVED errors.
      return !word.empty() && std::ranges::all_of(word, [](char c) { return c > ' ' && c <= '~'; });
    } else if constexpr (std::is_same_v<Field, SlotSet>) {
      const auto slots = SlotSet::parse(word == "-" ? "" : word);
      field = slots.value_or(SlotSet());
      return slots.has_value() && !word.empty();
    } else if constexpr (std::is_same_v<Field, bool>) {
      field = word == "1";
      return field || word == "0";
    } else {
      return parse_number(word, field);
    }
  };
  return (read(fields) && ...) && words.empty();
}

// The range of `ranges`, which are ascending, that has `slot`, or else the next one.
auto range_from(const std::vector<SlotMap::Range>& ranges, uint16_t slot) {
  return std::ranges::lower_bound(ranges, slot, {}, [](const auto& r) { return r.slots.last; });
}

// The owner of a slot, which all further slots up to `last` have, too.
struct OwnerUntil {
  SlotOwner owner;
  uint16_t last = 0;
};

// `ranges` may have gaps, in which `rest` counts.
OwnerUntil owner_until(const std::vector<SlotMap::Range>& ranges, uint16_t slot,
                       const SlotMap& rest) {
  const auto next = range_from(ranges, slot);
  if (next != ranges.end() && next->slots.first <= slot) return {next->owner, next->slots.last};
  const SlotMap::Range& gap = *range_from(rest.ranges(), slot);
  const auto gap_end = static_cast<uint16_t>(next == ranges.end() ? kSlotCount : next->slots.first);
  return {gap.owner, std::min<uint16_t>(gap.slots.last, gap_end - 1)};
}

bool is_shard_number(uint32_t number) {
  return number >= 1 && number <= kShardsMax;
}

}  // namespace

const ShardNode* ShardInfo::find(uint64_t id) const {
  const auto found = std::ranges::find(nodes, id, &ShardNode::id);
  return found == nodes.end() ? nullptr : &*found;
}

const ShardNode& ShardInfo::leader_node() const {
  const ShardNode* node = find(leader);
  return node != nullptr ? *node : nodes.front();
}

// --- the slot map --------------------------------------------------------------------------------

const SlotOwner& SlotMap::at(uint16_t slot) const {
  return range_from(ranges_, slot)->owner;
}

SlotSet SlotMap::slots_of(uint32_t shard) const {
  SlotSet slots;
  for (const Range& range : ranges_) {
    if (range.owner.shard == shard) slots.add(range.slots);
  }
  return slots;
}

SlotSet SlotMap::slots_at(uint64_t epoch) const {
  SlotSet slots;
  for (const Range& range : ranges_) {
    if (range.owner.epoch == epoch) slots.add(range.slots);
  }
  return slots;
}

SlotOwner SlotMap::newest(const SlotSet& slots) const {
  SlotOwner newest;
  for (const SlotRange& wanted : slots.ranges()) {
    for (auto range = range_from(ranges_, wanted.first);
         range != ranges_.end() && range->slots.first <= wanted.last; ++range) {
      newest.epoch = std::max(newest.epoch, range->owner.epoch);
      newest.handoff_ms = std::max(newest.handoff_ms, range->owner.handoff_ms);
    }
  }
  return newest;
}

// `owner_of` returns the OwnerUntil of a slot. A leader that waits to take slots over merges maps
// in each turn, so the work must depend on the number of ranges, not of slots.
template <typename OwnerOf>
void SlotMap::rebuild(OwnerOf owner_of) {
  std::vector<Range> ranges;
  for (uint16_t slot = 0; slot < kSlotCount; slot = ranges.back().slots.last + 1) {
    const auto [owner, last] = owner_of(slot);
    if (ranges.empty() || ranges.back().owner != owner) ranges.push_back({{slot, slot}, owner});
    ranges.back().slots.last = last;
  }
  ranges_ = std::move(ranges);
}

void SlotMap::assign(const SlotSet& slots, const SlotOwner& owner) {
  std::vector<Range> assigned;
  for (const SlotRange& range : slots.ranges()) assigned.push_back({range, owner});
  rebuild([&](uint16_t slot) { return owner_until(assigned, slot, *this); });
}

void SlotMap::merge(const SlotMap& other) {
  if (*this == other) return;
  rebuild([&](uint16_t slot) {
    const auto& [their_slots, theirs] = *range_from(other.ranges_, slot);
    const auto& [our_slots, ours] = *range_from(ranges_, slot);
    return OwnerUntil{theirs.epoch > ours.epoch ? theirs : ours,
                      std::min(their_slots.last, our_slots.last)};
  });
}

// --- the topology --------------------------------------------------------------------------------

bool Predecessors::contains(std::string_view cluster_id) const {
  return std::ranges::count(nodes, cluster_id, &Node::cluster_id) != 0;
}

bool Predecessors::supersedes(std::string_view cluster_id) const {
  return std::ranges::any_of(
      nodes, [&](const Node& node) { return node.superseded && node.cluster_id == cluster_id; });
}

void Predecessors::add(const Topology& cluster, bool superseded) {
  for (const uint32_t number : cluster.live_shards()) {
    for (const ShardNode& node : cluster.find(number)->nodes)
      merge({generation, {Node{cluster.cluster_id, {node.peer_host, node.peer_port}, superseded}}});
  }
}

void Predecessors::merge(const Predecessors& other) {
  if (other.generation > generation) *this = other;
  if (other.generation < generation) return;
  for (const Node& node : other.nodes) {
    if (nodes.size() < kNodesMax) nodes.insert(node);
  }
}

const ShardInfo* Topology::find(uint32_t number) const {
  const auto found = shards.find(number);
  return found == shards.end() ? nullptr : &found->second;
}

std::vector<uint32_t> Topology::live_shards() const {
  std::vector<uint32_t> numbers;
  for (const auto& [number, shard] : shards) {
    if (!shard.left) numbers.push_back(number);
  }
  return numbers;
}

bool Topology::is_live(uint32_t number) const {
  const ShardInfo* shard = find(number);
  return shard != nullptr && !shard->left;
}

void Topology::merge(const Topology& other) {
  for (const auto& [number, theirs] : other.shards) {
    ShardInfo& ours = shards.try_emplace(number, theirs).first->second;
    const bool same_group = theirs.grant == ours.grant && theirs.shard_id == ours.shard_id;
    if (theirs.grant > ours.grant || (same_group && theirs.revision > ours.revision)) ours = theirs;
  }
  slots.merge(other.slots);
  predecessors.merge(other.predecessors);
}

Result<> Topology::validate() const {
  if (cluster_id.empty()) return std::unexpected("the cluster ID is missing");
  if (!is_live(1)) return std::unexpected("shard 1 is missing");
  for (const SlotMap::Range& range : slots.ranges()) {
    if (!is_live(range.owner.shard))
      return std::unexpected("no shard owns slots " + SlotSet(range.slots).text());
  }
  return {};
}

Topology Topology::for_version(uint32_t cluster_version) const {
  Topology copy = *this;
  if (cluster_version >= kShardRecoveryVersion) return copy;
  copy.predecessors = {};
  for (auto& [number, shard] : copy.shards) shard.rules_digest = 0;
  return copy;
}

std::string Topology::encode() const {
  std::string text;
  put_line(text, "cluster_id", cluster_id);
  for (const auto& [number, shard] : shards) {
    put_line(text, "shard", number, shard.grant.generation, shard.grant.token, shard.shard_id,
             shard.revision, shard.left, shard.term, shard.leader);
    for (const ShardNode& node : shard.nodes) {
      put_line(text, "node", node.id, node.client_host, node.client_port, node.peer_host,
               node.peer_port);
    }
    if (shard.rules_digest != 0) put_line(text, "rules", shard.rules_digest);
  }
  for (const auto& [range, owner] : slots.ranges()) {
    if (owner.shard == 0) continue;
    put_line(text, "slots", range.first, range.last, owner.shard, owner.epoch, owner.handoff_ms);
  }
  if (predecessors.generation != 0) put_line(text, "predecessors", predecessors.generation);
  for (const auto& [id, peer, superseded] : predecessors.nodes)
    put_line(text, "predecessor", id, peer.host, peer.port, superseded);
  return text;
}

Result<Topology> Topology::decode(std::string_view text) {
  Topology topology;
  ShardInfo* shard = nullptr;
  std::vector<SlotMap::Range> ranges;
  const auto read_line = [&](std::string_view words) {
    const std::string_view name = take_until(words, ' ');
    if (name == "cluster_id") return read_fields(words, topology.cluster_id);
    if (name == "shard") {
      uint32_t number = 0;
      if (!parse_number(take_until(words, ' '), number) || !is_shard_number(number)) return false;
      const auto [at, fresh] = topology.shards.try_emplace(number);
      shard = &at->second;
      return fresh &&
             read_fields(words, shard->grant.generation, shard->grant.token, shard->shard_id,
                         shard->revision, shard->left, shard->term, shard->leader);
    }
    if (name == "node" && shard != nullptr && shard->nodes.size() < kShardNodesMax) {
      ShardNode& node = shard->nodes.emplace_back();
      return read_fields(words, node.id, node.client_host, node.client_port, node.peer_host,
                         node.peer_port);
    }
    if (name == "rules" && shard != nullptr) return read_fields(words, shard->rules_digest);
    if (name == "predecessors") return read_fields(words, topology.predecessors.generation);
    if (name == "predecessor" && topology.predecessors.nodes.size() < Predecessors::kNodesMax) {
      Predecessors::Node node;
      return read_fields(words, node.cluster_id, node.peer.host, node.peer.port, node.superseded) &&
             topology.predecessors.nodes.insert(node).second;
    }
    const int previous = ranges.empty() ? -1 : ranges.back().slots.last;
    auto& [range, owner] = ranges.emplace_back();
    return name == "slots" &&
           read_fields(words, range.first, range.last, owner.shard, owner.epoch,
                       owner.handoff_ms) &&
           previous < range.first && range.first <= range.last && range.last < kSlotCount &&
           is_shard_number(owner.shard);
  };
  for (size_t line = 1; !text.empty(); ++line) {
    if (read_line(take_until(text, '\n'))) continue;
    return std::unexpected("line " + std::to_string(line) +
                           " is malformed, or contains a duplicate shard or slot");
  }
  for (const auto& [number, info] : topology.shards) {
    if (info.nodes.empty())
      return std::unexpected("shard " + std::to_string(number) + " has no nodes");
  }
  const SlotMap unowned;
  topology.slots.rebuild([&](uint16_t slot) { return owner_until(ranges, slot, unowned); });
  return topology;
}

// --- one shard -----------------------------------------------------------------------------------

SlotSet ShardRecord::owned() const {
  return number == 0 ? SlotSet::all() : topology.slots.slots_of(number);
}

bool ShardRecord::is_alone() const {
  return number == 0 ||
         (number == 1 && topology.live_shards().size() == 1 && owned() == SlotSet::all());
}

Topology ShardRecord::merged_with(const Topology& other, uint32_t sender) const {
  Topology merged = topology;
  if (other == topology || other.cluster_id != topology.cluster_id) return merged;
  Topology entries{.shards = other.shards, .predecessors = other.predecessors};
  std::erase_if(entries.shards, [&](const auto& entry) {
    const ShardInfo* known = topology.find(entry.first);
    const bool same_grant = known != nullptr && known->grant == entry.second.grant;
    return entry.first == number || (sender == 0 && !same_grant);
  });
  merged.merge(entries);
  // A client may have read the map from a replaced group, whose epochs no plan has accounted for.
  const auto is_outdated = [&merged](const auto& entry) {
    const ShardInfo* known = merged.find(entry.first);
    return known != nullptr && entry.second.grant < known->grant;
  };
  const bool trusts_slots = sender != 0 || std::ranges::none_of(other.shards, is_outdated);

  // Only the owner can prove a handoff: a third party may pass on what a client has told it.
  SlotSet ignored = owned() | (other.slots.slots_of(number) - topology.slots.slots_of(sender));
  for (const auto& [range, owner] : other.slots.ranges()) {
    if (!merged.is_live(owner.shard)) ignored.add(range);
  }
  SlotMap accepted = other.slots;
  accepted.assign(ignored, {});
  if (trusts_slots) merged.slots.merge(accepted);
  // A shard that has left may still have to tell this one of its last handoff.
  for (const auto& [range, owner] : merged.slots.ranges()) {
    if (!merged.is_live(owner.shard)) merged.shards[owner.shard] = topology.shards.at(owner.shard);
  }
  RAFTKV_CHECK((owned() - merged.slots.slots_of(number)).empty(),
               "merging a topology took a slot from a shard without a handoff");
  return merged;
}

std::string ShardRecord::encode() const {
  if (number == 0) return "";
  std::string text;
  put_line(text, "self", number, detached, cleaning, shared_version, required_version,
           importing.text(), import_epoch, definitions_version, definitions_settled, replaced,
           data_time_ms);
  if (!suspension.empty()) put_line(text, "suspension", suspension);
  for (const auto& [slots, unix_ms] : restored) put_line(text, "restored", slots.text(), unix_ms);
  return text + topology.encode();
}

Result<ShardRecord> ShardRecord::decode(std::string_view text) {
  ShardRecord record;
  if (text.empty()) return record;
  std::string_view words = take_until(text, '\n');
  if (take_until(words, ' ') != "self" ||
      !read_fields(words, record.number, record.detached, record.cleaning, record.shared_version,
                   record.required_version, record.importing, record.import_epoch,
                   record.definitions_version, record.definitions_settled, record.replaced,
                   record.data_time_ms)) {
    return std::unexpected("the first line is malformed");
  }
  if (text.starts_with("suspension ")) {
    take_until(text, ' ');
    record.suspension = take_until(text, '\n');
  }
  while (text.starts_with("restored ")) {
    take_until(text, ' ');
    auto& [slots, unix_ms] = record.restored.emplace_back();
    if (!read_fields(take_until(text, '\n'), slots, unix_ms))
      return std::unexpected("a 'restored' line is malformed");
  }
  auto topology = RAFTKV_TRY(Topology::decode(text));
  if (topology.find(record.number) == nullptr)
    return std::unexpected("this shard is not listed in the stored topology");
  record.topology = std::move(topology);
  return record;
}

std::string_view name_of(ShardPhase phase) {
  return kPhaseNames.at(std::to_underlying(phase));
}

std::optional<ShardPhase> parse_shard_phase(std::string_view name) {
  const auto found = std::ranges::find(kPhaseNames, name);
  if (found == kPhaseNames.end()) return std::nullopt;
  return static_cast<ShardPhase>(found - kPhaseNames.begin());
}

}  // namespace raftkv
