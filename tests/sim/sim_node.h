// One simulated process: the production replica on a simulated disk. crash() ends the process, and
// start() begins a new one with what the disk has kept.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "raft/types.h"
#include "server/cluster/cluster_identity.h"
#include "server/replica/replica.h"
#include "server/session/session.h"
#include "server/session/shared_change.h"
#include "tests/sim/sim_host.h"
#include "tests/sim/trace.h"
#include "tests/sim/workload.h"
#include "tests/sim/world.h"
#include "tests/support/memory_log_store.h"
#include "tests/support/snapshot_memory.h"

namespace raftkv::sim {

struct DiskProfile {
  uint64_t sync_us_min = 100;
  uint64_t sync_us_max = 400;
  // Chance that a sync takes longer, and by how much at most.
  double slow_chance = 0;
  uint64_t slow_us = 0;
  // The longest time that it takes to write the file of a snapshot, and to load it.
  uint64_t snapshot_us_max = 20'000;
};

// The work whose duration grows with the dataset.
enum class SlowPhase : uint8_t {
  kLoad,
  kReplay,
  kInstall,  // checking a received snapshot, before the node accepts it
  kFree,     // freeing the data that a received snapshot replaces
};
inline constexpr std::array kPhaseNames = {"loading", "replaying", "installing", "freeing"};

// A snapshot's file on its way to another node.
struct SnapshotTransfer {
  raft::NodeId from = 0;
  raft::NodeId to = 0;
  raft::SnapshotMeta meta;
  std::string bytes;
  uint64_t checksum = 0;  // of the bytes when they were sent
  // Called once, at the sender, when the transfer has ended: with the index that was installed, or
  // 0 if the transfer failed.
  std::function<void(raft::Index)> done;
};

// Counts over all lives of a node.
struct NodeCounts {
  uint64_t snapshots = 0;
  uint64_t installs = 0;
  uint64_t log_cuts = 0;
  uint64_t repairs = 0;
  uint64_t damaged_files = 0;
  uint64_t digest_checks = 0;
  uint64_t failed_syncs = 0;
  uint64_t stopped_commands = 0;
};

struct NodeProfile {
  DiskProfile disk;
  uint64_t turn_us_max = 150;   // how long input waits for its turn
  int64_t wall_offset_us = 0;   // of its wall clock
  int32_t clock_drift_ppm = 0;  // of its monotonic clock
  server::ReadMode read_mode = server::ReadMode::kReadIndex;
  server::FollowerReads follower_reads = server::FollowerReads::kStale;
  // Chance that the process is stopped within a turn, after it has read the clock and before it
  // reads its input, and how long it is stopped at most.
  double stops_in_turn = 0;
  uint64_t stop_us_max = 1'500'000;
  // Chance that the main thread goes away in the middle of a turn, and chance of a turn in which
  // the standby gets the lock between the main thread's uses of the core.
  double absences = 0;
  double interleavings = 0;
  // Chance that a command is stopped at a random check point, as if it had reached the memory
  // ceiling.
  double memory_stops = 0;
  // Chance that the wall clock is wrong by hours when the process starts, and is corrected a little
  // later.
  double wrong_at_start = 0;
  server::ReplicaOptions options;  // the limits only; SimNode sets the rest
  uint64_t hash_seed = 0;
  uint64_t digest_stride = 1;  // Safety compares digests at the multiples of this index
  std::string host{};          // at which others reach it; empty: as in the log
};

// The node as the log names it as a member. A later node with the same id has another mark.
server::Member describe(uint64_t id, uint64_t incarnation);

// Notes where each read of the log begins.
class WatchedLog final : public storage::MemoryLogStore {
 public:
  void read(raft::Index first, raft::Index last, size_t bytes_limit,
            std::vector<raft::Entry>& out) const override {
    reads.push_back(first);
    MemoryLogStore::read(first, last, bytes_limit, out);
  }
  mutable std::vector<raft::Index> reads;
};

class SimNode final : public server::ReplicaPorts, public server::ReplicaEvents {
 public:
  using Send = std::function<void(raft::Message)>;
  using SendSnapshot = std::function<void(SnapshotTransfer)>;

  // Without `members` the node waits until it is added to a running cluster.
  SimNode(World& world, const Trace& trace, uint64_t id, std::vector<server::Member> members,
          NodeProfile profile, Send send, SendSnapshot send_snapshot);
  ~SimNode() override;

  void start();
  // Ends the process. Of the writes that are not synced, a random number survives: the oldest ones.
  void crash();
  bool up() const { return replica_ != nullptr; }
  // Puts another node, with an empty disk, in the place of this one, under the same id. The old
  // process must have ended. The new node waits until it is added to the cluster.
  void replace();
  uint64_t incarnation() const { return incarnation_; }
  const NodeProfile& profile() const { return profile_; }
  // Installs a release that supports cluster versions up to this one, for the next start.
  void install_release(uint32_t version) { profile_.options.cluster_version_max = version; }
  // For the next start. An empty list stands for --join.
  void edit_flags(std::vector<server::Member> listed) { flags_.listed = std::move(listed); }
  const server::ClusterFlags& flags() const { return flags_; }
  // As stored in the node's data directory.
  const storage::Identity& identity() const { return identity_; }
  void store_joining(const server::Founders& founders) {
    identity_ = server::joined_identity(identity_, founders);
  }
  void store_founding(const server::Founders& founders) {
    identity_ = server::founder_identity(identity_, flags_, founders);
  }
  // For a node with a name, before its first start.
  void enroll(storage::Identity identity) {
    flags_ = {};
    shard_id_ = identity.shard_id;
    identity_ = std::move(identity);
  }
  // This node, with the address at which it listens.
  server::Member as_member() const;
  void move_to(uint16_t peer_port) { peer_port_ = peer_port; }
  // The index of the last snapshot that this node, as leader of the present term, has sent to `to`
  // and that was installed there. 0: none.
  raft::Index transferred(raft::NodeId to) const;
  // False if this node's log means an earlier node that had the id of `other`.
  bool means(const SimNode& other) const;
  // A paused process does nothing. Its input waits until resume().
  void pause() { paused_ = true; }
  void resume();
  bool paused() const { return paused_; }
  // Interrupts the next turn, whatever the chance of that is: for `us`, or for a random time if
  // `us` is 0. `then` is called after that turn.
  void stop_in_next_turn(uint64_t us = 0, std::function<void()> then = {}) {
    stops_next_ = true;
    next_stop_us_ = us;
    after_stop_ = std::move(then);
  }
  // The main thread goes away for long in its next turn.
  void go_away_next() { away_next_ = true; }
  // The main thread is blocked for this long in its next turn.
  void hang_main_thread(uint64_t us) {
    away_next_ = true;
    next_hang_us_ = us;
  }
  // The phase makes no progress for this long from now, even if the process restarts.
  void stall(SlowPhase phase, uint64_t us);
  bool is_in(SlowPhase phase) const;
  // Ends the faults of this node.
  void stop_faults() {
    faults_ended_ = true;
    profile_.stops_in_turn = profile_.absences = profile_.memory_stops = 0;
    set_disk_full(false);
    hung_until_us_ = 0;
    stalled_until_us_ = {};
    // If snapshots are as slow as the slowest, and due after a few entries, nodes would not catch
    // up in time.
    profile_.disk.snapshot_us_max = std::min<uint64_t>(profile_.disk.snapshot_us_max, 50'000);
    crash_at_write_ = stops_next_ = away_next_ = false;
    disk_.fail_next_sync(false);
  }
  // While its disk is full nothing becomes durable, and snapshots fail.
  void set_disk_full(bool full) { disk_.set_disk_full(full); }
  bool disk_full() const { return disk_.disk_full(); }
  // Each further sync takes this long.
  void set_sync_us(uint64_t us) {
    profile_.disk.sync_us_min = profile_.disk.sync_us_max = us;
    profile_.disk.slow_chance = 0;
  }
  // Syncs that begin within this time end after it.
  void hang_disk(uint64_t us) { hung_until_us_ = world_.now_us() + us; }
  // The next sync fails, which ends the process.
  void fail_next_sync() { disk_.fail_next_sync(true); }
  // The process ends shortly after its next write was handed to the disk, before or after its sync.
  void crash_at_write() { crash_at_write_ = true; }
  // Flips a bit on the disk of a crashed node, in its log or its newest snapshot. False if there is
  // nothing to damage.
  bool damage_disk();
  // Flips a bit in the newest snapshot of a running node, which must not restart afterwards.
  bool damage_snapshot();
  // Whether the node has all data that it ever had: nothing was damaged, or all is repaired.
  bool sound() const { return !damaged_; }
  // The end of the log that the node had acknowledged, even if it has lost a part of that since.
  raft::LogEnd log_end() const {
    const storage::LogExtent& log = disk_.synced_log().extent();
    return std::max(log.end(), log.lost());
  }
  // Call this before a test changes the node's dataset directly: from then on digests may differ.
  void expect_differences() { differences_expected_ = true; }
  std::vector<server::DigestDifference> differences;
  std::vector<raft::Index> undecided;
  void shift_wall_clock(int64_t us) { profile_.wall_offset_us += us; }

  // Input for the next turn.
  void deliver(raft::Message message);
  void peer_down(raft::NodeId peer);
  // A snapshot has arrived. Calls `respond` with the index that was installed, 0 if none was. Does
  // not call it if the process ends before.
  void receive_snapshot(const SnapshotTransfer& transfer, std::function<void(raft::Index)> respond);
  // Runs `input` in the next turn, if the process still lives then.
  void enqueue(std::function<void()> input);
  server::Session* connect(server::SessionOwner& owner);
  // Call this within a turn.
  server::Execution execute(server::Session& session, const Words& command);
  // Asks for a change of the members in the next turn. The node may refuse.
  void ask_for(const raft::MemberChange& change);
  // Answers a read from the node's state. That of a leader includes its writes in flight.
  Reply read(const Words& args);
  // True if the state is that of the applied log: no write is in flight, and no script is paused.
  bool has_only_committed() const {
    return replica_->batches().empty() && !replica_->executor().scripts().paused();
  }

  server::Replica& replica() { return *replica_; }
  server::SharedCore& core() { return replica_->consensus().shared(); }
  server::Host& host() { return host_.get(); }
  uint64_t id() const { return id_; }
  uint32_t shard() const { return profile_.options.shard; }
  const std::string& shard_id() const { return shard_id_; }
  server::Stats& stats() { return stats_; }
  // These need a process that is up.
  raft::Status raft_status() const { return replica_->consensus().status(); }
  const std::vector<server::Member>& members() const { return replica_->members().all(); }
  server::MembershipStatus membership() const { return replica_->members().status(); }
  uint64_t applied_index() const { return replica_->state().applied_index(); }
  bool loading() const { return replica_->dataset().loading(); }
  // How often the process was started. Code that keeps a pointer into the process checks this
  // first.
  uint64_t life() const { return life_; }
  std::function<void(SimNode&)> after_start;
  std::function<void(const server::MembershipStatus&, const std::vector<server::Member>&)>
      after_membership;
  // Called after each turn, for the checks.
  std::function<void(SimNode&)> after_turn;
  std::function<void(SimNode&)> after_standby;
  // Called when a write was handed to its disk.
  std::function<void(SimNode&, const raft::DiskWrite&)> after_write;
  // Called in each turn in which the node finds the cluster too new for its release.
  std::function<void(SimNode&)> too_old;
  // Called before the process ends, for those that keep a pointer into it.
  std::function<void(SimNode&)> before_end;
  std::function<void(const ShardNode& to, std::string envelope)> to_shard;
  NodeCounts counts() const;
  const storage::MemoryLogStore& log_store() const { return disk_; }

  // --- ReplicaPorts
  Mutex& consensus_lock() const override;
  void send(raft::Message message) override;
  void send_to_shard(const ShardNode& to, std::string envelope) override {
    to_shard(to, std::move(envelope));
  }
  server::Member reached(const server::Member& logged) const override;
  void persist(raft::DiskWrite persist) override;
  bool postpones_replay() const override { return is_stalled(SlowPhase::kReplay); }
  bool postpones_freeing() const override { return frees_data_ && is_stalled(SlowPhase::kFree); }
  raft::MonotonicUs now_monotonic_us() override;
  uint64_t now_wall_us() override;
  server::ReplicaEvents& event_log() override { return *this; }
  void leadership_changed(const raft::Status& status) override;
  void membership_changed(const server::MembershipStatus& membership,
                          const std::vector<server::Member>& members) override;
  void load_snapshot(const raft::SnapshotMeta& meta) override;
  void send_snapshot(raft::NodeId to, const raft::SnapshotMeta& meta) override;
  void on_divergence(const server::DigestDifference& difference) override;
  void digests_undecided(raft::Index index) override;
  void cluster_is_newer(uint32_t) override { too_old(*this); }

 private:
  void schedule_turn();
  void turn();
  void finish_turn();
  void end_turn(bool had_input);
  void enqueue_for_core(std::function<void(server::SharedCore&)> input);
  void go_away();
  void schedule_standby(uint64_t after_us);
  void standby_turn(size_t count);
  void check_sent_while_away(const raft::Message& message);
  void check_turn(bool idle, raft::Index applied_before);
  void arm_timer();
  void start_sync();
  void sync_group(size_t group);
  bool is_stalled(SlowPhase phase) const {
    return world_.now_us() < stalled_until_us_[static_cast<size_t>(phase)];
  }
  // Runs `input` in a turn after `us`, and after any stall of the phase, if the process still
  // lives.
  void finish_phase(SlowPhase phase, uint64_t us, std::function<void()> input);
  void wake_after_stall(SlowPhase phase);
  void load(storage::SnapshotId id);
  void install();
  void fail_install();
  void write_snapshots();
  void notice_repair();
  void start_without_data();
  void tell_snapshots();
  uint64_t snapshot_delay() { return world_.random().between(100, profile_.disk.snapshot_us_max); }

  // One of the two is set. The standby takes only the second kind.
  struct Input {
    std::function<void()> for_main{};
    std::function<void(server::SharedCore&)> for_core{};
  };
  struct Absence {
    bool blocked = false;  // the main thread uses no processor time
    uint64_t standby_from_us = 0;
    uint64_t standby_at_us = 0;        // the standby's next turn; 0: none is scheduled
    raft::MonotonicUs overdue_at = 0;  // when the absence was first seen beyond its bound
  };
  // A snapshot that has arrived and is being installed.
  struct Install {
    raft::SnapshotMeta meta;
    std::unique_ptr<storage::SnapshotWriter> writer;
    std::function<void(raft::Index)> respond;
  };

  World& world_;
  const Trace& trace_;
  const uint64_t id_;
  uint16_t peer_port_ = describe(id_, 0).peer_port;
  NodeProfile profile_;
  Send send_;
  SendSnapshot send_snapshot_;
  std::string shard_id_ = std::string(40, static_cast<char>('b' + shard()));
  std::string run_id_;
  server::ClusterFlags flags_;
  storage::Identity identity_{.node_id = id_, .incarnation = 1};
  server::Stats stats_;

  WatchedLog disk_;
  storage::SnapshotMemory snapshots_{storage::SnapshotMemory::Finish::kManual};
  std::unique_ptr<Install> install_;
  // By receiver: the last snapshot that was installed there, and the term in which it was sent.
  std::map<raft::NodeId, std::pair<raft::Term, raft::Index>> transferred_;
  std::map<raft::NodeId, uint64_t> transfers_begun_;
  bool writing_snapshots_ = false;  // the next step of the writers is scheduled
  bool frees_data_ = false;         // a snapshot is installed, but its load has not begun
  std::array<uint64_t, kPhaseNames.size()> stalled_until_us_{};
  bool damaged_ = false;
  bool differences_expected_ = false;
  bool discard_ = false;                 // the next start begins without the data
  NodeCounts counts_;                    // without what the present replica counts itself
  std::deque<raft::DiskWrite> writing_;  // handed to the disk, in order
  bool syncing_ = false;
  uint64_t hung_until_us_ = 0;
  bool crash_at_write_ = false;
  bool faults_ended_ = false;
  NodeCounts told_;  // what the trace has reported of this life
  server::ReplicaSlot replica_;
  SimHost host_{world_, replica_, shard_id_, run_id_, stats_};
  std::optional<server::ForwardedChanges> forwarded_;
  uint64_t life_ = 0;
  uint64_t connections_ = 0;
  uint64_t incarnation_ = 0;  // how many nodes had this id before
  bool paused_ = false;
  bool turn_scheduled_ = false;
  bool stops_next_ = false;
  bool away_next_ = false;
  uint64_t next_stop_us_ = 0;
  uint64_t next_hang_us_ = 0;
  std::function<void()> after_stop_;
  uint64_t timer_at_us_ = 0;
  uint64_t sleepless_turns_ = 0;  // in a row: without input or work, but with a timer that is due
  std::vector<Input> inputs_;
  std::optional<Absence> away_;
  bool interleaves_ = false;
  uint64_t main_cpu_us_ = 0;
};

}  // namespace raftkv::sim
