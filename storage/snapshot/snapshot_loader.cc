#include "storage/snapshot/snapshot_loader.h"

#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "base/check.h"
#include "base/printable_key.h"
#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::storage {
namespace {

std::string describe_header_mismatch(const SnapshotHeader& header, SnapshotId id,
                                     std::string_view shard_id) {
  if (header.meta.index != id.index || header.meta.term != id.term) {
    return fmt::format("the header (index {}, term {}) does not match the file name",
                       header.meta.index, header.meta.term);
  }
  if (!shard_id.empty() && header.shard_id != shard_id) {
    return fmt::format(
        "the snapshot belongs to a different cluster or shard (shard ID {}, expected {})",
        header.shard_id, shard_id);
  }
  return "";
}

// Reports progress and notices a cancellation at each read, and thus also within a huge value.
class LoadingSource final : public SnapshotFileSource {
 public:
  LoadingSource(const SnapshotFile& file, LoadProgress& progress)
      : SnapshotFileSource(file), progress_(progress) {}

  Result<size_t> read(char* to, size_t size) override {
    // A few bytes are reported only while the keys are indexed, so that progress stays visible.
    constexpr size_t kWithheldOneIn = 4096;
    const size_t count = RAFTKV_TRY(SnapshotFileSource::read(to, size));
    RAFTKV_TRY(report(count - count / kWithheldOneIn));
    return count;
  }
  Result<> report(uint64_t bytes) {
    progress_.bytes += bytes;
    if (progress_.cancel) return make_error(ErrorCode::kCancelled, "loading was cancelled");
    return {};
  }

 private:
  LoadProgress& progress_;
};

// What a file has besides the keys.
struct NonKeyState {
  SnapshotParts parts;
  std::vector<std::string> libraries;
};

// Reads the file to its end. Calls on_resize(reader, header so far) and on_key(reader, keys so far)
// for what belongs to the dataset.
template <typename OnResize, typename OnKey>
Result<SnapshotHeader> read_snapshot(ByteSource& source, SnapshotId id, std::string_view shard_id,
                                     NonKeyState& non_key, OnResize on_resize, OnKey on_key) {
  using Item = RdbReader::Item;
  RdbReader reader(source, {.own = true});
  SnapshotHeaderReader header_reader;
  uint64_t keys = 0;
  uint64_t announced = 0;
  while (true) {
    const auto item = RAFTKV_TRY(reader.next());
    if (item == Item::kEnd) break;
    if (item == Item::kResize) {
      announced += reader.keys_announced();
      on_resize(reader, header_reader);
    }
    if (item == Item::kKey) {
      ++keys;
      RAFTKV_TRY(on_key(reader, keys));
    }
    if (item == Item::kLibrary) non_key.libraries.emplace_back(reader.value());
    if (item == Item::kAux) {
      RAFTKV_TRY(header_reader.take(reader.name(), reader.value()));
      reader.set_unix_epoch(header_reader.unix_epoch());
    }
  }
  auto header = header_reader.finish();
  if (!header) return std::unexpected(header.error());
  if (std::string wrong = describe_header_mismatch(*header, id, shard_id); !wrong.empty())
    return make_error(ErrorCode::kRefused, std::move(wrong));
  if (keys != announced) {
    return make_error(
        ErrorCode::kCorruption,
        fmt::format("key count mismatch: found {}, but the file declares {}", keys, announced));
  }
  non_key.parts = header_reader.take_parts();
  return header;
}

std::unexpected<Error> error_with_snapshot_name(SnapshotId id, const Error& error) {
  return make_error(error.code, fmt::format("{}: {}", snapshot_name(id), error.text));
}

}  // namespace

Result<LoadedSnapshot> load_snapshot(const SnapshotFile& file, SnapshotId id,
                                     std::string_view shard_id, LoadProgress* progress) {
  LoadProgress unwatched;
  LoadProgress& shown = progress != nullptr ? *progress : unwatched;
  shown.bytes_total = file.size();
  data::Databases databases(0);
  uint64_t table_bytes_left = file.size();
  const auto make_room = [&](const RdbReader& reader, const SnapshotHeaderReader& known) {
    shown.keys_total += reader.keys_announced();
    if (databases.hash_seed() != known.hash_seed() && databases.size() == 0) {
      databases.set_hash_seed(known.hash_seed());
    }
    reserve_keys(reader, databases, table_bytes_left);
  };
  const auto add = [&](const RdbReader& reader, uint64_t keys) -> Result<> {
    if (!store_key(reader, databases)) {
      return make_error(ErrorCode::kCorruption,
                        fmt::format("duplicate key {}", printable_key(reader.key())));
    }
    shown.keys.store(keys, std::memory_order_relaxed);
    return {};
  };
  NonKeyState non_key;
  LoadingSource source(file, shown);
  auto header = read_snapshot(source, id, shard_id, non_key, make_room, add);
  if (!header) return error_with_snapshot_name(id, header.error());
  if (databases.size() == 0) databases.set_hash_seed(header->hash_seed);
  if (databases.hash_seed() != header->hash_seed) {
    return error_with_snapshot_name(
        id, {ErrorCode::kCorruption, "keys appear before the snapshot header"});
  }
  while (databases.finish_load_slice()) {
    if (const auto reported = source.report(1); !reported)
      return error_with_snapshot_name(id, reported.error());
  }
  databases.set_count(header->databases);
  databases.set_unix_epoch(header->unix_epoch);
  databases.set_cluster_version(header->cluster_version);
  shown.bytes = file.size();
  return LoadedSnapshot{std::move(databases), std::move(*header), std::move(non_key.parts),
                        std::move(non_key.libraries)};
}

Result<SnapshotHeader> verify_snapshot(const SnapshotFile& file, SnapshotId id,
                                       std::string_view shard_id) {
  NonKeyState unused;
  SnapshotFileSource source(file);
  auto header = read_snapshot(
      source, id, shard_id, unused, [](const RdbReader&, const SnapshotHeaderReader&) {},
      [](const RdbReader&, uint64_t) { return Result<>(); });
  if (header) return header;
  // A damaged field can look like one of a newer release.
  if (header.error().code == ErrorCode::kUnsupportedFormat && !is_undamaged(file))
    header.error().code = ErrorCode::kCorruption;
  return error_with_snapshot_name(id, header.error());
}

bool is_undamaged(const SnapshotFile& file) {
  constexpr size_t kStep = size_t{1} << 20;
  constexpr size_t kChecksumBytes = 8;
  if (file.size() <= kChecksumBytes) return false;
  const uint64_t end = file.size() - kChecksumBytes;
  std::string step(kStep, '\0');
  uint64_t computed = 0;
  for (uint64_t at = 0; at < end;) {
    const auto read = file.read_at(at, step.data(), std::min<uint64_t>(kStep, end - at));
    if (!read || *read == 0) return false;
    computed = crc64(computed, {step.data(), *read});
    at += *read;
  }
  const auto read = file.read_at(end, step.data(), kChecksumBytes);
  if (!read || *read != kChecksumBytes) return false;
  return load_fixed<uint64_t>(step.data()) == computed;
}

// --- in the background -------------------------------------------------------------------------

class SnapshotLoader::Impl {
 public:
  Impl(std::shared_ptr<const SnapshotFile> file, SnapshotId id, std::string shard_id,
       std::function<void()> on_done, Use use) {
    thread = std::thread([this, file = std::move(file), id, shard_id = std::move(shard_id),
                          on_done = std::move(on_done), use = std::move(use)] {
      result.emplace(load_snapshot(*file, id, shard_id, &progress));
      if (use && *result) {
        if (auto used = use(**result); !used) {
          *result = error_with_snapshot_name(id, {ErrorCode::kCorruption, used.error().text});
        }
      }
      done = true;
      if (on_done) on_done();
    });
    pthread_setname_np(thread.native_handle(), "snap-loader");
  }

  LoadProgress progress;
  // only the loader thread may touch it until `done`
  std::optional<Result<LoadedSnapshot>> result;
  std::atomic<bool> done = false;
  std::thread thread;
};

SnapshotLoader::SnapshotLoader(std::shared_ptr<const SnapshotFile> file, SnapshotId id,
                               std::string shard_id, std::function<void()> on_done, Use use)
    : impl_(std::make_unique<Impl>(std::move(file), id, std::move(shard_id), std::move(on_done),
                                   std::move(use))) {}

SnapshotLoader::~SnapshotLoader() {
  cancel();
  impl_->thread.join();
}

const LoadProgress& SnapshotLoader::progress() const {
  return impl_->progress;
}
void SnapshotLoader::cancel() {
  impl_->progress.cancel = true;
}
bool SnapshotLoader::done() const {
  return impl_->done;
}

Result<LoadedSnapshot> SnapshotLoader::take() {
  RAFTKV_CHECK(impl_->done && impl_->result.has_value(),
               "a snapshot load's result was taken twice, or before it was ready");
  Result<LoadedSnapshot> taken = std::move(*impl_->result);
  impl_->result.reset();
  return taken;
}

}  // namespace raftkv::storage
