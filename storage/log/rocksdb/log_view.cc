#include "storage/log/rocksdb/log_view.h"

#include <fmt/format.h>

#include <filesystem>
#include <fstream>

#include "storage/log/rocksdb/last_write.h"
#include "storage/log/rocksdb/rocks_database.h"
#include "storage/log/rocksdb/wal_audit.h"

namespace raftkv::storage {
namespace {

constexpr int kViewAttemptsMax = 20;

// Changes whenever RocksDB adds or removes a file.
std::string manifest_version(const std::string& path) {
  std::string name;
  std::ifstream(path + "/CURRENT") >> name;
  std::error_code ignored;
  return fmt::format("{} {}", name, std::filesystem::file_size(path + "/" + name, ignored));
}

// Opens the database read-only, and retries if its manifest changed meanwhile. A running node
// recycles a WAL file after a flush, and a reader that overlaps with that would silently miss
// writes.
Result<std::unique_ptr<RocksDatabase>> open_unchanged(const std::string& path) {
  for (int attempt = 0; attempt < kViewAttemptsMax; ++attempt) {
    const std::string before = manifest_version(path);
    auto opened = RocksDatabase::open(path, RocksDatabase::Mode::kReadOnly, {});
    if (manifest_version(path) != before) continue;
    if (!opened) return status_error(opened.error());
    return *std::move(opened);
  }
  return make_error(ErrorCode::kIo,
                    "the log is changing too quickly to be opened; stop the node first");
}

}  // namespace

LogView::~LogView() = default;

Result<std::unique_ptr<LogView>> LogView::open(const std::string& path) {
  const auto fail = [&path](const Error& error) {
    return make_error(error.code,
                      fmt::format("could not read the log in {}: {}", path, error.text));
  };
  // Read first, because a running node keeps writing.
  const std::optional<Position> synced = read_last_write(path);
  auto database = open_unchanged(path);
  if (!database) return fail(database.error());
  const auto metadata = (*database)->read_metadata();
  if (!metadata) return fail(metadata.error());
  auto complete = check_has_wal(path, rocksdb::Env::Default());
  if (complete) complete = check_reaches(metadata->position, synced);
  if (!complete) {
    complete.error().text +=
        "; use another node's data directory, or salvage this one with 'raftkv-server "
        "--force_new_cluster'";
    return fail(complete.error());
  }
  std::unique_ptr<LogView> view(new LogView());
  view->path_ = path;
  view->database_ = *std::move(database);
  view->committed_ = metadata->hard_state.commit;
  if (metadata->position) {
    view->first_ = metadata->position->extent.first_index;
    view->last_ = metadata->position->extent.last_index;
  }
  return view;
}

Result<> LogView::read(raft::Index from,
                       const std::function<bool(const raft::Entry&)>& visit) const {
  rocksdb::ReadOptions options;
  options.fill_cache = false;
  const std::unique_ptr<rocksdb::Iterator> it(
      database_->db().NewIterator(options, database_->log()));
  const EntryKey key = entry_key(from);
  it->Seek({key.data(), key.size()});
  for (raft::Index index = from; index <= last_; ++index, it->Next()) {
    const auto fail = [&](const Error& error) {
      return make_error(error.code,
                        fmt::format("could not read entry {} in {}: {}. If the node is running, "
                                    "it may have just compacted its log; try again",
                                    index, path_, error.text));
    };
    if (!it->Valid()) {
      return fail(it->status().ok() ? Error{ErrorCode::kCorruption, "the entry is missing"}
                                    : status_error(it->status()).error());
    }
    const auto entry = decode_entry_record(index, {it->value().data(), it->value().size()});
    if (!entry) return fail(entry.error());
    if (!visit(*entry)) break;
  }
  return {};
}

}  // namespace raftkv::storage
