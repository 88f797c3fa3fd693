// At its start, a node learns from this record how the process before ended.
#include "server/recovery/crash_marker.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>

#include "server/replica/format/payload.h"
#include "tests/unit/storage/snapshot/snapshot_kit.h"

namespace raftkv::server {
namespace {

using testing::HasSubstr;

class TwoEntries final : public raft::LogReader {
 public:
  void read(raft::Index first, raft::Index, size_t, std::vector<raft::Entry>& out) const override {
    std::string payload;
    const std::vector<std::string_view> set = {"SET", "k", "v"};
    const std::vector<std::string_view> append = {"append", "k", "v"};
    append_command(payload, set, 0);
    append_replay_inputs(payload, {.time_us = 1});
    append_command(payload, set, 0);
    append_expiry(payload, 1);
    append_command(payload, append, 0);
    out.push_back({.term = 1,
                   .index = first,
                   .time_us = 1,
                   .kind = raft::EntryKind::kCommands,
                   .payload = std::make_shared<const std::string>(payload)});
  }
};

class CrashMarkers : public testing::Test {
 protected:
  CrashMarkers() { recovered.last_index = 20; }

  std::optional<CrashMarker::Crash> start() { return CrashMarker::open(dir.path())->crash(); }
  // Runs a process that is killed while it applies this command.
  void die_within(CommandPosition command) {
    const pid_t child = fork();
    ASSERT_GE(child, 0);
    if (child == 0) {
      auto record = CrashMarker::open(dir.path());
      record->progress()->store(command);
      ::kill(::getpid(), SIGKILL);
    }
    int status = 0;
    ASSERT_EQ(waitpid(child, &status, 0), child);
    ASSERT_TRUE(WIFSIGNALED(status));
  }

  test::TempDir dir;
  TwoEntries log;
  raft::RecoveredState recovered;
};

TEST_F(CrashMarkers, NameTheCommandDuringWhichAProcessCrashedWhateverTheCause) {
  EXPECT_FALSE(start());
  EXPECT_FALSE(start());
  die_within({.index = 12, .ordinal = 3});
  const auto crash = start();
  ASSERT_TRUE(crash);
  EXPECT_EQ(crash->command, (CommandPosition{12, 3}));
  EXPECT_EQ(crash->times, 1u);
  EXPECT_THAT(describe(*crash, log, recovered),
              HasSubstr("crashed while applying command 3 of entry 12 (append)"));
  EXPECT_FALSE(start()) << "the start before this one ended well";
}

TEST_F(CrashMarkers, CountConsecutiveCrashesAtOneCommand) {
  for (int i = 0; i < 3; ++i) die_within({.index = 12, .ordinal = 2});
  const auto crash = start();
  EXPECT_EQ(crash->times, 3u);
  EXPECT_THAT(describe(*crash, log, recovered),
              HasSubstr("CRASHED 3 TIMES WHILE APPLYING command 2 of entry 12 (SET)"));
  EXPECT_THAT(describe(*crash, log, recovered), HasSubstr("--skip_command=12:2"));
  die_within({.index = 13, .ordinal = 2});
  EXPECT_EQ(start()->times, 1u);
}

TEST_F(CrashMarkers, OnlyACommandThatCrashedTheNodeIsSkipped) {
  die_within({.index = 12, .ordinal = 3});
  auto record = CrashMarker::open(dir.path());
  std::string notice;
  const auto skipped = [&](CommandPosition wanted) {
    return command_to_skip(wanted, {wanted}, *record, log, recovered, notice);
  };
  EXPECT_EQ(skipped({12, 3}), (CommandPosition{12, 3}));
  EXPECT_THAT(notice, HasSubstr("will pause before that command (append)"));
  EXPECT_EQ(skipped({12, 4}), std::nullopt);
  EXPECT_THAT(notice, HasSubstr("contains no such command"));
  EXPECT_EQ(skipped({12, 2}), std::nullopt);
  EXPECT_THAT(notice, HasSubstr("(SET) has never crashed this node"));
  EXPECT_EQ(skipped({21, 1}), std::nullopt);
  EXPECT_THAT(notice, HasSubstr("Keep the flag"));
  // Once the flag was accepted, each start skips the command, until a snapshot holds the result.
  die_within({.index = 13, .ordinal = 1});
  die_within({.index = 13, .ordinal = 1});
  EXPECT_THAT(describe(*start(), log, recovered), HasSubstr("--skip_command=12:3,13:1;"));
  record = CrashMarker::open(dir.path());
  EXPECT_EQ(skipped({12, 3}), (CommandPosition{12, 3}));
  recovered.snapshot.index = 12;
  EXPECT_EQ(skipped({12, 3}), std::nullopt);
  EXPECT_THAT(notice, HasSubstr("remove the flag"));
}

TEST_F(CrashMarkers, TheOtherNamedCommandsOfTheEntryAreSkippedWithTheOneThatCrashedTheNode) {
  die_within({.index = 12, .ordinal = 2});
  auto record = CrashMarker::open(dir.path());
  std::string notice;
  const auto accepted = [&](const std::vector<CommandPosition>& named) {
    std::vector<CommandPosition> result;
    for (const CommandPosition& wanted : named) {
      if (command_to_skip(wanted, named, *record, log, recovered, notice)) result.push_back(wanted);
    }
    return result;
  };
  EXPECT_THAT(accepted({{12, 1}, {12, 3}}), testing::IsEmpty());
  EXPECT_EQ(accepted({{11, 1}, {12, 1}, {12, 2}, {12, 3}, {13, 1}}),
            (std::vector<CommandPosition>{{12, 1}, {12, 2}, {12, 3}}));
}

}  // namespace
}  // namespace raftkv::server
