#include "server/replica/feed/rdb_transfer.h"

#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/error.h"
#include "base/wire.h"
#include "server/command/info/process_memory.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::server {

namespace {

constexpr size_t kTransferPieceBytes = size_t{256} << 10;
constexpr size_t kTransferPiecesMax = 8;
constexpr uint64_t kRdbHeaderBytes = 9;
// The RDB AUX fields that replicas get. The rest hold RaftKV's own state, and are left out.
constexpr std::string_view kForwardedAuxFields[] = {"redis-ver", "redis-bits", "ctime", "used-mem"};

// A record with more bytes in the file is decoded by only one transfer of the process at a time.
constexpr uint64_t kLargeRecordBytes = uint64_t{1} << 20;
std::mutex large_record_mutex;
// After a record of this size, freed memory is returned to the OS at once. The allocator would keep
// each thread's freed pages until their decay time has passed.
constexpr uint64_t kPurgedRecordBytes = uint64_t{16} << 20;

std::unexpected<ReplicationObstacle> unreadable_snapshot_error(std::string_view why) {
  return std::unexpected(
      ReplicationObstacle::for_all(fmt::format("could not read the snapshot: {}", why)));
}

}  // namespace

bool needs_redis_88(const ReplicationObstacles& met, const ReplicaHandshake& replica) {
  return std::ranges::any_of(met, [&replica](const auto& one) {
    return one.second.effect_on(replica) == ReplicationObstacle::Effect::kMayLack;
  });
}

// One pass over the file.
class RdbTransfer::Pass final : private storage::ByteSource {
 public:
  // The first pass only measures. The second one sends, and knows what the first one has met.
  explicit Pass(RdbTransfer& transfer, const Pass* first = nullptr)
      : transfer_(transfer),
        sends_(first != nullptr || transfer.options_.for_shard),
        met_(first != nullptr ? first->met_ : ReplicationObstacles()) {}

  // The records from `decode_until` on are copied as they are.
  std::expected<void, ReplicationObstacle> run(uint64_t decode_until) {
    for (uint64_t begin = kRdbHeaderBytes; begin < decode_until; begin = reader_.offset()) {
      record_bytes_ = 0;
      const auto item = reader_.next();
      if (!item) return unreadable_snapshot_error(item.error().text);
      if (begin == kRdbHeaderBytes) write_header();
      if (*item == Item::kEnd) break;
      const auto replacement = RAFTKV_TRY(replacement_for(*item));
      release_value();  // the following steps may wait for the replica
      if (!replacement && begin - copied_ < kTransferPieceBytes) continue;
      RAFTKV_TRY(copy_until(begin));
      if (!replacement) continue;
      write(*replacement);
      copied_ = last_change_ = reader_.offset();
    }
    RAFTKV_TRY(copy_until(transfer_.file_->size() - sizeof checksum_));
    std::string checksum;
    put_fixed(checksum, checksum_);
    write(checksum);
    return {};
  }

  uint64_t size() const { return size_; }
  // Where the last record ends that was left out or converted.
  uint64_t last_change() const { return last_change_; }
  const ReplicationObstacles& met() const { return met_; }

 private:
  using Item = storage::RdbReader::Item;
  using Effect = ReplicationObstacle::Effect;
  using Server = ReplicaHandshake::Server;
  // The bytes to send instead of an RDB record; nullopt if the record is copied unchanged.
  using Replacement = std::expected<std::optional<std::string>, ReplicationObstacle>;

  Result<size_t> read(char* to, size_t size) override {
    while (record_bytes_ >= kLargeRecordBytes && !transfer_.stopped_ &&
           !large_record_.owns_lock() && !large_record_.try_lock()) {
      // Polls the lock, because the main thread may be waiting for this thread to stop.
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    if (transfer_.stopped_) return make_error(ErrorCode::kCancelled, "the transfer was stopped");
    const auto count = source_.read(to, size);
    record_bytes_ += count.value_or(0);
    return count;
  }
  std::optional<uint64_t> remaining() const override { return source_.remaining(); }

  void release_value() {
    reader_.release_value();
    if (record_bytes_ >= kPurgedRecordBytes) release_free_memory();
    if (large_record_.owns_lock()) large_record_.unlock();
  }

  // True if values are converted to the replica's RDB format. A tool that only fetches the file
  // (redis-cli --rdb) and is not a known newer server gets them unchanged.
  bool converts() const {
    return !transfer_.options_.for_shard &&
           (!replica_.rdb_only || replica_.server != Server::kRedis7);
  }

  void write_header() {
    unsigned version = reader_.version();
    if (!replica_.keys || (converts() && ReplicationObstacle::field_ttls("").stops(replica_))) {
      version = storage::rdb::kVersionWritten;
    } else if (replica_.server == Server::kValkey9) {
      version = storage::rdb::kVersionOfValkey;
    } else if (needs_redis_88(met_, replica_)) {
      // An older Redis refuses this version, whereas it would exit at a type that it does not know.
      version = storage::rdb::kVersionWithNewerStreams;
    }
    storage::RdbBlock block;
    storage::RdbEncoder(block).header(version);
    write(block.bytes);
  }

  Replacement replacement_for(Item item) {
    bool wanted = replica_.keys;
    if (item == Item::kLibrary) wanted = replica_.functions;
    if (item == Item::kAux) wanted = std::ranges::count(kForwardedAuxFields, reader_.name()) != 0;
    if (!wanted) return "";
    const std::optional<SlotSet>& slots = transfer_.options_.slots;
    const bool selects = std::exchange(database_, reader_.database()) != reader_.database();
    if (item == Item::kKey && slots && !slots->contains(key_slot(reader_.key()))) {
      // The record may begin with the number of the database, which the next keys need.
      storage::RdbBlock block;
      if (selects) storage::RdbEncoder(block).database(database_);
      return std::move(block.bytes);
    }
    if (!converts()) return std::nullopt;
    if (item == Item::kKey) return converted_key();
    // Redis exits if its file has a library that it can't load.
    const auto obstacle =
        item == Item::kLibrary ? ReplicationObstacle::of_library(reader_.value()) : std::nullopt;
    return obstacle && meet(*obstacle) == Effect::kLacks ? Replacement("") : std::nullopt;
  }

  Effect meet(const ReplicationObstacle& obstacle) {
    met_.try_emplace(obstacle.kind, obstacle);
    return obstacle.effect_on(replica_);
  }

  Replacement converted_key() {
    const data::ValueRef& value = reader_.container();
    const std::string_view key = reader_.key();
    if (auto obstacle = ReplicationObstacle::of_type(value.type(), key);
        obstacle && !replica_.rdb_only && obstacle->stops(replica_)) {
      return std::unexpected(*std::move(obstacle));
    }
    using enum storage::Feature;
    const auto features = storage::features_of(value);
    if (features.contains(kBoundaryText) && replica_.server != Server::kRedis7)
      return std::unexpected(ReplicationObstacle::unportable_text(key));
    if (features.contains(kFieldTtls)) {
      if (auto obstacle = ReplicationObstacle::field_ttls(key); obstacle.stops(replica_))
        return std::unexpected(std::move(obstacle));
      if (replica_.server != Server::kValkey9) return std::nullopt;
      return encoded_for(storage::rdb::kVersionOfValkey);
    }
    if (!features.contains(kReleasedEntries) && !features.contains(kIdempotency))
      return std::nullopt;
    const auto obstacle = features.contains(kReleasedEntries)
                              ? ReplicationObstacle::released_entries(key)
                              : ReplicationObstacle::idempotency();
    const Effect effect = meet(obstacle);
    if (effect == Effect::kStops) return std::unexpected(obstacle);
    if (effect != Effect::kLacks) return std::nullopt;
    return encoded_for(storage::rdb::kVersionWritten);
  }

  // The current key, for a server with this RDB version.
  std::string encoded_for(unsigned version) const {
    storage::RdbBlock block;
    storage::RdbEncoder out(block);
    out.database(reader_.database());
    storage::write_for({.version = version}, reader_.key(), reader_.container(),
                       reader_.expiry_ms(), out);
    return std::move(block.bytes);
  }

  std::expected<void, ReplicationObstacle> copy_until(uint64_t end) {
    if (!sends_) size_ += end - std::exchange(copied_, end);
    for (std::string piece; copied_ < end && !transfer_.stopped_; copied_ += piece.size()) {
      piece.resize(std::min<uint64_t>(end - copied_, kTransferPieceBytes));
      const auto count = transfer_.file_->read_at(copied_, piece.data(), piece.size());
      if (count != piece.size())
        return unreadable_snapshot_error(count ? "the file is truncated" : count.error().text);
      write(piece);
    }
    return {};
  }

  void write(std::string_view bytes) {
    size_ += bytes.size();
    if (!sends_ || bytes.empty()) return;
    checksum_ = storage::crc64(checksum_, bytes);
    transfer_.put(bytes);
  }

  RdbTransfer& transfer_;
  const bool sends_;
  ReplicationObstacles met_;
  const ReplicaHandshake& replica_ = transfer_.options_.replica;
  std::unique_lock<std::mutex> large_record_{large_record_mutex, std::defer_lock};
  uint64_t record_bytes_ = 0;  // read since the current record began
  storage::SnapshotFileSource source_{*transfer_.file_};
  storage::RdbReader reader_{*this, {.own = true}};
  uint64_t copied_ = kRdbHeaderBytes;           // of the file
  uint64_t last_change_ = kRdbHeaderBytes + 1;  // the header may change in any case
  uint32_t database_ = 0;                       // that the bytes so far have selected
  uint64_t size_ = 0;
  uint64_t checksum_ = 0;
};

RdbTransfer::RdbTransfer(std::shared_ptr<const storage::SnapshotFile> file, const Options& options)
    : file_(std::move(file)), options_(options), thread_([this] { run(); }) {}

RdbTransfer::~RdbTransfer() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
  }
  has_room_.notify_one();
  thread_.join();
}

void RdbTransfer::run() {
  pthread_setname_np(pthread_self(), "rdb-transfer");
  Pass measured(*this);
  std::expected<void, ReplicationObstacle> result = measured.run(UINT64_MAX);
  if (result && !options_.for_shard) {
    {
      const std::lock_guard lock(mutex_);
      met_ = measured.met();
    }
    put(fmt::format("${}\r\n", measured.size()));
    result = Pass(*this, &measured).run(measured.last_change());
  }
  const std::lock_guard lock(mutex_);
  result_ = std::move(result);
}

void RdbTransfer::put(std::string_view bytes) {
  std::unique_lock lock(mutex_);
  while (!bytes.empty()) {
    has_room_.wait(lock, [this] { return stopped_ || pieces_.size() < kTransferPiecesMax; });
    if (stopped_) return;
    if (pieces_.empty() || pieces_.back().size() == kTransferPieceBytes) pieces_.emplace_back();
    const std::string_view part = bytes.substr(0, kTransferPieceBytes - pieces_.back().size());
    pieces_.back().append(part);
    bytes.remove_prefix(part.size());
  }
}

std::expected<std::string, ReplicationObstacle> RdbTransfer::take() {
  const std::lock_guard lock(mutex_);
  if (result_ && !*result_) return std::unexpected(result_->error());
  if (pieces_.empty()) return "";
  std::string piece = std::move(pieces_.front());
  pieces_.pop_front();
  has_room_.notify_one();
  return piece;
}

ReplicationObstacles RdbTransfer::met() const {
  const std::lock_guard lock(mutex_);
  return met_;
}

bool RdbTransfer::done() const {
  const std::lock_guard lock(mutex_);
  return result_ && *result_ && pieces_.empty();
}

}  // namespace raftkv::server
