// The production replica with a log in memory. The test controls the time and the disk. Clients
// send commands as text and get replies as bytes. The node is alone, or leads followers that
// acknowledge everything until the test silences them.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "server/command/cluster/member_context.h"
#include "server/replica/dataset/start_point.h"
#include "server/replica/replica.h"
#include "server/session/session.h"
#include "storage/data/primitives/allocate.h"
#include "storage/snapshot/snapshot_loader.h"
#include "tests/support/fake_host.h"
#include "tests/support/memory_log_store.h"
#include "tests/support/snapshot_memory.h"

namespace raftkv::test {

inline constexpr char kOutOfMemory[] =
    "-OOM command not allowed when used memory > 'maxmemory'.\r\n";
inline constexpr char kTooMuchData[] =
    "-OOM command not allowed when used memory > 'maxmemory'. The command was rolled back "
    "because it would have greatly exceeded the limit\r\n";

class OneNode final : public server::ReplicaPorts, public server::ReplicaEvents {
 public:
  // After this the node leads a cluster of so many voters, itself included.
  explicit OneNode(server::ReplicaOptions options = {}, size_t voters = 1) {
    options.raft.id = 1;
    for (uint64_t id = host_.members_field.size() + 1; id <= voters; ++id) {
      const auto port = static_cast<uint16_t>(7000 + id);
      host_.members_field.push_back(
          {id, "127.0.0.1", port, "127.0.0.1", static_cast<uint16_t>(port + 10'000)});
    }
    host_.members_field.resize(voters);
    options.raft.bootstrap = server::bootstrap_membership(host_.members_field);
    options_ = options;
    replica_ = std::make_unique<server::Replica>(options, *disk_.recover(), disk_, snapshots_,
                                                 stats_, *this);
    become_leader();
  }
  void become_leader() {
    settle();
    while (!replica_->consensus().is_leader()) {
      pass_ms(50);
      settle();
    }
  }

  // For the replica that the next restart() creates.
  server::ReplicaOptions& options() { return options_; }
  // Kills the process and starts it again with what its disk has kept. Clients must be gone. The
  // node does not lead yet. If it starts from a snapshot, the test must load that.
  server::StartPoint restart() {
    replica_.reset();
    writing_.clear();
    answers_.clear();
    disk_.crash(0);
    snapshots_.crash();
    raft::RecoveredState recovered = *disk_.recover();
    server::StartPoint start =
        *server::find_start_point(disk_, snapshots_, options_.raft, recovered);
    replica_ = std::make_unique<server::Replica>(options_, std::move(recovered), disk_, snapshots_,
                                                 stats_, *this);
    return start;
  }
  Result<server::LoadedState> read_snapshot(storage::SnapshotId id) {
    auto loaded = storage::load_snapshot(**snapshots_.open(id), id, "");
    if (!loaded) return std::unexpected(loaded.error().text);
    return server::decode_loaded_state(std::move(*loaded));
  }
  storage::MemoryLogStore& log_store() { return disk_; }
  storage::SnapshotMemory& snapshot_files() { return snapshots_; }

  // A node that belongs to no cluster, and waits until it is added to one.
  struct Waiting {};
  explicit OneNode(Waiting) {
    server::ReplicaOptions options;
    options.raft.id = 1;
    replica_ = std::make_unique<server::Replica>(options, *disk_.recover(), disk_, snapshots_,
                                                 stats_, *this);
    settle();
  }

  // Runs turns, disk writes and the followers' answers until nothing is left to do.
  void settle() {
    bool more = true;
    while (more) {
      more = replica_->end_turn();
      if (after_turn) after_turn();
      if (disk_works_) more |= finish_writes();
      more |= deliver_answers();
    }
  }
  std::function<void()> after_turn;  // of settle()
  // Runs one turn. Nothing is written to the disk.
  void turn() { replica_->end_turn(); }
  // Finishes all writes to the disk, and tells the replica.
  bool finish_writes() {
    const bool any = !writing_.empty();
    while (!writing_.empty()) {
      raft::DiskWrite persist = std::move(writing_.front());
      writing_.pop_front();
      if (!disk_.sync_through(persist.token.sequence)) std::abort();
      replica_->persisted(std::move(persist));
    }
    return any;
  }
  // Finishes the oldest write as the log writer's thread does. True if that asks for a turn.
  bool finish_write_in_background() {
    raft::DiskWrite persist = std::move(writing_.front());
    writing_.pop_front();
    if (!disk_.sync_through(persist.token.sequence)) std::abort();
    const std::lock_guard lock(consensus_lock());
    return replica_->consensus().shared().persisted(std::move(persist));
  }
  // Gives the followers' answers to the replica.
  bool deliver_answers() {
    const bool any = !answers_.empty();
    while (!answers_.empty()) {
      raft::Message answer = std::move(answers_.front());
      answers_.pop_front();
      replica_->step(std::move(answer));
    }
    return any;
  }
  void silence_followers() { followers_answer_ = false; }
  void silence_follower(raft::NodeId id) { silent_.insert(id); }
  void wake_follower(raft::NodeId id) { silent_.erase(id); }
  void wake_followers() { followers_answer_ = followers_store_ = true; }
  // The follower `to` has installed the snapshot that this node has sent.
  void finish_transfer(raft::NodeId to, raft::Index index) {
    follower_last_[to] = index;
    replica_->dataset().snapshot_sent(to, index);
  }
  // The followers still answer heartbeats, but do not acknowledge entries any more.
  void stop_followers_disks() { followers_store_ = false; }
  // Node 2 leads in a later term. This node learns of it and steps down.
  void depose() {
    replica_->step({.from = 2,
                    .to = 1,
                    .term = replica_->consensus().term() + 1,
                    .body = raft::Heartbeat{.commit = 0, .round = 1}});
  }
  // This node follows node 2, and gets an entry of this kind and time, which is committed at once.
  void follow_entry(uint64_t time_us, std::string payload = "",
                    raft::EntryKind kind = raft::EntryKind::kCommands) {
    raft::Entry entry{.term = replica_->consensus().term(),
                      .index = replica_->consensus().last_index() + 1,
                      .time_us = time_us,
                      .kind = kind,
                      .payload = std::make_shared<const std::string>(std::move(payload))};
    const raft::Index index = entry.index;
    raft::Append append{
        .prev_index = index - 1, .prev_term = last_term_, .commit = index, .entries = {}};
    last_term_ = entry.term;
    append.entries.push_back(std::move(entry));
    replica_->step({.from = 2, .to = 1, .term = replica_->consensus().term(), .body = append});
  }
  // This node follows node 2, and installs node 2's dataset.
  bool install(server::LoadedState state) {
    last_term_ = state.meta.term;
    state.meta.membership = replica_->consensus().membership().membership;
    if (!replica_->install(state.meta)) return false;
    replica_->loaded(std::move(state));
    return true;
  }
  // Whether node 2 answers this follower's read requests with its commit index.
  void answer_reads(bool yes) { reads_answered_ = yes; }
  bool followers_know_time = true;         // false: they have just started, too
  size_t read_requests = 0;                // that this node has sent
  uint64_t last_read_number = 0;           // of these
  std::vector<raft::NodeId> told_to_lead;  // by this node, as their leader

  void stop_disk() { disk_works_ = false; }
  void start_disk() { disk_works_ = true; }
  // Moves both clocks forward.
  void pass_ms(uint64_t ms) {
    monotonic_us_ += ms * 1000;
    wall_us_ += static_cast<int64_t>(ms) * 1000;
  }
  void pass_us(uint64_t us) {
    monotonic_us_ += us;
    wall_us_ += static_cast<int64_t>(us);
  }
  void set_wall_back_ms(int64_t ms) { wall_us_ -= ms * 1000; }

  server::Replica& replica() { return *replica_; }
  FakeHost& host() {
    host_.access_field = &replica_->access();
    host_.subscriptions_field = &replica_->pub_sub().subscriptions();
    host_.tracking_field = &replica_->observers().tracking();
    return host_;
  }
  uint64_t now_ms() const { return static_cast<uint64_t>(wall_us_) / 1000; }

  void send(raft::Message message) override {
    if (std::holds_alternative<raft::TimeoutNow>(message.body)) told_to_lead.push_back(message.to);
    if (std::holds_alternative<raft::ReadRequest>(message.body)) ++read_requests;
    const auto* note = std::get_if<raft::SideMessage>(&message.body);
    const bool tells_version = note != nullptr && server::VersionMessage::decode(note->bytes);
    if (note != nullptr && !tells_version) notes.push_back(message);
    if (!followers_answer_ || silent_.contains(message.to)) return;
    raft::Message answer{.from = message.to,
                         .to = 1,
                         .term = message.term,
                         .time_us = followers_know_time ? kEpochUs + monotonic_us_ : 0,
                         .body = {}};
    if (const auto* vote = std::get_if<raft::VoteRequest>(&message.body)) {
      answer.body = raft::VoteReply{.pre = vote->pre, .granted = true};
    } else if (const auto* append = std::get_if<raft::Append>(&message.body)) {
      if (!followers_store_) return;
      const raft::Index match = append->prev_index + append->entries.size();
      raft::Index& last = follower_last_[message.to];
      if (append->prev_index > last) {  // an entry before is missing
        answer.body = raft::AppendReply{
            .rejected_prev = append->prev_index, .hint_index = last, .hint_term = message.term};
      } else {
        last = std::max(last, match);
        answer.body = raft::AppendReply{.accepted = true, .match = match};
      }
    } else if (const auto* heartbeat = std::get_if<raft::Heartbeat>(&message.body)) {
      answer.body =
          raft::HeartbeatReply{.round = heartbeat->round, .last_index = follower_last_[message.to]};
    } else if (const auto* request = std::get_if<raft::ReadRequest>(&message.body)) {
      last_read_number = request->number;
      if (!reads_answered_) return;
      answer.body =
          raft::ReadReply{.number = request->number, .index = replica_->consensus().commit_index()};
    } else if (tells_version) {
      const uint32_t supported =
          supported_by.try_emplace(message.to, options_.cluster_version_max).first->second;
      answer.body = raft::SideMessage{server::VersionMessage{.supported = supported}.encode()};
    } else {
      return;
    }
    answers_.push_back(std::move(answer));
  }
  void send_to_shard(const ShardNode& to, std::string envelope) override {
    to_shards.emplace_back(to, std::move(envelope));
  }
  std::vector<std::pair<ShardNode, std::string>> to_shards;
  // The client ports of shard 2 begin at 7101, and so on.
  server::Member reached(const server::Member& logged) const override {
    server::Member member = logged;
    member.client_port = static_cast<uint16_t>(member.client_port + 100 * (options_.shard - 1));
    return member;
  }
  void persist(raft::DiskWrite persist) override {
    disk_.stage(persist);
    writing_.push_back(std::move(persist));
  }
  bool disk_full() const override { return disk_full_; }
  bool has_room_for_users() const override { return has_reserve_; }
  size_t dataset_heap_bytes() const override { return alone_in_process ? data::heap_bytes() : 0; }
  bool alone_in_process = false;
  size_t measure_fragmented_bytes() override { return fragmented_bytes; }
  size_t fragmented_bytes = 0;
  void load_snapshot(const raft::SnapshotMeta&) override {
    heap_bytes_at_load = data::heap_bytes();
  }
  std::optional<size_t> heap_bytes_at_load;
  void fill_disk(bool full, bool has_reserve = false) {
    disk_full_ = full;
    has_reserve_ = has_reserve;
  }
  std::string why_rejected_by_members() const override { return refusal; }
  std::string refusal;
  raft::MonotonicUs now_monotonic_us() override { return monotonic_us_ += us_per_clock_reading; }
  uint64_t now_wall_us() override { return static_cast<uint64_t>(wall_us_); }
  server::ReplicaEvents& event_log() override { return *this; }
  void send_snapshot(raft::NodeId to, const raft::SnapshotMeta&) override {
    snapshots_wanted.push_back(to);
  }
  void on_divergence(const server::DigestDifference& difference) override {
    differences.push_back(difference);
  }
  void cluster_is_newer(uint32_t version) override { too_new = version; }
  void log_poison_recovery(const std::string& what) override { skipping.push_back(what); }
  void digests_undecided(raft::Index index) override { undecided.push_back(index); }
  void membership_changed(const server::MembershipStatus&,
                          const std::vector<server::Member>& members) override {
    told_members = members;
  }

  std::vector<server::Member> told_members;  // the members in the last call of membership_changed()
  // The newest cluster version of each other node. Unless it is set: that of this node.
  std::map<raft::NodeId, uint32_t> supported_by;
  uint32_t too_new = 0;  // the version of the last call of cluster_is_newer()
  std::vector<server::DigestDifference> differences;
  std::vector<raft::Index> undecided;
  std::vector<std::string> skipping;
  std::vector<raft::Message> notes;            // that this node has sent, except for versions
  uint64_t us_per_clock_reading = 0;           // makes all work seem slow
  std::vector<raft::NodeId> snapshots_wanted;  // the followers that need a snapshot

 private:
  FakeHost host_;
  server::ReplicaOptions options_;
  server::Stats stats_;
  storage::MemoryLogStore disk_;
  storage::SnapshotMemory snapshots_;
  std::deque<raft::DiskWrite> writing_;
  std::deque<raft::Message> answers_;
  std::map<raft::NodeId, raft::Index> follower_last_;
  raft::Term last_term_ = 1;  // of the log's last entry, while this node follows
  std::set<raft::NodeId> silent_;
  bool reads_answered_ = true;
  bool followers_answer_ = true;
  bool followers_store_ = true;
  bool disk_works_ = true;
  bool disk_full_ = false;
  bool has_reserve_ = false;
  // The clocks of the other nodes are right.
  static constexpr uint64_t kEpochUs = 1'767'225'599'000'000;
  uint64_t monotonic_us_ = 1'000'000;
  int64_t wall_us_ = kEpochUs + monotonic_us_;
  std::unique_ptr<server::Replica> replica_;
};

// One connection. A command is given as words separated by spaces.
class Client final : public server::SessionOwner {
 public:
  explicit Client(OneNode& node, server::ClientState state = {})
      : node_(node),
        session_(server::Session::open(node.replica(), node.host(), *this, std::move(state))) {}
  ~Client() override { close(); }

  // Like a real connection, the client then waits for memory instead of getting OOM.
  bool waits_for_memory = false;
  bool enforces_deadlines() const override { return waits_for_memory; }

  // Sends a command without waiting for the reply. False if the session said kWait.
  bool send(const std::string& command) { return execute(command) == server::Execution::kDone; }
  server::Execution execute(const std::string& command) {
    std::istringstream words(command);
    std::vector<std::string> owned;
    for (std::string word; words >> word;) owned.push_back(word);
    const std::vector<std::string_view> args(owned.begin(), owned.end());
    return session_->execute(args);
  }
  // Takes the bytes that have arrived.
  std::string take() { return std::exchange(session_->output(), {}).str(); }
  // Sends a command, lets the node settle, and returns the reply.
  std::string call(const std::string& command) {
    while (!send(command)) node_.settle();
    node_.settle();
    return take();
  }
  void close() {
    if (session_ != nullptr) session_->close();
    session_ = nullptr;
  }

  server::Session& session() { return *session_; }
  bool may_resume_called() { return std::exchange(resume_, false); }
  // Whether the session has called output_ready(). A real connection sends nothing without that
  // call.
  bool output_ready_called() { return std::exchange(output_ready_, false); }

  void output_ready() override { output_ready_ = true; }
  void may_resume() override { resume_ = true; }

 private:
  OneNode& node_;
  bool output_ready_ = false;
  bool resume_ = false;
  server::Session* session_;
};

}  // namespace raftkv::test
