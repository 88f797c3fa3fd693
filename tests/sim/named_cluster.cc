#include "tests/sim/named_cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <stdexcept>

namespace raftkv::sim {
namespace {

constexpr uint64_t kRoundUs = 500'000;
constexpr uint64_t kWriteUs = 100'000;
constexpr uint16_t kFirstPeerPort = 17'000;

server::Member addresses_of(size_t machine) {
  const auto port = static_cast<uint16_t>(kFirstPeerPort + machine);
  return {0, "pod", static_cast<uint16_t>(port - 10'000), "pod", port};
}

}  // namespace

NamedCluster::NamedCluster(uint64_t seed) : world_(seed) {
  for (Machine& machine : machines_) machine.directory = new_directory();
  write_tick();
}

NamedCluster::~NamedCluster() {
  for (Directory& directory : directories_) directory.end_write();
}

// --- machines ----------------------------------------------------------------------------------

NamedCluster::Directory* NamedCluster::new_directory() {
  Directory& directory = directories_.emplace_back();
  directory.identity = {.node_id = 1, .incarnation = world_.random().next()};
  return &directory;
}

SimNode* NamedCluster::replica_of(size_t machine) const {
  return machines_[machine].joiner ? machines_[machine].directory->node.get() : nullptr;
}

std::optional<size_t> NamedCluster::machine_of(const std::string& shard_id, uint64_t id) const {
  for (size_t i = 0; i < kMachines; ++i) {
    const storage::Identity& identity = machines_[i].directory->identity;
    if (identity.shard_id == shard_id && identity.node_id == id) return i;
  }
  return std::nullopt;
}

void NamedCluster::start(size_t index) {
  Machine& machine = machines_[index];
  if (machine.joiner) return;
  server::Joiner::Options options{
      .name = fmt::format("pod-{}", index), .addresses = addresses_of(index), .peers = {}};
  for (size_t i = 0; i < kFounders; ++i) options.peers.push_back(peer_endpoint(addresses_of(i)));
  machine.joiner.emplace(std::move(options), machine.directory->identity);
  if (machine.directory->node) machine.directory->node->start();
  ask(index);
}

void NamedCluster::crash(size_t index) {
  machines_[index].directory->end_write();
  if (SimNode* node = replica_of(index)) node->crash();
  machines_[index].joiner.reset();
  ++machines_[index].life;
}

void NamedCluster::wipe(size_t index) {
  trace_.say("pod-{} gets an empty directory", index);
  crash(index);
  machines_[index].directory = new_directory();
}

// --- the network -------------------------------------------------------------------------------

uint64_t NamedCluster::delay_us() {
  Random& random = world_.random();
  return random.between(50, faults_ && random.chance(0.05) ? 1'500'000 : 2000);
}

bool NamedCluster::reaches(size_t from, size_t to) {
  return machines_[to].joiner && !cut_.contains({from, to}) &&
         !(faults_ && world_.random().chance(0.02));
}

// The handshake keeps clusters apart, and an id belongs to one directory: see enroll().
void NamedCluster::route(size_t from, const std::string& shard_id, raft::Message message) {
  world_.after(delay_us(), [=, this, message = std::move(message)] {
    const auto to = machine_of(shard_id, message.to);
    if (to && reaches(from, *to)) replica_of(*to)->deliver(message);
  });
}

void NamedCluster::carry(size_t from, const std::string& shard_id, SnapshotTransfer transfer) {
  constexpr uint64_t kTimeoutUs = 2'000'000;
  const auto end = [done = transfer.done, ended = std::make_shared<bool>()](raft::Index index) {
    if (!std::exchange(*ended, true)) done(index);
  };
  world_.after(kTimeoutUs, [end] { end(0); });
  world_.after(delay_us(), [=, this] {
    const auto to = machine_of(shard_id, transfer.to);
    if (to && reaches(from, *to)) replica_of(*to)->receive_snapshot(transfer, end);
  });
}

// --- what server/process/enrollment.cc does ------------------------------------------------------

void NamedCluster::ask(size_t from) {
  Machine& machine = machines_[from];
  const auto& peers = machine.joiner->begin_round(bootstrap_ ? "" : "it is too late");
  const auto answers = std::make_shared<Answers>(peers.size(), std::unexpected("no answer"));
  uint64_t round_us = 0;
  for (size_t i = 0; i < peers.size(); ++i) {
    const size_t to = peers[i].port - kFirstPeerPort;
    const uint64_t there_us = delay_us();
    round_us = std::max(round_us, there_us + delay_us());
    world_.after(there_us,
                 [=, this, join_request = encode_join_request(machine.joiner->description())] {
                   if (!reaches(from, to)) return;
                   auto answered = answer(to, join_request);
                   if (!cut_.contains({to, from})) (*answers)[i] = std::move(answered);
                 });
  }
  world_.after(round_us, [=, this, life = machine.life] {
    if (machines_[from].life == life) decide(from, *answers);
  });
}

server::JoinHandler NamedCluster::handler(size_t machine) const {
  server::JoinHandler handler{.description = machines_[machine].joiner->description(),
                              .founders = machines_[machine].directory->identity.founders,
                              .status = {},
                              .membership = {},
                              .election_timeout_us = raft::Options().election_timeout_us};
  if (SimNode* node = replica_of(machine)) {
    handler.status = node->raft_status();
    handler.membership = node->replica().consensus().membership().membership;
    handler.settled = node->replica().consensus().membership_settled();
  }
  return handler;
}

server::Joiner::Answer NamedCluster::answer(size_t machine, const std::string& join_request) {
  const server::NodeDescription asker = server::decode_join_request(join_request).value();
  machines_[machine].joiner->on_cluster_seen(asker.shard_id);
  const auto result = handler(machine).handle(asker);
  if (!result.changes.empty()) {
    replica_of(machine)->enqueue([=, this] {
      const auto changes = handler(machine).handle(asker).changes;
      if (changes.empty()) return;
      const bool begun = replica_of(machine)->replica().leadership().change_all_members(changes);
      if (begun && changes.size() > 1) ++totals_.replacements;
    });
  }
  return server::decode_join_reply(encode_join_reply(result.answer)).value();
}

void NamedCluster::decide(size_t index, const Answers& answers) {
  using Kind = server::Joiner::Decision::Kind;
  Machine& machine = machines_[index];
  SimNode* const node = replica_of(index);
  auto decision = machine.joiner->end_round(answers, !node || node->raft_status().last == 0);
  if (!decision.what.empty()) trace_.say("pod-{}: {}", index, decision.what);
  if (decision.kind == Kind::kDone) return;
  if (decision.kind == Kind::kAskAgain) {
    return world_.after(world_.random().below(kRoundUs), [=, this, life = machine.life] {
      if (machines_[index].life == life) ask(index);
    });
  }
  crash(index);
  if (decision.kind == Kind::kEnroll) {
    enroll(index, std::move(decision.identity));
  } else {
    ++totals_.set_aside;
    wipe(index);
  }
  start(index);
}

void NamedCluster::enroll(size_t machine, storage::Identity identity) {
  if (!ids_[identity.shard_id].insert(identity.node_id).second) {
    throw std::runtime_error(fmt::format("two directories have the id {}", identity.node_id));
  }
  totals_.clusters_stored = ids_.size();
  NodeProfile profile;
  profile.options.snapshots.limits.log_bytes = 0;
  profile.options.snapshots.limits.log_entries = 50;
  profile.options.snapshots.limits.tail_entries = 10;
  Directory& directory = *machines_[machine].directory;
  directory.node = std::make_unique<SimNode>(
      world_, trace_, identity.node_id, std::vector<server::Member>(), profile,
      std::bind_front(&NamedCluster::route, this, machine, identity.shard_id),
      std::bind_front(&NamedCluster::carry, this, machine, identity.shard_id));
  directory.node->enroll(identity);
  directory.node->after_turn = std::bind_front(&NamedCluster::after_turn, this);
  directory.identity = std::move(identity);
}

// --- clients and checks --------------------------------------------------------------------------

void NamedCluster::after_turn(SimNode& node) {
  const server::Consensus& core = node.replica().consensus();
  if (core.is_leader() && shard_id_.empty()) shard_id_ = node.shard_id();
  if (core.is_leader() && shard_id_ != node.shard_id()) {
    throw std::runtime_error("a second cluster has a leader");
  }
  if (shard_id_ != node.shard_id()) return;
  const raft::MembershipAt& at = core.membership();
  if (at.index <= core.commit_index()) committed_members_ = std::max(committed_members_, at.index);
  std::erase_if(in_force_, [this](const auto& one) { return one.index < committed_members_; });
  if (at.index >= committed_members_ && std::ranges::count(in_force_, at) == 0) {
    in_force_.push_back(at);
  }
}

void NamedCluster::Directory::end_write() {
  if (session != nullptr) std::exchange(session, nullptr)->close();
}

void NamedCluster::write_tick() {
  world_.after(kWriteUs, [this] { write_tick(); });
  for (size_t i = 0; i < kMachines; ++i) {
    Directory& directory = *machines_[i].directory;
    if (directory.session != nullptr && !directory.session->output().empty()) {
      if (directory.session->output().str() == "+OK\r\n") acknowledged_.push_back(directory.key);
      totals_.acknowledged = acknowledged_.size();
      directory.end_write();
    }
    SimNode* const node = replica_of(i);
    if (node == nullptr || !node->replica().consensus().is_leader()) continue;
    node->enqueue([this, node, &directory] {
      if (directory.session != nullptr) return;
      directory.session = node->connect(directory);
      directory.key = ++last_key_;
      const Words command = {"SET", std::to_string(directory.key), "v"};
      if (node->execute(*directory.session, command) == server::Execution::kWait) {
        directory.end_write();
      }
    });
  }
}

std::string NamedCluster::unhealed(size_t count) {
  const std::vector<uint64_t> wanted = acknowledged_;
  pass(1'000'000);
  if (acknowledged_.size() == wanted.size()) return "no write is acknowledged";
  for (size_t i = 0; i < count; ++i) {
    SimNode* const node = replica_of(i);
    if (node == nullptr || node->shard_id() != shard_id_ ||
        node->membership().self != server::MembershipState::kVoter ||
        node->members().size() != count) {
      return fmt::format("pod-{} is not one of {} voters", i, count);
    }
    for (const uint64_t key : wanted) {
      if (node->read({"EXISTS", std::to_string(key)}).integer == 1) continue;
      return fmt::format("pod-{} lacks the acknowledged write {}", i, key);
    }
  }
  return "";
}

// --- faults ------------------------------------------------------------------------------------

bool NamedCluster::keeps_quorum(const raft::Membership& membership, size_t without) const {
  const auto has_disk = [&](uint64_t id) {
    return machine_of(shard_id_, id).value_or(without) != without;
  };
  const auto enough = [&](const std::vector<raft::NodeId>& voters) {
    return voters.empty() ||
           static_cast<size_t>(std::ranges::count_if(voters, has_disk)) > voters.size() / 2;
  };
  // A learner's last acknowledgement may be in flight when it loses its disk, and get it promoted.
  std::vector<raft::NodeId> at_worst = membership.voters;
  std::ranges::remove_copy_if(membership.learners, std::back_inserter(at_worst), has_disk);
  return enough(at_worst) && enough(membership.outgoing_voters);
}

bool NamedCluster::may_wipe(size_t machine) {
  // One founder of three, while it is not known yet which cluster will get a quorum.
  if (shard_id_.empty()) return !std::exchange(wiped_early_, true);
  bool other_founder = false;
  for (size_t i = 0; i < kFounders; ++i) {
    other_founder |= i != machine && machines_[i].directory->identity.shard_id == shard_id_;
  }
  return (other_founder || !bootstrap_) && std::ranges::all_of(in_force_, [&](const auto& at) {
           return keeps_quorum(at.membership, machine);
         });
}

// raftkv-cli members remove --name. The machine keeps its directory.
void NamedCluster::remove(size_t machine) {
  for (size_t i = 0; i < kMachines; ++i) {
    SimNode* const node = replica_of(i);
    if (node == nullptr || i == machine) continue;
    node->enqueue([=, this] {
      const auto member = std::ranges::find(node->members(), fmt::format("pod-{}", machine),
                                            [](const server::Member& one) { return name_of(one); });
      const raft::Membership& membership = node->replica().consensus().membership().membership;
      if (member == node->members().end() || !keeps_quorum(membership, machine)) return;
      const raft::MemberChange change{.kind = raft::MemberChange::Kind::kRemove, .id = member->id};
      if (node->replica().leadership().change_members(change))
        machines_[machine].was_removed = true;
    });
  }
}

void NamedCluster::random_fault() {
  Random& random = world_.random();
  faults_ = true;
  const size_t machine = random.below(kMachines);
  if (random.chance(0.5)) start(machine);
  if (random.chance(0.03)) crash(machine);
  if (random.chance(shard_id_.empty() ? 0.1 : 0.04) && may_wipe(machine)) wipe(machine);
  if (random.chance(0.2) && machine >= kFounders) remove(machine);
  if (random.chance(0.003)) {
    for (size_t i = 0; i < kMachines; ++i) crash(i);
  }
  if (random.chance(0.005) && !shard_id_.empty()) bootstrap_ = false;
  if (random.chance(0.06)) cut_.clear();
  if (!random.chance(0.04)) return;
  for (size_t other = 0; other < kMachines; ++other) {
    if (other == machine || random.chance(0.2)) continue;
    cut_.insert({other, machine});
    if (random.chance(0.8)) cut_.insert({machine, other});
  }
}

void NamedCluster::heal() {
  faults_ = false;
  cut_.clear();
  for (size_t i = 0; i < kMachines; ++i) start(i);
  pass(5'000'000);
  // Neither a removed node nor one that has heard of a cluster changes its mind while it runs.
  for (size_t i = 0; i < kMachines; ++i) {
    if (shard_id_.empty() || machines_[i].was_removed) crash(i);
  }
  for (size_t i = 0; i < kMachines; ++i) start(i);
}

}  // namespace raftkv::sim
