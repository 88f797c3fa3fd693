// A snapshot with a right checksum may still have parts that this release can't read. A node that
// left such a part out would have another state than the other nodes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/replica/state/state_machine.h"

namespace raftkv::server {
namespace {

std::string error_for_snapshot_part(std::string_view name, const std::string& bytes) {
  const auto state = decode_loaded_state(
      {.databases = data::Databases(0), .header = {}, .parts = {{std::string(name), bytes}}});
  return state ? "" : state.error().text;
}

TEST(LoadedPart, WithAnUnknownNameAsksForAnUpgrade) {
  EXPECT_THAT(error_for_snapshot_part("novelty", "x"),
              testing::ContainsRegex("'novelty'.*upgrade this node"));
}

TEST(LoadedPart, WithUnknownContentsIsRefused) {
  for (const std::string_view name :
       {ScriptTable::kName, LibraryTable::kName, SharedSettings::kName, UserTable::kName,
        BackupRecords::kName, ImportState::kName, ShardState::kName, OnceTable::kName,
        ChangeRules::kName}) {
    EXPECT_THAT(error_for_snapshot_part(name, "\x7f another format"),
                testing::StartsWith("could not load the snapshot's "))
        << name;
  }
}

}  // namespace
}  // namespace raftkv::server
