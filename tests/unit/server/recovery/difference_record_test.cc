// The record in a directory that its data differ from the others', and the start after which they
// are discarded.
#include "server/recovery/difference_record.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>

#include "tests/support/memory_log_store.h"

namespace raftkv::server {
namespace {

using testing::HasSubstr;

raft::Membership membership_of(std::vector<raft::NodeId> ids) {
  raft::Membership made;
  made.voters = std::move(ids);
  return made;
}

class DifferenceRecordTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = (std::filesystem::temp_directory_path() / "differences-XXXXXX").string();
    ASSERT_NE(mkdtemp(pattern.data()), nullptr);
    folder = pattern;
  }
  void TearDown() override { std::filesystem::remove_all(folder); }

  std::string path() const { return folder + "/" + DifferenceRecord::kFile; }
  std::string contents() const {
    std::ifstream file(path(), std::ios::binary);
    return std::string((std::istreambuf_iterator<char>(file)), {});
  }
  void put(const std::string& text) const { std::ofstream(path(), std::ios::binary) << text; }

  // Makes a log with five entries of term 3. The node has voted in term 4. Returns what a restart
  // finds.
  raft::RecoveredState make_log() {
    EXPECT_TRUE(log.recover());
    raft::DiskWrite persist{.token = {.sequence = 1, .last_term = 3, .last_index = 5},
                            .hard_state = raft::HardState{.term = 4, .vote = 2, .commit = 4},
                            .entries = {},
                            .send_after_sync = {}};
    for (raft::Index index = 1; index <= 5; ++index) {
      persist.entries.push_back({.term = 3, .index = index, .time_us = index, .payload = nullptr});
    }
    const raft::DiskWrite* batch[] = {&persist};
    EXPECT_TRUE(log.write(batch));
    log.crash(0);
    return *log.recover();
  }

  std::string folder;
  storage::MemoryLogStore log;
  const raft::Options options{.id = 1, .bootstrap = membership_of({1, 2, 3}), .noop_payload = {}};
  const DifferenceRecord different{.discard = true, .count = 3, .last = "at index 5"};
};

TEST_F(DifferenceRecordTest, NoFileMeansThatNothingEverDiffered) {
  EXPECT_EQ(read_differences(folder), DifferenceRecord{});
}

TEST_F(DifferenceRecordTest, WhatIsWrittenComesBack) {
  ASSERT_TRUE(write_differences(folder, different));
  EXPECT_EQ(read_differences(folder), different);
  const DifferenceRecord healed{.discard = false, .count = 3, .last = "at index 5"};
  ASSERT_TRUE(write_differences(folder, healed));
  EXPECT_EQ(read_differences(folder), healed);
}

TEST_F(DifferenceRecordTest, ADamagedFileIsAnErrorThatSaysWhatToDo) {
  ASSERT_TRUE(write_differences(folder, different));
  const std::string whole = contents();
  for (size_t at = 0; at < whole.size(); ++at) {
    std::string text = whole;
    text[at] = static_cast<char>(text[at] ^ 1);
    put(text);
    const auto record = read_differences(folder);
    ASSERT_FALSE(record) << "byte " << at;
    EXPECT_THAT(record.error().text, HasSubstr("add the node back with an empty data directory"));
    put(whole.substr(0, at));
    EXPECT_FALSE(read_differences(folder)) << "cut off at " << at;
  }
}

TEST_F(DifferenceRecordTest, AFileThatCannotBeWrittenIsAnError) {
  const auto written = write_differences(folder + "/missing", different);
  ASSERT_FALSE(written);
  EXPECT_THAT(written.error().text, HasSubstr("missing"));
}

TEST_F(DifferenceRecordTest, AStartThatHasNothingToDiscardLeavesTheLogAlone) {
  raft::RecoveredState recovered = make_log();
  ASSERT_TRUE(write_differences(folder, {.discard = false, .count = 1, .last = "x"}));
  const auto record = discard_diverged_data(folder, log, options, recovered);
  ASSERT_TRUE(record) << record.error();
  EXPECT_EQ(record->count, 1U);
  EXPECT_EQ(recovered.last_index, 5U);
  EXPECT_EQ(recovered.repair_until, 0U);
}

TEST_F(DifferenceRecordTest, WhatDiffersIsDiscardedAndTheVoteIsKept) {
  raft::RecoveredState recovered = make_log();
  ASSERT_TRUE(write_differences(folder, different));
  const auto record = discard_diverged_data(folder, log, options, recovered);
  ASSERT_TRUE(record) << record.error();
  EXPECT_FALSE(record->discard);
  EXPECT_EQ(record->count, 3U);
  EXPECT_EQ(recovered.last_index, 0U);
  EXPECT_EQ(recovered.repair_until, 5U) << "others may count on what it had acknowledged";
  EXPECT_EQ(recovered.hard_state.term, 4U);
  EXPECT_EQ(recovered.hard_state.vote, 2U);
  EXPECT_EQ(read_differences(folder), *record) << "once is enough";
}

TEST_F(DifferenceRecordTest, ANodeWithNoPeerToResyncFromKeepsItsData) {
  raft::RecoveredState recovered = make_log();
  ASSERT_TRUE(write_differences(folder, different));
  const raft::Options alone{.id = 1, .bootstrap = membership_of({1}), .noop_payload = {}};
  const auto record = discard_diverged_data(folder, log, alone, recovered);
  ASSERT_FALSE(record);
  EXPECT_THAT(record.error().text, HasSubstr("at index 5; this node is the only voter"));
  log.crash(0);
  EXPECT_EQ(log.recover()->last_index, 5U);
  EXPECT_EQ(read_differences(folder), different);
}

TEST_F(DifferenceRecordTest, ACrashBeforeItIsRecordedDiscardsOnceMore) {
  raft::RecoveredState recovered = make_log();
  ASSERT_TRUE(write_differences(folder, different));
  ASSERT_TRUE(discard_diverged_data(folder, log, options, recovered));
  ASSERT_TRUE(write_differences(folder, different));  // as if the second write had been lost
  log.crash(0);
  recovered = *log.recover();
  ASSERT_TRUE(discard_diverged_data(folder, log, options, recovered));
  EXPECT_EQ(recovered.repair_until, 5U);
}

}  // namespace
}  // namespace raftkv::server
