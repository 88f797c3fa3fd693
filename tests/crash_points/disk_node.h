// A follower with its data in a directory: the production replica, log store, snapshot files and
// snapshot service, on a libuv loop. There is no real leader: the test sends the entries of a
// prepared history.
#pragma once

#include <glog/logging.h>
#include <xxhash.h>

#include <algorithm>
#include <deque>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "raft/codec.h"
#include "server/peer/transport/transport.h"
#include "server/process/persistence/snapshot_service.h"
#include "server/replica/replica.h"
#include "storage/log/rocksdb/rocks_log_store.h"
#include "storage/snapshot/snapshot_loader.h"
#include "tests/support/net_kit.h"
#include "tests/support/one_node.h"

namespace raftkv::test {

// The entries that the leader of a cluster of three wrote, and the dataset after each of them.
struct History {
  static constexpr raft::Index kSnapshot = 24;
  static constexpr raft::Index kLast = 27;

  std::vector<raft::Entry> entries;  // [0] has index 1
  std::map<raft::Index, data::Keyspace::Digest> digests;
  raft::SnapshotMeta meta;  // of the leader's snapshot, which is at kSnapshot
  std::string file;         // its bytes

  History() {
    server::ReplicaOptions options;
    options.snapshots.limits = {.log_bytes = 0, .tail_entries = 0};
    options.snapshots.shard_id = std::string(40, 'c');
    OneNode leader(options, 3);
    write(leader, 18);
    // From here on in a new term, so that the snapshot's term differs from that of the follower's
    // log.
    leader.depose();
    leader.settle();
    leader.become_leader();
    write(leader, kSnapshot);
    gather(leader);
    EXPECT_TRUE(leader.replica().dataset().request_snapshot());
    leader.settle();
    take_file(leader);
    write(leader, kLast);
    gather(leader);
  }

  raft::Term term() const { return entries.back().term; }
  const raft::Entry& at(raft::Index index) const { return entries.at(index - 1); }
  raft::Term term_of(raft::Index index) const { return index == 0 ? 0 : at(index).term; }

 private:
  // Long and not compressible, so that writing a file takes several steps.
  static std::string value_of(raft::Index index) {
    std::mt19937_64 random(index);
    std::string value;
    while (value.size() < 1200) value += std::to_string(random());
    return value;
  }
  void write(OneNode& leader, raft::Index last) {
    Client client(leader);
    leader.settle();
    while (true) {
      const raft::Index index = leader.replica().state().applied_index();
      digests[index] = leader.replica().state().digest();
      if (index >= last) return;
      const std::string n = std::to_string(index);
      EXPECT_EQ(client.call("SET key:" + n + " " + value_of(index)), "+OK\r\n");
    }
  }
  void gather(OneNode& leader) {
    leader.log_store().read(entries.size() + 1, leader.replica().consensus().last_index(), SIZE_MAX,
                            entries);
  }
  void take_file(OneNode& leader) {
    meta = leader.replica().dataset().snapshots().newest();
    EXPECT_EQ(meta.index, kSnapshot);
    const auto source = leader.snapshot_files().open({.term = meta.term, .index = meta.index});
    ASSERT_TRUE(source) << source.error();
    file.resize((*source)->size());
    EXPECT_EQ((*source)->read_at(0, file.data(), file.size()), file.size());
  }
};

class DiskNode final : public server::ReplicaPorts, public server::ReplicaEvents {
 public:
  DiskNode(const History& history, std::string directory,
           std::function<void(raft::Index)> on_acknowledged = {})
      : history_(history),
        directory_(std::move(directory)),
        on_acknowledged_(std::move(on_acknowledged)),
        peer_loop_(loop_.get(), consensus_lock()),
        peers_(peer_loop_.get(), peer_options(), [](const raft::Message&) {}),
        service_(loop_.get(), load_meter_) {
    FLAGS_minloglevel = google::GLOG_WARNING;  // no messages unless something goes wrong
    options_.raft.id = 1;
    options_.raft.bootstrap = server::bootstrap_membership(FakeHost().members());
    options_.snapshots.limits = {.log_bytes = 0, .tail_entries = 0};
    options_.snapshots.shard_id = std::string(40, 'c');
    options_.snapshots.job.block_bytes = 1000;  // a file is several writes, and several steps
    options_.snapshots.job.writer.step_bytes = 4096;
    options_.snapshots.job.writer.on_progress = [this] { service_.wake(); };
  }
  ~DiskNode() override {
    replica_.reset();  // first, because it may wait for a writer that still uses the service
    service_.stop();
    loop_.end_of_turn = nullptr;
    peer_loop_.close();
    loop_.turns(3);
    peer_loop_.finish();
  }

  // Starts as the server does. Returns false, and the test fails, if that is not possible.
  bool start() {
    storage::RocksLogOptions options{.memtable_bytes = 64 << 10, .spare_wal_files = 0};
    auto store = storage::RocksLogStore::open(directory_ + "/log", options);
    EXPECT_TRUE(store) << store.error();
    if (!store) return false;
    store_ = std::move(*store);
    auto recovered = store_->recover();
    EXPECT_TRUE(recovered) << recovered.error();
    if (!recovered) return false;
    recorded_ = store_->snapshots();
    const raft::SnapshotMeta newest = recovered->snapshot;
    const auto opened = service_.open(directory_, *store_, options_.raft, *recovered);
    EXPECT_TRUE(opened) << opened.error();
    if (!opened) return false;
    EXPECT_EQ(recovered->snapshot.index, newest.index) << "the newest recorded file is not there";
    EXPECT_EQ(recovered->repair_until, 0) << "what it held is lost";
    started_at_ = newest.index;
    replica_ = std::make_unique<server::Replica>(options_, std::move(*recovered), *store_,
                                                 service_.store(), stats_, *this);
    service_.start(*replica_, peer_loop_, peers_,
                   [](const Error& error) { ADD_FAILURE() << error; });
    loop_.end_of_turn = [this] {
      peer_loop_.run_if_due(UINT64_MAX);
      settle();
    };
    return until([this] { return !replica_->dataset().awaits_snapshot(); }, "loading the snapshot");
  }

  // From now on the node handles one failure as the server does: it repeats a snapshot, a transfer,
  // or a write that has found the disk full. After any other failure of the log it calls `give_up`.
  void allow_one_failure(std::function<void()> give_up) { give_up_ = std::move(give_up); }
  bool has_retried() const { return retried_; }

  // Sends the leader's entries up to index `to`, each of them committed at once.
  void follow(raft::Index to) {
    for (raft::Index index = last() + 1; index <= to; ++index) tell({history_.at(index)});
    tell({});  // also commits the entries that the log had at the start
    EXPECT_EQ(replica_->state().applied_index(), last());
  }

  // Takes a snapshot, and waits until it is recorded and older ones are removed. Meanwhile the next
  // entry arrives, if the leader has one.
  void take_snapshot() {
    const server::SnapshotStatus& status = replica_->snapshot_status();
    const uint64_t failures = status.failures;
    const uint64_t ended = status.saves + failures;
    EXPECT_TRUE(replica_->dataset().request_snapshot());
    replica_->end_turn();  // begins the snapshot; its file may be complete already
    follow(std::min(last() + 1, History::kLast));
    until([&] { return status.saves + status.failures > ended; }, "the snapshot");
    if (status.failures > failures && may_retry(status.error)) return take_snapshot();
    settle();
    EXPECT_EQ(replica_->snapshot_status().recorded_index, replica_->snapshot_status().index);
  }

  // The leader sends its snapshot, or the part of it that is missing, and the node installs it.
  // Returns false if the node does not want it.
  bool receive_snapshot() {
    const auto installed = receive_file(history_.file);
    if (!installed) return false;
    if (!*installed && may_retry("the transfer has failed")) return receive_snapshot();
    EXPECT_EQ(*installed, server::SnapshotResult(history_.meta.index));
    settle();
    return true;
  }
  // The same with any bytes. `meanwhile` is called after all bytes have arrived and before the
  // snapshot is installed.
  std::optional<server::SnapshotResult> receive_file(
      const std::string& file, const std::function<void()>& meanwhile = [] {}) {
    server::SnapshotOffer offer{
        .checksum = XXH3_64bits(file.data(), file.size()), .size = file.size(), .meta = {}};
    raft::encode_snapshot_meta(history_.meta, offer.meta);
    tell({}, history_.term());  // the node learns of the sender's term first
    auto sink = service_.offered(2, offer);
    if (!sink) return std::nullopt;
    if (!fill(**sink, file)) {
      bool aborted = false;
      (*sink)->abort(/*keep=*/false, [&] { aborted = true; });
      until([&] { return aborted; }, "discarding the file");
      return server::SnapshotResult(std::unexpect);
    }
    meanwhile();
    std::optional<server::SnapshotResult> installed;
    service_.received(2, offer, std::move(*sink), [&](auto result) { installed = result; });
    until([&] { return installed.has_value(); }, "installing the snapshot");
    until([this] { return !replica_->dataset().awaits_snapshot(); }, "loading the snapshot");
    return installed;
  }

  raft::Index last() const { return replica_->consensus().last_index(); }
  server::Replica& replica() { return *replica_; }
  storage::LogStore& log() { return *store_; }
  storage::SnapshotStore& files() { return service_.store(); }
  // When the node started: the recorded snapshots, newest first, and the one that it loaded.
  const std::vector<raft::SnapshotMeta>& recorded() const { return recorded_; }
  raft::Index started_at() const { return started_at_; }
  uint64_t resumed_at() const { return resumed_at_; }
  std::set<std::string> file_names() const {
    std::set<std::string> names;
    for (const auto& each : std::filesystem::directory_iterator(directory_ + "/snapshots")) {
      names.insert(each.path().filename());
    }
    return names;
  }

  void send(raft::Message message) override {
    const auto* reply = std::get_if<raft::AppendReply>(&message.body);
    if (reply == nullptr || !on_acknowledged_) return;
    EXPECT_TRUE(reply->accepted);
    on_acknowledged_(reply->match);
  }
  void persist(raft::DiskWrite persist) override { writing_.push_back(std::move(persist)); }
  raft::MonotonicUs now_monotonic_us() override { return 1'000'000; }
  uint64_t now_wall_us() override { return 1'767'225'600'000'000; }
  server::ReplicaEvents& event_log() override { return *this; }
  void membership_changed(const server::MembershipStatus&,
                          const std::vector<server::Member>&) override {}
  void load_snapshot(const raft::SnapshotMeta& meta) override { service_.load(meta); }
  void send_snapshot(raft::NodeId, const raft::SnapshotMeta&) override {}
  void on_divergence(const server::DigestDifference&) override { ADD_FAILURE(); }
  void digests_undecided(raft::Index) override { ADD_FAILURE(); }

 private:
  // These peers are never started, because nothing is sent.
  static server::PeerOptions peer_options() {
    server::PeerOptions options;
    options.shard_id = std::string(40, 'c');
    options.self_id = 1;
    return options;
  }

  void tell(std::vector<raft::Entry> entries, raft::Term term = 0) {
    const raft::Index prev = last();
    const raft::Index commit = prev + entries.size();
    raft::Message message{.from = 2, .to = 1, .term = term, .body = {}};
    if (term == 0) message.term = std::max(replica_->consensus().term(), history_.term_of(commit));
    message.body = raft::Append{.prev_index = prev,
                                .prev_term = history_.term_of(prev),
                                .commit = commit,
                                .entries = std::move(entries)};
    replica_->step(std::move(message));
    settle();
  }

  // Runs turns and log writes until the node only waits.
  void settle() {
    for (bool more = true; more;) {
      more = replica_->end_turn() || !writing_.empty();
      while (!writing_.empty()) {
        raft::DiskWrite persist = std::move(writing_.front());
        writing_.pop_front();
        const raft::DiskWrite* const batch[] = {&persist};
        auto written = store_->write(batch);
        if (!written && give_up_) {
          if (written.error().code != ErrorCode::kDiskFull) give_up_();
          if (may_retry(written.error().text)) written = store_->write(batch);
        }
        ASSERT_TRUE(written) << written.error().text;
        replica_->persisted(std::move(persist));
      }
    }
  }

  bool until(const std::function<bool()>& condition, const char* what) {
    const bool met = loop_.until(condition);
    EXPECT_TRUE(met) << what << " takes too long";
    return met;
  }
  // Runs one operation of a sink. False if it fails.
  template <typename Begin>
  bool wait(const char* what, Begin begin) {
    std::optional<bool> succeeded;
    begin([&](const auto& result) { succeeded = result.has_value(); });
    return until([&] { return succeeded.has_value(); }, what) && *succeeded;
  }
  // Writes the part of `file` that the sink does not have yet.
  bool fill(server::SnapshotSink& sink, const std::string& file) {
    const auto open = [&](auto done) {
      sink.open([this, done](const auto& there) {
        resumed_at_ = there.value_or(0);
        done(there);
      });
    };
    if (!wait("opening", open)) return false;
    const uint64_t step = file.size() / 3 + 1;
    for (uint64_t offset = resumed_at_; offset < file.size(); offset += step) {
      const std::string bytes = file.substr(offset, step);
      if (!wait("writing", [&](auto done) { sink.append(bytes, done); })) return false;
    }
    return wait("finishing", [&](auto done) { sink.finish(done); });
  }
  bool may_retry(const std::string& error) {
    const bool allowed = give_up_ && !std::exchange(retried_, true);
    EXPECT_TRUE(allowed) << error;
    return allowed;
  }

  const History& history_;
  const std::string directory_;
  const std::function<void(raft::Index)> on_acknowledged_;
  server::ReplicaOptions options_;
  server::Stats stats_;
  server::test::Loop loop_;
  server::PeerLoop peer_loop_;
  server::PeerTransport peers_;
  std::unique_ptr<storage::RocksLogStore> store_;
  server::LoadMeter load_meter_;
  server::SnapshotService service_;
  std::deque<raft::DiskWrite> writing_;
  std::unique_ptr<server::Replica> replica_;
  std::vector<raft::SnapshotMeta> recorded_;
  raft::Index started_at_ = 0;
  uint64_t resumed_at_ = 0;
  std::function<void()> give_up_;
  bool retried_ = false;
};

}  // namespace raftkv::test
