#include "tests/sim/shards/shard_world.h"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <functional>

#include "server/replica/shard/shared_state.h"
#include "tests/sim/cached.h"
#include "tests/sim/shards/operator.h"
#include "tests/sim/shards/shard_workloads.h"
#include "tests/sim/sim_totals.h"

namespace raftkv::sim {
namespace {

constexpr uint64_t kPartitionTickUs = 100'000;
constexpr uint64_t kLateMessageUsMax = 3'000'000;
constexpr uint64_t kPollUs = 50'000;
// How long each step at the end may take.
constexpr uint64_t kFinishUs = 40'000'000;

template <typename... Each>
std::vector<std::unique_ptr<Workload>> workloads_of(std::unique_ptr<Each>... each) {
  std::vector<std::unique_ptr<Workload>> all;
  (all.push_back(std::move(each)), ...);
  return all;
}

template <typename Plain, typename... Args>
std::unique_ptr<Workload> sharded(Args&&... args) {
  return std::make_unique<Sharded>(std::make_unique<Plain>(std::forward<Args>(args)...));
}

}  // namespace

ShardWorld::ShardWorld(uint64_t seed, ShardProfile profile)
    : profile_(std::move(profile)), sharded_(seed) {
  for (const Profile& shard : profile_.shards)
    watch(*sharded_.clusters.emplace_back(std::make_unique<SimCluster>(world_, shard)));
  const SimClient::Character tool{.think_us_max = 4'000};
  add_client(
      workloads_of(std::make_unique<Operator>(sharded_, profile_.founders, profile_.removes)),
      tool);
  for (const HostileLoop::Habits& habits : profile_.movers) {
    auto mover =
        std::make_unique<HostileLoop>(sharded_, habits, std::bind_front(&ShardWorld::fail, this));
    movers_.push_back(mover.get());
    add_client(workloads_of(std::move(mover)), tool);
  }
  add_programs();
}

void ShardWorld::watch(SimCluster& cluster) {
  cluster.after_turn = [this, &cluster](SimNode& node) {
    check_owners(node);
    if (change_streams_) change_streams_->after_turn(node, cluster.safety());
    for (auto& client : clients_) client->node_turned(node);
  };
  cluster.before_end = [this](SimNode& node) {
    for (auto& client : clients_) client->connection_lost(node);
    for (HostileLoop* mover : movers_) mover->node_ends(node);
  };
  for (const auto& node : cluster.nodes())
    node->to_shard = std::bind_front(&ShardWorld::route, this, std::cref(*node));
}

SimClient& ShardWorld::add_client(Workloads workloads, SimClient::Character character) {
  std::vector<SimNode*> nodes;
  std::vector<const Safety*> safety;
  for (const auto& cluster : sharded_.clusters) {
    safety.push_back(&cluster->safety());
    for (const auto& node : cluster->nodes()) nodes.push_back(node.get());
  }
  return *clients_.emplace_back(
      std::make_unique<SimClient>(world_, trace_, clients_.size(), nodes, std::move(workloads),
                                  character, safety, std::bind_front(&ShardWorld::fail, this)));
}

// They keep no map of the slots, and only follow redirects. So they often ask a wrong shard.
void ShardWorld::add_programs() {
  const size_t keys = profile_.keys;
  const auto add = [this](Workloads workloads, SimClient::Character character) {
    programs_.push_back(&add_client(std::move(workloads), character));
  };
  const auto thinking = [](uint64_t us_max) {
    return SimClient::Character{.wanders = 0.05, .think_us_max = us_max};
  };
  for (const uint64_t think_us_max : {30'000, 80'000}) {
    Workloads all = workloads_of(sharded<Counters>(counters_, keys, false),
                                 sharded<Registers>(registers_, clients_.size(), keys, false),
                                 sharded<Accounts>(), sharded<Deadlines>(deadlines_, keys, true));
    if (profile_.queue) all.push_back(sharded<Producer>(queue_));
    add(std::move(all), thinking(think_us_max));
  }
  add(workloads_of(sharded<Accounts>(1)), {.think_us_max = 500'000});
  add(workloads_of(sharded<Counters>(counters_, keys, true, true)),
      {.stays_anywhere = true, .wanders = 0.2, .think_us_max = 50'000});
  add(workloads_of(std::make_unique<ShardedOnce>(once_, keys, sharded_.totals.wrong_shards)),
      thinking(80'000));
  for (int i = 0; profile_.queue && i < 2; ++i)
    add(workloads_of(sharded<Consumer>(queue_)), thinking(50'000));
  if (profile_.libraries) add(workloads_of(std::make_unique<SharedChanges>()), thinking(400'000));
  for (int i = 0; profile_.shards.front().node.options.maxmemory != 0 && i < 3; ++i) {
    add(workloads_of(std::make_unique<Cached>(clients_.size(), Cached::Policies::kNone)),
        thinking(30'000));
  }
  if (profile_.change_streams) {
    change_streams_.emplace(world_.random(), ChangeStreams::Setting::kShards, /*maxmemory=*/0,
                            sharded_.totals, add);
  }
  if (!profile_.users) return;
  users_.creations_may_be_late = true;
  add(workloads_of(sharded<UserAdmin>(users_)), {.wanders = 0.3, .think_us_max = 100'000});
  for (const bool stays : {false, true}) {
    add(workloads_of(sharded<UserCalls>(users_, true)),
        {.stays_anywhere = stays, .wanders = 0.05, .think_us_max = 40'000});
  }
}

void ShardWorld::set_verbose() {
  trace_.turn_on();
  for (auto& cluster : sharded_.clusters) cluster->set_verbose();
}

// --- the network between the shards --------------------------------------------------------------

// A node that is cut off from its own shard still reaches the others.
void ShardWorld::route(const SimNode& from, const ShardNode& to, std::string envelope) {
  ++sharded_.totals.shard_messages;
  const auto has_host = [&to](const Profile& shard) { return shard.node.host == to.peer_host; };
  const uint32_t shard = std::ranges::find_if(profile_.shards, has_host)->node.options.shard;
  Random& random = world_.random();
  if (cut_.contains({from.shard(), shard}) || (faults_on_ && random.chance(profile_.loss))) return;
  uint64_t delay_us = random.between(20, profile_.delay_us_max);
  if (faults_on_ && random.chance(profile_.late)) delay_us += random.below(kLateMessageUsMax);
  SimNode* const node = sharded_.at(shard).nodes().at(to.id - 1).get();
  world_.after(delay_us, [node, envelope = std::move(envelope)] {
    node->enqueue([node, envelope] { node->replica().on_shard_message(envelope); });
  });
}

void ShardWorld::partition_tick() {
  if (!faults_on_) return;
  world_.after(kPartitionTickUs, [this] { partition_tick(); });
  Random& random = world_.random();
  if (random.chance(0.1)) cut_.clear();
  if (!random.chance(profile_.partitions)) return;
  for (uint32_t from = 1; from <= sharded_.size(); ++from) {
    for (uint32_t to = 1; to <= sharded_.size(); ++to) {
      if (from == to || random.chance(0.5)) continue;
      trace_.say("shard {} does not reach shard {}", from, to);
      cut_.insert({from, to});
    }
  }
}

// --- checks --------------------------------------------------------------------------------------

// Only the owner of a slot raises its epoch. So if a shard owns a slot, no shard may have committed
// a higher epoch. That also fails if a topology has left its shard before the commit.
void ShardWorld::check_owners(SimNode& node) {
  const server::StateMachine& state = node.replica().state();
  const server::ShardState& shard = state.shard();
  if (shard.record().number == 0 || node.loading()) return;
  // A follower of shard 1 may hear the other shards before it has applied its own JOIN.
  if (shard.record().replaced || node.replica().gossip().is_disputed()) {
    return fail(fmt::format("node {} has suspended the healthy shard {}: {}", node.id(),
                            node.shard(), node.replica().gossip().suspension().text));
  }
  const bool committed = state.databases().undo().is_committed(shard.changed_at());
  // A follower may be in the middle of its last entry.
  const bool current = &node == sharded_.current_leader(node.shard());
  bool has_news = false;
  for (uint16_t slot = 0; slot < kSlotCount; slot += kBlockSlots) {
    const SlotOwner& own = shard.topology().slots.at(slot);
    const SlotOwner& decided = sharded_.decided.at(slot);
    const bool outdated = current && shard.owns(slot) && own.epoch < decided.epoch;
    if (outdated || (committed && own.epoch == decided.epoch && own.shard != decided.shard)) {
      return fail(fmt::format(
          "node {} of shard {} has slot {} at shard {} in epoch {}, but it is at shard {} in epoch "
          "{}",
          node.id(), node.shard(), slot, own.shard, own.epoch, decided.shard, decided.epoch));
    }
    has_news |= own.epoch > decided.epoch;
    if (!shard.owns(slot)) continue;
    uint64_t& owned_epoch = sharded_.owned_epochs[{node.shard(), slot}];
    owned_epoch = std::max(owned_epoch, own.epoch);
  }
  if (committed && has_news) sharded_.decided.merge(shard.topology().slots);
}

// What is left to do; empty if nothing is.
std::string ShardWorld::unsettled() {
  if (!std::ranges::all_of(clients_, &SimClient::finished)) return "a client has not finished";
  for (uint32_t number = 1; number <= sharded_.size(); ++number) {
    const auto wrong = [number](const char* what) {
      return fmt::format("shard {} {}", number, what);
    };
    SimNode* const leader = sharded_.current_leader(number);
    if (leader == nullptr || !sharded_.at(number).settled()) return wrong("does not agree");
    const server::StateMachine& state = leader->replica().state();
    const server::ShardState& shard = state.shard();
    if (shard.has_hidden_keys()) return wrong("imports or cleans up");
    if (!shard.down_error().empty()) return wrong("does not serve");
    if (shard.phase() == ShardPhase::kLeft) continue;
    if (shard.topology().slots != sharded_.decided) return wrong("has an old slot map");
    if (server::SharedState(state).encode() !=
        server::SharedState(sharded_.current_leader(1)->replica().state()).encode()) {
      return wrong("has other users, libraries or settings than shard 1");
    }
  }
  return "";
}

std::string ShardWorld::check_keys() const {
  SlotSet served;
  std::string wrong;
  for (uint32_t number = 1; number <= sharded_.size(); ++number) {
    const server::StateMachine& state = sharded_.current_leader(number)->replica().state();
    const SlotSet owned = state.shard().record().owned();
    served = served | owned;
    test::for_each_entry_in(state, SlotSet::all() - owned, [&](uint32_t, const auto& entry) {
      wrong = fmt::format("shard {} keeps the hidden key {}", number, data::key_of(entry));
    });
  }
  if (served != SlotSet::all()) return "no shard serves " + (SlotSet::all() - served).text();
  return wrong;
}

std::string ShardWorld::check_histories() {
  const FinalRead read = [this](const Words& plain_args) {
    const Words args = with_hash_tags(plain_args);
    return sharded_.current_leader(sharded_.decided.at(key_slot(args[1])).shard)->read(args);
  };
  const FinalValue value_of = [&read](const std::string& key) { return read({"GET", key}); };
  registers_.read_all(value_of);
  for (const std::string& wrong :
       {counters_.check_final(value_of), once_.check_final(value_of),
        Accounts::check_final(value_of), UserHistory::check_final(value_of),
        queue_.check_final(read), registers_.judge()}) {
    if (!wrong.empty()) return wrong;
  }
  return "";
}

std::string ShardWorld::states() const {
  std::string text;
  for (uint32_t number = 1; number <= sharded_.size(); ++number) {
    text += fmt::format("\nshard {}:{}\n", number, sharded_.at(number).states());
    if (SimNode* const leader = sharded_.at(number).leader())
      text += leader->replica().state().shard().record().encode();
  }
  return text;
}

void ShardWorld::fail(const std::string& what) {
  if (!failure_.empty()) return;
  trace_.say("FAILED: {}", what);
  failure_ = fmt::format("at {} us: {}", world_.now_us(), what);
}

bool ShardWorld::failed() {
  for (uint32_t number = 1; number <= sharded_.size() && failure_.empty(); ++number) {
    const std::string& failure = sharded_.at(number).failure();
    if (!failure.empty()) failure_ = fmt::format("shard {} {}", number, failure);
  }
  return !failure_.empty();
}

// --- the run -------------------------------------------------------------------------------------

// False if the time is up, or something has failed.
template <typename Done>
bool ShardWorld::run_until(uint64_t within_us, Done done) {
  for (const uint64_t end_us = world_.now_us() + within_us; !failed();) {
    if (done()) return true;
    if (world_.now_us() >= end_us) break;
    world_.run_until(world_.now_us() + kPollUs);
  }
  return false;
}

void ShardWorld::play() {
  for (auto& cluster : sharded_.clusters) cluster->start();
  for (size_t i = 0; i <= movers_.size(); ++i) clients_[i]->start();
  partition_tick();
  // A cluster with keys can only be the first shard with all slots.
  const auto may_have_keys = [this] { return profile_.founders == 1 || sharded_.joined != 0; };
  const bool began = run_until(profile_.duration_us, may_have_keys);
  const auto start_programs = [this] { std::ranges::for_each(programs_, &SimClient::start); };
  if (began) {
    start_programs();
    run_until(profile_.duration_us, [] { return false; });
  }
  if (failed()) return;

  trace_.say("the faults end, and the movers die");
  faults_on_ = false;
  cut_.clear();
  for (auto& cluster : sharded_.clusters) cluster->heal();
  for (auto& client : clients_) client->calm_down();
  for (size_t i = 0; i <= movers_.size(); ++i) clients_[i]->stop();
  if (!run_until(kFinishUs, [this] { return sharded_.joined == sharded_.size(); }))
    return fail("a shard does not join:" + states());
  if (!began) start_programs();
  finish();
}

void ShardWorld::finish() {
  const auto confirmed = [this] {
    uint64_t sum = 0;
    for (const SimClient* program : programs_) sum += program->totals().confirmed;
    return sum;
  };
  if (!run_until(kFinishUs, [&, goal = confirmed() + 10] { return confirmed() >= goal; }))
    return fail("no progress after the faults ended:" + states());
  std::ranges::for_each(programs_, &SimClient::stop);
  if (!run_until(kFinishUs, [this] { return unsettled().empty(); }))
    return fail(unsettled() + ":" + states());
  for (auto& cluster : sharded_.clusters) cluster->check_agreement();
  if (const std::string wrong = check_keys(); !wrong.empty()) return fail(wrong);
  if (const std::string wrong = check_histories(); !wrong.empty()) fail(wrong);
}

std::string ShardWorld::run() {
  const uint64_t began_us = world_.now_us();
  try {
    play();
  } catch (const std::exception& error) {
    fail(error.what());
  }
  failed();
  SimCluster::Totals& totals = sharded_.totals;
  for (auto& cluster : sharded_.clusters) {
    cluster->sum_up();
    add(totals, cluster->totals());
  }
  for (const SimClient* program : programs_) {
    totals.acknowledged += program->totals().acknowledged;
    totals.unknown += program->totals().unknown;
    totals.refused += program->totals().refused;
    totals.full_streams += program->totals().full_streams;
    totals.stalled += program->totals().stalled;
  }
  totals.once_retries = once_.retries;
  totals.served_waiters = queue_.served_after_waiting();
  totals.judged = registers_.operations();
  totals.undecided = registers_.undecided();
  totals.simulated_us = world_.now_us() - began_us;
  return failure_;
}

}  // namespace raftkv::sim
