// The snapshots of a simulated process: what server/process/persistence/snapshot_service.cc does in
// a real one.
#include <stdexcept>
#include <utility>

#include "server/replica/dataset/start_point.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/snapshot_loader.h"
#include "tests/sim/sim_node.h"

namespace raftkv::sim {

namespace {

constexpr uint64_t kStallPollUs = 20'000;

storage::SnapshotId id_of(const raft::SnapshotMeta& meta) {
  return {.term = meta.term, .index = meta.index};
}

Result<server::LoadedState> load_file(const storage::SnapshotMemory& store, storage::SnapshotId id,
                                      const std::string& shard_id) {
  auto file = store.open(id);
  if (!file) return std::unexpected(file.error().text);
  auto loaded = storage::load_snapshot(**file, id, shard_id);
  if (!loaded) return std::unexpected(loaded.error().text);
  return server::decode_loaded_state(std::move(*loaded));
}

}  // namespace

NodeCounts SimNode::counts() const {
  NodeCounts counts = counts_;
  if (replica_ == nullptr) return counts;
  counts.snapshots += replica_->snapshot_status().saves;
  counts.installs += replica_->snapshot_status().installs;
  counts.digest_checks += replica_->digests().status().checks;
  return counts;
}

// --- slow phases -------------------------------------------------------------------------------

void SimNode::stall(SlowPhase phase, uint64_t us) {
  const auto index = static_cast<size_t>(phase);
  trace_.say("node {}: {} stalls for {} us", id_, kPhaseNames[index], us);
  stalled_until_us_[index] = world_.now_us() + us;
  wake_after_stall(phase);
}

void SimNode::wake_after_stall(SlowPhase phase) {
  if (!is_stalled(phase)) return enqueue([] {});
  world_.after(kStallPollUs, [this, phase] { wake_after_stall(phase); });
}

void SimNode::finish_phase(SlowPhase phase, uint64_t us, std::function<void()> input) {
  world_.after(us, [this, phase, input = std::move(input), life = life_] {
    if (life != life_) return;
    if (is_stalled(phase)) return finish_phase(phase, kStallPollUs, input);
    enqueue(input);
  });
}

// Does not consult the node's fitness, which is what the callers test.
bool SimNode::is_in(SlowPhase phase) const {
  if (phase == SlowPhase::kInstall) return install_ != nullptr;
  if (frees_data_) return phase == SlowPhase::kFree;
  if (replica_->dataset().awaits_snapshot()) return phase == SlowPhase::kLoad;
  if (phase != SlowPhase::kReplay) return false;
  if (loading()) return true;
  const raft::Index next = applied_index() + 1;
  if (next > std::min(raft_status().commit, raft_status().durable)) return false;
  std::vector<raft::Entry> entries;
  disk_.read(next, next, SIZE_MAX, entries);
  return replica_->consensus().last_time_us() >
         entries.front().time_us + profile_.options.replay_lag_us_max;
}

// --- the start ---------------------------------------------------------------------------------

void SimNode::load(storage::SnapshotId id) {
  // The file is read at once: a file that is open stays readable, even if it is removed later.
  auto loaded = std::make_shared<Result<server::LoadedState>>(load_file(snapshots_, id, shard_id_));
  finish_phase(SlowPhase::kLoad, snapshot_delay(), [this, id, loaded] {
    if (*loaded) return replica_->loaded(std::move(**loaded));
    if (!damaged_ && counts_.repairs == 0)
      throw std::runtime_error("a snapshot is damaged: " + loaded->error().text);
    ++counts_.damaged_files;
    (void)snapshots_.remove(id);
    // The process can't end within its own turn.
    world_.after(0, [this, life = life_] {
      if (life != life_ || !up()) return;
      crash();
      start();
    });
  });
}

// A node is sound again when it has reached the index that its damaged log ended at.
void SimNode::notice_repair() {
  if (!damaged_ || replica_->dataset().awaits_snapshot() ||
      replica_->consensus().status().repairing)
    return;
  damaged_ = false;
  ++counts_.repairs;
  trace_.say("node {} has again all that it held", id_);
}

void SimNode::tell_snapshots() {
  if (!trace_.on()) return;
  const server::SnapshotStatus& status = replica_->snapshot_status();
  if (status.saves != std::exchange(told_.snapshots, status.saves)) {
    trace_.say("node {} has taken a snapshot at {}", id_, status.index);
  }
  if (status.installs != std::exchange(told_.installs, status.installs)) {
    trace_.say("node {} has installed a snapshot at {}", id_, status.index);
  }
}

// --- digests -----------------------------------------------------------------------------------

void SimNode::on_divergence(const server::DigestDifference& difference) {
  if (!differences_expected_) {
    throw std::runtime_error("the dataset of node " + std::to_string(id_) +
                             " differs from the majority's at index " +
                             std::to_string(difference.index));
  }
  differences.push_back(difference);
}

void SimNode::digests_undecided(raft::Index index) {
  if (!differences_expected_) {
    throw std::runtime_error("no majority has the same dataset at index " + std::to_string(index));
  }
  undecided.push_back(index);
}

void SimNode::start_without_data() {
  discard_ = true;
  // The process can't end within its own turn.
  world_.after(0, [this, life = life_] {
    if (life != life_ || !up()) return;
    crash();
    start();
  });
}

bool SimNode::damage_disk() {
  Random& random = world_.random();
  const auto files = snapshots_.list();
  if (files && !files->empty() && random.chance(0.5)) {
    const storage::SnapshotInfo& newest = files->front();
    damaged_ = snapshots_.damage(newest.id, random.below(newest.bytes),
                                 static_cast<unsigned>(random.below(8))) ||
               damaged_;
    return damaged_;
  }
  const storage::LogStoreStats log = disk_.stats();
  if (log.first_index == 0) return false;
  disk_.damage(random.between(log.first_index, log.last_index));
  damaged_ = true;
  return true;
}

bool SimNode::damage_snapshot() {
  return snapshots_.damage(id_of(replica_->dataset().snapshots().newest()), 0, 0);
}

// --- to the disk -------------------------------------------------------------------------------

void SimNode::write_snapshots() {
  if (std::exchange(writing_snapshots_, true)) return;
  world_.after(snapshot_delay(), [this, life = life_] {
    if (life != life_ || !up()) return;
    writing_snapshots_ = false;
    if (disk_.disk_full()) snapshots_.fail_next_write("no space left on device");
    snapshots_.finish_writers();
    if (install_ != nullptr || replica_->snapshot_status().in_progress) write_snapshots();
  });
}

// --- to and from other nodes -------------------------------------------------------------------

void SimNode::send_snapshot(raft::NodeId to, const raft::SnapshotMeta& meta) {
  // The result counts only in the term in which the transfer began, and only if no later one has
  // begun: a leader keeps its log for the last transfer.
  const raft::Term term = replica_->consensus().term();
  const auto done = [this, to, term, number = ++transfers_begun_[to],
                     life = life_](raft::Index index) {
    if (life != life_) return;
    enqueue([this, to, term, number, index] {
      if (index != 0 && number == transfers_begun_[to]) transferred_[to] = {term, index};
      replica_->dataset().snapshot_sent(to, index);
    });
  };
  world_.after(world_.random().below(2000), [this, to, meta, done, life = life_] {
    if (life != life_ || !up()) return;
    const auto file = snapshots_.open(id_of(meta));
    if (!file) return done(0);
    if (!storage::is_undamaged(**file)) {
      (void)snapshots_.remove(id_of(meta));
      enqueue([this, meta] {
        server::SnapshotManager& manager = replica_->dataset().snapshots();
        if (manager.newest() == meta) manager.on_newest_file_missing();
      });
      return done(0);
    }
    std::string bytes((*file)->size(), '\0');
    if (!(*file)->read_at(0, bytes.data(), bytes.size())) return done(0);
    trace_.say("node {} sends node {} its snapshot at {}, {} bytes", id_, to, meta.index,
               bytes.size());
    const uint64_t checksum = storage::crc64(0, bytes);
    send_snapshot_({.from = id_,
                    .to = to,
                    .meta = meta,
                    .bytes = std::move(bytes),
                    .checksum = checksum,
                    .done = done});
  });
}

raft::Index SimNode::transferred(raft::NodeId to) const {
  const auto last = transferred_.find(to);
  const bool ours =
      last != transferred_.end() && last->second.first == replica_->consensus().term();
  return ours ? last->second.second : 0;
}

void SimNode::receive_snapshot(const SnapshotTransfer& transfer,
                               std::function<void(raft::Index)> respond) {
  // Real transfers have a checksum for each piece, so bits that flip on the way never reach a file.
  if (storage::crc64(0, transfer.bytes) != transfer.checksum) {
    trace_.say("node {} got a snapshot of node {} that was damaged on its way", id_, transfer.from);
    return respond(0);
  }
  enqueue(
      [this, meta = transfer.meta, bytes = transfer.bytes, respond = std::move(respond)]() mutable {
        if (install_ != nullptr || !replica_->dataset().wants_snapshot(meta)) return respond(0);
        install_ = std::make_unique<Install>();
        install_->meta = meta;
        install_->respond = std::move(respond);
        storage::SnapshotWriterOptions options{.compress = false, .append_checksum = false};
        options.on_progress = [this, life = life_] {
          if (life == life_ && up()) enqueue([this] { install(); });
        };
        install_->writer = snapshots_.write(id_of(meta), std::move(options));
        storage::RdbBlock block;
        block.bytes = std::move(bytes);
        install_->writer->submit(std::move(block));
        install_->writer->finish();
        write_snapshots();
      });
}

void SimNode::fail_install() {
  const std::unique_ptr<Install> install = std::move(install_);
  install->respond(0);
}

// Goes on when the writer has finished the file, or has failed.
void SimNode::install() {
  using State = storage::SnapshotWriter::State;
  if (install_ == nullptr || install_->writer == nullptr) return;
  const State state = install_->writer->state();
  if (state == State::kWriting) return;
  install_->writer.reset();
  if (state != State::kDone) return fail_install();
  finish_phase(SlowPhase::kInstall, snapshot_delay(), [this] {
    const auto file = snapshots_.open(id_of(install_->meta));
    if (!file || !storage::is_undamaged(**file)) {
      (void)snapshots_.remove(id_of(install_->meta));
      return fail_install();
    }
    const std::unique_ptr<Install> install = std::move(install_);
    frees_data_ |= replica_->install(install->meta);
    install->respond(install->meta.index);
  });
}

void SimNode::load_snapshot(const raft::SnapshotMeta& meta) {
  frees_data_ = false;
  load(id_of(meta));
}

}  // namespace raftkv::sim
