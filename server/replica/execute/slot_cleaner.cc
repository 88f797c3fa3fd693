#include "server/replica/execute/slot_cleaner.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace raftkv::server {
namespace {

constexpr size_t kCleanupScanKeys = 1000;
constexpr size_t kCleanupNameBytesMax = size_t{256} << 10;

}  // namespace

void SlotCleaner::clean_slice(Item& item) {
  const ShardState& shard = state_.shard();
  if (std::exchange(cleanups_, shard.cleanups()) != shard.cleanups()) restart();
  // Keys may be in a database that a later leader's --databases no longer allows.
  std::optional<uint32_t> database;
  state_.databases().for_each([&](uint32_t number, const data::Keyspace& keyspace) {
    if (!database && number >= database_ && keyspace.size() != 0) database = number;
  });
  if (!database) {
    const std::string_view cleaned[] = {"RAFT.SHARD", "CLEANED"};
    item.run_as_logged(cleaned, 0);
    return restart();
  }
  if (std::exchange(database_, *database) != *database) cursor_ = 0;
  std::vector<std::string> words{"UNLINK"};
  size_t bytes = 0;
  const uint64_t next =
      state_.keyspace(database_).scan(cursor_, kCleanupScanKeys, [&](const data::Entry& entry) {
        const std::string_view key = data::key_of(entry);
        if (bytes < kCleanupNameBytesMax && shard.hides(key) && !shard.imports(key))
          bytes += words.emplace_back(key).size();
      });
  if (words.size() > 1)
    item.run_as_logged(std::vector<std::string_view>(words.begin(), words.end()), database_);
  if (bytes >= kCleanupNameBytesMax) return;  // the same part of the table may have more
  cursor_ = next;
  if (cursor_ == 0) ++database_;
}

}  // namespace raftkv::server
