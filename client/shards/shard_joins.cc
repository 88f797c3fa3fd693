#include "client/shards/shard_joins.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/plural.h"

namespace raftkv::client {
namespace {

using Clusters = std::vector<ShardAdmin>;

constexpr size_t kDeploymentIdDigits = 40;
// A replaced Raft group may have raised epochs that no other shard has heard of, but never this
// far.
constexpr uint64_t kReplacedEpochStep = uint64_t{1} << 32;

bool has_joined(const ShardAdmin& cluster) {
  const ShardPhase phase = cluster.report().phase;
  return phase == ShardPhase::kJoining || phase == ShardPhase::kServing;
}

bool is_restored(const ShardAdmin& cluster) {
  return cluster.report().phase == ShardPhase::kDetached;
}

bool lists(const Topology& topology, const ShardAdmin& cluster) {
  const ShardInfo* listed = topology.find(cluster.number());
  return listed != nullptr && !listed->left &&
         listed->cluster_id == cluster.report().self.cluster_id;
}

// True if an interrupted run has listed the cluster. A cluster that has been a shard before, and
// has lost its data but not its id, has a higher revision.
bool awaits(const Topology& topology, const ShardAdmin& cluster) {
  return lists(topology, cluster) && topology.find(cluster.number())->revision == 0;
}

// The term is left out, so the shard raises its revision as soon as it has joined.
void list_cluster(Topology& topology, const ShardAdmin& cluster) {
  const ShardInfo* before = topology.find(cluster.number());
  ShardInfo info = cluster.report().self;
  info.term = 0;
  info.generation = before != nullptr ? before->generation + 1 : 0;
  topology.shards[cluster.number()] = std::move(info);
}

Result<> sort_by_number(Clusters& clusters) {
  std::ranges::sort(clusters, {}, &ShardAdmin::number);
  const auto twin = std::ranges::adjacent_find(clusters, {}, &ShardAdmin::number);
  if (twin == clusters.end()) return {};
  if (twin[0].report().self.cluster_id == twin[1].report().self.cluster_id)
    return twin->error("is given twice; give one address of each cluster");
  return twin->error(fmt::format(
      "has the same number as the cluster of {}; give each cluster its own value of the setting "
      "`shard`",
      twin[1].nodes().front().to_string()));
}

// --- checks --------------------------------------------------------------------------------------

// Fails if the cluster has a user or a library that the shared state of `model` would overwrite.
Result<> check_nothing_overwritten(ShardAdmin& cluster, ShardAdmin& model) {
  for (const bool users : {true, false}) {
    const auto list = users ? std::vector<std::string>{"ACL", "LIST"}
                            : std::vector<std::string>{"FUNCTION", "LIST", "WITHCODE"};
    const auto theirs = cluster.call(list);
    const auto ours = model.call(list);
    if (!theirs || !ours) return without_value(theirs ? ours : theirs);
    for (const Reply& one : theirs->elements) {
      if (one.text.starts_with("user default ") || std::ranges::count(ours->elements, one) != 0)
        continue;
      const std::string name =
          users ? one.text.substr(0, one.text.find(' ', 5)) : "library " + one.elements.at(1).text;
      return cluster.error(fmt::format(
          "has its own {}, and would get the users and libraries of shard {} instead. Make them "
          "equal, or give --force",
          name, model.number()));
    }
  }
  return {};
}

Result<> check_empty(const ShardAdmin& cluster) {
  if (cluster.report().keys == 0) return {};
  return cluster.error(
      fmt::format("has {}, and a new shard must be empty. A cluster with data grows as shard 1: by "
                  "raftkv-cli shards add, and then shards rebalance",
                  plural(cluster.report().keys, "key")));
}

// Each node counts for itself. One that is down has no clients.
Result<> check_clients_ready(const ShardAdmin& single) {
  int64_t calls = 0;
  int64_t clients = 0;
  for (const Address& address : single.nodes()) {
    ClusterClient node({address}, {.command_timeout = std::min(single.timeout(), kNodeTimeout)});
    const auto report = read_shard_report(node);
    calls += report ? report->cross_slot_calls : 0;
    clients += report ? report->plain_clients : 0;
  }
  if (calls == 0 && clients == 0) return {};
  return std::unexpected(fmt::format(
      "a second shard would break programs that use this cluster. Since its nodes have started, "
      "at least {} calls would have failed (CROSSSLOT), and {} clients are at a standalone or "
      "Sentinel port. With shards, a program needs a cluster client, and the keys of a command "
      "need one hash tag. When the programs are ready, give --force",
      calls, clients));
}

// --- joining -------------------------------------------------------------------------------------

Result<> join_as(uint32_t number, ShardAdmin& cluster, const Topology& topology,
                 uint64_t shared_version) {
  const auto joined = cluster.call({"RAFT.SHARD", "JOIN", std::to_string(number), topology.encode(),
                                    std::to_string(shared_version)});
  return joined ? cluster.refresh() : without_value(joined);
}

// Returns when all serve, and know the others' leaders.
Result<> join_all(Clusters& clusters, const Topology& topology, uint64_t shared_version) {
  for (ShardAdmin& cluster : clusters) {
    if (has_joined(cluster)) continue;
    RAFTKV_TRY(join_as(cluster.number(), cluster, topology, shared_version));
  }
  for (ShardAdmin& cluster : clusters) {
    auto serves = cluster.wait_until(
        [](const ShardReport& report) { return report.phase == ShardPhase::kServing; },
        cluster.timeout(),
        "has joined, but hears nothing from the other shards. All nodes need the same cluster "
        "secret, and must reach each other's peer ports. It serves once they do");
    if (!serves) return serves;
  }
  return {};
}

// The shards share only users that are in the log, and not those of a settings file.
std::string note_on_other_users(Clusters& clusters, ShardAdmin& model) {
  const auto ours = model.call({"ACL", "USERS"});
  for (ShardAdmin& cluster : clusters) {
    const auto theirs = cluster.call({"ACL", "USERS"});
    if (!ours || !theirs || *ours == *theirs) continue;
    return fmt::format(
        "\nShard {} keeps its own users until the first ACL SETUSER or DELUSER, because shard {} "
        "takes its users from its settings.",
        cluster.number(), model.number());
  }
  return "";
}

// --- create --------------------------------------------------------------------------------------

Result<SlotMap> equal_shares(Clusters& clusters, bool force) {
  SlotMap slots;
  for (size_t i = 0; i < clusters.size(); ++i) {
    Result<> may = check_empty(clusters[i]);
    if (may && i != 0 && !force) may = check_nothing_overwritten(clusters[i], clusters[0]);
    if (!may) return std::unexpected(may.error());
    const auto begin = [&](size_t n) { return kSlotCount * n / clusters.size(); };
    const SlotRange share{static_cast<uint16_t>(begin(i)), static_cast<uint16_t>(begin(i + 1) - 1)};
    slots.assign(SlotSet(share), {.shard = clusters[i].number(), .epoch = 1});
  }
  return slots;
}

// A shard has the keys of a slot only if its own map names it, so no other claim counts.
Result<SlotMap> restored_slots(const Clusters& clusters) {
  const ShardAdmin& first = *std::ranges::find_if(clusters, is_restored);
  SlotMap slots;
  for (const ShardAdmin& cluster : clusters) {
    if (!is_restored(cluster)) {
      RAFTKV_TRY(check_empty(cluster));
      continue;
    }
    const Topology& topology = cluster.record().topology;
    if (topology.deployment != first.record().topology.deployment) {
      return cluster.error(
          fmt::format("was restored from another deployment than shard {}", first.number()));
    }
    SlotMap own = topology.slots;
    own.assign(SlotSet::all() - cluster.record().owned(), {});
    for (const auto& [range, owner] : own.ranges()) {
      const SlotSet overlap = SlotSet(range) & slots.slots_at(owner.epoch);
      if (owner.shard == 0 || overlap.empty()) continue;
      return cluster.error(
          fmt::format("and another shard both own the slots {}; restore all shards from one backup",
                      slots_text(overlap)));
    }
    slots.merge(own);
  }
  if (const SlotSet gap = slots.slots_of(0); !gap.empty()) {
    return std::unexpected(fmt::format(
        "none of these shards has the slots {}. Give all shards, restored to the same time",
        slots_text(gap)));
  }
  return slots;
}

Result<std::string> make_ordinary(ShardAdmin& cluster, bool force) {
  if (cluster.report().phase == ShardPhase::kSingle) return "The cluster serves all slots.";
  if (!is_restored(cluster)) return cluster.error("needs other shards: give an address of each");
  if (!cluster.record().importing.empty()) {
    return cluster.error(
        "has a part of the keys of another shard. Export it, and restore that file: it has only "
        "the shard's own keys");
  }
  const SlotSet lacking = SlotSet::all() - cluster.record().owned();
  if (!force && !lacking.empty()) {
    return cluster.error(fmt::format(
        "lacks the keys of the slots {}. Give an address of each restored shard; or --force, to "
        "make this one an ordinary cluster for good",
        slots_text(lacking)));
  }
  Topology topology{.deployment = random_id(kDeploymentIdDigits)};
  topology.shards[1] = cluster.report().self;
  topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
  RAFTKV_TRY(join_as(1, cluster, topology, 0));
  return fmt::format(
      "The restored shard is an ordinary cluster now. Slots whose keys it lacks: {}.",
      slots_text(lacking));
}

// Joins the shard whose users, libraries and settings the others get. A new deployment id keeps
// restored shards apart from their originals, which may still run.
Result<ShardAdmin*> found_deployment(Clusters& clusters, bool force) {
  if (clusters[0].number() != 1) {
    return std::unexpected("shard 1 is missing: one of the clusters needs the setting shard = 1");
  }
  const bool restores = std::ranges::any_of(clusters, is_restored);
  ShardAdmin& source = *std::ranges::max_element(clusters, {}, [](const ShardAdmin& cluster) {
    return is_restored(cluster) ? cluster.record().shared_version + 1 : 0;
  });
  const auto slots =
      RAFTKV_TRY(restores ? restored_slots(clusters) : equal_shares(clusters, force));
  Topology topology{.deployment = random_id(kDeploymentIdDigits), .slots = slots};
  for (ShardAdmin& cluster : clusters) {
    RAFTKV_TRY(check_compatible(cluster, source));
    list_cluster(topology, cluster);
  }
  RAFTKV_TRY(join_as(source.number(), source, topology, 0));
  return &source;
}

// --- replace -------------------------------------------------------------------------------------

// Only the other shards know which slots a lost one had, so all of them must answer. Returns the
// one with the newest shared state.
Result<ShardAdmin*> newest_survivor(DeploymentAdmin& deployment, const std::set<uint32_t>& lost) {
  ShardAdmin* newest = nullptr;
  for (auto& [number, shard] : deployment.shards()) {
    const bool runs = shard && has_joined(*shard) && lists(deployment.topology(), *shard);
    if (lost.contains(number)) {
      if (runs) return shard->error("still serves. To replace it anyway, stop its nodes first");
    } else if (!runs) {
      return std::unexpected(
          (shard ? shard->error("does not serve").error() : shard.error()).text +
          ". All other shards must answer; if that one is lost, too, replace both at once");
    } else if (newest == nullptr ||
               shard->record().shared_version > newest->record().shared_version) {
      newest = &*shard;
    }
  }
  if (newest != nullptr && newest->record().shared_version != 0) return newest;
  return std::unexpected(
      "no other shard serves. Give --nodes an address of one. If all were lost, restore all, and "
      "run raftkv-cli shards create");
}

Result<> check_replacement(ShardAdmin& cluster, const Topology& topology, ShardAdmin& survivor) {
  const ShardInfo* listed = topology.find(cluster.number());
  if (listed == nullptr || listed->left)
    return cluster.error("has a number that the deployment lacks; raftkv-cli shards add adds it");
  if (has_joined(cluster) ||
      (is_restored(cluster) && cluster.record().topology.deployment != topology.deployment)) {
    return cluster.error("belongs to another deployment, or is no longer listed in this one");
  }
  if (!is_restored(cluster) && cluster.report().keys != 0) {
    return cluster.error(
        "has keys, but was not restored from a shard. If its backup is older than the shards, stop "
        "it: it must not serve their slots. Replace the shard by an empty cluster, and then run "
        "raftkv-cli import with the file");
  }
  return check_compatible(cluster, survivor);
}

}  // namespace

Result<std::string> create_deployment(Clusters clusters, bool force) {
  RAFTKV_TRY(sort_by_number(clusters));
  const auto joined = std::ranges::max_element(clusters, {}, [](const ShardAdmin& cluster) {
    return has_joined(cluster) ? cluster.record().shared_version + 1 : 0;
  });
  if (clusters.size() == 1 && !has_joined(*joined)) return make_ordinary(clusters[0], force);
  const auto source =
      RAFTKV_TRY(has_joined(*joined) ? &*joined : found_deployment(clusters, force));
  const ShardRecord record = source->record();
  for (const ShardAdmin& cluster : clusters) {
    if (has_joined(cluster) ? cluster.record().topology.deployment == record.topology.deployment
                            : awaits(record.topology, cluster)) {
      continue;
    }
    return cluster.error(fmt::format(
        "is not in the deployment that shard {} has joined. raftkv-cli shards add adds an empty "
        "cluster, and shards replace one that stands for a lost shard",
        record.number));
  }
  const uint64_t version = std::max(record.shared_version, record.required_version);
  RAFTKV_TRY(join_all(clusters, record.topology, version));
  return fmt::format("The deployment has {} shards.{}", record.topology.live_shards().size(),
                     note_on_other_users(clusters, *source));
}

Result<std::string> add_shard(DeploymentAdmin& deployment, ShardAdmin cluster, bool force) {
  const auto found = deployment.serving(1);
  if (!found)
    return std::unexpected(found.error().text + ". Give --nodes an address of the deployment");
  ShardAdmin& first = **found;
  const uint32_t number = cluster.number();
  Topology topology = deployment.topology();
  const bool repeats = has_joined(cluster) ? lists(topology, cluster) : awaits(topology, cluster);
  if (number == 1 && !repeats)
    return cluster.error("needs a number of its own: start it with the setting shard = 2 or more");
  if (!repeats) {
    if (has_joined(cluster)) return cluster.error("belongs to another deployment");
    if (const ShardInfo* taken = topology.find(number); taken != nullptr && !taken->left) {
      return cluster.error(
          "has a number that is taken. Change its setting `shard`; or, if that shard is lost, run "
          "raftkv-cli shards replace");
    }
    Result<> may = check_empty(cluster);
    if (may) may = check_compatible(cluster, first);
    const bool has_left = cluster.report().phase == ShardPhase::kLeft;
    if (may && !force && !has_left) may = check_nothing_overwritten(cluster, first);
    if (may && !force && first.record().is_alone()) may = check_clients_ready(first);
    if (may && !lists(topology, first)) {
      topology = {.deployment = random_id(kDeploymentIdDigits)};
      list_cluster(topology, first);
      topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
      may = join_as(1, first, topology, 0);
    }
    list_cluster(topology, cluster);
    // Shard 1 refuses the number if another cluster has got it meanwhile.
    if (may) may = first.learn(topology);
    if (may) may = first.refresh();
    if (!may) return std::unexpected(may.error());
  }
  Clusters joining;
  joining.push_back(std::move(cluster));
  if (auto all = join_all(joining, topology, first.record().shared_version); !all) {
    return std::unexpected(fmt::format(
        "{}. The shard is listed, so changes of users wait for it: repeat this command, or run "
        "raftkv-cli shards remove {} --force",
        all.error().text, number));
  }
  const size_t slots = topology.slots.slots_of(number).size();
  return fmt::format("Shard {} serves, and has {} slots.{}{}", number, slots,
                     slots == 0 ? " Next: raftkv-cli shards rebalance" : "",
                     note_on_other_users(joining, first));
}

Result<std::string> replace_shards(DeploymentAdmin& deployment, Clusters clusters) {
  RAFTKV_TRY(sort_by_number(clusters));
  std::set<uint32_t> lost;
  for (const ShardAdmin& cluster : clusters) {
    if (!has_joined(cluster) || !lists(deployment.topology(), cluster))
      lost.insert(cluster.number());
  }
  const auto survivor = RAFTKV_TRY(newest_survivor(deployment, lost));
  Topology topology = deployment.topology();
  for (ShardAdmin& cluster : clusters) {
    if (!lost.contains(cluster.number())) continue;
    RAFTKV_TRY(check_replacement(cluster, topology, *survivor));
    if (!awaits(topology, cluster)) list_cluster(topology, cluster);
  }
  // From now on the others ignore the old groups. So the maps that are read next are final.
  RAFTKV_TRY(deployment.teach(topology));
  RAFTKV_TRY(lost.empty() ? Result<>() : deployment.end_all_migrations());
  topology.merge(deployment.topology());
  // A salvaged log may end with a handoff that was undone, so the others win a tie.
  for (const ShardAdmin& cluster : clusters) {
    if (is_restored(cluster)) topology.slots.merge(cluster.record().topology.slots);
  }
  std::string report;
  for (const ShardAdmin& cluster : clusters) {
    if (!lost.contains(cluster.number())) continue;
    const SlotSet slots = topology.slots.slots_of(cluster.number());
    SlotOwner owner = topology.slots.newest(slots);
    owner.shard = cluster.number();
    owner.epoch += kReplacedEpochStep;
    topology.slots.assign(slots, owner);
    // These keys stay, because they may be the only copy.
    const SlotSet partial = slots & cluster.record().importing;
    const SlotSet lacking =
        is_restored(cluster) ? slots - cluster.record().owned() - partial : slots;
    report += fmt::format("Shard {} is replaced. Its slots: {}; of those not in its data: {}.\n",
                          cluster.number(), slots_text(slots), slots_text(lacking));
    if (partial.empty()) continue;
    report += fmt::format(
        "Its data are from the middle of a move of the slots {}. Their keys may be missing or "
        "outdated, and a large value may lack its end and its TTL.\n",
        slots_text(partial));
  }
  RAFTKV_TRY(deployment.teach(topology));
  RAFTKV_TRY(join_all(clusters, topology, survivor->record().shared_version));
  return report + "All shards serve.";
}

}  // namespace raftkv::client
