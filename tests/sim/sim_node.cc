#include "tests/sim/sim_node.h"

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "base/memory_ceiling.h"
#include "server/command/cluster/member_context.h"
#include "server/replica/dataset/recover_log.h"
#include "server/replica/dataset/start_point.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::sim {

namespace {

// Simulated wall clocks begin in 2026.
constexpr int64_t kWallEpochUs = 1'767'225'600'000'000;
constexpr uint64_t kLongestSleepUs = 3'600'000'000;
constexpr uint64_t kFullDiskRetryUs = 50'000;
constexpr int64_t kWrongClockUsMax = 7'200'000'000;
constexpr uint64_t kSetRightUsMax = 3'000'000;
constexpr uint64_t kSleeplessTurnsMax = 100;
// Two for each follower of the largest simulated cluster.
constexpr std::ptrdiff_t kReadsForFollowersMax = 18;

}  // namespace

server::Member describe(uint64_t id, uint64_t incarnation) {
  const auto port = static_cast<uint16_t>(7000 + id);
  server::Member member{id, "node", port, "node", static_cast<uint16_t>(port + 10'000)};
  if (incarnation != 0) member.mark = std::to_string(incarnation);
  return member;
}

SimNode::SimNode(World& world, const Trace& trace, uint64_t id, std::vector<server::Member> members,
                 NodeProfile profile, Send send, SendSnapshot send_snapshot)
    : world_(world),
      trace_(trace),
      id_(id),
      profile_(profile),
      send_(std::move(send)),
      send_snapshot_(std::move(send_snapshot)),
      flags_{.listed = std::move(members), .shard_id = shard_id_} {}

// A session that the replica keeps alive uses host_.
SimNode::~SimNode() {
  forwarded_.reset();
  replica_.reset();
}

raft::MonotonicUs SimNode::now_monotonic_us() {
  const auto now = static_cast<int64_t>(world_.now_us());
  return static_cast<uint64_t>(now + now * profile_.clock_drift_ppm / 1'000'000);
}

uint64_t SimNode::now_wall_us() {
  return static_cast<uint64_t>(kWallEpochUs + static_cast<int64_t>(world_.now_us()) +
                               profile_.wall_offset_us);
}

void SimNode::start() {
  server::ReplicaOptions options = profile_.options;
  options.raft.id = id_;
  identity_ = server::identity_at_start(identity_, flags_).value();
  options.raft.bootstrap =
      server::bootstrap_membership(server::first_members(identity_, flags_.listed));
  auto recovery = server::recover_log(disk_, options.raft);
  if (!recovery) throw std::runtime_error(recovery.error().text);
  raft::RecoveredState* const recovered = &recovery->state;
  if (std::exchange(discard_, false)) {
    const auto left =
        server::discard_log_for_repair(disk_, options.raft, "its data differ", *recovered);
    if (!left) throw std::runtime_error(left.error().text);
    damaged_ = true;
  }
  const auto start = server::find_start_point(disk_, snapshots_, options.raft, *recovered);
  if (!start) throw std::runtime_error(start.error().text);
  const bool as_it_was = start->notice.empty() && recovery->notice.empty();
  // After a repair, a start may still report the old damage, until there is a new snapshot.
  if (!damaged_ && counts_.repairs == 0 && !as_it_was) {
    throw std::runtime_error("nobody damaged this disk, but: " + start->notice + recovery->notice);
  }
  if (world_.random().chance(profile_.wrong_at_start)) {
    const int64_t off =
        static_cast<int64_t>(world_.random().below(2 * kWrongClockUsMax)) - kWrongClockUsMax;
    shift_wall_clock(off);
    world_.after(world_.random().below(kSetRightUsMax), [this, off] { shift_wall_clock(-off); });
  }
  ++life_;
  trace_.say("node {} starts: term {}, log {} to {}, snapshot {}{}", id_,
             recovered->hard_state.term, recovered->first_index, recovered->last_index,
             recovered->snapshot.index,
             recovered->repair_until == 0
                 ? ""
                 : fmt::format(", lost what it held up to {}", recovered->repair_until));
  stats_ = {};
  told_ = {};
  options.raft.random_seed = world_.random().next();
  options.hash_seed = profile_.hash_seed;
  options.read_mode = profile_.read_mode;
  options.follower_reads = profile_.follower_reads;
  options.snapshots.shard_id = shard_id_;
  options.snapshots.job.writer.on_progress = [this, life = life_] {
    if (life == life_ && up()) schedule_turn();
  };
  replica_ = std::make_unique<server::Replica>(options, std::move(*recovered), disk_, snapshots_,
                                               stats_, *this);
  forwarded_.emplace(*replica_, host_.get());
  run_id_ = fmt::format("{:08x}{:016x}{:016x}", id_, life_, 0);
  paused_ = false;
  timer_at_us_ = 0;
  schedule_turn();
  if (start->snapshot.index != 0) load(start->snapshot);
  if (after_start) after_start(*this);
}

void SimNode::crash() {
  trace_.say("node {} ends, {} writes are not synced", id_, disk_.staged());
  // Clients leave their sessions while the replica still exists. The commands in flight end with
  // the replica.
  if (before_end) before_end(*this);
  forwarded_.reset();
  ++life_;
  counts_ = counts();
  // From now on the snapshot writers of this life can't change the disk, even if they end later.
  snapshots_.crash();
  install_.reset();
  transferred_.clear();
  writing_snapshots_ = frees_data_ = false;
  replica_.reset();
  inputs_.clear();
  away_.reset();
  turn_scheduled_ = false;
  writing_.clear();
  syncing_ = false;
  crash_at_write_ = false;
  disk_.crash(world_.random().below(disk_.staged() + 1), world_.random().chance(0.5));
}

void SimNode::replace() {
  if (up()) throw std::logic_error("the node before still runs");
  ++incarnation_;
  flags_.listed.clear();
  identity_ = {.node_id = id_, .incarnation = incarnation_ + 1};
  disk_ = {};
  snapshots_ = storage::SnapshotMemory(storage::SnapshotMemory::Finish::kManual);
  damaged_ = discard_ = false;
}

server::Member SimNode::as_member() const {
  server::Member member = describe(id_, incarnation_);
  member.peer_port = peer_port_;
  return member;
}

server::Member SimNode::reached(const server::Member& logged) const {
  server::Member member = logged;
  if (!profile_.host.empty()) member.client_host = member.peer_host = profile_.host;
  return member;
}

bool SimNode::means(const SimNode& other) const {
  const server::Member* member = replica_->members().find(other.id());
  return member == nullptr || member->mark == describe(other.id(), other.incarnation()).mark;
}

void SimNode::resume() {
  paused_ = false;
  if (up()) schedule_turn();
}

void SimNode::deliver(raft::Message message) {
  if (!up()) return;
  enqueue_for_core([message = std::move(message)](server::SharedCore& core) mutable {
    core.step(std::move(message));
  });
}

void SimNode::peer_down(raft::NodeId peer) {
  if (!up()) return;
  enqueue_for_core([=](server::SharedCore& core) { core.peer_down(peer); });
}

void SimNode::enqueue_for_core(std::function<void(server::SharedCore&)> input) {
  inputs_.push_back({.for_core = std::move(input)});
  schedule_turn();
}

void SimNode::enqueue(std::function<void()> input) {
  if (!up()) return;
  inputs_.push_back({.for_main = std::move(input)});
  schedule_turn();
}

server::Session* SimNode::connect(server::SessionOwner& owner) {
  server::ClientState client;
  client.id = ++connections_;
  return server::Session::open(*replica_, host_.get(), owner, std::move(client));
}

// Most commands have few check points, and a transaction or a script may have hundreds.
server::Execution SimNode::execute(server::Session& session, const Words& command) {
  const std::vector<std::string_view> args(command.begin(), command.end());
  Random& random = world_.random();
  if (profile_.memory_stops == 0 || !random.chance(profile_.memory_stops)) {
    return session.execute(args);
  }
  MemoryCeiling::stop_at_check_point(random.between(1, uint64_t{1} << random.below(7)));
  const server::Execution execution = session.execute(args);
  if (MemoryCeiling::stop_at_check_point(0) == 0) ++counts_.stopped_commands;
  return execution;
}

void SimNode::ask_for(const raft::MemberChange& change) {
  enqueue([this, change] { (void)replica_->leadership().change_members(change); });
}

Reply SimNode::read(const Words& args) {
  const std::vector<std::string_view> views(args.begin(), args.end());
  server::StateMachine& state = replica_->state();
  resp::ReplyBuffer out;
  resp::ReplyWriter writer(out);
  // All deadlines are settled at the log's own time.
  (void)state.run_read(*server::CommandTable::instance().resolve(views), views, 0,
                       data::Clock::at(state.log_time_ms()), writer);
  const std::string bytes = out.str();
  std::string_view rest = bytes;
  return take_reply(rest);
}

void SimNode::send(raft::Message message) {
  check_sent_while_away(message);
  send_(std::move(message));
}

void SimNode::persist(raft::DiskWrite persist) {
  if (persist.compaction) ++counts_.log_cuts;
  disk_.stage(persist);
  if (after_write) after_write(*this, persist);
  if (std::exchange(crash_at_write_, false)) {
    world_.after(world_.random().below(2 * profile_.disk.sync_us_max), [this, life = life_] {
      if (life == life_ && up() && !faults_ended_) crash();
    });
  }
  writing_.push_back(std::move(persist));
  start_sync();
}

// One sync runs at a time. It covers all that was staged when it began.
void SimNode::start_sync() {
  if (syncing_ || writing_.empty()) return;
  syncing_ = true;
  const DiskProfile& disk = profile_.disk;
  uint64_t delay = world_.random().between(disk.sync_us_min, disk.sync_us_max);
  if (world_.random().chance(disk.slow_chance)) delay += world_.random().below(disk.slow_us + 1);
  if (hung_until_us_ > world_.now_us()) delay += hung_until_us_ - world_.now_us();
  const size_t group = writing_.size();
  world_.after(delay, [this, group, life = life_] {
    if (life != life_ || !up()) return;
    sync_group(group);
  });
}

void SimNode::sync_group(size_t group) {
  const auto synced = disk_.sync_through(writing_[group - 1].token.sequence);
  if (!synced && synced.error().code == ErrorCode::kDiskFull) {
    world_.after(kFullDiskRetryUs, [this, group, life = life_] {
      if (life == life_ && up()) sync_group(group);
    });
    return;
  }
  if (!synced) {
    // After a failed sync the process does not know what is on the disk, so it ends.
    ++counts_.failed_syncs;
    trace_.say("node {}: {}", id_, synced.error().text);
    return crash();
  }
  for (size_t i = 0; i < group; ++i) {
    // The completion waits for a turn like any input, also while the process is paused.
    auto persist = std::make_shared<raft::DiskWrite>(std::move(writing_.front()));
    writing_.pop_front();
    enqueue_for_core([persist](server::SharedCore& core) { core.persisted(std::move(*persist)); });
  }
  syncing_ = false;
  start_sync();
}

void SimNode::schedule_turn() {
  if (away_) return schedule_standby(profile_.turn_us_max / 2);
  if (turn_scheduled_ || paused_) return;
  turn_scheduled_ = true;
  world_.after(world_.random().below(profile_.turn_us_max + 1), [this, life = life_] {
    if (life != life_ || !up()) return;
    if (paused_) {
      turn_scheduled_ = false;
    } else {
      turn();
    }
  });
}

void SimNode::turn() {
  replica_->visit_core();
  const bool stops = std::exchange(stops_next_, false);
  if (!stops && !world_.random().chance(profile_.stops_in_turn)) return finish_turn();
  uint64_t us = stops ? next_stop_us_ : 0;
  if (us == 0) us = world_.random().below(profile_.stop_us_max);
  world_.after(us, [this, stops, life = life_] {
    if (life != life_ || !up()) return;
    finish_turn();
    if (stops && after_stop_) std::exchange(after_stop_, {})();
  });
}

// turn_scheduled_ stays set until here, so that no second turn begins while this one is stopped.
void SimNode::finish_turn() {
  turn_scheduled_ = false;
  const auto happens = [this](double chance) {
    return chance > 0 && world_.random().chance(chance);
  };
  const bool interleaves = happens(profile_.interleavings);
  if (happens(0.05)) {  // without jemalloc the replica finds no reason to move anything
    data::Relocator relocator({.copies_shared = happens(0.5), .moves_all = true});
    for (int step = 0; step < 4; ++step) replica_->state().databases().defragment(relocator);
  }
  const bool had_input = !inputs_.empty();
  for (Input& input : std::exchange(inputs_, {})) {
    if (input.for_main) {
      input.for_main();
    } else if (interleaves) {
      inputs_.push_back(std::move(input));
    } else {
      input.for_core(core());
      replica_->visit_core();
    }
  }
  if (away_next_ || happens(profile_.absences)) return go_away();
  interleaves_ = interleaves;
  end_turn(had_input);
  if (interleaves && up()) schedule_turn();
}

void SimNode::end_turn(bool had_input) {
  disk_.reads.clear();
  const raft::Index applied = applied_index();
  bool has_work = replica_->end_turn();
  interleaves_ = false;
  has_work |= forwarded_->advance();
  if (has_work) schedule_turn();
  check_turn(!had_input && !has_work && disk_.reads.empty(), applied);
  notice_repair();
  if (replica_->dataset().may_be_discarded()) start_without_data();
  tell_snapshots();
  if (replica_->snapshot_status().in_progress) write_snapshots();
  if (after_turn) after_turn(*this);
  if (!inputs_.empty()) schedule_turn();
  arm_timer();
}

// Work takes no simulated time. So this counts what would keep a real loop from its clients.
void SimNode::check_turn(bool idle, raft::Index applied_before) {
  // A turn with work does not end the count, or busy clients would hide a timer that stays due.
  if (idle) ++sleepless_turns_;
  if (replica_->next_deadline() > now_monotonic_us()) sleepless_turns_ = 0;
  if (sleepless_turns_ > kSleeplessTurnsMax) {
    throw std::runtime_error(fmt::format("node {} has no work, but its timer is always due", id_));
  }
  const auto for_followers = std::ranges::count_if(
      disk_.reads, [applied_before](raft::Index first) { return first <= applied_before; });
  if (for_followers > kReadsForFollowersMax) {
    throw std::runtime_error(fmt::format(
        "node {} reads its disk {} times for followers in one turn", id_, for_followers));
  }
}

void SimNode::leadership_changed(const raft::Status& status) {
  if (status.role == raft::Role::kLeader) {
    trace_.say("node {} leads in term {}", id_, status.term);
  } else {
    trace_.say("node {} leads no more; term {}, leader {}", id_, status.term, status.leader);
  }
}

void SimNode::membership_changed(const server::MembershipStatus& membership,
                                 const std::vector<server::Member>& members) {
  if (after_membership) after_membership(membership, members);
  if (!trace_.on()) return;
  std::string text;
  for (const server::Member& member : members) {
    constexpr const char* kRoles[] = {"", " (learner)", " (leaving)"};
    text += fmt::format(" {}{}", member.id, kRoles[static_cast<size_t>(member.role)]);
  }
  trace_.say("node {} has the members{}, of index {}{}{}", id_, text, membership.index,
             membership.joint ? ", joint" : "", membership.committed ? "" : ", not committed");
}

void SimNode::arm_timer() {
  // The replica's clock may drift, so the timer ends a little late, and the next turn checks again.
  const raft::MonotonicUs now = now_monotonic_us();
  const raft::MonotonicUs deadline = std::min(replica_->next_deadline(), now + kLongestSleepUs);
  const auto own = static_cast<int64_t>(deadline > now ? deadline - now : 0);
  const auto wait = own * 1'000'000 / (1'000'000 + profile_.clock_drift_ppm);
  const uint64_t at = world_.now_us() + static_cast<uint64_t>(wait) + 10;
  if (timer_at_us_ > world_.now_us() && timer_at_us_ <= at) return;
  timer_at_us_ = at;
  world_.after(at - world_.now_us(), [this, at, life = life_] {
    if (life != life_ || !up() || timer_at_us_ != at) return;
    schedule_turn();
  });
}

}  // namespace raftkv::sim
