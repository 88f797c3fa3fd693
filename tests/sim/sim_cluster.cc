#include "tests/sim/sim_cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <functional>
#include <utility>

#include "raft/codec.h"
#include "server/command/cluster/member_context.h"
#include "tests/sim/new_commands.h"

namespace raftkv::sim {

namespace {

constexpr uint64_t kProgressUs = 15'000'000;
constexpr uint64_t kSlowLinkUsMax = 250'000;
constexpr uint64_t kLateTimeouts = 6;  // a late message takes at most so many election timeouts
constexpr uint64_t kSlowTurnUsMax = 20'000;
// How long replicas may take to agree after the last command.
constexpr uint64_t kAgreementUs = 30'000'000;

std::vector<server::Member> make_members(size_t count) {
  std::vector<server::Member> members;
  for (size_t i = 1; i <= count; ++i) members.push_back(describe(i, 0));
  return members;
}

}  // namespace

SimCluster::SimCluster(uint64_t seed, Profile profile)
    : SimCluster(std::make_unique<World>(seed), nullptr, profile) {}

SimCluster::SimCluster(World& world, Profile profile) : SimCluster(nullptr, &world, profile) {}

SimCluster::SimCluster(std::unique_ptr<World> own, World* shared, Profile profile)
    : own_world_(std::move(own)),
      world_(shared != nullptr ? *shared : *own_world_),
      trace_(world_, shared != nullptr ? profile.node.host + ": " : ""),
      profile_(profile),
      deadlines_(world_, !profile.disturbs_clocks()),
      safety_(
          nodes_, [this](const SimNode& node) { return is_lost(node); },
          [this](std::string what) { fail(std::move(what)); }) {
  if (profile_.applications) applications_.emplace(*profile_.applications);
  if (profile_.connections)
    peers_.emplace(world_, trace_, std::bind_front(&SimCluster::check_refusal, this));
  const std::vector<server::Member> all = make_members(profile_.nodes + profile_.spares);
  const std::vector<server::Member> first(all.begin(), all.begin() + profile_.nodes);
  for (const server::Member& member : all) add_node(first, member, member.id > first.size());
  members_.membership = server::bootstrap_membership(first);
  // Nodes need connections to found a cluster by themselves.
  if (!peers_) {
    server::Founders founders;
    for (const server::Member& one : first) {
      founders[one.id] = nodes_[one.id - 1]->identity().incarnation;
    }
    for (const server::Member& one : first) nodes_[one.id - 1]->store_founding(founders);
  }
  for (const server::Member& member : first) were_added_.insert(member.id);
  for (const server::Member& from : all) {
    for (const server::Member& to : all) {
      if (!world_.random().chance(profile_.slow_links)) continue;
      link_delay_us_[{from.id, to.id}] = world_.random().below(kSlowLinkUsMax);
    }
  }
  home_ = world_.random().between(1, profile_.nodes);
  for (const server::Member& from : all) link_delay_us_[{from.id, home_}] += profile_.home_delay_us;
  for (size_t i = 0; i < profile_.clients + (profile_.tracking ? 1 : 0); ++i) {
    auto character = SimClient::Character::draw(world_.random(), profile_);
    // At least one client must write, or nothing shows whether the cluster makes progress.
    if (i == 0 || applications_) {
      character.stays_anywhere = character.only_reads = character.only_watches = false;
    }
    add_client(draw_workloads(i, character), character);
  }
  if (profile_.users) add_users_clients();
  if (!profile_.change_streams) return;
  using enum ChangeStreams::Setting;
  change_streams_.emplace(world_.random(), profile_.only_cache ? kOnlyCache : kOneShard,
                          profile_.node.options.maxmemory, totals_,
                          std::bind_front(&SimCluster::add_client, this));
}

void SimCluster::add_client(std::vector<std::unique_ptr<Workload>> workloads,
                            SimClient::Character character) {
  std::vector<SimNode*> nodes;
  for (auto& node : nodes_) nodes.push_back(node.get());
  clients_.push_back(std::make_unique<SimClient>(
      world_, trace_, clients_.size(), nodes, std::move(workloads), character,
      std::vector{&std::as_const(safety_)}, std::bind_front(&SimCluster::fail, this)));
}

// An administrator, a user that follows the leader, and two that stay at any node.
void SimCluster::add_users_clients() {
  const bool linearizable = profile_.node.follower_reads == server::FollowerReads::kLinearizable;
  for (size_t i = 0; i < 4; ++i) {
    std::vector<std::unique_ptr<Workload>> workloads;
    if (i == 0) {
      workloads.push_back(std::make_unique<UserAdmin>(users_));
    } else {
      workloads.push_back(std::make_unique<UserCalls>(users_, linearizable));
    }
    add_client(std::move(workloads), {.stays_anywhere = i > 1, .wanders = 0.02});
  }
}

void SimCluster::add_node(const std::vector<server::Member>& members, const server::Member& member,
                          bool joins) {
  NodeProfile node = profile_.node;
  node.hash_seed = world_.random().next();
  // Two clocks with the greatest allowed drift, in opposite directions, show most errors.
  const int32_t drift = profile_.clock_drift_ppm_max;
  node.clock_drift_ppm =
      static_cast<int32_t>(world_.random().below(2 * static_cast<uint64_t>(drift) + 1)) - drift;
  if (world_.random().chance(0.5)) node.clock_drift_ppm = node.clock_drift_ppm < 0 ? -drift : drift;
  if (world_.random().chance(profile_.slow_nodes)) {
    node.turn_us_max *= world_.random().between(2, 50);
    node.turn_us_max = std::min(node.turn_us_max, kSlowTurnUsMax);
  }
  node.wall_offset_us = static_cast<int64_t>(world_.random().below(2 * profile_.wall_error_us_max) -
                                             profile_.wall_error_us_max);
  if (profile_.upgrades > 0 && !joins) {
    node.options.cluster_version_max = profile_.old_version;
    never_new_.insert(member.id);
  }
  nodes_.push_back(std::make_unique<SimNode>(
      world_, trace_, member.id, joins ? std::vector<server::Member>() : members, node,
      [this](raft::Message m) { route(std::move(m)); },
      [this](SnapshotTransfer transfer) { carry(std::move(transfer)); }));
  watch(*nodes_.back());
}

void SimCluster::watch(SimNode& node) {
  node.after_start = [this](SimNode& started) {
    if (applications_) applications_->started(started);
    if (peers_) peers_->started(started);
  };
  node.after_membership = [this, &node](const auto& membership, const auto& members) {
    if (!peers_) return;
    peers_->set_members(node.id(), members, membership);
    if (!membership.committed && !membership.joint) restart_sole_voter(node);
  };
  node.after_turn = [this](SimNode& turned) {
    safety_.after_turn(turned);
    if (change_streams_) change_streams_->after_turn(turned, safety_);
    if (std::string wrong = leader_clocks_.after_turn(turned); !wrong.empty()) fail(wrong);
    for (auto& client : clients_) client->node_turned(turned);
    if (after_turn) after_turn(turned);
    if (!applications_) return;
    if (std::string wrong = applications_->after_turn(turned); !wrong.empty()) fail(wrong);
  };
  node.too_old = std::bind_front(&SimCluster::end_too_old, this);
  node.after_standby = [this](SimNode& turned) { safety_.check_core(turned); };
  node.after_write = [this](SimNode& writer, const raft::DiskWrite& persist) {
    safety_.written(writer, persist);
  };
  node.before_end = [this](SimNode& ending) {
    totals_.once_duplicates += ending.stats().once_duplicates;
    for (auto& client : clients_) client->connection_lost(ending);
    if (before_end) before_end(ending);
    if (applications_) applications_->ends(ending);
    if (peers_) peers_->ends(ending.id());
    report_down(ending);
  };
}

std::vector<std::unique_ptr<Workload>> SimCluster::draw_workloads(
    uint64_t client, const SimClient::Character& character) {
  if (applications_) return applications_->workloads_of(client);
  std::vector<std::unique_ptr<Workload>> workloads;
  if (client == profile_.clients) {
    workloads.push_back(std::make_unique<ClientCache>(profile_.keys, totals_.invalidations));
    return workloads;
  }
  if (character.stays_anywhere &&
      profile_.node.follower_reads == server::FollowerReads::kLinearizable) {
    workloads.push_back(std::make_unique<Counters>(counters_, profile_.keys, true, true));
    return workloads;
  }
  if (character.stays_anywhere) {
    workloads.push_back(std::make_unique<StaleReads>(appends_, profile_.keys));
    return workloads;
  }
  if (profile_.only_cache) {
    workloads.push_back(std::make_unique<Cached>(client, Cached::Policies::kAllKeys));
    return workloads;
  }
  if (character.only_watches) {
    workloads.push_back(std::make_unique<Accounts>(1));
    return workloads;
  }
  if (character.only_deadlines) {
    workloads.push_back(
        std::make_unique<Deadlines>(deadlines_, profile_.keys, profile_.upgrades == 0));
    return workloads;
  }
  const bool only_reads = character.only_reads;
  workloads.push_back(std::make_unique<Counters>(counters_, profile_.keys, only_reads));
  workloads.push_back(std::make_unique<Registers>(registers_, client, profile_.keys, only_reads));
  if (only_reads) return workloads;
  const auto maybe = [&](auto make) {
    if (world_.random().chance(0.6)) workloads.push_back(make());
  };
  maybe([&] { return std::make_unique<Accounts>(); });
  maybe([&] { return std::make_unique<OnceCounters>(once_, profile_.keys); });
  maybe([&] { return std::make_unique<Appends>(appends_, profile_.keys); });
  maybe([&] {
    return std::make_unique<Deadlines>(deadlines_, profile_.keys, profile_.upgrades == 0);
  });
  maybe([&] { return std::make_unique<OwnKeys>(client); });
  if (profile_.upgrades > 0) {
    workloads.push_back(std::make_unique<NewCommands>([this] { return check_new_command(); }));
  }
  if (profile_.caches)
    workloads.push_back(std::make_unique<Cached>(client, Cached::Policies::kVolatile));
  return workloads;
}

SimCluster::~SimCluster() {
  // Sessions must end before their replicas.
  clients_.clear();
}

void SimCluster::fail(std::string what) {
  if (!failure_.empty()) return;
  trace_.say("FAILED: {}", what);
  failure_ = fmt::format("at {} us: {}", world_.now_us(), what);
}

// --- the network -------------------------------------------------------------------------------

// Messages are encoded and decoded, as between real nodes.
void SimCluster::route(raft::Message message) {
  ++totals_.messages;
  const uint64_t serial = safety_.sent(message);
  if (message.from == forsaken_ && std::holds_alternative<raft::TimeoutNow>(message.body)) {
    forsaken_ = 0;
    if (faults_on_) deafen(message.from);
  }
  Random& random = world_.random();
  if (faults_on_ && random.chance(profile_.loss)) {
    ++totals_.lost;
    return;
  }
  if (cut_.contains({message.from, message.to}) || !connected(message.from, message.to)) {
    ++totals_.cut_off;
    return;
  }
  std::string bytes;
  raft::encode_message(message, bytes);
  const int copies = faults_on_ && random.chance(profile_.duplicate) ? 2 : 1;
  if (copies > 1) ++totals_.duplicated;
  for (int i = 0; i < copies; ++i) {
    uint64_t delay = random.between(20, profile_.delay_us_max);
    if (faults_on_ || faults_persist_) delay += link_delay_us_[{message.from, message.to}];
    if (faults_on_ && profile_.leader_delay_us != 0 && is_leader(message.to)) {
      delay += profile_.leader_delay_us;
    }
    if (faults_on_ && random.chance(profile_.reorder)) {
      delay *= random.between(1, 20);
      ++totals_.reordered;
    }
    const double late = message.to == home_ ? profile_.late + profile_.home_late : profile_.late;
    if (faults_on_ && random.chance(late)) {
      delay += random.below(kLateTimeouts * profile_.node.options.raft.election_timeout_us);
      ++totals_.late;
    }
    const auto ends =
        std::pair(nodes_[message.from - 1]->incarnation(), nodes_[message.to - 1]->incarnation());
    world_.after(delay, [this, bytes, serial, ends, from = message.from, to = message.to] {
      if (cuts_in_flight_ && cut_.contains({from, to})) {
        ++totals_.cut_off;
        return;
      }
      auto decoded = raft::decode_message(bytes);
      if (!decoded) return fail("a message did not survive its encoding: " + decoded.error().text);
      if (may_hear(*nodes_[to - 1], *nodes_[from - 1], ends, *decoded)) {
        safety_.delivered(*decoded, serial);
        nodes_[to - 1]->deliver(std::move(*decoded));
      }
    });
  }
}

// A connection is between two nodes, not between two ids: it ends when one of the nodes does. A
// node may hear from a leader or candidate that its log does not name yet. Any other message counts
// only if it comes from the very node that the log names (server/peer/peer_registry.h).
bool SimCluster::may_hear(const SimNode& to, const SimNode& from,
                          std::pair<uint64_t, uint64_t> incarnations,
                          const raft::Message& message) const {
  if (incarnations != std::pair(from.incarnation(), to.incarnation()) || !to.up()) return false;
  if (peers_) return connected(from.id(), to.id());
  const bool is_request = std::holds_alternative<raft::VoteRequest>(message.body) ||
                          std::holds_alternative<raft::Append>(message.body) ||
                          std::holds_alternative<raft::Heartbeat>(message.body);
  return is_request || to.means(from);
}

// --- the end -----------------------------------------------------------------------------------

void SimCluster::heal() {
  faults_on_ = false;
  follow_membership();
  trace_.say("the faults end");
  cut_.clear();
  for (auto& client : clients_) client->calm_down();
  // A minority of the nodes may stay down. Not if members change or disks are damaged: then all
  // nodes may be needed.
  const bool spares_some = profile_.changes == 0 && profile_.damage == 0;
  size_t down = spares_some ? (profile_.nodes - 1) / 2 : 0;
  for (auto& node : nodes_) {
    node->stop_faults();
    if (node->life() == 0 || retired_.contains(node->id()) || is_lost(*node)) continue;
    if (!node->up() && down > 0 && world_.random().chance(0.5)) {
      --down;
      continue;
    }
    if (!node->up()) node->start();
    node->resume();
  }
}

void SimCluster::check_progress() {
  const uint64_t end = world_.now_us() + kProgressUs;
  const auto acknowledged = [this] {
    uint64_t sum = 0;
    for (auto& client : clients_) sum += client->totals().confirmed;
    return sum;
  };
  const uint64_t before = acknowledged();
  // First ten commands must succeed. Then all clients stop, and the replicas come to agree.
  while (acknowledged() < before + 10 && world_.step(end)) {
  }
  if (acknowledged() < before + 10) {
    return fail("no progress after the faults ended:" + states());
  }
  for (auto& client : clients_) client->stop();
  const uint64_t latest = world_.now_us() + kAgreementUs;
  do {
    world_.run_until(world_.now_us() + 2'000'000);
  } while (!settled() && world_.now_us() < latest);
  check_agreement();
}

bool SimCluster::settled() {
  follow_membership();
  return agreed() && finished() && unbounded_log().empty() && missing_connection().empty();
}

bool SimCluster::finished() const {
  return std::ranges::all_of(clients_, [](const auto& client) { return client->finished(); });
}

// Whether there is a leader, and every member has applied the whole log.
bool SimCluster::agreed() const {
  raft::Index last = 0;
  for (auto& node : nodes_) {
    if (node->up() && node->replica().consensus().is_leader()) {
      last = std::max(last, node->replica().consensus().last_index());
    }
  }
  return last != 0 && std::all_of(nodes_.begin(), nodes_.end(), [this, last](const auto& node) {
           return !counts(*node) || (node->applied_index() == last && node->has_only_committed());
         });
}

bool SimCluster::counts(const SimNode& node) const {
  return node.up() && members_.membership.contexts.contains(node.id());
}

// Called after the last command: all members must have the same data, and must have all that was
// acknowledged.
void SimCluster::check_agreement() {
  raft::Index applied = 0;
  for (auto& node : nodes_) {
    if (node->up()) applied = std::max(applied, node->applied_index());
  }
  for (auto& node : nodes_) {
    if (!counts(*node)) continue;
    if (node->applied_index() != applied) {
      fail(fmt::format("node {} stays at index {} of {}:{}", node->id(), node->applied_index(),
                       applied, states()));
    }
    if (std::string wrong = check_values(*node); !wrong.empty()) fail(wrong);
  }
  if (std::string wrong = missing_connection(); !wrong.empty()) fail(wrong + ":" + states());
  if (std::string wrong = registers_.judge(); !wrong.empty()) fail(wrong);
  if (std::string wrong = unbounded_log(); !wrong.empty()) fail(wrong + ":" + states());
}

// After the last command a log must not be longer than the entries that make the next snapshot due
// and the tail that is kept before the last snapshot.
std::string SimCluster::unbounded_log() const {
  const server::SnapshotLimits& limits = profile_.node.options.snapshots.limits;
  if (limits.log_entries == 0) return "";
  for (auto& node : nodes_) {
    if (!counts(*node)) continue;
    const raft::Status status = node->raft_status();
    if (status.last + 1 - status.first > limits.log_entries + limits.tail_entries) {
      return fmt::format("the log of node {} is not cut: {} to {}", node->id(), status.first,
                         status.last);
    }
  }
  return "";
}

std::string SimCluster::check_values(SimNode& node) {
  if (applications_) {
    // A node that has missed a change of the members does not know all receivers.
    if (profile_.changes != 0) applications_->messages().excuse_all();
    return applications_->check_final(node);
  }
  const FinalValue value_of = [&node](const std::string& key) { return node.read({"GET", key}); };
  std::string wrong = counters_.check_final(value_of);
  if (wrong.empty()) wrong = UserHistory::check_final(value_of);
  if (wrong.empty()) wrong = once_.check_final(value_of);
  if (wrong.empty()) wrong = appends_.check_final(value_of);
  if (wrong.empty()) wrong = Accounts::check_final(value_of);
  registers_.read_all(value_of);
  return wrong;
}

void SimCluster::start() {
  trace_.say(
      "{} nodes, {} clients, reads by {}; node {} comes back (chance {}), {} us away; late {}; "
      "bankers {}",
      profile_.nodes, profile_.clients,
      profile_.node.read_mode == server::ReadMode::kLease ? "lease" : "rounds", home_,
      profile_.returns, profile_.home_delay_us, profile_.late, profile_.bankers);
  for (uint64_t id : were_added_) nodes_[id - 1]->start();
  for (auto& client : clients_) client->start();
  fault_tick();
  return_tick();
  if (peers_) dial_tick();
}

void SimCluster::play() {
  start();
  const uint64_t end = world_.now_us() + profile_.duration_us;
  while (failure_.empty() && world_.step(end)) {
  }
  if (!failure_.empty()) return;
  heal();
  if (profile_.liveness) check_liveness();
  if (failure_.empty()) check_progress();
}

std::string SimCluster::run() {
  const uint64_t began_us = world_.now_us();
  try {
    play();
  } catch (const std::exception& error) {
    fail(error.what());
  }
  sum_up();
  totals_.simulated_us = world_.now_us() - began_us;
  return failure_;
}

void SimCluster::sum_up() {
  for (auto& client : clients_) {
    totals_.acknowledged += client->totals().acknowledged;
    totals_.unknown += client->totals().unknown;
    totals_.refused += client->totals().refused;
    totals_.full_streams += client->totals().full_streams;
    totals_.stalled += client->totals().stalled;
    totals_.timed_out += client->totals().timed_out;
  }
  if (applications_) {
    totals_.large_reads = applications_->large_reads();
    totals_.served_waiters = applications_->queue().served_after_waiting();
    totals_.key_events = applications_->messages().key_events();
    totals_.deliveries = applications_->messages().deliveries();
  }
  totals_.once_retries = once_.retries;
  for (auto& node : nodes_) {
    if (node->up()) totals_.once_duplicates += node->stats().once_duplicates;
    if (profile_.upgrades > 0 && node->up() && node->applied_index() != 0 && !node->loading()) {
      totals_.upgrades |=
          node->replica().state().databases().cluster_version() == data::newest_cluster_version();
    }
    const NodeCounts counts = node->counts();
    totals_.snapshots += counts.snapshots;
    totals_.installs += counts.installs;
    totals_.log_cuts += counts.log_cuts;
    totals_.repairs += counts.repairs;
    totals_.damaged_files += counts.damaged_files;
    totals_.digest_checks += counts.digest_checks;
    totals_.failed_syncs += counts.failed_syncs;
    totals_.stopped_commands += counts.stopped_commands;
  }
  totals_.states = safety_.states();
  totals_.leaders = safety_.leaders();
  totals_.evictions_under_lists = safety_.evictions_under_lists();
  totals_.judged = registers_.operations();
  totals_.undecided = registers_.undecided();
  trace_.say("the end:{}", states());
}

}  // namespace raftkv::sim
