#include "client/shards/shard_admin.h"

#include <fmt/format.h>

#include <algorithm>
#include <random>
#include <thread>
#include <utility>

#include "base/shard/replacement.h"
#include "client/admin/fastest_first.h"
#include "client/admin/known_error.h"
#include "client/connection.h"

namespace raftkv::client {
namespace {

std::string with_login_advice(const Error& error) {
  return with_advice(error.text, password_advice(error.text));
}

}  // namespace

// --- one shard -----------------------------------------------------------------------------------

std::chrono::milliseconds monotonic_ms() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now().time_since_epoch());
}

Result<ShardReport> read_shard_report(ClusterClient& shard) {
  const std::chrono::milliseconds asked_at = monotonic_ms();
  const auto reply = RAFTKV_TRY(shard.command({"RAFT.SHARD", "STATE"}, Retry::kRead));
  return parse_shard_report(reply, asked_at, monotonic_ms());
}

bool accepts_connections(const Address& address) {
  return Connection::connect_without_login(address, TlsOptions(), Clock::now() + kNodeTimeout)
      .has_value();
}

Result<ShardAdmin> ShardAdmin::open(std::vector<Address> nodes, std::chrono::milliseconds timeout) {
  const ClientOptions options{.command_timeout = timeout};
  ClusterClient seed(fastest_first(nodes, timeout), options);
  auto report = read_shard_report(seed);
  if (!report) {
    const bool is_locked_out = report.error().text.starts_with("WRONGPASS ");
    return std::unexpected(
        fmt::format("could not query the shard at {}: {}{}", nodes.front().to_string(),
                    with_login_advice(report.error()),
                    is_locked_out ? ". A restored or empty shard lacks the cluster's current users "
                                    "until it has joined; set your password there as the "
                                    "`operator` user (\"Locked out\" in docs/operating/security.md)"
                                  : ""));
  }
  ShardAdmin shard;
  shard.timeout_ = timeout;
  shard.report_ = *std::move(report);
  // The given addresses may be those of several shards, so only the members are used from now on.
  shard.client_ = std::make_unique<ClusterClient>(shard.nodes(), options);
  return shard;
}

Result<> ShardAdmin::refresh() {
  auto report = read_shard_report(*client_);
  if (!report) return error("could not be queried: " + with_login_advice(report.error()));
  if (report->self.shard_id != report_.self.shard_id)
    return error("has been replaced by a different Raft group");
  report_ = *std::move(report);
  return {};
}

Result<> ShardAdmin::wait_until(const std::function<bool(const ShardReport&)>& done,
                                std::chrono::milliseconds limit, std::string_view missing) {
  for (const Deadline deadline = Clock::now() + limit;;) {
    RAFTKV_TRY(refresh());
    if (done(report_)) return {};
    if (Clock::now() >= deadline) return error(missing);
    // Polls, because a shard does not announce changes of its state to a client.
    std::this_thread::sleep_for(kShardPollInterval);
  }
}

Result<Reply> ShardAdmin::call(std::vector<std::string> args) {
  const std::string name = args.size() > 1 ? args[0] + " " + args[1] : args[0];
  Result<Reply> result = client_->command(std::move(args), Retry::kSafe);
  if (!result) return error(fmt::format("failed to run {}: {}", name, result.error().text));
  return *std::move(result);
}

Result<> ShardAdmin::learn(const Topology& topology) {
  return without_value(call({"RAFT.SHARD", "LEARN", topology.encode()}));
}

Result<std::string> ShardAdmin::setting(const std::string& name) {
  const auto reply = RAFTKV_TRY(call({"CONFIG", "GET", name}));
  if (reply.elements.size() != 2) return error("did not report the setting " + name);
  return reply.elements[1].text;
}

Result<std::string> ShardAdmin::migration_token() {
  const Reply state = RAFTKV_TRY(call({"RAFT.IMPORT", "STATE"}));
  if (state.elements.empty()) return "";
  RAFTKV_TRY(refresh());  // a slot move uses import mode, too
  return record().importing.empty() ? state.elements[0].text : "";
}

Result<GroupFacts> ShardAdmin::facts() {
  const bool is_migrating = !RAFTKV_TRY(migration_token()).empty();
  const std::string databases = RAFTKV_TRY(setting("databases"));
  return GroupFacts{report_, random_grant_token(), is_migrating, databases};
}

// --- all shards ----------------------------------------------------------------------------------

Result<ClusterAdmin> ClusterAdmin::open(std::vector<Address> nodes,
                                        std::chrono::milliseconds timeout,
                                        std::set<uint32_t> lost) {
  auto first = ShardAdmin::open(std::move(nodes), timeout);
  if (!first) return std::unexpected(first.error());
  ClusterAdmin all(timeout);
  all.lost_ = std::move(lost);
  all.topology_ = first->record().topology;
  if (!first->is_connected()) {
    // Only its addresses are used: a restored shard may know handoffs that never were committed.
    for (auto& [number, shard] : all.topology_.shards) shard.revision = 0;
  }
  if (first->report().phase == ShardPhase::kDetached && !first->record().replaced) {
    all.given_nodes_ = first->error(
        "was restored and has not joined a cluster. Point --nodes at a serving shard of the "
        "cluster that you want to change");
  }
  const uint32_t number = first->number();
  all.shards_.emplace(number, std::move(first));
  all.discover();
  all.skip_former_group(number);
  std::erase_if(all.shards_, [&all](const auto& one) {
    const ShardInfo* listed = all.topology_.find(one.first);
    return listed != nullptr && listed->left;
  });
  return all;
}

// If the other shards list a later group under the number of the given one, that is the shard.
void ClusterAdmin::skip_former_group(uint32_t number) {
  const ShardAdmin& given = *shards_.at(number);
  if (!given.record().replaced && !given.is_connected()) return;
  const ShardInfo* listed = topology_.find(number);
  if (listed == nullptr || listed->grant <= given.record().self().grant) return;
  outdated_nodes_ = fmt::format(
      "{} used to belong to shard {}, but that shard was {}. Stop its old nodes, and point --nodes "
      "at an active shard",
      given.nodes().front().to_string(), number, listed->left ? "removed" : "replaced");
  shards_.erase(number);
  discover();
}

Result<ShardAdmin> ClusterAdmin::connect(uint32_t number) const {
  const ShardInfo& listed = *topology_.find(number);
  const std::vector<Address> nodes = client_addresses(listed);
  if (lost_.contains(number) && std::ranges::none_of(nodes, accepts_connections))
    return std::unexpected(fmt::format("shard {} is unreachable", number));
  auto shard = ShardAdmin::open(nodes, timeout_);
  if (!shard) return std::unexpected(fmt::format("shard {}: {}", number, shard.error().text));
  if (shard->number() == number &&
      (shard->report().self.shard_id == listed.shard_id || !shard->is_connected() ||
       shard->record().topology.cluster_id == topology_.cluster_id)) {
    return shard;
  }
  return std::unexpected(
      fmt::format("shard {}: the node at {} belongs to a different cluster or shard", number,
                  shard->nodes().front().to_string()));
}

void ClusterAdmin::discover() {
  for (bool found = true; found;) {
    std::vector<const ShardRecord*> records;
    for (const auto& [number, shard] : shards_) {
      if (!shard || !shard->is_connected() ||
          shard->record().topology.cluster_id != topology_.cluster_id)
        continue;
      records.push_back(&shard->record());
      topology_.merge({.shards = shard->record().topology.shards});
    }
    // The slot map of a replaced group that does not know it yet must not reach the others.
    topology_.slots = {};
    for (const ShardRecord* record : records) {
      if (topology_.find(record->number)->grant == record->self().grant)
        topology_.merge(record->topology);
    }
    found = false;
    for (const uint32_t number : topology_.live_shards()) {
      if (shards_.contains(number)) continue;
      shards_.emplace(number, connect(number));
      found = true;
    }
  }
}

Result<> ClusterAdmin::refresh() {
  Result<> all;
  for (auto& [number, shard] : shards_) {
    const Result<> refreshed = shard ? shard->refresh() : Result<>();
    if (all) all = refreshed;
  }
  discover();
  return all;
}

Result<ShardAdmin*> ClusterAdmin::serving(uint32_t number) {
  const auto found = shards_.find(number);
  if (found == shards_.end()) {
    return std::unexpected(
        fmt::format("shard {} does not exist; list the shards with 'raftkv-cli shards', or add one "
                    "with 'raftkv-cli shards add'",
                    number));
  }
  Result<ShardAdmin>& shard = found->second;
  if (!shard) return std::unexpected(shard.error());
  const ShardPhase phase = shard->report().phase;
  // The only shard may have been recovered: it then has a new id, and nobody to tell of it.
  const bool listed = topology_.find(number) == nullptr || topology_.live_shards().size() == 1 ||
                      is_listed(shard->record(), topology_);
  const bool alone = phase == ShardPhase::kSingle && topology_.live_shards().size() <= 1;
  if (listed && (phase == ShardPhase::kServing || alone)) return &*shard;
  if (shard->record().replaced) {
    return shard->error(
        "is not serving: these nodes were replaced, removed, superseded or reverted to old data. "
        "Run 'raftkv-cli doctor', or point --nodes at an active shard");
  }
  if (!listed && phase == ShardPhase::kServing)
    return shard->error("is not serving: its nodes now belong to a different Raft group");
  return shard->error(fmt::format("is not serving (state: {})", name_of(phase)));
}

Result<> ClusterAdmin::check_coverage() {
  for (const Deadline deadline = Clock::now() + timeout_;;) {
    SlotSet owned;
    SlotSet unknown;
    SlotSet twice;
    for (const auto& [number, shard] : shards_) {
      if (serving(number)) {
        twice = twice | (owned & shard->record().owned());
        owned = owned | shard->record().owned();
      } else {
        unknown = unknown | topology_.slots.slots_of(number);
      }
    }
    const SlotSet unowned = SlotSet::all() - owned - unknown;
    if (twice.empty() && unowned.empty()) return {};
    if (Clock::now() >= deadline) {
      return std::unexpected(fmt::format(
          "slots {} are served by {}. Check that all shards can reach each other's peer ports, and "
          "run 'raftkv-cli doctor'",
          slots_text(twice.empty() ? unowned : twice), twice.empty() ? "no shard" : "two shards"));
    }
    // Polls, because a shard does not announce changes of its state to a client.
    std::this_thread::sleep_for(kShardPollInterval);
    RAFTKV_TRY(refresh());
  }
}

Result<> ClusterAdmin::teach(const Topology& topology) {
  for (auto& [number, shard] : shards_) {
    if (!shard || !shard->is_connected()) continue;
    RAFTKV_TRY(shard->learn(topology));
  }
  return {};
}

uint64_t random_grant_token() {
  std::random_device random;
  return std::uniform_int_distribution<uint64_t>(1, INT64_MAX)(random);
}

std::string random_id(size_t digits) {
  std::random_device random;
  std::string id;
  while (id.size() < digits) id += fmt::format("{:08x}", random());
  return id.substr(0, digits);
}

}  // namespace raftkv::client
