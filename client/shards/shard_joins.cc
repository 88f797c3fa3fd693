#include "client/shards/shard_joins.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <map>
#include <utility>

#include "base/plural.h"
#include "base/shard/replacement.h"
#include "client/shards/grants.h"
#include "client/shards/readiness.h"

namespace raftkv::client {
namespace {

using Clusters = std::vector<ShardAdmin>;

constexpr size_t kDeploymentIdDigits = 40;

bool has_joined(const ShardAdmin& cluster) {
  const ShardPhase phase = cluster.report().phase;
  return phase == ShardPhase::kJoining || phase == ShardPhase::kServing;
}

bool is_restored(const ShardAdmin& cluster) {
  return cluster.report().phase == ShardPhase::kDetached;
}

bool lists(const Topology& topology, const ShardAdmin& cluster) {
  return cluster.is_connected() && is_listed(cluster.record(), topology);
}

// True if an interrupted run has listed a cluster under this number, and no shard has heard from
// it.
bool awaits(const Topology& topology, uint32_t number) {
  return topology.is_live(number) && topology.find(number)->revision == 0;
}

void list_cluster(Topology& topology, const ShardAdmin& cluster) {
  list_with_new_grant(topology, cluster.number(), cluster.report().self);
}

// The clusters that have joined, or those that have not.
std::vector<ShardAdmin*> select(Clusters& clusters, bool joined) {
  std::vector<ShardAdmin*> selected;
  for (ShardAdmin& cluster : clusters) {
    if (has_joined(cluster) == joined) selected.push_back(&cluster);
  }
  return selected;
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

// A shard with a higher version could neither roll back nor hand its slots off.
Result<> check_same_version(const ShardAdmin& cluster, const ShardAdmin& model) {
  const int64_t version = model.report().cluster_version;
  if (cluster.report().cluster_version == version) return {};
  return cluster.error(
      fmt::format("has cluster version {}, and shard {} has {}. Run raftkv-cli upgrade finish "
                  "first, or create it with max_cluster_version = {}",
                  cluster.report().cluster_version, model.number(), version, version));
}

Result<> check_empty(const ShardAdmin& cluster) {
  if (cluster.report().keys == 0) return {};
  return cluster.error(
      fmt::format("has {}, and a new shard must be empty. A cluster with data grows as shard 1: by "
                  "raftkv-cli shards add, and then shards rebalance",
                  plural(cluster.report().keys, "key")));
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

// --- what a cluster's data are worth -------------------------------------------------------------

std::string moment_text(int64_t unix_ms) {
  const std::time_t seconds = unix_ms / 1000;
  std::tm local{};
  ::localtime_r(&seconds, &local);
  return fmt::format("{:%F %T %z}", local);
}

// Adds each group of the slots that the cluster gets: to which moment they go back.
void describe_data(const ShardAdmin& cluster, const SlotMap& planned, JoinReport& report) {
  const ShardRecord& record = cluster.record();
  const SlotCoverage coverage = coverage_of(record, cluster.number(), planned);
  SlotSet rest = planned.slots_of(cluster.number());
  report.text += fmt::format("Shard {} gets {}.\n", cluster.number(), plural(rest.size(), "slot"));
  const auto describe = [&](const SlotSet& slots, std::string_view data, std::string_view text,
                            int64_t unix_ms = 0) {
    const SlotSet own = slots & rest;
    if (own.empty()) return;
    report.text += fmt::format("  {}: {}\n", own.text(), text);
    report.fates.push_back({cluster.number(), own, data, unix_ms});
    rest = rest - own;
  };
  describe(coverage.missing, "none", "not in its data; all their keys are lost");
  // These keys stay, because they may be the only copy.
  describe(coverage.partial, "partial",
           "its data are from the middle of their move; keys may be missing or outdated, and a "
           "large value may lack its end and its TTL");
  for (const auto& [slots, unix_ms] : record.restored)
    describe(slots, "earlier", "back to " + moment_text(unix_ms), unix_ms);
  if (record.replaced)
    describe(rest, "earlier",
             "back to before these nodes were replaced; all writes since then are lost");
  describe(rest, "earlier",
           record.data_time_ms != 0 ? "back to " + moment_text(record.data_time_ms)
                                    : "back to the last log entry of its surviving node",
           record.data_time_ms);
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

Result<JoinReport> make_ordinary(ShardAdmin& cluster, JoinOptions options) {
  if (cluster.report().phase == ShardPhase::kSingle)
    return JoinReport{"The cluster serves all slots."};
  if (!is_restored(cluster)) return cluster.error("needs other shards: give an address of each");
  if (!cluster.record().importing.empty()) {
    return cluster.error(
        "has a part of the keys of another shard. Export it, and restore that file: it has only "
        "the shard's own keys");
  }
  const SlotSet lacking = SlotSet::all() - cluster.record().owned();
  if (!options.force && !lacking.empty()) {
    return cluster.error(fmt::format(
        "lacks the keys of the slots {}. Give an address of each restored shard; or --force, to "
        "make this one an ordinary cluster for good",
        slots_text(lacking)));
  }
  Topology topology{.deployment = random_id(kDeploymentIdDigits)};
  topology.shards[1] = cluster.report().self;
  topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
  JoinReport report;
  SlotMap planned;
  planned.assign(SlotSet::all(), {.shard = cluster.number()});
  describe_data(cluster, planned, report);
  if (!options.dry_run) RAFTKV_TRY(join_as(1, cluster, topology, 0));
  report.text += fmt::format(
      "The restored shard {}. Slots whose keys it lacks: {}.",
      options.dry_run ? "would become an ordinary cluster" : "is an ordinary cluster now",
      slots_text(lacking));
  return report;
}

// A new deployment id keeps restored shards apart from their originals, which may still run.
Result<JoinReport> found_deployment(Clusters& clusters, JoinOptions options) {
  if (clusters[0].number() != 1) {
    return std::unexpected("shard 1 is missing: one of the clusters needs the setting shard = 1");
  }
  const bool restores = std::ranges::any_of(clusters, is_restored);
  // The others get its users, libraries and settings.
  ShardAdmin& source = *std::ranges::max_element(clusters, {}, [](const ShardAdmin& cluster) {
    return is_restored(cluster) ? cluster.record().shared_version + 1 : 0;
  });
  const auto slots =
      RAFTKV_TRY(restores ? restored_slots(clusters) : equal_shares(clusters, options.force));
  Topology topology{.deployment = random_id(kDeploymentIdDigits), .slots = slots};
  JoinReport report;
  for (ShardAdmin& cluster : clusters) {
    RAFTKV_TRY(check_compatible(cluster, source));
    RAFTKV_TRY(check_same_version(cluster, source));
    list_cluster(topology, cluster);
    if (restores) describe_data(cluster, slots, report);
  }
  report.text += fmt::format("The deployment {} {} shards.", options.dry_run ? "would have" : "has",
                             clusters.size());
  if (options.dry_run) return report;
  RAFTKV_TRY(join_as(source.number(), source, topology, 0));
  RAFTKV_TRY(join_all(clusters, topology, source.record().shared_version));
  report.text += note_on_other_users(clusters, source);
  return report;
}

// The first run may have used the grants of the clusters that have not joined, so they get new
// ones.
Result<JoinReport> complete_deployment(Clusters& clusters, JoinOptions options) {
  const std::vector<ShardAdmin*> joined = select(clusters, true);
  const std::vector<ShardAdmin*> candidates = select(clusters, false);
  Topology topology = joined.front()->record().topology;
  for (const ShardAdmin* shard : joined) {
    if (shard->record().topology.deployment == topology.deployment)
      topology.merge(shard->record().topology);
  }
  for (const ShardAdmin& cluster : clusters) {
    const bool expected =
        awaits(topology, cluster.number()) &&
        topology.find(cluster.number())->cluster_id == cluster.report().self.cluster_id;
    if (has_joined(cluster) ? lists(topology, cluster) : expected) continue;
    return cluster.error(fmt::format(
        "is not in the deployment that shard {} has joined. raftkv-cli shards add adds an empty "
        "cluster, and shards replace one that stands for a lost shard",
        joined.front()->number()));
  }
  const size_t count = topology.live_shards().size();
  if (!candidates.empty() && clusters.size() != count)
    return std::unexpected(
        fmt::format("the deployment has {} shards; give an address of each", count));
  if (!options.dry_run) RAFTKV_TRY(exchange_addresses(joined));
  for (const ShardAdmin* candidate : candidates) list_cluster(topology, *candidate);
  RAFTKV_TRY(verify_grants(topology, candidates, joined));
  if (options.dry_run)
    return JoinReport{fmt::format("The deployment would have {} shards.", count)};
  if (!candidates.empty()) RAFTKV_TRY(commit_grants(topology, candidates, joined));
  const ReplacementPlan plan = make_plan(topology, joined, candidates);
  RAFTKV_TRY(join_all(clusters, plan.topology, plan.shared_version));
  return JoinReport{fmt::format("The deployment has {} shards.{}", count,
                                note_on_other_users(clusters, *joined.front()))};
}

// --- add -----------------------------------------------------------------------------------------

// For a cluster that has the keys or the number of its past.
std::string advice_to_start_empty(const ShardAdmin& cluster) {
  std::string text =
      "To add it as a new shard, stop its nodes, run raftkv-server --set_data_aside with the "
      "settings of each, start them with a free number as `shard` and without import_rdb, and "
      "repeat this command";
  if (cluster.report().keys == 0) return text;
  return fmt::format(
      "{0}. If its keys matter, first run raftkv-cli export --nodes {1} --node {1} --shard {2} "
      "--out FILE, and later raftkv-cli import FILE",
      text, cluster.nodes().front().to_string(), cluster.number());
}

// The value has warnings for the user.
Result<std::string> check_new_shard(ShardAdmin& cluster, ShardAdmin& first,
                                    const Topology& topology, bool force) {
  const bool is_taken =
      topology.is_live(cluster.number()) &&
      (!awaits(topology, cluster.number()) || !topology.slots.slots_of(cluster.number()).empty());
  const std::string replace = fmt::format("run raftkv-cli shards replace {} --dry_run",
                                          cluster.nodes().front().to_string());
  if (is_taken && is_restored(cluster)) {
    return cluster.error(fmt::format(
        "was {}, and has a number that is taken. If it is to stand for that shard, {}. {}",
        cluster.record().replaced ? "replaced" : "restored", replace,
        advice_to_start_empty(cluster)));
  }
  if (cluster.number() == 1)
    return cluster.error("needs a number of its own: start it with the setting shard = 2 or more");
  if (has_joined(cluster)) {
    return cluster.error(
        fmt::format("belongs to another deployment. Check the address; or take it out of that one "
                    "first: raftkv-cli shards remove {} --nodes {}",
                    cluster.number(), cluster.nodes().front().to_string()));
  }
  if (is_taken) {
    return cluster.error(
        "has a number that is taken. Change its setting `shard`; or, if that shard is lost, " +
        replace);
  }
  if (cluster.report().keys != 0) {
    return cluster.error(fmt::format("has {}, and a new shard must be empty. {}",
                                     plural(cluster.report().keys, "key"),
                                     advice_to_start_empty(cluster)));
  }
  RAFTKV_TRY(check_compatible(cluster, first));
  RAFTKV_TRY(check_same_version(cluster, first));
  if (!force && cluster.record().number == 0) RAFTKV_TRY(check_nothing_overwritten(cluster, first));
  return first.record().is_alone() ? check_programs_ready(first, force) : "";
}

// Returns the topology that lists the cluster.
Result<Topology> grant_number(ShardAdmin& cluster, ShardAdmin& first, Topology topology) {
  if (!lists(topology, first) ||
      first.record().self().cluster_id != first.report().self.cluster_id) {
    topology = {.deployment = random_id(kDeploymentIdDigits)};
    list_cluster(topology, first);
    topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
    RAFTKV_TRY(join_as(1, first, topology, 0));
  }
  // While it was alone, it has not recorded changes of its members.
  topology.shards.at(1).nodes = first.report().self.nodes;
  list_cluster(topology, cluster);
  // The other shards hear of the grant from shard 1, which refuses a number that is taken
  // meanwhile.
  RAFTKV_TRY(commit_grants(topology, std::vector{&cluster}, std::vector{&first}));
  return topology;
}

// --- replace -------------------------------------------------------------------------------------

// Only the other shards know which slots a lost one had, so all of them must answer.
Result<std::vector<ShardAdmin*>> find_survivors(DeploymentAdmin& deployment,
                                                const std::vector<ShardAdmin*>& candidates) {
  std::vector<ShardAdmin*> survivors;
  for (auto& [number, shard] : deployment.shards()) {
    const bool runs = shard && has_joined(*shard) && lists(deployment.topology(), *shard);
    if (std::ranges::count(candidates, number, &ShardAdmin::number) != 0) {
      // The survivors would refuse, too, but only after waiting for its silence.
      if (runs) return shard->error("still serves. To replace it anyway, stop its nodes first");
    } else if (!runs) {
      return std::unexpected(
          (shard ? shard->error("does not serve").error() : shard.error()).text +
          ". All other shards must answer; if that one is lost, too, replace both at once");
    } else {
      survivors.push_back(&*shard);
    }
  }
  if (std::ranges::any_of(survivors,
                          [](const ShardAdmin* one) { return one->record().shared_version != 0; }))
    return survivors;
  return std::unexpected(
      "no other shard serves. Give --nodes an address of one. If all were lost, restore all, and "
      "run raftkv-cli shards create");
}

Result<> check_newest_states(const ShardAdmin& cluster, const SlotMap& planned) {
  const SlotSet unsearched = coverage_of(cluster.record(), cluster.number(), planned).unsearched;
  if (unsearched.empty()) return {};
  return cluster.error(fmt::format(
      "has data from before the shard got the slots {}. The archive of their former owner may have "
      "their keys. Stop these nodes, delete their data directories, and start them from the file "
      "of raftkv-cli restore LOCATION --shard {} --slots {} --out FILE. Or give --force, to do "
      "without those keys",
      slots_text(unsearched), cluster.number(), planned.slots_of(cluster.number()).text()));
}

Result<> check_replacement(ShardAdmin& cluster, const Topology& topology, ShardAdmin& survivor) {
  if (!topology.is_live(cluster.number()))
    return cluster.error("has a number that the deployment lacks; raftkv-cli shards add adds it");
  // Slots that were restored from a backup of the time before any shards name no deployment.
  if (const std::string& own = cluster.record().topology.deployment;
      is_restored(cluster) && !own.empty() && own != topology.deployment)
    return cluster.error("belongs to another deployment");
  if (!is_restored(cluster) && cluster.report().keys != 0) {
    return cluster.error(
        "has keys, but was not restored from a shard. If its backup is older than the shards, stop "
        "it: it must not serve their slots. Replace the shard by an empty cluster, and then run "
        "raftkv-cli import with the file");
  }
  return check_compatible(cluster, survivor);
}

}  // namespace

Result<JoinReport> create_deployment(Clusters clusters, JoinOptions options) {
  RAFTKV_TRY(sort_by_number(clusters));
  if (std::ranges::any_of(clusters, has_joined)) return complete_deployment(clusters, options);
  return clusters.size() == 1 ? make_ordinary(clusters[0], options)
                              : found_deployment(clusters, options);
}

Result<JoinReport> add_shard(DeploymentAdmin& deployment, ShardAdmin cluster, JoinOptions options) {
  const auto found = deployment.serving(1);
  if (!found)
    return std::unexpected(found.error().text + ". Give --nodes an address of the deployment");
  ShardAdmin& first = **found;
  const uint32_t number = cluster.number();
  Topology topology = deployment.topology();
  const bool repeats = has_joined(cluster) && lists(topology, cluster);
  const auto warnings =
      RAFTKV_TRY(repeats ? "" : check_new_shard(cluster, first, topology, options.force));
  if (options.dry_run)
    return JoinReport{fmt::format("{}Shard {} {}.", warnings, number,
                                  repeats ? "has joined already" : "would be added")};
  if (repeats) {
    RAFTKV_TRY(exchange_addresses({&first, &cluster}));
  } else {
    topology = RAFTKV_TRY(grant_number(cluster, first, std::move(topology)));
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
  return JoinReport{fmt::format("{}Shard {} serves, and has {} slots.{}{}", warnings, number, slots,
                                slots == 0 ? " Next: raftkv-cli shards rebalance" : "",
                                note_on_other_users(joining, first))};
}

Result<JoinReport> replace_shards(DeploymentAdmin& deployment, Clusters clusters,
                                  JoinOptions options) {
  RAFTKV_TRY(sort_by_number(clusters));
  Topology granted = deployment.topology();
  for (const ShardAdmin* joined : select(clusters, true)) {
    if (lists(granted, *joined)) continue;
    return joined->error(
        "belongs to another deployment, or has yet to hear that it was replaced; check that it "
        "reaches the peer ports of the other shards");
  }
  const std::vector<ShardAdmin*> candidates = select(clusters, false);
  const auto survivors = RAFTKV_TRY(find_survivors(deployment, candidates));
  for (ShardAdmin* candidate : candidates) {
    RAFTKV_TRY(check_replacement(*candidate, granted, *survivors.front()));
    list_cluster(granted, *candidate);
  }
  RAFTKV_TRY(verify_grants(granted, candidates, survivors));
  ReplacementPlan plan = make_plan(granted, survivors, candidates);
  for (const ShardAdmin* candidate : candidates) {
    if (!options.force) RAFTKV_TRY(check_newest_states(*candidate, plan.topology.slots));
  }
  if (!options.dry_run) {
    RAFTKV_TRY(commit_grants(granted, candidates, survivors));
    // The survivors ignore the old groups from now on, so only this plan is final.
    plan = make_plan(granted, survivors, candidates);
  }
  JoinReport report;
  for (const ShardAdmin* candidate : candidates)
    describe_data(*candidate, plan.topology.slots, report);
  if (candidates.empty())
    report.text = "These clusters have joined already, so nothing is replaced.\n";
  if (options.dry_run) return JoinReport{report.text + "Nothing was changed.", report.fates};
  RAFTKV_TRY(join_all(clusters, plan.topology, plan.shared_version));
  report.text +=
      "All shards serve. Keep the old nodes stopped: one that reaches no other shard would "
      "still serve its clients. Next: raftkv-cli backup" +
      note_on_other_users(clusters, *survivors.front());
  return report;
}

}  // namespace raftkv::client
