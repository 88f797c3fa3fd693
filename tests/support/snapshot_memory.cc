#include "tests/support/snapshot_memory.h"

#include <fmt/format.h>

#include <cstring>
#include <map>
#include <utility>
#include <vector>

#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/rdb/rdb_packer.h"

namespace raftkv::storage {

using Bytes = std::shared_ptr<const std::string>;
class SnapshotMemoryWriter;

// The simulated disk. Its files survive crash(), which disconnects the writers from it.
struct SnapshotMemory::Disk {
  explicit Disk(Finish how) : finish(how) {}

  const Finish finish;
  std::map<SnapshotId, Bytes> files;
  std::vector<SnapshotMemoryWriter*> writers;
  std::string next_error;
};

class SnapshotMemoryWriter final : public SnapshotWriter {
 public:
  SnapshotMemoryWriter(std::shared_ptr<SnapshotMemory::Disk> disk, SnapshotId id,
                       SnapshotWriterOptions options)
      : disk_(std::move(disk)), id_(id), options_(std::move(options)) {
    disk_->writers.push_back(this);
  }
  ~SnapshotMemoryWriter() override {
    if (disk_ != nullptr) std::erase(disk_->writers, this);
  }
  SnapshotMemoryWriter(const SnapshotMemoryWriter&) = delete;
  SnapshotMemoryWriter& operator=(const SnapshotMemoryWriter&) = delete;

  size_t backlog_bytes() const override { return backlog_ + held_bytes_; }
  size_t copied_bytes() const override { return backlog_; }
  size_t queue_bytes() const override { return options_.queue_bytes; }
  State state() const override { return state_; }
  Error error() const override { return error_; }
  uint64_t bytes_written() const override { return bytes_.size(); }

  void submit(RdbBlock block) override {
    if (state_ != State::kWriting || fail_if_error_injected()) return;
    packer_.pack(block, bytes_, [](size_t) {});
    if (!waits()) return;
    backlog_ += block.bytes.size();
    held_bytes_ += block.size() - block.bytes.size();
    held_.push_back(std::move(block));
  }
  void finish() override {
    finishing_ = true;
    if (!waits()) complete_pending_writes();
  }
  void abandon() override {
    if (state_ == State::kWriting) end(State::kAbandoned);
  }

  void complete_pending_writes() {
    if (state_ != State::kWriting) return;
    const bool was_full = !has_room();
    drop_backlog();
    if (finishing_ && !fail_if_error_injected()) {
      if (options_.append_checksum) append_checksum();
      disk_->files[id_] = std::make_shared<const std::string>(bytes_);
      end(State::kDone);
    } else if (was_full) {
      wake_owner();
    }
  }
  void cut_off() {
    disk_ = nullptr;
    abandon();
  }

 private:
  bool waits() const {
    return disk_ != nullptr && disk_->finish == SnapshotMemory::Finish::kManual;
  }
  void append_checksum() {
    const uint64_t checksum = crc64(0, bytes_);
    put_fixed(bytes_, checksum);
  }
  bool fail_if_error_injected() {
    if (disk_->next_error.empty()) return false;
    error_ = std::exchange(disk_->next_error, {});
    end(State::kFailed);
    return true;
  }
  void end(State state) {
    state_ = state;
    drop_backlog();
    wake_owner();
  }
  void drop_backlog() {
    backlog_ = held_bytes_ = 0;
    held_.clear();
  }
  void wake_owner() {
    if (options_.on_progress) options_.on_progress();
  }

  std::shared_ptr<SnapshotMemory::Disk> disk_;
  const SnapshotId id_;
  const SnapshotWriterOptions options_;
  RdbPacker packer_{options_.compress};
  std::string bytes_;
  size_t backlog_ = 0;
  std::vector<RdbBlock> held_;  // as a real writer does, this keeps large values alive
  size_t held_bytes_ = 0;
  bool finishing_ = false;
  State state_ = State::kWriting;
  std::string error_;
};

namespace {

class MemoryFile : public SnapshotFile {
 public:
  explicit MemoryFile(Bytes bytes) : bytes_(std::move(bytes)) {}
  uint64_t size() const override { return bytes_->size(); }
  Result<size_t> read_at(uint64_t offset, char* to, size_t size) const override {
    if (offset >= bytes_->size()) return 0;
    return bytes_->copy(to, size, offset);
  }

 private:
  Bytes bytes_;
};

}  // namespace

SnapshotMemory::SnapshotMemory(Finish finish) : disk_(std::make_shared<Disk>(finish)) {}
SnapshotMemory::~SnapshotMemory() {
  crash();
}

std::unique_ptr<SnapshotWriter> SnapshotMemory::write(SnapshotId id,
                                                      SnapshotWriterOptions options) {
  return std::make_unique<SnapshotMemoryWriter>(disk_, id, std::move(options));
}

Result<std::shared_ptr<const SnapshotFile>> SnapshotMemory::open(SnapshotId id) const {
  const auto found = disk_->files.find(id);
  if (found == disk_->files.end()) {
    return make_error(ErrorCode::kIo,
                      fmt::format("cannot open {}: there is no such file", snapshot_name(id)));
  }
  return std::make_shared<const MemoryFile>(found->second);
}

Result<std::vector<SnapshotInfo>> SnapshotMemory::list() const {
  std::vector<SnapshotInfo> found;
  for (auto it = disk_->files.rbegin(); it != disk_->files.rend(); ++it) {
    found.push_back({it->first, it->second->size()});
  }
  return found;
}

Result<> SnapshotMemory::remove(SnapshotId id) {
  disk_->files.erase(id);
  return {};
}

void SnapshotMemory::finish_writers() {
  // A copy, because an owner may destroy a writer that is done during the loop.
  const std::vector<SnapshotMemoryWriter*> writers = disk_->writers;
  for (SnapshotMemoryWriter* writer : writers) {
    if (std::erase(disk_->writers, writer) == 0) continue;
    disk_->writers.push_back(writer);
    writer->complete_pending_writes();
  }
}

void SnapshotMemory::crash() {
  for (SnapshotMemoryWriter* writer : std::exchange(disk_->writers, {})) writer->cut_off();
}

void SnapshotMemory::fail_next_write(std::string error) {
  disk_->next_error = std::move(error);
}

bool SnapshotMemory::damage(SnapshotId id, uint64_t offset, unsigned bit) {
  const auto found = disk_->files.find(id);
  if (found == disk_->files.end() || offset >= found->second->size()) return false;
  std::string bytes = *found->second;
  bytes[offset] = static_cast<char>(bytes[offset] ^ (1 << (bit & 7)));
  found->second = std::make_shared<const std::string>(std::move(bytes));
  return true;
}

}  // namespace raftkv::storage
