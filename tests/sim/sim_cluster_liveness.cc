// The liveness phase, modelled on TigerBeetle's: faults persist, but a quorum remains usable.
// Random faults cannot show a livelock, because the next fault or repair soon ends it.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "tests/sim/sim_cluster.h"

namespace raftkv::sim {
namespace {

// The time within which reads and writes must resume after each event.
constexpr uint64_t kLivenessBoundUs = 60'000'000;
constexpr uint64_t kLivenessPollUs = 20'000;
constexpr uint64_t kOneWayDelayUsMax = 500'000;
constexpr uint64_t kStarvedPauseUsMax = 100'000;
constexpr uint64_t kStarvedRunUs = 25'000;
constexpr uint64_t kEndlessUs = 100 * kLivenessBoundUs;

// Writes a key and reads it back. Records when the newest successful pair was sent.
class ServiceProbe final : public Workload {
 public:
  ServiceProbe(const World& world, uint64_t& served_since_us)
      : world_(world), served_since_us_(served_since_us) {}

  Pipeline next(Random&) override {
    const auto count = [this, sent_us = world_.now_us(),
                        replies = std::make_shared<int>()](const Reply&) {
      if (++*replies == 2) served_since_us_ = std::max(served_since_us_, sent_us);
      return std::string();
    };
    return {{.args = {"INCR", "probe"}, .replied = count},
            {.args = {"GET", "probe"}, .replied = count}};
  }

 private:
  const World& world_;
  uint64_t& served_since_us_;
};

}  // namespace

void SimCluster::check_liveness() {
  trace_.say("the liveness phase begins");
  faults_persist_ = true;
  link_delay_us_.clear();
  // Most workloads would only time out from now on.
  for (auto& client : clients_) client->stop();
  for (int i = 0; i < 2; ++i) add_probe(/*think_us_max=*/200'000);
  if (!check_slow_phase()) return;

  const uint64_t common_sync_us =
      world_.random().chance(0.3) ? world_.random().below(profile_.node.options.raft.disk_stall_us)
                                  : 0;
  for (auto& node : nodes_) slow_down(*node, common_sync_us);

  if (!await_service("service did not resume") || !check_transfer()) return;
  if (!run_until([this] { return is_stable(); }, "a member did not catch up")) return;
  if (!(world_.random().chance(0.2) ? check_damaged_snapshot() : check_failover())) return;

  trace_.say("the liveness phase ends");
  faults_persist_ = false;
  for (auto& node : nodes_) node->set_sync_us(profile_.node.disk.sync_us_max);
  heal();
}

SimClient& SimCluster::add_probe(uint64_t think_us_max) {
  std::vector<std::unique_ptr<Workload>> workloads;
  workloads.push_back(std::make_unique<ServiceProbe>(world_, served_since_us_));
  add_client(std::move(workloads),
             {.think_us_max = think_us_max, .patience_us = kLivenessBoundUs / 6});
  clients_.back()->start();
  return *clients_.back();
}

// `common_sync_us`: the latency of all disks; 0 if they differ.
void SimCluster::slow_down(SimNode& node, uint64_t common_sync_us) {
  Random& random = world_.random();
  const uint64_t pause_us = random.chance(0.2) ? random.between(1, kStarvedPauseUsMax) : 0;
  if (pause_us != 0) {
    ++totals_.starved_nodes;
    starve(node, pause_us);
  }
  // A completion also waits for the node's next turn, and its clock may be fast.
  const uint64_t slowest_us = profile_.node.options.raft.disk_stall_us / 100 * 98 - pause_us -
                              2 * node.profile().turn_us_max;
  uint64_t sync_us = std::min(common_sync_us, slowest_us);
  if (sync_us == 0 && random.chance(0.5))
    sync_us = random.chance(0.3) ? slowest_us : random.below(slowest_us);
  if (sync_us != 0) ++totals_.slow_disks;
  node.set_sync_us(sync_us);
  const uint64_t delay_us = random.chance(0.2) ? random.below(kOneWayDelayUsMax) : 0;
  if (delay_us != 0) ++totals_.slow_links;
  for (auto& other : nodes_) {
    for (const auto& link : {std::pair(node.id(), other->id()), std::pair(other->id(), node.id())})
      link_delay_us_[link] = std::max(link_delay_us_[link], delay_us);
  }
  trace_.say("node {}: syncs of {} us, link delays of {} us, pauses of {} us", node.id(), sync_us,
             delay_us, pause_us);
}

// As under a CPU quota: the process alternates between a pause and a short run.
void SimCluster::starve(SimNode& node, uint64_t pause_us) {
  if (!faults_persist_) return;
  node.pause();
  world_.after(pause_us, [&node] { node.resume(); });
  world_.after(pause_us + kStarvedRunUs, [this, &node, pause_us] { starve(node, pause_us); });
}

// Fails the run with `what` unless `done` becomes true within the bound.
bool SimCluster::run_until(const std::function<bool()>& done, const char* what) {
  const uint64_t began_us = world_.now_us();
  while (failure_.empty() && !done()) {
    if (world_.now_us() - began_us > kLivenessBoundUs)
      fail(fmt::format("under persistent faults, {}:{}", what, states()));
    world_.run_until(world_.now_us() + kLivenessPollUs);
  }
  return failure_.empty();
}

bool SimCluster::await_service(const char* what) {
  return run_until([this, now_us = world_.now_us()] { return served_since_us_ > now_us; }, what);
}

// True if the membership is final, and each running member is undamaged and follows the leader.
bool SimCluster::is_stable() {
  follow_membership();
  SimNode* const leads = leader();
  if (leads == nullptr || !leads->replica().consensus().membership_settled() || !counts(*leads))
    return false;
  const raft::Status status = leads->raft_status();
  return std::ranges::all_of(status.peers, [&](const raft::PeerStatus& peer) {
    const SimNode& node = *nodes_[peer.id - 1];
    return !node.up() || (node.sound() && node.raft_status().term == status.term && peer.active &&
                          peer.match >= members_.index && peer.match != 0);
  });
}

// Asks for a transfer to a random voter, and again whenever an attempt has ended.
bool SimCluster::check_transfer() {
  if (!run_until([this] { return is_stable(); }, "a member did not catch up")) return false;
  const std::vector<raft::NodeId>& voters = members_.membership.voters;
  SimNode& target = *nodes_[voters[world_.random().below(voters.size())] - 1];
  // Voters rightly elect another node if the target's first heartbeat misses their timeout.
  const uint64_t round_trip_us = 2 * link_delay_us_[{leader()->id(), target.id()}];
  if (!target.up() || round_trip_us >= profile_.node.options.raft.election_timeout_us) return true;
  ++totals_.transfers;
  trace_.say("leadership is to move to node {}", target.id());
  uint64_t next_request_us = 0;
  const auto has_moved = [&] {
    SimNode* const leads = leader();
    if (leads == nullptr || leads == &target) return leads == &target;
    if (world_.now_us() < next_request_us) return false;
    next_request_us = world_.now_us() + kLivenessBoundUs / 5;
    leads->enqueue([leads, &target] { leads->replica().leadership().transfer(target.id()); });
    return false;
  };
  return run_until(has_moved, "leadership did not move") &&
         await_service("service did not resume after a transfer");
}

std::vector<raft::NodeId> SimCluster::running_voters() const {
  std::vector<raft::NodeId> voters = members_.membership.voters;
  std::erase_if(voters, [this](raft::NodeId id) { return !nodes_[id - 1]->up(); });
  return voters;
}

// Stops the follower, and compacts the leader's log so that the follower will need a snapshot.
bool SimCluster::leave_behind(SimNode& follower) {
  const raft::Index needed = leader()->raft_status().last + 1;
  follower.crash();
  const auto is_compacted = [&] {
    SimNode* const leads = leader();
    if (leads == nullptr || leads->applied_index() < needed) return false;
    if (leads->raft_status().first > needed) return true;
    const auto still_needs_log = [&](const raft::PeerStatus& peer) {
      return peer.match < needed &&
             peer.silent_us < profile_.node.options.snapshots.limits.patience_us;
    };
    if (std::ranges::any_of(leads->raft_status().peers, still_needs_log)) return false;
    leads->enqueue([leads, needed] {
      server::DatasetLifecycle& dataset = leads->replica().dataset();
      dataset.snapshots().compact_log_through(needed);
      if (!dataset.snapshots().status().in_progress) dataset.request_snapshot();
    });
    return false;
  };
  return run_until(is_compacted, "the log was not compacted");
}

// The quorum comes to depend on a follower that needs the leader's snapshot, which is damaged.
bool SimCluster::check_damaged_snapshot() {
  const size_t quorum = members_.membership.voters.size() / 2 + 1;
  std::vector<raft::NodeId> followers = running_voters();
  if (followers.size() <= quorum) return true;
  std::erase(followers, leader()->id());
  SimNode& lagging = *nodes_[followers.front() - 1];
  if (!leave_behind(lagging)) return false;
  trace_.say("the snapshot of node {} is damaged", leader()->id());
  if (leader()->damage_snapshot()) ++totals_.flipped_bits;
  followers = running_voters();
  std::erase(followers, leader()->id());
  for (size_t i = quorum - 2; i < followers.size(); ++i) nodes_[followers[i] - 1]->crash();
  lagging.start();
  return await_service("service did not resume with a damaged snapshot");
}

// The leader, and then further voters, crash or run out of space while a quorum remains.
bool SimCluster::check_failover() {
  Random& random = world_.random();
  const size_t quorum = members_.membership.voters.size() / 2 + 1;
  std::vector<raft::NodeId> usable = running_voters();
  for (raft::NodeId id = leader()->id(); usable.size() > quorum;
       id = usable[random.below(usable.size())]) {
    std::erase(usable, id);
    if (random.chance(0.3)) {
      ++totals_.full_disks;
      trace_.say("the disk of node {} stays full", id);
      nodes_[id - 1]->set_disk_full(true);
    } else {
      ++totals_.crashes;
      nodes_[id - 1]->crash();
    }
    if (random.chance(0.3)) break;
  }
  return await_service("service did not resume after the leader failed");
}

// --- slow phases -------------------------------------------------------------------------------

// The ways in which a leader is replaced. A shutdown and leader_priority use the two transfers.
enum class SimCluster::Succession : uint8_t {
  kTransfer,
  kTransferToSlowNode,  // which must decline; a transfer to any node follows
  kRemoval,
  kCrash,
  kCrashWithUnequalLogs,  // only the slow node has the last entries
  kPartition,
  kFullDisk,
  kHungDisk,
  kHungMainThread,
  kCount,
};

// A ready voter must succeed the leader, however long another voter's load, replay, snapshot
// installation or freeing takes.
bool SimCluster::check_slow_phase() {
  if (!await_service("service did not resume") ||
      !run_until([this] { return is_stable(); }, "a member did not catch up"))
    return false;
  std::vector<raft::NodeId> followers = running_voters();
  std::erase(followers, leader()->id());
  if (followers.size() <= members_.membership.voters.size() / 2) return true;
  Random& random = world_.random();
  SimNode& slow = *nodes_[followers[random.below(followers.size())] - 1];
  const SlowPhase phase = random.chance(0.3)
                              ? SlowPhase::kReplay
                              : static_cast<SlowPhase>(random.below(kPhaseNames.size()));

  // The network keeps messages in order, so only the leader can cause the followers' logs to
  // differ.
  const uint64_t delay_us_max = std::exchange(profile_.delay_us_max, 20);
  cuts_in_flight_ = false;
  // The slow node acknowledges entries before the ready followers do.
  for (auto& node : nodes_)
    node->set_sync_us(node.get() == &slow || node.get() == leader() ? 5'000 : 8'000);
  if (!enter_phase(slow, phase) || !check_succession(slow, phase)) return false;
  profile_.delay_us_max = delay_us_max;
  return true;
}

bool SimCluster::enter_phase(SimNode& follower, SlowPhase phase) {
  Random& random = world_.random();
  follower.crash();
  follower.start();
  const bool needs_snapshot =
      phase == SlowPhase::kReplay ? random.chance(0.5) : !follower.is_in(phase);
  if (needs_snapshot) {
    if (!leave_behind(follower)) return false;
    follower.start();
  }
  // A long load leaves a long replay.
  follower.stall(SlowPhase::kLoad, random.below(6'000'000));
  follower.stall(phase, kEndlessUs);
  return await_service("service did not continue while a follower started") &&
         run_until([&] { return follower.is_in(phase) && leader() != nullptr; },
                   "a slow phase did not begin");
}

SimCluster::Succession SimCluster::draw_succession(SlowPhase phase) {
  using enum Succession;
  const auto how = static_cast<Succession>(world_.random().below(static_cast<uint64_t>(kCount)));
  // A node gets no entries before it has installed the snapshot.
  if (how == kCrashWithUnequalLogs && phase == SlowPhase::kInstall) return kCrash;
  const size_t voters = members_.membership.voters.size();
  const bool may_shrink = profile_.changes > 0 && voters > 3 && running_voters().size() == voters;
  return how == kRemoval && !may_shrink ? kCrash : how;
}

void SimCluster::depose(SimNode& old, SimNode& slow, Succession how) {
  using enum Succession;
  const auto transfer = [&old](raft::NodeId target) {
    old.enqueue([&old, target] { old.replica().leadership().transfer(target); });
  };
  const raft::Options& options = profile_.node.options.raft;
  switch (how) {
    case kTransferToSlowNode:
      transfer(slow.id());
      world_.run_until(world_.now_us() + 2 * options.election_timeout_us);
      run_until([&old] { return !old.replica().leadership().transferring(); },
                "a transfer did not end");
      return transfer(0);
    case kTransfer:
      return transfer(0);
    case kRemoval:
      return old.ask_for({.kind = raft::MemberChange::Kind::kRemove, .id = old.id()});
    case kCrashWithUnequalLogs:
      for (auto& node : nodes_) {
        if (node.get() != &slow) cut_.insert({old.id(), node->id()});
      }
      world_.run_until(world_.now_us() + options.election_timeout_us / 2);
      return old.crash();
    case kCrash:
      return old.crash();
    case kPartition:
      for (auto& node : nodes_) cut_.insert({old.id(), node->id()});
      return deafen(old.id());
    case kFullDisk:
      return old.set_disk_full(true);
    case kHungDisk:
      return old.hang_disk(3 * options.disk_stall_us);
    case kHungMainThread:
      return old.hang_main_thread(profile_.node.options.main_stall_us +
                                  10 * options.election_timeout_us);
    case kCount:
      std::unreachable();
  }
}

bool SimCluster::check_succession(SimNode& slow, SlowPhase phase) {
  const raft::Index committed = leader()->raft_status().commit;
  // The leader is replaced while batches follow each other without a pause.
  for (int i = 0; i < 4; ++i) {
    world_.after(400'000, [&probe = add_probe(/*think_us_max=*/20'000)] { probe.stop(); });
  }
  world_.run_until(world_.now_us() + 300'000);
  // A main thread may still be in a long command that began among the random faults. Its node also
  // declines a transfer while it replays the backlog.
  const auto is_ready = [&](raft::NodeId id) {
    SimNode& node = *nodes_[id - 1];
    return id == slow.id() || (node.applied_index() > committed &&
                               node.replica().dataset().fitness() == raft::Fitness::kFit);
  };
  if (!run_until(
          [&] { return leader() != nullptr && std::ranges::all_of(running_voters(), is_ready); },
          "a member did not catch up"))
    return false;
  SimNode& old = *leader();
  const Succession how = draw_succession(phase);
  const raft::Term term = old.raft_status().term;
  const uint64_t campaigns = slow.raft_status().elections_started;
  const bool is_slow = slow.is_in(phase);  // a snapshot may have replaced the backlog
  ++totals_.slow_successions;
  trace_.say("node {} is to lose its leadership (succession {})", old.id(), static_cast<int>(how));
  depose(old, slow, how);

  const auto ready_node_leads = [&] {
    const SimNode* const leads = leader();
    return leads != nullptr && leads != &slow && leads->raft_status().term > term;
  };
  const std::string during =
      fmt::format(" while node {} was {}", slow.id(), kPhaseNames[static_cast<size_t>(phase)]);
  if (!run_until(ready_node_leads, ("no ready node took over" + during).c_str())) return false;
  if (how <= Succession::kRemoval && is_slow && slow.raft_status().elections_started != campaigns)
    fail("a transfer went to the wrong node" + during);
  // Until it has installed the snapshot, the slow node cannot be part of a quorum for writes.
  if (phase != SlowPhase::kInstall && !await_service(("service did not resume" + during).c_str()))
    return false;

  slow.stop_faults();
  old.stop_faults();
  mend();
  if (!old.up() && how != Succession::kRemoval) old.start();
  return failure_.empty();
}

}  // namespace raftkv::sim
