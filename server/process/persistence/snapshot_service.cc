#include "server/process/persistence/snapshot_service.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/plural.h"
#include "raft/codec.h"
#include "server/command/info/info.h"
#include "server/net/on_pool.h"
#include "server/peer/snapshot/snapshot_files.h"
#include "server/process/loop/system_clocks.h"
#include "server/process/persistence/snapshot_survey.h"
#include "server/replica/dataset/start_point.h"
#include "storage/disk/sync_directory.h"

namespace raftkv::server {

namespace {

storage::SnapshotId snapshot_id_from_meta(const raft::SnapshotMeta& meta) {
  return {.term = meta.term, .index = meta.index};
}

Result<> rename_if_undamaged(const storage::SnapshotFile& file, const std::string& from,
                             const std::string& to) {
  if (!storage::is_undamaged(file)) {
    return make_error(ErrorCode::kCorruption, "checksum mismatch");
  }
  std::error_code error;
  std::filesystem::rename(from, to, error);
  if (error) {
    return make_error(ErrorCode::kIo,
                      fmt::format("could not rename {} to {}: {}", from, to, error.message()));
  }
  return storage::sync_directory(std::filesystem::path(to).parent_path());
}

}  // namespace

// Loads the file of a snapshot, and decodes its state, in a thread of its own.
class SnapshotService::Load {
 public:
  // Accepts the file of any cluster. The nodes have compared their shard IDs before, and after
  // --force_new_cluster the files still have the old id.
  Load(std::shared_ptr<const storage::SnapshotFile> file, storage::SnapshotId id,
       std::function<void()> on_done)
      : loader_(std::move(file), id, "", std::move(on_done),
                [this](storage::LoadedSnapshot& snapshot) -> Result<> {
                  auto state = RAFTKV_TRY(decode_loaded_state(std::move(snapshot)));
                  state_ = std::move(state);
                  return {};
                }) {}

  const storage::LoadProgress& progress() const { return loader_.progress(); }
  bool done() const { return loader_.done(); }
  // Call this once, when done().
  Result<LoadedState> take() {
    RAFTKV_TRY(loader_.take());
    return std::move(*state_);
  }

 private:
  std::optional<LoadedState> state_;  // used by the thread until done()
  storage::SnapshotLoader loader_;
};

// A snapshot that has come from another node and is being installed.
struct SnapshotService::Install {
  uint64_t from = 0;
  raft::SnapshotMeta meta;
  std::string partial_name;  // of its file, before that has the name of a snapshot
  std::unique_ptr<SnapshotSink> sink;
  std::function<void(SnapshotResult)> respond;
};

SnapshotService::SnapshotService(uv_loop_t* loop, LoadMeter& meter) : loop_(loop), meter_(meter) {
  wake_handle_.data = this;
  uv_async_init(loop_, &wake_handle_, [](uv_async_t* async) {
    auto& service = *static_cast<SnapshotService*>(async->data);
    if (service.stopped_) return;
    if (service.imported_) service.finish_import();
    if (service.load_ != nullptr && service.load_->done()) service.finish_load();
  });
}

SnapshotService::~SnapshotService() = default;

// --- the start ---------------------------------------------------------------------------------

Result<std::string> SnapshotService::open(const std::string& data_dir, storage::LogStore& log,
                                          const raft::Options& options,
                                          raft::RecoveredState& recovered) {
  auto directory = RAFTKV_TRY(storage::SnapshotDirectory::open(data_dir + "/snapshots"));
  directory_ = std::move(directory);
  auto start = RAFTKV_TRY(find_start_point(log, *directory_, options, recovered));
  awaited_ = start.snapshot;
  if (const auto survey = survey_snapshots(directory_->path(), {}))
    receivable_bytes_ = survey->receivable_bytes;
  return std::move(start.notice);
}

void SnapshotService::start(Replica& replica, PeerLoop& peer_loop, PeerTransport& peers,
                            OnLoadError on_load_error) {
  peer_loop_ = &peer_loop;
  replica_ = &replica;
  peers_ = &peers;
  on_load_error_ = std::move(on_load_error);
  if (imported_ && snapshot_id_from_meta(imported_->header.meta) != awaited_) imported_.reset();
  // Like a loaded snapshot, it reaches the replica only after the other components have started.
  if (imported_) return wake();
  if (awaited_.index != 0) begin_load(awaited_);
}

void SnapshotService::load(const raft::SnapshotMeta& meta) {
  if (!stopped_) begin_load(snapshot_id_from_meta(meta));
}

void SnapshotService::begin_load(storage::SnapshotId id) {
  awaited_ = id;
  // Two copies of the data may not fit into the memory.
  load_deferred_ = discarding_;
  if (load_deferred_) return;
  auto file = directory_->open(awaited_);
  if (!file) return on_load_error_(file.error());
  LOG(INFO) << "loading " << path_of(awaited_) << ", " << (*file)->size() << " bytes";
  load_began_us_ = uv_hrtime() / 1000;
  load_ = std::make_unique<Load>(std::move(*file), awaited_, [this] {
    if (!stopped_) wake();
  });
}

std::optional<LoadStatus> SnapshotService::load_progress() {
  const DatasetLifecycle& dataset = replica_->dataset();
  if (!dataset.is_rebuilding()) {
    meter_.end_phase();
    return std::nullopt;
  }
  if (load_ != nullptr) {
    meter_.report("loading the snapshot", load_->progress().bytes, load_->progress().bytes_total);
  } else if (dataset.awaits_snapshot()) {
    const uint64_t left = replica_->state().databases().memory_used();
    meter_.report("freeing the old data", bytes_to_free_ - std::min(bytes_to_free_, left),
                  bytes_to_free_);
  } else {
    meter_.report("replaying the log", replica_->state().applied_index() - awaited_.index,
                  dataset.load_until() - awaited_.index);
  }
  return meter_.status();
}

void SnapshotService::finish_import() {
  auto state = decode_loaded_state(*std::exchange(imported_, std::nullopt));
  if (!state) return fail_load(state.error().text);
  replica_->loaded(*std::move(state));
}

// Destroying a load waits until its keys are freed, which takes too long for the main thread.
void SnapshotService::discard_load() {
  load_deferred_ = false;
  if (load_ == nullptr) return;
  discarding_ = true;
  const auto outdated = std::make_shared<std::unique_ptr<Load>>(std::move(load_));
  on_pool(
      loop_, [outdated] { outdated->reset(); },
      [this] {
        discarding_ = false;
        if (load_deferred_ && !stopped_) begin_load(awaited_);
      });
}

void SnapshotService::finish_load() {
  auto loaded = load_->take();
  load_.reset();
  if (!loaded) return fail_load(loaded.error().text);
  LOG(INFO) << "loaded " << plural(loaded->databases.size(), "key") << " in "
            << (uv_hrtime() / 1000 - load_began_us_) / 1000 << " ms";
  replica_->loaded(std::move(*loaded));
}

// Handles a snapshot that failed to load. The file is renamed to *.damaged only if it is
// corrupt. An intact file from another release stays: it may have data that no other node has.
void SnapshotService::fail_load(const std::string& why) {
  auto damaged = std::make_shared<bool>(true);
  on_pool(
      loop_, [damaged, path = path_of(awaited_)] { *damaged = !verify_or_set_aside(path); },
      [this, damaged, why] {
        if (stopped_) return;
        const std::string path = path_of(awaited_);
        const std::string unusable =
            fmt::format("the snapshot {} could not be loaded: {}", path, why);
        if (*damaged) {
          return on_load_error_({ErrorCode::kCorruption,
                                 unusable + "; the file was kept as " + path + kDamagedSuffix});
        }
        on_load_error_(
            {ErrorCode::kUnsupportedFormat,
             unusable + "; the file is not corrupt, so nothing was changed. Run the RaftKV release "
                        "that wrote the file, or move the file elsewhere"});
      });
}

void SnapshotService::verify(storage::SnapshotId id) {
  if (std::exchange(verifying_, true)) return;
  on_pool(
      loop_, [path = path_of(id)] { (void)verify_or_set_aside(path); },
      [this] { verifying_ = false; });
}

// --- to other nodes ----------------------------------------------------------------------------

void SnapshotService::send(raft::NodeId to, const raft::SnapshotMeta& meta) {
  auto verified = std::make_shared<Result<>>();
  on_pool(
      loop_,
      [verified, path = path_of(snapshot_id_from_meta(meta))] {
        *verified = verify_or_set_aside(path);
      },
      [this, verified, to, meta] {
        if (stopped_) return;
        if (!*verified) return fail_transfer(to, verified->error());
        transfer(to, meta);
      });
}

void SnapshotService::transfer(raft::NodeId to, const raft::SnapshotMeta& meta) {
  std::string bytes;
  raft::encode_snapshot_meta(meta, bytes);
  const std::lock_guard lock(peer_loop_->lock());
  FileSnapshotSource::open(
      peer_loop_->get(), path_of(snapshot_id_from_meta(meta)), std::move(bytes),
      [this, to, index = meta.index](Result<std::shared_ptr<SnapshotSource>> source) {
        if (stopped_) return;
        if (!source) return sent(to, std::unexpected(source.error()));
        LOG(INFO) << "sending the snapshot at index " << index << " to node " << to << ", "
                  << (*source)->offer().size << " bytes";
        peers_->send_snapshot(to, std::move(*source), [this, to](const SnapshotResult& result) {
          if (!stopped_) sent(to, result);
        });
      });
}

// Reports the end of a snapshot transfer to the main thread. Peer loop only.
void SnapshotService::sent(raft::NodeId to, const SnapshotResult& result) {
  peer_loop_->post([this, to, result] {
    if (stopped_) return;
    if (!result) return fail_transfer(to, result.error());
    LOG(INFO) << "node " << to << " has installed the snapshot at index " << *result;
    transfer_failures_.forget(to);
    replica_->dataset().snapshot_sent(to, *result);
  });
}

// The core retries as soon as it learns of the failure, so tick() tells it only after a delay.
void SnapshotService::fail_transfer(raft::NodeId to, const Error& error) {
  LOG(WARNING) << "could not transfer the snapshot to node " << to << ": " << error;
  transfer_failures_.failed(to, error.text, monotonic_clock_us());
}

void SnapshotService::tick() {
  load_progress();  // for the log and systemd
  for (const raft::NodeId to : transfer_failures_.take_due(monotonic_clock_us())) {
    replica_->dataset().snapshot_sent(to, 0);
  }
  // Another leader may have had the log entries instead.
  if (replica_->state().applied_index() >= refused_index_) refused_bytes_ = 0;
}

std::string SnapshotService::transfer_error() const {
  for (const raft::PeerStatus& peer : replica_->consensus().status().peers) {
    if (peer.match + 1 >= replica_->consensus().first_index()) continue;
    if (std::string text = transfer_failures_.describe(peer.id); !text.empty()) return text;
  }
  return "";
}

// --- from other nodes --------------------------------------------------------------------------

Result<std::unique_ptr<SnapshotSink>> SnapshotService::offered(uint64_t from,
                                                               const SnapshotOffer& offer) {
  if (replica_ == nullptr || stopped_) return std::unexpected(std::string("not ready yet"));
  const auto meta = raft::decode_snapshot_meta(offer.meta);
  if (!meta) return std::unexpected("the snapshot metadata is corrupt: " + meta.error().text);
  const raft::Node& core = replica_->consensus().shared().node();
  if (core.is_leader() || !core.wants_snapshot(*meta)) {
    return std::unexpected(
        fmt::format("this node already has the log entries up to index {}", meta->index));
  }
  if (offer.size > receivable_bytes_) {
    refused_index_ = meta->index;
    refused_bytes_ = offer.size;
    return make_error(ErrorCode::kDiskFull,
                      fmt::format("the receiver's disk has no room for a snapshot of {}",
                                  human_bytes(offer.size)));
  }
  refused_bytes_ = 0;
  LOG(INFO) << "receiving a snapshot at index " << meta->index << " from node " << from << ", "
            << offer.size << " bytes";
  return std::make_unique<FileSnapshotSink>(
      peer_loop_->get(), directory_->path() + "/" + partial_snapshot_name(offer), offer);
}

void SnapshotService::received(uint64_t from, const SnapshotOffer& offer,
                               std::unique_ptr<SnapshotSink> sink,
                               std::function<void(SnapshotResult)> respond) {
  const auto meta = raft::decode_snapshot_meta(offer.meta);
  if (!meta || stopped_ || std::exchange(installing_, true)) {
    return respond(std::unexpected(std::string("another snapshot is being installed")));
  }
  auto install = std::make_unique<Install>(Install{.from = from,
                                                   .meta = *meta,
                                                   .partial_name = partial_snapshot_name(offer),
                                                   .sink = std::move(sink),
                                                   .respond = std::move(respond)});
  peer_loop_->post([this, install = std::move(install)]() mutable {
    if (!stopped_) begin_install(std::move(install));
  });
}

// The file gets the name of a snapshot only after its checksum was verified. This node may have
// taken a snapshot at the same index, and a damaged file must not replace that.
void SnapshotService::begin_install(std::unique_ptr<Install> install) {
  install_ = std::move(install);
  auto named = std::make_shared<Result<>>();
  on_pool(
      loop_,
      [named, file = directory_->open_by_path(install_->partial_name),
       partial = directory_->path() + "/" + install_->partial_name,
       path = path_of(snapshot_id_from_meta(install_->meta))] {
        *named = file ? rename_if_undamaged(**file, partial, path) : std::unexpected(file.error());
        std::error_code ignored;
        if (!*named) std::filesystem::remove(partial, ignored);
      },
      [this, named] {
        if (stopped_) return;
        if (*named) return finish_install();
        LOG(ERROR) << "could not install the snapshot at index " << install_->meta.index
                   << " from node " << install_->from << ": " << named->error().text;
        end_install(std::unexpected(named->error().text));
      });
}

void SnapshotService::finish_install() {
  if (replica_->install(install_->meta)) {
    LOG(INFO) << "installed the snapshot at index " << install_->meta.index << " from node "
              << install_->from;
    bytes_to_free_ = replica_->state().databases().memory_used();
    discard_load();
  }
  // If install() declined, the replica has reached that index by itself, and its SnapshotManager
  // removes the file later. The sender is told of success in both cases.
  end_install(install_->meta.index);
}

// Sends `result` to the snapshot's sender. Takes the consensus lock, because the sink and the
// `respond` callback belong to the peer loop.
void SnapshotService::end_install(const SnapshotResult& result) {
  const std::lock_guard lock(peer_loop_->lock());
  installing_ = false;
  std::exchange(install_, nullptr)->respond(result);
}

void SnapshotService::stop() {
  stopped_ = true;
  // Joins the loader thread before wake_handle_ is closed, because it signals that.
  load_.reset();
  install_.reset();
  uv_close(reinterpret_cast<uv_handle_t*>(&wake_handle_), nullptr);
}

}  // namespace raftkv::server
