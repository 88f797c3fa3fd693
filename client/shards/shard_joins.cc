#include "client/shards/shard_joins.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <map>
#include <utility>

#include "base/plural.h"
#include "base/printable_key.h"
#include "base/shard/replacement.h"
#include "client/shards/grants.h"
#include "client/shards/readiness.h"

namespace raftkv::client {
namespace {

using RaftGroups = std::vector<ShardAdmin>;

constexpr size_t kClusterIdDigits = 40;

bool has_joined(const ShardAdmin& group) {
  const ShardPhase phase = group.report().phase;
  return phase == ShardPhase::kJoining || phase == ShardPhase::kServing;
}

bool is_restored(const ShardAdmin& group) {
  return group.report().phase == ShardPhase::kDetached;
}

bool lists(const Topology& topology, const ShardAdmin& group) {
  return group.is_connected() && is_listed(group.record(), topology);
}

// True if an interrupted run has listed a group under this number, and no shard has heard from
// it.
bool awaits(const Topology& topology, uint32_t number) {
  return topology.is_live(number) && topology.find(number)->revision == 0;
}

void list_cluster(Topology& topology, const ShardAdmin& group) {
  list_with_new_grant(topology, group.number(), group.report().self);
}

// The groups that have joined, or those that have not.
std::vector<ShardAdmin*> select(RaftGroups& groups, bool joined) {
  std::vector<ShardAdmin*> selected;
  for (ShardAdmin& group : groups) {
    if (has_joined(group) == joined) selected.push_back(&group);
  }
  return selected;
}

Result<> sort_by_number(RaftGroups& groups) {
  std::ranges::sort(groups, {}, &ShardAdmin::number);
  const auto twin = std::ranges::adjacent_find(groups, {}, &ShardAdmin::number);
  if (twin == groups.end()) return {};
  if (twin[0].report().self.shard_id == twin[1].report().self.shard_id)
    return twin->error("is specified twice; specify one address per shard");
  return twin->error(
      fmt::format("has the same shard number as the nodes at {}; set `shard` to a different value "
                  "for each shard",
                  twin[1].nodes().front().to_string()));
}

// --- checks --------------------------------------------------------------------------------------

// Fails if the group has a user or a library that the shared state of `model` would overwrite.
Result<> check_nothing_overwritten(ShardAdmin& group, ShardAdmin& model) {
  for (const bool users : {true, false}) {
    const auto list = users ? std::vector<std::string>{"ACL", "LIST"}
                            : std::vector<std::string>{"FUNCTION", "LIST", "WITHCODE"};
    const auto theirs = group.call(list);
    const auto ours = model.call(list);
    if (!theirs || !ours) return without_value(theirs ? ours : theirs);
    for (const Reply& one : theirs->elements) {
      if (one.text.starts_with("user default ") || std::ranges::count(ours->elements, one) != 0)
        continue;
      const std::string name =
          users ? one.text.substr(0, one.text.find(' ', 5)) : "library " + one.elements.at(1).text;
      return group.error(
          fmt::format("defines {}, which would be lost when the users and libraries are copied "
                      "from shard {}. Make the definitions match, or use --force",
                      name, model.number()));
    }
  }
  return {};
}

// A shard with a higher version could neither roll back nor hand its slots off.
Result<> check_same_version(const ShardAdmin& group, const ShardAdmin& model) {
  const int64_t version = model.report().cluster_version;
  if (group.report().cluster_version == version) return {};
  return group.error(
      fmt::format("is at cluster version {}, but shard {} is at version {}. Run 'raftkv-cli "
                  "upgrade finish' first, or create the new shard with max_cluster_version = {}",
                  group.report().cluster_version, model.number(), version, version));
}

// A single node may have been started with an address that works only on its own machine.
Result<> check_addresses(const ShardAdmin& one, const ShardAdmin& other) {
  for (const auto& [group, from] : {std::pair(&one, &other), std::pair(&other, &one)}) {
    const ShardNode& remote = from->report().self.leader_node();
    for (const ShardNode& node : group->report().self.nodes) {
      if (is_reachable_from(node.client_host, remote.client_host) &&
          is_reachable_from(node.peer_host, remote.peer_host))
        continue;
      return group->error(fmt::format(
          "has a wildcard or loopback address, which other shards cannot reach; first run "
          "'raftkv-cli members update --id {} --client HOST:PORT --peer HOST:PORT' on that shard",
          node.id));
    }
  }
  return {};
}

Result<> check_empty(const ShardAdmin& group) {
  if (group.report().keys == 0) return {};
  return group.error(
      fmt::format("contains {}, but a new shard must be empty. To add shards to a cluster that "
                  "already has data, keep the existing nodes as shard 1 and run 'raftkv-cli shards "
                  "add', then 'raftkv-cli shards rebalance'",
                  plural(group.report().keys, "key")));
}

Result<> check_slots_divisible(const ShardAdmin& group) {
  std::string streams;
  for (const ChangeRule& rule : group.report().change_rules) {
    if (rule.slots != ChangeRule::kAllSlots) continue;
    streams += fmt::format("{}{} in database {}", streams.empty() ? "" : ", ",
                           printable_key(rule.stream), rule.database);
  }
  if (streams.empty()) return {};
  return group.error(
      fmt::format("has change streams that cover all slots, so its slots cannot be distributed: "
                  "{}. Replace each stream with parts ('raftkv-cli changes create --parts'), as "
                  "described under \"Shards\" in docs/using/change-streams.md",
                  streams));
}

// A recovered shard may still be in import mode, which 'migrate abort' cannot end before it joins.
Result<> check_may_end_migration(ShardAdmin& group, bool force) {
  if (!is_restored(group)) return check_no_migration(group);
  if (force || RAFTKV_TRY(group.migration_token()).empty()) return {};
  return group.error(
      "is in import mode, and its migration cannot be resumed. Use --force to end import mode on "
      "this shard, which keeps an incomplete copy of the source's keys");
}

// The candidates must reach all shards. Shard 1 confirms the logins for the grants of the others.
Result<> check_joining_links(ShardAdmins candidates, ShardAdmins joined) {
  RAFTKV_TRY(check_links(candidates, joined));
  RAFTKV_TRY(check_links(candidates, candidates));
  return joined.front()->number() == 1 ? check_links(joined.first(1), joined) : Result<>();
}

// --- joining -------------------------------------------------------------------------------------

Result<> join_as(uint32_t number, ShardAdmin& group, const Topology& topology,
                 uint64_t shared_version) {
  const std::string token = RAFTKV_TRY(group.migration_token());
  if (!token.empty() && is_restored(group)) RAFTKV_TRY(group.call({"RAFT.IMPORT", "END", token}));
  const auto joined = group.call({"RAFT.SHARD", "JOIN", std::to_string(number), topology.encode(),
                                  std::to_string(shared_version)});
  return joined ? group.refresh() : without_value(joined);
}

// Returns when all serve, and know the others' leaders.
Result<> join_all(RaftGroups& groups, const Topology& topology, uint64_t shared_version) {
  for (ShardAdmin& group : groups) {
    if (has_joined(group)) continue;
    RAFTKV_TRY(join_as(group.number(), group, topology, shared_version));
  }
  for (ShardAdmin& group : groups) {
    auto serves = group.wait_until(
        [](const ShardReport& report) { return report.phase == ShardPhase::kServing; },
        group.timeout(),
        "has joined, but has no contact with the other shards. It will start serving once all "
        "nodes use the same cluster secret and can reach each other's peer ports");
    if (!serves) return serves;
  }
  return {};
}

// The shards share only users that are in the log, and not those of a settings file.
std::string note_on_other_users(RaftGroups& groups, ShardAdmin& model) {
  const auto ours = model.call({"ACL", "USERS"});
  for (ShardAdmin& group : groups) {
    const auto theirs = group.call({"ACL", "USERS"});
    if (!ours || !theirs || *ours == *theirs) continue;
    return fmt::format(
        "\nACL users were not copied to shard {}: the users of shard {} are defined in its "
        "configuration. They will be synchronized on the next ACL SETUSER or ACL DELUSER.",
        group.number(), model.number());
  }
  return "";
}

ReplacementPlan make_plan(const Topology& granted, const std::vector<ShardAdmin*>& survivors,
                          const std::vector<ShardAdmin*>& candidates) {
  std::vector<ShardRecord> records;
  for (const ShardAdmin* survivor : survivors) records.push_back(survivor->record());
  std::map<uint32_t, ShardRecord> replacements;
  for (const ShardAdmin* candidate : candidates)
    replacements[candidate->number()] = candidate->record();
  return plan_replacement(granted, records, replacements);
}

// Gossip goes only to the logged addresses. So if those of all shards have changed, none finds
// another. Shard 1 comes first, because the others confirm a login only once they reach it.
Result<> exchange_addresses(const std::vector<ShardAdmin*>& shards) {
  Topology known = shards.front()->record().topology;
  for (const ShardAdmin* shard : shards) known.merge(shard->record().topology);
  for (ShardAdmin* shard : shards) {
    const auto has_same_nodes = [&shard](const auto& entry) {
      const ShardInfo* ours = shard->record().topology.find(entry.first);
      return ours == nullptr || ours->nodes == entry.second.nodes;
    };
    if (!std::ranges::all_of(known.shards, has_same_nodes)) RAFTKV_TRY(shard->learn(known));
  }
  return {};
}

// --- what a group's data are worth ---------------------------------------------------------------

std::string moment_text(int64_t unix_ms) {
  const std::time_t seconds = unix_ms / 1000;
  std::tm local{};
  ::localtime_r(&seconds, &local);
  return fmt::format("{:%F %T %z}", local);
}

// The slots whose keys the group deletes when it joins.
SlotSet dropped_slots(const ShardAdmin& group, const SlotMap& planned) {
  return group.report().keys == 0 ? SlotSet()
                                  : group.record().owned() - planned.slots_of(group.number());
}

// Reports each set of slots that the group gets, and the time to which it goes back.
void describe_data(const ShardAdmin& group, const SlotMap& planned, JoinReport& report) {
  const ShardRecord& record = group.record();
  const SlotCoverage coverage = coverage_of(record, group.number(), planned);
  SlotSet rest = planned.slots_of(group.number());
  report.text +=
      fmt::format("Shard {} is assigned {}.\n", group.number(), plural(rest.size(), "slot"));
  const auto describe = [&](const SlotSet& slots, std::string_view data, std::string_view text,
                            int64_t unix_ms = 0) {
    const SlotSet own = slots & rest;
    if (own.empty()) return;
    report.text += fmt::format("  {}: {}\n", own.text(), text);
    report.fates.push_back({group.number(), own, data, unix_ms});
    rest = rest - own;
  };
  describe(coverage.missing, "none", "no data for these slots; they start empty");
  // These keys stay, because they may be the only copy.
  describe(coverage.partial, "partial",
           "captured in the middle of a slot move; keys may be missing or stale, and large values "
           "may be truncated and have no TTL");
  for (const auto& [slots, unix_ms] : record.restored)
    describe(slots, "earlier", "rolled back to " + moment_text(unix_ms), unix_ms);
  if (record.replaced)
    describe(rest, "earlier",
             "rolled back to the time when these nodes last served them; writes to other nodes "
             "since then are lost");
  describe(rest, "earlier",
           record.data_time_ms != 0 ? "rolled back to " + moment_text(record.data_time_ms)
                                    : "rolled back to the last log entry on the surviving node",
           record.data_time_ms);
  if (const SlotSet dropped = dropped_slots(group, planned); !dropped.empty()) {
    report.text +=
        fmt::format("  {}: owned by another shard; this shard's copy of their keys is deleted\n",
                    dropped.text());
    report.deleted[group.number()] = dropped;
  }
}

// --- create --------------------------------------------------------------------------------------

Result<SlotMap> equal_shares(RaftGroups& groups, bool force) {
  SlotMap slots;
  for (size_t i = 0; i < groups.size(); ++i) {
    RAFTKV_TRY(check_slots_divisible(groups[i]));
    Result<> may = check_empty(groups[i]);
    if (may && i != 0 && !force) may = check_nothing_overwritten(groups[i], groups[0]);
    if (!may) return std::unexpected(may.error());
    const auto begin = [&](size_t n) { return kSlotCount * n / groups.size(); };
    const SlotRange share{static_cast<uint16_t>(begin(i)), static_cast<uint16_t>(begin(i + 1) - 1)};
    slots.assign(SlotSet(share), {.shard = groups[i].number(), .epoch = 1});
  }
  return slots;
}

// Gives each slot without an owner to the shard that was importing it, which may have the only
// copy; or else to its last known owner; or else to shard 1.
void assign_missing_slots(const RaftGroups& groups, SlotMap& slots) {
  const auto assign = [&slots](const SlotSet& wanted, uint32_t number) {
    slots.assign(wanted & slots.slots_of(0), {.shard = number, .epoch = 1});
  };
  SlotMap known;
  for (const ShardAdmin& group : groups) {
    assign(group.record().importing, group.number());
    known.merge(group.record().topology.slots);
  }
  for (const ShardAdmin& group : groups) assign(known.slots_of(group.number()), group.number());
  assign(SlotSet::all(), 1);
}

// The predecessors that the cluster of `source` is to have.
Result<Predecessors> plan_predecessors(const ShardAdmin& source, const JoinOptions& options) {
  if (source.report().cluster_version < kShardRecoveryVersion) {
    if (!options.supersede && options.predecessors.empty()) return Predecessors();
    return source.error(
        "cannot record a predecessor at its cluster version. Run 'raftkv-cli upgrade finish "
        "--nodes ADDRESS' for each of these shards first");
  }
  const Topology& own = source.record().topology;
  Predecessors all{.generation = own.predecessors.generation};
  if (options.forget_predecessors) {
    ++all.generation;
  } else if (is_restored(source)) {
    // A drill must not stop what its original has superseded.
    for (const auto& [id, peer, superseded] : own.predecessors.nodes)
      all.nodes.insert({id, peer, superseded && options.supersede});
    if (!own.cluster_id.empty()) all.add(own, options.supersede);
  } else {
    all = own.predecessors;
  }
  for (const ShardRecord& named : options.predecessors) {
    if (named.topology.cluster_id == own.cluster_id && !is_restored(source))
      return std::unexpected("--predecessor names this cluster itself");
    all.add(named.topology, options.supersede);
  }
  if (all.nodes.size() >= Predecessors::kNodesMax)
    return std::unexpected("the predecessors have too many nodes; add --forget_predecessors");
  if (options.supersede && std::ranges::none_of(all.nodes, &Predecessors::Node::superseded)) {
    return source.error(
        "does not know which cluster to supersede: its data predates sharding, or its cluster was "
        "created without --supersede. Name the old cluster with --predecessor");
  }
  return all;
}

// An outdated shard may serve again only if the cluster that has taken over its slots stops.
Result<> check_successor_stops(const ShardAdmin& group, const JoinOptions& options) {
  if (!group.record().replaced || options.force) return {};
  const auto is_successor = [&group](const ShardRecord& named) {
    return !named.replaced &&
           named.topology.predecessors.supersedes(group.record().topology.cluster_id);
  };
  if (options.supersede && std::ranges::any_of(options.predecessors, is_successor)) return {};
  return group.error(
      "was superseded, replaced or reverted, so other nodes may be serving its slots. To switch "
      "back to these shards, pass --supersede --predecessor ADDRESS, with the address of a "
      "cluster that is serving and has them on record as superseded. If there is none, stop the "
      "other nodes permanently and use --force");
}

// The nodes of a replaced shard and those of its superseded replacement are easy to confuse.
Result<> check_not_replaced(const ShardAdmin& group, const RaftGroups& groups) {
  if (!group.record().replaced) return {};
  for (const ShardAdmin& witness : groups) {
    const ShardInfo* known = witness.record().topology.find(group.number());
    if (!is_restored(witness) || known == nullptr || known->grant <= group.record().self().grant)
      continue;
    const ShardNode& node = known->leader_node();
    return group.error(fmt::format("was replaced by the nodes at {}, and lacks their writes",
                                   Address{node.client_host, node.client_port}.to_string()));
  }
  return {};
}

std::string describe_predecessors(const Predecessors& all, bool restores) {
  if (restores && all.nodes.empty()) {
    return "Warning: this cluster has no record of the old one, so no conflict will be reported if "
           "both serve the same slots. Unless this is a drill, stop all old nodes.\n";
  }
  std::map<std::string, Address> clusters;
  for (const Predecessors::Node& node : all.nodes) clusters.emplace(node.cluster_id, node.peer);
  std::string text;
  for (const auto& [id, peer] : clusters) {
    text += fmt::format(
        "Any running shard of cluster {:.8} (peer address {}) {}.\n", id, peer.to_string(),
        all.supersedes(id) ? "stops serving once it has contact with this cluster, which requires "
                             "the same secret and release 1.2 or later"
                           : "keeps serving, because this cluster does not supersede it");
  }
  if (text.empty()) return text;
  text += std::ranges::any_of(all.nodes, &Predecessors::Node::superseded)
              ? "Never use --supersede in a drill. Stop"
              : "Unless this is a drill, stop";
  return text +
         " the nodes that this cluster replaces, including those of shards added after the "
         "backup. Other clusters, such as an earlier restore "
         "of the same backup, may go unnoticed unless you name them with --predecessor.\n";
}

// A shard has the keys of a slot only if its own map names it, so no other claim counts.
Result<SlotMap> restored_slots(const RaftGroups& groups, bool force) {
  const ShardAdmin& first = *std::ranges::find_if(groups, is_restored);
  SlotMap slots;
  for (const ShardAdmin& group : groups) {
    if (!is_restored(group)) {
      RAFTKV_TRY(check_empty(group));
      continue;
    }
    const Topology& topology = group.record().topology;
    if (topology.cluster_id != first.record().topology.cluster_id) {
      return group.error(
          fmt::format("was restored from a different cluster than shard {}", first.number()));
    }
    SlotMap own = topology.slots;
    own.assign(SlotSet::all() - group.record().owned(), {});
    for (const auto& [range, owner] : own.ranges()) {
      const SlotSet overlap = SlotSet(range) & slots.slots_at(owner.epoch);
      if (owner.shard == 0 || overlap.empty()) continue;
      return group.error(fmt::format(
          "owns slots {}, but so does another shard; restore all shards from the same backup",
          slots_text(overlap)));
    }
    slots.merge(own);
  }
  if (force) assign_missing_slots(groups, slots);
  if (const SlotSet gap = slots.slots_of(0); !gap.empty()) {
    return std::unexpected(
        fmt::format("none of these shards owns slots {}. Specify all shards, and make sure that "
                    "they were restored to the same point in time. To continue without the keys in "
                    "those slots, use --force",
                    slots_text(gap)));
  }
  return slots;
}

Result<> await_undisputed(ShardAdmin& group, bool must_serve) {
  const auto is_ready = [must_serve](const ShardReport& now) {
    return must_serve ? now.phase == ShardPhase::kSingle : !now.is_disputed;
  };
  return group.wait_until(is_ready, group.timeout() + kSilenceWait,
                          "is not serving, because other shards expect their shard 1 at its "
                          "address; stop them, or use --supersede with --predecessor");
}

Result<JoinReport> make_ordinary(ShardAdmin& group, const JoinOptions& options) {
  const Predecessors predecessors = RAFTKV_TRY(plan_predecessors(group, options));
  const bool has_news = predecessors != group.record().topology.predecessors;
  if (group.report().phase == ShardPhase::kSingle && !has_news)
    return JoinReport{"The cluster already serves all slots."};
  const bool is_first = group.number() == 1;
  // An empty shard 1 that waits may have lost its data.
  const bool may_be_empty = has_news && (group.is_connected() || !options.predecessors.empty());
  if (!is_restored(group) && (!is_first || (group.report().keys == 0 && !may_be_empty)))
    return group.error("cannot form a cluster on its own; specify one address per shard");
  if (!group.record().importing.empty()) {
    return group.error(
        "contains partially imported keys from another shard. Export this shard and restore from "
        "the exported file, which contains only the shard's own keys");
  }
  const SlotSet lacking = SlotSet::all() - group.record().owned();
  if (!options.force && !lacking.empty()) {
    return group.error(
        fmt::format("does not have the keys for slots {}. Specify one address per restored shard, "
                    "or use --force to permanently turn this shard into a single-shard cluster",
                    slots_text(lacking)));
  }
  // Joining ends the protection of wait_to_join for good.
  if (!options.supersede) RAFTKV_TRY(await_undisputed(group, false));
  Topology topology{.cluster_id = random_id(kClusterIdDigits), .predecessors = predecessors};
  if (group.is_connected()) topology.cluster_id = group.record().topology.cluster_id;
  topology.shards[1] = group.report().self;
  topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
  JoinReport report{describe_predecessors(predecessors, !group.is_connected())};
  SlotMap planned;
  planned.assign(SlotSet::all(), {.shard = group.number()});
  if (is_restored(group)) describe_data(group, planned, report);
  if (!options.dry_run) {
    RAFTKV_TRY(group.is_connected() ? group.learn(topology) : join_as(1, group, topology, 0));
  }
  if (!options.dry_run && is_first) RAFTKV_TRY(await_undisputed(group, true));
  report.text += fmt::format(
      "The restored shard {}. Slots with missing keys: {}.",
      options.dry_run ? "would become a single-shard cluster" : "is now a single-shard cluster",
      slots_text(lacking));
  return report;
}

Result<JoinReport> found_cluster(RaftGroups& groups, const JoinOptions& options) {
  if (groups[0].number() != 1) {
    return std::unexpected("shard 1 is missing: one of the shards must have the setting shard = 1");
  }
  const bool restores = std::ranges::any_of(groups, is_restored);
  // The others get its users, libraries and settings.
  ShardAdmin& source = *std::ranges::max_element(groups, {}, [](const ShardAdmin& group) {
    return is_restored(group) ? group.record().shared_version + 1 : 0;
  });
  const auto slots = RAFTKV_TRY(restores ? restored_slots(groups, options.force)
                                         : equal_shares(groups, options.force));
  // A new ID keeps restored shards apart from their originals, which may still run.
  Topology topology{.cluster_id = random_id(kClusterIdDigits), .slots = slots};
  topology.predecessors = RAFTKV_TRY(plan_predecessors(source, options));
  JoinReport report;
  for (ShardAdmin& group : groups) {
    RAFTKV_TRY(check_compatible(group, source));
    RAFTKV_TRY(check_same_version(group, source));
    RAFTKV_TRY(check_addresses(group, source));
    list_cluster(topology, group);
    if (restores) describe_data(group, slots, report);
    if (const auto current = check_not_replaced(group, groups); !current) {
      if (!options.force)
        return std::unexpected(current.error().text + ". Specify those nodes, or use --force");
      report.text += fmt::format("Warning: {}.\n", current.error().text);
    }
  }
  RAFTKV_TRY(check_links(select(groups, false), select(groups, false)));
  report.text += describe_predecessors(topology.predecessors, restores);
  if (source.record().replaced) {
    report.text += fmt::format(
        "The specified shards leave cluster {:.8} and serve under a new ID. Keep their nodes "
        "running, and back them up immediately.\n",
        source.record().topology.cluster_id);
  }
  report.text += fmt::format("The cluster {} {} shards.", options.dry_run ? "would have" : "has",
                             groups.size());
  if (options.dry_run) return report;
  RAFTKV_TRY(join_as(source.number(), source, topology, 0));
  RAFTKV_TRY(join_all(groups, topology, source.record().shared_version));
  report.text += note_on_other_users(groups, source);
  return report;
}

// The first run may have used the grants of the groups that have not joined, so they get new
// ones.
Result<JoinReport> complete_cluster(RaftGroups& groups, const JoinOptions& options) {
  const std::vector<ShardAdmin*> joined = select(groups, true);
  const std::vector<ShardAdmin*> candidates = select(groups, false);
  Topology topology = joined.front()->record().topology;
  for (const ShardAdmin* shard : joined) {
    if (shard->record().topology.cluster_id == topology.cluster_id)
      topology.merge(shard->record().topology);
  }
  for (const ShardAdmin& group : groups) {
    const bool expected = awaits(topology, group.number()) &&
                          topology.find(group.number())->shard_id == group.report().self.shard_id;
    if (has_joined(group) ? lists(topology, group) : expected) continue;
    return group.error(fmt::format(
        "is not part of the cluster that shard {} has joined. Use 'raftkv-cli shards add' to add "
        "an empty shard, or 'raftkv-cli shards replace' to replace a lost shard",
        joined.front()->number()));
  }
  const Predecessors predecessors = RAFTKV_TRY(plan_predecessors(*joined.front(), options));
  if (predecessors != joined.front()->record().topology.predecessors) {
    for (const ShardAdmin& group : groups) RAFTKV_TRY(check_same_version(group, *joined.front()));
  }
  const std::string notes = describe_predecessors(predecessors, false);
  const size_t count = topology.live_shards().size();
  if (!candidates.empty() && groups.size() != count)
    return std::unexpected(
        fmt::format("the cluster has {} shards; specify one address per shard", count));
  RAFTKV_TRY(check_joining_links(candidates, joined));
  if (!options.dry_run) RAFTKV_TRY(exchange_addresses(joined));
  for (const ShardAdmin* candidate : candidates) list_cluster(topology, *candidate);
  RAFTKV_TRY(verify_grants(topology, candidates, joined));
  if (options.dry_run)
    return JoinReport{notes + fmt::format("The cluster would have {}.", plural(count, "shard"))};
  if (!candidates.empty()) RAFTKV_TRY(commit_grants(topology, candidates, joined));
  const ReplacementPlan plan = make_plan(topology, joined, candidates);
  RAFTKV_TRY(join_all(groups, plan.topology, plan.shared_version));
  for (ShardAdmin& group : groups) {
    Topology own = group.record().topology;
    if (std::exchange(own.predecessors, predecessors) != predecessors) RAFTKV_TRY(group.learn(own));
  }
  return JoinReport{notes + fmt::format("The cluster has {}.{}", plural(count, "shard"),
                                        note_on_other_users(groups, *joined.front()))};
}

// --- add -----------------------------------------------------------------------------------------

// For a group that has the keys or the number of its past.
std::string advice_to_start_empty(const ShardAdmin& group) {
  std::string text =
      "To add it as a new shard, stop its nodes and run 'raftkv-server --set_data_aside' with each "
      "node's configuration. Then set `shard` to an unused number, remove import_rdb, restart the "
      "nodes, and rerun this command";
  if (group.report().keys == 0) return text;
  return fmt::format(
      "{0}. To keep its keys, export them first with 'raftkv-cli export --nodes {1} --node {1} "
      "--shard {2} --out FILE', and load them afterwards with 'raftkv-cli import FILE'",
      text, group.nodes().front().to_string(), group.number());
}

// The value has warnings for the user.
Result<std::string> check_new_shard(ShardAdmin& group, ShardAdmin& first, const Topology& topology,
                                    bool force) {
  const bool is_taken =
      topology.is_live(group.number()) &&
      (!awaits(topology, group.number()) || !topology.slots.slots_of(group.number()).empty());
  const std::string replace = fmt::format("run 'raftkv-cli shards replace {} --dry_run'",
                                          group.nodes().front().to_string());
  if (is_taken && is_restored(group)) {
    return group.error(fmt::format(
        "was {}, and its shard number is already in use. To use it as a replacement for the "
        "existing shard, {}. {}",
        group.record().replaced ? "replaced" : "restored", replace, advice_to_start_empty(group)));
  }
  if (group.number() == 1) {
    return group.error(
        "needs its own shard number; restart its nodes with `shard` set to an unused number. To "
        "see which numbers are in use, run 'raftkv-cli shards'");
  }
  if (has_joined(group)) {
    return group.error(
        fmt::format("belongs to a different cluster. Check the address, or first remove the shard "
                    "from that cluster with 'raftkv-cli shards remove {} --nodes {}'",
                    group.number(), group.nodes().front().to_string()));
  }
  if (is_taken) {
    return group.error(
        "has a shard number that is already in use. Change its `shard` setting. If the existing "
        "shard is lost and you want to replace it, " +
        replace);
  }
  if (group.report().keys != 0) {
    return group.error(fmt::format("contains {}, but a new shard must be empty. {}",
                                   plural(group.report().keys, "key"),
                                   advice_to_start_empty(group)));
  }
  RAFTKV_TRY(check_no_migration(first));
  RAFTKV_TRY(check_no_migration(group));
  RAFTKV_TRY(check_slots_divisible(first));
  RAFTKV_TRY(check_compatible(group, first));
  RAFTKV_TRY(check_same_version(group, first));
  RAFTKV_TRY(check_addresses(group, first));
  if (!force && group.record().number == 0) RAFTKV_TRY(check_nothing_overwritten(group, first));
  return first.record().is_alone() ? check_programs_ready(first, force) : "";
}

// Returns the topology that lists the group.
Result<Topology> grant_number(ShardAdmin& group, ShardAdmin& first, Topology topology) {
  if (!lists(topology, first) || first.record().self().shard_id != first.report().self.shard_id) {
    topology = {.cluster_id = random_id(kClusterIdDigits), .predecessors = topology.predecessors};
    list_cluster(topology, first);
    topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
    RAFTKV_TRY(join_as(1, first, topology, 0));
  }
  // While it was alone, it has not recorded changes of its members.
  topology.shards.at(1).nodes = first.report().self.nodes;
  list_cluster(topology, group);
  // The other shards hear of the grant from shard 1, which refuses a number that is taken
  // meanwhile.
  RAFTKV_TRY(commit_grants(topology, std::vector{&group}, std::vector{&first}));
  return topology;
}

// --- replace -------------------------------------------------------------------------------------

// Only the other shards know which slots a lost one had, so all of them must answer.
Result<std::vector<ShardAdmin*>> find_survivors(ClusterAdmin& cluster,
                                                const std::vector<ShardAdmin*>& candidates) {
  std::vector<ShardAdmin*> survivors;
  for (auto& [number, shard] : cluster.shards()) {
    const bool runs = shard && has_joined(*shard) && lists(cluster.topology(), *shard);
    if (std::ranges::count(candidates, number, &ShardAdmin::number) != 0) {
      // The survivors would refuse, too, but only after waiting for its silence.
      if (runs) return shard->error("is still serving. To replace it anyway, stop its nodes first");
    } else if (!runs) {
      return std::unexpected((shard ? shard->error("is not serving").error() : shard.error()).text +
                             ". All other shards must be reachable; if this shard is also lost, "
                             "replace both in one command");
    } else {
      survivors.push_back(&*shard);
    }
  }
  if (std::ranges::any_of(survivors,
                          [](const ShardAdmin* one) { return one->record().shared_version != 0; }))
    return survivors;
  return std::unexpected(
      "no other shard is serving. Point --nodes at a surviving shard. If all shards were lost, "
      "restore them all and run 'raftkv-cli shards create'");
}

// False for the nodes of the lost shard itself, whose data may be newer than any backup.
bool is_from_backup(const ShardAdmin& group) {
  return group.record().data_time_ms != 0;
}

// Each of these two returns a line of advice, or "" if there is no problem.
std::string advice_on_missing_slots(const ShardAdmin& group, const SlotMap& planned) {
  const SlotSet unsearched = coverage_of(group.record(), group.number(), planned).unsearched;
  if (unsearched.empty()) return "";
  if (is_from_backup(group)) {
    return fmt::format(
        "\nShard {1} was restored to a point in time before it received slots {0}. The keys in "
        "those slots may be in the previous owner's archive. To recover them, run 'raftkv-cli "
        "restore LOCATION --shard {1} --slots {2} --out FILE'. Then stop these nodes, run "
        "'raftkv-server --set_data_aside' for each, and start them from that file. To continue "
        "without those keys, use --force.",
        slots_text(unsearched), group.number(), planned.slots_of(group.number()).text());
  }
  return fmt::format(
      "\nShard {1} has no record of receiving slots {0}, so it may lack keys in those slots. Keep "
      "these nodes, because their data may be newer than any backup. Run 'raftkv-cli restore "
      "LOCATION --shard {1} --slots {2} --out FILE', rerun this command with --force, and then add "
      "the missing keys with 'raftkv-cli import FILE'.",
      slots_text(unsearched), group.number(), unsearched.text());
}

// Other nodes have stood for this shard, so a move may have taken their keys instead of these.
std::string advice_on_dropped_slots(const ShardAdmin& group, const SlotMap& planned) {
  const SlotSet dropped = dropped_slots(group, planned);
  if (dropped.empty() || !group.record().replaced) return "";
  return fmt::format(
      "\nShard {1} would delete its keys in slots {0}, which now belong to another shard. It may "
      "have the only copy. Save it with 'raftkv-cli export --nodes {2} --node {2} --shard {1} "
      "--out FILE', then rerun this command with --force.",
      slots_text(dropped), group.number(), group.nodes().front().to_string());
}

// A line for each way in which keys could be lost.
std::string advice_on_losses(ShardAdmins candidates, const SlotMap& planned) {
  std::string advice;
  for (ShardAdmin* candidate : candidates) {
    advice +=
        advice_on_missing_slots(*candidate, planned) + advice_on_dropped_slots(*candidate, planned);
    if (const auto may = check_may_end_migration(*candidate, false); !may)
      advice += "\n" + may.error().text;
  }
  return advice;
}

// A line for each way in which the replacements do not fit the cluster. --force must be able to
// override these, because neither a migration nor an upgrade can end while a shard is lost.
Result<std::string> find_mismatches(ShardAdmins candidates, ShardAdmins survivors,
                                    const Topology& before, const SlotMap& planned) {
  std::string text;
  int64_t version = 0;
  for (ShardAdmin* survivor : survivors) {
    version = std::max(version, survivor->report().cluster_version);
    if (RAFTKV_TRY(survivor->migration_token()).empty()) continue;
    text =
        "\nA replacement cannot continue the migration that is in progress. Afterwards, run "
        "'raftkv-cli migrate cutover --dry_run' for instructions.";
  }
  for (const ShardAdmin* candidate : candidates) {
    const ShardReport& report = candidate->report();
    const uint64_t rules = before.find(report.number)->rules_digest;
    if (rules != 0 &&
        rules != digest_of_rules(report.change_rules, planned.slots_of(report.number))) {
      text += fmt::format(
          "\nThe change stream rules of shard {} differ from those of the lost shard. Afterwards, "
          "check 'raftkv-cli changes list', create the missing rules, and resynchronize their "
          "readers.",
          report.number);
    }
    if (report.cluster_version <= version) continue;
    const std::string problem = fmt::format(
        "shard {0} is at cluster version {1}, but the others are at version {2}; create the "
        "replacement with max_cluster_version = {2}",
        report.number, report.cluster_version, version);
    // See Gossip::write_own_report(): they would not find its next leader.
    const auto is_old = [](const ShardAdmin* one) { return one->report().supported_version == 0; };
    if (report.cluster_version >= kShardRecoveryVersion && std::ranges::any_of(survivors, is_old))
      return std::unexpected(problem);
    text += "\nThe new " + problem +
            ". Otherwise, no shard can be rolled back, and it cannot hand off slots until you run "
            "'raftkv-cli upgrade finish'.";
  }
  return text;
}

Result<> check_replacement(ShardAdmin& group, const Topology& topology, ShardAdmin& survivor) {
  if (!topology.is_live(group.number()))
    return group.error("is not part of this cluster; add it with 'raftkv-cli shards add'");
  // Slots that were restored from a backup of the time before any shards have no cluster ID.
  if (const std::string& own = group.record().topology.cluster_id;
      is_restored(group) && !own.empty() && own != topology.cluster_id) {
    return group.error(
        "belongs to a different cluster. If the lost shard has no backup under the current "
        "cluster ID, replace it with an empty shard, then load the restored file with 'raftkv-cli "
        "import'");
  }
  if (!is_restored(group) && group.report().keys != 0) {
    return group.error(
        "contains keys, but was not restored from a shard's backup. If its backup predates "
        "sharding, or if clients have written to it, save its keys with 'raftkv-cli export' and "
        "stop its nodes. Replace the lost shard with an empty one that has wait_to_join set, then "
        "load the file with 'raftkv-cli import'");
  }
  if (!is_restored(group)) RAFTKV_TRY(check_no_migration(group));
  return check_compatible(group, survivor);
}

}  // namespace

Result<JoinReport> create_cluster(RaftGroups groups, const JoinOptions& options) {
  RAFTKV_TRY(sort_by_number(groups));
  for (ShardAdmin* group : select(groups, false))
    RAFTKV_TRY(check_may_end_migration(*group, options.force));
  if (std::ranges::any_of(groups, has_joined)) return complete_cluster(groups, options);
  for (const ShardAdmin& group : groups) RAFTKV_TRY(check_successor_stops(group, options));
  return groups.size() == 1 ? make_ordinary(groups[0], options) : found_cluster(groups, options);
}

Result<JoinReport> add_shard(ClusterAdmin& cluster, ShardAdmin group, const JoinOptions& options) {
  RAFTKV_TRY(cluster.check_given_nodes());
  if (!cluster.shards().contains(1)) {
    return std::unexpected(
        "could not find shard 1. Point --nodes at a node of the existing cluster, not at the new "
        "shard");
  }
  const auto found = cluster.serving(1);
  if (!found)
    return std::unexpected(found.error().text +
                           ". Point --nodes at a node of the existing cluster");
  ShardAdmin& first = **found;
  const uint32_t number = group.number();
  Topology topology = cluster.topology();
  const bool repeats = has_joined(group) && lists(topology, group);
  std::string warnings =
      RAFTKV_TRY(repeats ? "" : check_new_shard(group, first, topology, options.force));
  for (auto& [other, shard] : cluster.shards()) {
    if (other == number) continue;
    const auto linked =
        shard ? check_links(std::vector{&group}, std::vector{&*shard}) : without_value(shard);
    if (linked) continue;
    // Joining needs only shard 1. Each move checks its own link.
    if (other == 1) return std::unexpected(linked.error());
    warnings += fmt::format("Warning: {}.\n", linked.error().text);
  }
  if (options.dry_run)
    return JoinReport{fmt::format("{}Shard {} {}.", warnings, number,
                                  repeats ? "has already joined" : "would be added")};
  if (repeats) {
    RAFTKV_TRY(exchange_addresses({&first, &group}));
  } else {
    topology = RAFTKV_TRY(grant_number(group, first, std::move(topology)));
  }
  RaftGroups joining;
  joining.push_back(std::move(group));
  if (auto all = join_all(joining, topology, first.record().shared_version); !all) {
    return std::unexpected(fmt::format(
        "{}. The shard is already registered, so ACL changes will block until it is available. "
        "Rerun this command, or remove the shard with 'raftkv-cli shards remove {} --force'",
        all.error().text, number));
  }
  const size_t slots = topology.slots.slots_of(number).size();
  return JoinReport{fmt::format(
      "{}Shard {} is serving and owns {}.{}{}", warnings, number, plural(slots, "slot"),
      slots == 0 ? " Next: raftkv-cli shards rebalance" : "", note_on_other_users(joining, first))};
}

Result<JoinReport> replace_shards(ClusterAdmin& cluster, RaftGroups groups,
                                  const JoinOptions& options) {
  RAFTKV_TRY(sort_by_number(groups));
  Topology granted = cluster.topology();
  for (const ShardAdmin* joined : select(groups, true)) {
    if (lists(granted, *joined)) continue;
    return joined->error(
        "belongs to a different cluster, or has not yet learned that it was replaced; check that "
        "it can reach the peer ports of the other shards");
  }
  const std::vector<ShardAdmin*> candidates = select(groups, false);
  const auto survivors = RAFTKV_TRY(find_survivors(cluster, candidates));
  for (ShardAdmin* candidate : candidates) {
    RAFTKV_TRY(check_replacement(*candidate, granted, *survivors.front()));
    list_cluster(granted, *candidate);
  }
  RAFTKV_TRY(verify_grants(granted, candidates, survivors));
  ReplacementPlan plan = make_plan(granted, survivors, candidates);
  RAFTKV_TRY(check_joining_links(candidates, survivors));
  const std::string mismatches =
      RAFTKV_TRY(find_mismatches(candidates, survivors, cluster.topology(), plan.topology.slots));
  // Reports all problems at once, because one --force overrides them all.
  const std::string problems = advice_on_losses(candidates, plan.topology.slots) + mismatches;
  if (!options.force && !problems.empty())
    return std::unexpected(
        "nothing was changed. Resolve these problems, or accept them with --force:" + problems);
  JoinReport report{mismatches.empty() ? "" : "Warning:" + mismatches + "\n"};
  if (!options.dry_run) {
    RAFTKV_TRY(commit_grants(granted, candidates, survivors));
    // The survivors ignore the old groups from now on, so only this plan is final.
    plan = make_plan(granted, survivors, candidates);
  }
  for (const ShardAdmin* candidate : candidates)
    describe_data(*candidate, plan.topology.slots, report);
  if (candidates.empty())
    report.text = "These shards have already joined, so there is nothing to replace.\n";
  if (options.dry_run)
    return JoinReport{report.text + "Nothing was changed.", report.fates, report.deleted};
  RAFTKV_TRY(join_all(groups, plan.topology, plan.shared_version));
  report.text +=
      "All shards are serving. Do not restart the old nodes: if they cannot reach another shard, "
      "they will not know that they were replaced and will keep serving clients. Next: raftkv-cli "
      "backup, and raftkv-cli doctor" +
      note_on_other_users(groups, *survivors.front());
  return report;
}

}  // namespace raftkv::client
