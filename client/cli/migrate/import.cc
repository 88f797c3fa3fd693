#include "client/cli/migrate/import.h"

#include <fmt/format.h>

#include <string>
#include <vector>

#include "client/cli/migrate/import_writer.h"
#include "client/cli/migrate/skipped_data.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::client {
namespace {

using storage::RdbReader;
using Item = RdbReader::Item;

// Calls visit(reader, item) for each item of the file, also for its end. Stops early if it returns
// false.
template <typename Visit>
std::expected<void, std::string> read_keys(const std::string& file, Visit visit) {
  auto source = storage::RdbFile::open(file);
  if (!source) return std::unexpected(fmt::format("cannot read {}: {}", file, source.error().text));
  RdbReader reader(*source, {.report_unsupported = true});
  while (true) {
    const auto item = reader.next();
    if (!item) return std::unexpected(fmt::format("{}: {}", file, item.error().text));
    if (!visit(reader, *item) || *item == Item::kEnd) return {};
  }
}

}  // namespace

std::expected<ImportCheck, std::string> check_import(const std::string& file) {
  ImportCheck check;
  SkippedData skipped;
  const auto read = read_keys(file, [&](const RdbReader& reader, Item item) {
    if (item == Item::kKey) ++check.keys;
    if (item == Item::kModuleData) skipped.add_module(reader.name());
    if (item == Item::kUnsupportedKey)
      skipped.add_key(reader.value(), reader.key(), reader.database());
    return true;
  });
  if (!read) return std::unexpected(read.error());
  check.unsupported = skipped.text();
  return check;
}

// Data that RaftKV can't hold is skipped. check_import() has reported it.
ImportOutcome import_file(const std::string& file, const ImportPlan& plan,
                          const ImportProgress& progress) {
  ImportWriter writer(plan, progress);
  // A file has its libraries first. They are loaded last, so that a rejected one loses no keys.
  std::vector<std::string> libraries;
  bool whole = false;
  const auto read = read_keys(file, [&](const RdbReader& reader, Item item) {
    if (item == Item::kLibrary) libraries.emplace_back(reader.value());
    whole = item == Item::kEnd;
    return item != Item::kKey || writer.import_one_key(current_rdb_key(reader));
  });
  if (!read) writer.fail(read.error(), false);
  for (const std::string& code : libraries) {
    if (!whole || !writer.import_library(code)) break;
  }
  return writer.finish();
}

}  // namespace raftkv::client
