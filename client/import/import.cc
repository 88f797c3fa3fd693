#include "client/import/import.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "base/plural.h"
#include "client/import/import_writer.h"
#include "client/transfer/skipped_data.h"
#include "storage/archive/shard_files.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::client {
namespace {

using storage::RdbReader;
using Item = RdbReader::Item;

// Calls visit(reader, item) for each item that the filter selects, and for the end of the file.
// Stops early if it returns false.
template <typename Visit>
Result<> read_keys(const std::string& file, const ImportFilter& filter, Visit visit) {
  auto source = storage::RdbFile::open(file);
  if (!source)
    return std::unexpected(fmt::format("could not read {}: {}", file, source.error().text));
  RdbReader reader(*source, {.report_unsupported = true});
  while (true) {
    const auto item = reader.next();
    if (!item) return std::unexpected(fmt::format("{}: {}", file, item.error().text));
    const bool is_key = *item == Item::kKey || *item == Item::kUnsupportedKey;
    if (is_key && !filter.selects(reader.database(), reader.key())) continue;
    if ((*item == Item::kLibrary || *item == Item::kModuleData) && !filter.selects_all()) continue;
    if (!visit(reader, *item) || *item == Item::kEnd) return {};
  }
}

// Decides what is taken from each of `files`, the indices of those of one cluster.
Result<> share_slots(const std::vector<size_t>& files, const std::vector<ShardRecord>& all,
                     ImportCheck& check) {
  std::vector<ShardRecord> records;
  for (const size_t i : files) records.push_back(all[i]);
  const SlotMap winners = storage::slots_of_files(records);
  const size_t newest =
      std::ranges::max(files, {}, [&all](size_t i) { return all[i].shared_version; });
  SlotSet taken;
  for (const size_t i : files) {
    ImportFile& file = check.files[i];
    file.slots = storage::slots_won(all[i], winners);
    file.with_libraries = i == newest;
    if (!(taken & file.slots).empty()) {
      return std::unexpected(
          fmt::format("{} and an earlier file both belong to shard {}; specify one file per shard",
                      file.path, all[i].number));
    }
    taken = taken | file.slots;
  }
  check.missing_slots += kSlotCount - taken.size();
  return {};
}

ImportOutcome write_files(const std::vector<ImportFile>& files, const ImportPlan& plan,
                          const ImportProgress& progress) {
  ImportWriter writer(plan, progress);
  // A file has its libraries first. They are loaded last, so that a rejected one loses no keys.
  std::vector<std::string> libraries;
  bool whole = true;
  for (const ImportFile& file : files) {
    if (!whole) break;
    const auto read = read_keys(file.path, plan.filter, [&](const RdbReader& reader, Item item) {
      if (item == Item::kLibrary && file.with_libraries &&
          std::ranges::count(libraries, reader.value()) == 0)
        libraries.emplace_back(reader.value());
      whole = item == Item::kEnd;
      if (item != Item::kKey || !file.slots.contains(key_slot(reader.key()))) return true;
      const auto is_this_key = [&reader](const ChangeRule& rule) {
        return rule.database == reader.database() && rule.stream == reader.key();
      };
      if (file.has_change_rules && std::ranges::any_of(plan.active_rules, is_this_key)) return true;
      return writer.import_one_key(current_rdb_key(reader));
    });
    if (!read) whole = writer.fail(read.error().text, false);
  }
  for (const std::string& code : libraries) {
    if (!whole || !writer.import_library(code)) break;
  }
  return writer.finish();
}

std::optional<uint64_t> evicted_keys(const std::vector<ProbedShard>& shards,
                                     const ClientOptions& options) {
  uint64_t sum = 0;
  for (const ProbedShard& shard : shards) {
    const auto info = ClusterClient(shard.nodes, options).command({"INFO", "stats"}, Retry::kRead);
    const auto keys = info ? InfoText(info->text).number("evicted_keys") : std::nullopt;
    if (!keys) return std::nullopt;
    sum += *keys;
  }
  return sum;
}

// The policy is the same in all shards.
bool evicts_keys(const std::vector<ProbedShard>& shards, const ClientOptions& options) {
  const auto info =
      ClusterClient(shards.front().nodes, options).command({"INFO", "memory"}, Retry::kRead);
  return !info || InfoText(info->text).text("maxmemory_policy") != "noeviction";
}

}  // namespace

bool ImportFilter::selects(uint64_t key_database, std::string_view key) const {
  const auto matches = [key](const Glob& pattern) { return pattern.matches(key); };
  return database.value_or(key_database) == key_database &&
         (patterns.empty() || std::ranges::any_of(patterns, matches));
}

Result<ImportCheck> check_import(const std::vector<std::string>& paths,
                                 const ImportFilter& filter) {
  ImportCheck check;
  std::vector<storage::ShardFileReader> shards(paths.size());
  std::vector<ShardRecord> records;
  std::map<std::string, std::vector<size_t>> clusters;
  for (size_t i = 0; i < paths.size(); ++i) {
    SkippedData skipped;
    bool is_aof_base = false;
    bool has_change_rules = false;
    std::string warning;
    const auto read = read_keys(paths[i], filter, [&](const RdbReader& reader, Item item) {
      shards[i].take(reader, item);
      warning = reader.warning();
      is_aof_base |= item == Item::kAux && reader.name() == "aof-base" && reader.value() == "1";
      has_change_rules |= item == Item::kAux && reader.name().ends_with(ChangeRule::kSnapshotPart);
      if (item == Item::kModuleData) skipped.add_module(reader.name());
      if (item == Item::kUnsupportedKey)
        skipped.add_key(reader.value(), reader.key(), reader.database());
      return true;
    });
    if (!read) return std::unexpected(read.error());
    const auto record = shards[i].record();
    if (!record) return std::unexpected(fmt::format("{}: {}", paths[i], record.error().text));
    if (record->number != 0) clusters[record->topology.cluster_id].push_back(i);
    records.push_back(*record);
    check.files.push_back({.path = paths[i],
                           .is_aof_base = is_aof_base,
                           .has_change_rules = has_change_rules,
                           .unsupported = skipped.text(),
                           .warning = warning});
  }
  for (const auto& [id, files] : clusters) {
    RAFTKV_TRY(share_slots(files, records, check));
  }
  for (size_t i = 0; i < paths.size(); ++i) check.keys += shards[i].keys_in(check.files[i].slots);
  return check;
}

// Data that RaftKV can't hold is skipped. check_import() has reported it.
ImportOutcome import_files(const std::vector<ImportFile>& files,
                           const std::vector<ProbedShard>& shards, const ImportPlan& plan,
                           const ImportProgress& progress) {
  const auto before = evicted_keys(shards, plan.client);
  ImportOutcome outcome = write_files(files, plan, progress);
  if (plan.dry_run) outcome.may_evict = evicts_keys(shards, plan.client);
  if (!before || plan.dry_run || !outcome.error.empty()) return outcome;
  if (const auto after = evicted_keys(shards, plan.client); after > before) {
    outcome.error = fmt::format("the cluster evicted {} during the import; increase --maxmemory",
                                plural(*after - *before, "key"));
  }
  return outcome;
}

}  // namespace raftkv::client
