// A node imports Redis's files in place of its own data, or replaces those files, and is killed or
// meets an error at each step. The next start needs no operator, and no original is lost.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "base/text/settings_text.h"
#include "server/process/startup/redis_data.h"
#include "storage/log/identity.h"
#include "tests/crash_points/every_step.h"

namespace raftkv::server {
namespace {

constexpr char kIncrement[] = "appendonly.aof.1.incr.aof";

std::string set_command(char key) {
  return std::string("*3\r\n$3\r\nSET\r\n$5\r\nkey-") + key + "\r\n$1\r\n1\r\n";
}

std::string text_of(const std::string& path) {
  return settings_text::read(path).value_or("");
}

Config config_in(const std::string& directory) {
  return make_config(GivenSettings::read({"--dir", directory, "--appendonly", "yes", "--port", "1"})
                         .value())
      .value();
}

Result<> adopt_in(const std::string& directory) {
  const Config config = config_in(directory);
  RAFTKV_TRY(storage::finish_setting_aside(config.data_dir));
  return adopt_redis_data(
      config,
      {.file = "", .data_dir = config.data_dir, .node_id = 1, .flags = {config.members, ""}});
}

// A stop, which fails or is followed by a start; then a save, and another stop.
Result<> save_in(const std::string& directory) {
  RedisFiles files = RAFTKV_TRY(open_redis_files(config_in(directory)));
  const auto content = [](const storage::WritePiece& write) { return write("new data"); };
  const SavedPosition position = files.record().saved;
  RAFTKV_TRY(files.write_aof(content, position));
  RAFTKV_TRY(files.invalidate_aof());
  RAFTKV_TRY(files.write_dump(content, position));
  RAFTKV_TRY(files.write_last_dump(content));
  return files.write_aof(content, position);
}

void make_imported_node(const std::string& directory) {
  std::filesystem::create_directory(directory + "/appendonlydir");
  std::ofstream(directory + "/dump.rdb") << "old data";
  std::ofstream(directory + "/appendonlydir/appendonly.aof.manifest")
      << "file " << kIncrement << " seq 1 type i\n";
  std::ofstream(directory + "/appendonlydir/" + kIncrement) << set_command('a');
  ASSERT_EQ(adopt_in(directory), Result<>());
}

// The contents of the files whose path contains `part`.
std::vector<std::string> texts_in(const std::string& directory, const std::string& part) {
  std::vector<std::string> texts;
  for (const auto& file : std::filesystem::recursive_directory_iterator(directory)) {
    if (file.is_regular_file() && file.path().string().contains(part))
      texts.push_back(text_of(file.path()));
  }
  return texts;
}

// The two "disabled" cases are not tests: at_every_step() runs them as child processes, with a
// fault at one step. The prefix hides them from a run of all tests, and they skip without a parent.
void run_as_child(Result<> (*task)(const std::string& directory)) {
  const char* directory = std::getenv(raftkv::test::kChildDirectory);
  if (directory == nullptr) GTEST_SKIP() << "not started as a child";
  raftkv::test::count_steps_from_here();
  raftkv::test::end_child(task(directory) ? raftkv::test::kFinished : raftkv::test::kGaveUp);
}

TEST(RedisFilesChild, DISABLED_Saves) {
  run_as_child(save_in);
}

TEST(RedisFilesChild, DISABLED_Imports) {
  run_as_child(adopt_in);
}

void check_after_saving(const std::string& directory, const raftkv::test::Life&,
                        const std::optional<raftkv::test::StepAt>&) {
  EXPECT_THAT(text_of(directory + "/dump.rdb"), testing::AnyOf("old data", "new data"));
  const RedisFiles files = open_redis_files(config_in(directory)).value();
  if (!files.aof_is_placeholder()) {
    EXPECT_THAT(text_of(files.aof_parts().value().front()),
                testing::AnyOf(set_command('a'), "new data"));
  }
  if (may_exist(files.paths().last_dump())) {
    EXPECT_EQ(text_of(files.paths().last_dump()), "new data");
  }
  ASSERT_EQ(adopt_in(directory), Result<>());
  ASSERT_EQ(save_in(directory), Result<>());
  EXPECT_THAT(texts_in(directory, ".original"),
              testing::IsSupersetOf({std::string("old data"), set_command('a')}));
  EXPECT_THAT(texts_in(directory, "/appendonlydir/"), testing::SizeIs(2));
  EXPECT_THAT(texts_in(directory, "/removed-"), testing::IsEmpty());
}

void check_after_importing(const std::string& directory, const raftkv::test::Life&,
                           const std::optional<raftkv::test::StepAt>&) {
  using testing::ElementsAre;
  using testing::HasSubstr;
  ASSERT_EQ(adopt_in(directory), Result<>());
  EXPECT_THAT(texts_in(directory, "/raftkv-data/snapshots/"), ElementsAre(HasSubstr("key-b")));
  EXPECT_THAT(texts_in(directory, "/removed-1/snapshots/"), ElementsAre(HasSubstr("key-a")));
  EXPECT_THAT(texts_in(directory, "/removed-2/snapshots/"), testing::IsEmpty());
}

void save_with_faults(raftkv::test::Fault fault) {
  const raftkv::test::Folder original;
  make_imported_node(original.path());
  EXPECT_GT(raftkv::test::at_every_step(fault, "RedisFilesChild.DISABLED_Saves", original,
                                        check_after_saving)
                .size(),
            20);
}

TEST(RedisFilesSteps, AKillDuringASaveLosesNothing) {
  save_with_faults(raftkv::test::Fault::kKill);
}

TEST(RedisFilesSteps, AKillDuringAnImportLosesNothing) {
  const raftkv::test::Folder original;
  make_imported_node(original.path());
  std::ofstream(original.path() + "/appendonlydir/" + kIncrement) << set_command('b');
  EXPECT_GT(
      raftkv::test::at_every_step(raftkv::test::Fault::kKill, "RedisFilesChild.DISABLED_Imports",
                                  original, check_after_importing)
          .size(),
      20);
}

class RedisFilesFailure : public testing::TestWithParam<raftkv::test::Fault> {};

TEST_P(RedisFilesFailure, AFailedSaveLosesNothing) {
  save_with_faults(GetParam());
}

INSTANTIATE_TEST_SUITE_P(Steps, RedisFilesFailure, raftkv::test::failures(),
                         raftkv::test::failure_name);

}  // namespace
}  // namespace raftkv::server
