#include "tests/sim/backup/memory_files.h"

#include <fmt/format.h>

namespace raftkv::sim::backup {
namespace {

using Effect = Process::Effect;

Result<> result_of(Effect effect, std::string_view verb) {
  if (effect == Effect::kDone) return {};
  return make_error(ErrorCode::kIo, fmt::format("cannot {}", verb));
}

class MemoryFiles final : public storage::ArchiveFiles {
 public:
  MemoryFiles(Process& process, const storage::Location& location, Folder& folder)
      : ArchiveFiles(location), process_(process), world_(process.world()), folder_(folder) {}

  Result<std::vector<storage::StoredFile>> list() const override {
    const Effect effect = begin_call();
    std::vector<storage::StoredFile> listing;
    // Otherwise an archiver that has crashed would wait forever for its last upload.
    if (process_.has_crashed()) return listing;
    RAFTKV_TRY(result_of(effect, "list"));
    for (const auto& [name, file] : folder_)
      listing.push_back({name, file->bytes.size(), std::to_string(file->stamp)});
    return listing;
  }

  Result<> upload(const std::string& path) const override {
    const std::string name = name_in(path);
    const std::string bytes = process_.spool().at(name)->bytes;
    if (world_.shows_partial_uploads && begin_call() != Effect::kNone)
      put(name, bytes.substr(0, world_.random.below(bytes.size())));
    return write(name, bytes);
  }

  Result<> write(std::string_view name, std::string_view content) const override {
    const Effect effect = begin_call();
    if (effect == Effect::kDone || effect == Effect::kUnacknowledged)
      put(std::string(name), std::string(content));
    return result_of(effect, "write");
  }

  // A remote store copies the file, and then deletes it.
  Result<> rename(std::string_view from, std::string_view to) const override {
    const Effect effect = begin_call();
    const auto file = folder_.find(from);
    if (effect == Effect::kNone || file == folder_.end()) return result_of(Effect::kNone, "rename");
    put(std::string(to), file->second->bytes);
    if (effect != Effect::kPartial || !location().is_remote()) erase(std::string(from));
    ++world_.counts["files set aside"];
    return result_of(effect, "rename");
  }

  Result<> remove(std::span<const std::string> names) const override {
    if (names.empty()) return {};
    const Effect effect = begin_call();
    if (effect == Effect::kNone || (!is_archive() && world_.faults.spool_keeps_files))
      return result_of(Effect::kNone, "remove");
    const auto before = is_archive() ? std::optional(world_.restorable()) : std::nullopt;
    for (const std::string& name : names) {
      if (effect != Effect::kPartial || world_.chance(500)) erase(name);
    }
    if (before) {
      world_.judge_removal(process_.id(), *before);
      ++world_.counts["removals by --keep"];
    }
    return result_of(effect, "remove");
  }

  Result<> fetch(std::span<const std::string> paths) const override {
    if (!location().is_remote() || paths.empty()) return {};
    RAFTKV_TRY(result_of(begin_call(), "download"));
    for (const std::string& path : paths) {
      const auto file = folder_.find(name_in(path));
      if (file == folder_.end()) continue;
      if (world_.faults.snapshot_downloads_fail && file->first.ends_with(".rdb"))
        return result_of(Effect::kNone, "download");
      if (world_.refuses_damaged_files && is_damaged(file->first, file->second->bytes))
        return make_error(ErrorCode::kCorruption, file->first + " fails to authenticate");
      copies_.emplace(file->first, std::make_shared<File>(*file->second));
    }
    return {};
  }
  void release() const override { copies_.clear(); }
  bool exists(const std::string& path) const override {
    return (location().is_remote() ? copies_ : folder_).contains(name_in(path));
  }

  Result<std::string> read(const std::string& path) const override {
    RAFTKV_TRY(result_of(process_.begin_store_call(false), "read " + path));
    return content(location().is_remote() ? copies_ : folder_, path);
  }

  Result<storage::SnapshotHeader> read_header(const std::string& path) const override {
    RAFTKV_TRY(result_of(begin_call(), "read " + path));
    const std::string bytes = RAFTKV_TRY(content(folder_, path));
    return snapshot_header_of(bytes);
  }

  Result<storage::SnapshotHeader> verify(const storage::ArchivedSnapshot& snapshot,
                                         std::string_view) const override {
    const std::string bytes = RAFTKV_TRY(read(snapshot.path));
    RAFTKV_TRY(snapshot_digest_of(bytes));
    return snapshot_header_of(bytes);
  }

 private:
  static Result<std::string> content(const Folder& folder, const std::string& path) {
    const auto file = folder.find(name_in(path));
    if (file == folder.end()) return make_error(ErrorCode::kIo, "there is no " + path);
    return file->second->bytes;
  }

  bool is_archive() const { return &folder_ == &world_.archive; }
  Effect begin_call() const { return process_.begin_store_call(location().is_remote()); }
  void erase(const std::string& name) const {
    if (is_archive()) world_.note_loss(name, process_.id());
    if (is_archive() && world_.verbose)
      world_.trace(fmt::format("{} removes {}", process_.id(), name));
    folder_.erase(name);
  }
  void put(const std::string& name, std::string bytes) const {
    world_.note_loss(name, process_.id());
    if (world_.verbose)
      world_.trace(fmt::format("{} puts {} {}", process_.id(), name, bytes.size()));
    folder_[name] = std::make_shared<File>(std::move(bytes), ++world_.last_id);
  }

  Process& process_;
  BackupWorld& world_;
  Folder& folder_;
  mutable Folder copies_;
};

class MemoryWriter final : public storage::ArchiveOutput {
 public:
  MemoryWriter(Process& process, std::string directory, Folder& folder)
      : process_(process),
        world_(process.world()),
        directory_(std::move(directory)),
        folder_(folder) {}
  ~MemoryWriter() override {
    if (world_.lock_owner == process_.id()) world_.lock_owner = 0;
  }

  Result<> open() {
    RAFTKV_TRY(result_of(process_.begin_store_call(false), "open"));
    if (!is_spool() && world_.lock_owner != 0) {
      ++world_.counts["refused second archivers"];
      return make_error(ErrorCode::kRefused, "another backup is writing");
    }
    if (!is_spool()) world_.lock_owner = process_.id();
    folder_.try_emplace(std::string(storage::kArchiveFile),
                        std::make_shared<File>(storage::archive_marker(kShardId)));
    for (const auto& [name, file] : Folder(folder_)) {
      const auto segment = storage::parse_segment_name("", name);
      if (!segment || !segment->open) continue;
      const auto [last, is_intact] = scan_segment(*segment, file->bytes);
      if (last >= segment->first) {
        RAFTKV_TRY(rename(name, storage::segment_name(segment->first, last)));
      } else if (!is_intact) {
        RAFTKV_TRY(rename(name, name + std::string(storage::kDamagedSuffix)));
      }
      folder_.erase(name);
    }
    return {};
  }

  Result<> append(std::string_view records, raft::Index first, raft::Index last) override {
    if (file_ && last_ + 1 != first) RAFTKV_TRY(close_segment());
    Effect effect = process_.begin_store_call(false);
    if (effect == Effect::kNone) return result_of(effect, "append");
    std::string bytes(records);
    if (!file_) {
      file_ = folder_[storage::segment_name(first, 0)] = std::make_shared<File>();
      first_ = first;
      offset_ = 0;
      bytes.insert(0, storage::segment_header(kShardId));
    }
    if (effect == Effect::kPartial) bytes.resize(world_.random.below(bytes.size()));
    if (const uint64_t room = free_bytes(); bytes.size() > room) {
      ++world_.counts["full disks"];
      bytes.resize(room);
      effect = Effect::kPartial;
    }
    // The file may have been truncated.
    file_->bytes.resize(offset_);
    file_->bytes += bytes;
    file_->stamp = ++world_.last_id;
    offset_ += bytes.size();
    last_ = last;
    return result_of(effect, "append");
  }

  Result<> sync() override { return result_of(process_.begin_store_call(false), "sync"); }

  Result<> close_segment() override {
    if (!file_) return {};
    RAFTKV_TRY(sync());
    file_.reset();
    return rename(storage::segment_name(first_, 0), storage::segment_name(first_, last_));
  }

  std::string incoming_path() const override { return directory_ + "/.incoming"; }

  Result<storage::ArchivedSnapshot> add_snapshot() const override {
    RAFTKV_TRY(result_of(process_.begin_store_call(false), "add a snapshot"));
    const auto file = folder_.find(".incoming");
    if (file == folder_.end()) return make_error(ErrorCode::kIo, "the snapshot is gone");
    const auto header = RAFTKV_TRY(snapshot_header_of(file->second->bytes));
    const storage::SnapshotId id{.term = header.meta.term, .index = header.meta.index};
    RAFTKV_TRY(rename(".incoming", storage::snapshot_name(id)));
    return storage::ArchivedSnapshot{id, directory_ + "/" + storage::snapshot_name(id)};
  }

 private:
  bool is_spool() const { return &folder_ != &world_.archive; }

  uint64_t free_bytes() const {
    if (!is_spool()) return process_.now() < world_.faults.outage_until ? 0 : UINT64_MAX;
    uint64_t room = world_.spool_bytes_max;
    for (const auto& [name, file] : folder_) room -= std::min(room, file->bytes.size());
    return room;
  }

  Result<> rename(const std::string& from, const std::string& to) const {
    auto file = folder_.extract(from);
    if (!file) return result_of(Effect::kNone, "rename " + from);
    file.mapped()->stamp = ++world_.last_id;
    folder_[to] = std::move(file.mapped());
    return {};
  }

  Process& process_;
  BackupWorld& world_;
  const std::string directory_;
  Folder& folder_;
  std::shared_ptr<File> file_;  // the open segment
  raft::Index first_ = 0;
  raft::Index last_ = 0;
  size_t offset_ = 0;
};

}  // namespace

Process::Files memory_files(Process& process, const storage::Location& location, Folder& folder) {
  return std::make_shared<MemoryFiles>(process, location, folder);
}

Result<std::unique_ptr<storage::ArchiveOutput>> open_memory_writer(Process& process,
                                                                   const std::string& directory,
                                                                   Folder& folder) {
  auto writer = std::make_unique<MemoryWriter>(process, directory, folder);
  RAFTKV_TRY(writer->open());
  return writer;
}

}  // namespace raftkv::sim::backup
