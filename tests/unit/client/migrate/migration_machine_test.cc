#include "client/migrate/migration_machine.h"

#include <gtest/gtest.h>

#include <set>
#include <vector>

#include "base/split_mix.h"

namespace raftkv::client {
namespace {

using enum MigrationState;
using Kind = MigrationEvent::Kind;
using Copy = MigrationMachine::Copy;
using Path = std::vector<MigrationState>;

const MigrationEvent kDone;
const MigrationEvent kLost{Kind::kInterrupted, "lost"};
const MigrationEvent kForbidden{Kind::kPsyncForbidden, "NOPERM"};
const MigrationEvent kFlushed{Kind::kUnreplayable, "FLUSHALL"};

MigrationEvent answers(size_t copies, size_t continuations) {
  return {.kind = Kind::kAnswered, .copies = copies, .continuations = continuations};
}

// The state after each event.
Path path_of(MigrationMachine& machine, const std::vector<MigrationEvent>& events) {
  Path path;
  for (const MigrationEvent& event : events) {
    machine.step(event);
    path.push_back(machine.state());
  }
  return path;
}

TEST(MigrationMachine, AFirstCopyIsLoadedWhileItArrives) {
  MigrationMachine machine(Copy::kNone);
  EXPECT_EQ(machine.step(answers(3, 0)), "");
  EXPECT_EQ(machine.state(), kCopying);
  EXPECT_EQ(path_of(machine, {kDone}), Path{kFollowing});
}

TEST(MigrationMachine, AnInterruptedStreamIsResumed) {
  MigrationMachine machine(Copy::kComplete);
  EXPECT_EQ(path_of(machine, {answers(0, 3), kDone, kLost, kDone, answers(0, 3), kDone}),
            (Path{kResuming, kFollowing, kReconnecting, kConnecting, kResuming, kFollowing}));
}

TEST(MigrationMachine, ACompleteCopyIsKeptUntilEachPrimaryHasSentTheNextOne) {
  MigrationMachine machine(Copy::kComplete);
  EXPECT_TRUE(machine.step(answers(1, 2)).contains("all keys will be copied again"));
  EXPECT_EQ(machine.state(), kRequestingCopies);
  EXPECT_EQ(path_of(machine, {answers(3, 0), kLost, kDone, answers(3, 0)}),
            (Path{kAwaitingFiles, kReconnecting, kConnecting, kAwaitingFiles}));
  EXPECT_TRUE(machine.has_complete_copy());
  EXPECT_EQ(path_of(machine, {kDone}), Path{kCopying});
  EXPECT_FALSE(machine.has_complete_copy());
}

TEST(MigrationMachine, ACommandThatConcernsOtherPrimariesDiscardsTheCopyAtOnce) {
  MigrationMachine machine(Copy::kComplete);
  EXPECT_EQ(path_of(machine, {answers(0, 2), kDone, kFlushed}).back(), kDiscardingCopy);
  EXPECT_EQ(machine.step(kDone), "FLUSHALL; reconnecting");
  EXPECT_FALSE(machine.has_complete_copy());
  EXPECT_EQ(path_of(machine, {kDone, answers(2, 0), kDone}),
            (Path{kConnecting, kAwaitingFiles, kCopying}));
}

TEST(MigrationMachine, EachDiscardedCopyDoublesTheWaitForTheSourceUpToALimit) {
  MigrationMachine machine(Copy::kComplete);
  path_of(machine, {answers(0, 2), kDone});
  for (const int seconds : {2, 4, 8, 16, 32, 64, 64}) {
    EXPECT_EQ(machine.settling_time().count(), 0);
    EXPECT_EQ(path_of(machine, {kFlushed, kDone}).back(), kReconnecting);
    EXPECT_EQ(machine.settling_time().count(), seconds);
    EXPECT_EQ(path_of(machine, {kDone, answers(2, 0), kDone, kDone}).back(), kFollowing);
  }
}

TEST(MigrationMachine, WithoutPsyncEachInterruptionNeedsAnotherScan) {
  MigrationMachine machine(Copy::kNone);
  EXPECT_EQ(path_of(machine, {kForbidden, kDone, kLost, kDone}),
            (Path{kScanning, kFollowingNotifications, kReconnecting, kScanning}));
  EXPECT_FALSE(machine.has_complete_copy());
}

TEST(MigrationMachine, TheSourceIsNotMadeToForkForEver) {
  for (const Copy copy : {Copy::kNone, Copy::kComplete}) {
    MigrationMachine machine(copy);
    for (int i = 1; i < MigrationMachine::kFailedCopiesMax; ++i)
      ASSERT_EQ(path_of(machine, {answers(1, 0), kLost, kDone}).back(), kConnecting);
    EXPECT_EQ(path_of(machine, {answers(1, 0), kLost}).back(), kEnded);
    EXPECT_TRUE(machine.reason().starts_with("lost; the copy has failed repeatedly"));
  }
}

TEST(MigrationMachine, OnlyFailedCopiesInARowCount) {
  MigrationMachine machine(Copy::kOutdated);
  for (int i = 0; i < 3 * MigrationMachine::kFailedCopiesMax; ++i) {
    ASSERT_EQ(path_of(machine, {kLost, kDone, answers(1, 0), kLost, kDone, answers(1, 0), kDone,
                                kDone, kFlushed, kDone, kDone})
                  .back(),
              kConnecting);
  }
}

TEST(MigrationMachineDeathTest, AnEventThatTheTaskCannotHaveAborts) {
  EXPECT_DEATH(MigrationMachine(Copy::kPartial).step(answers(0, 1)), "full copy was requested");
  EXPECT_DEATH(MigrationMachine(Copy::kComplete).step(kFlushed), "no stream is followed");
}

// A source of three primaries and the cluster's copy of it, as the tasks leave them.
struct World {
  MigrationEvent perform(MigrationState state, bool faults) {
    const auto happens = [&](uint64_t one_in) { return faults && random.below(one_in) == 0; };
    if (state == kCopying || state == kScanning || state == kDiscardingCopy) complete = false;
    if (state == kCopying || state == kScanning) had_all_keys = false;
    if (happens(100)) return {Kind::kFailed, "OOM"};
    const bool reads_source =
        state != kResuming && state != kDiscardingCopy && state != kReconnecting;
    if (reads_source && state != kScanning && happens(3)) return kLost;
    switch (state) {
      case kConnecting:
      case kRequestingCopies:
        if (happens(30)) return kForbidden;
        copies = state == kConnecting && complete ? random.below(4) : 3;
        has_files = false;
        return answers(copies, 3 - copies);
      case kAwaitingFiles:
        has_files = true;
        return kDone;
      case kCopying:
      case kScanning:
        complete = had_all_keys = true;
        return kDone;
      case kFollowing:
        return kFlushed;
      case kFollowingNotifications:
        return kLost;
      default:
        return kDone;
    }
  }

  SplitMix random;
  bool complete = false;
  bool had_all_keys = complete;  // the copy is complete or outdated
  size_t copies = 0;             // that the primaries send on the present links
  bool has_files = false;        // all of those have arrived
};

TEST(MigrationMachine, UnderRandomFaultsNoCopyIsLostOrMixedAndAfterwardsTheSourceIsFollowed) {
  std::set<MigrationState> reached;
  for (uint64_t seed = 1; seed <= 1000; ++seed) {
    SCOPED_TRACE(seed);
    World world{.random = SplitMix(seed), .complete = seed % 2 == 0};
    MigrationMachine machine(world.complete ? Copy::kComplete : Copy::kNone);
    bool has_followed_since = false;
    for (int i = 0; i < 60 && machine.state() != kEnded; ++i) {
      const bool faults = i < 50;
      const MigrationState state = machine.state();
      if (state == kCopying) {
        ASSERT_EQ(world.copies, 3U) << "the keys of a primary that continues would be flushed";
        ASSERT_TRUE(!world.had_all_keys || world.has_files) << "the only copy would be at risk";
      }
      if (state == kFollowing || state == kFollowingNotifications) {
        ASSERT_TRUE(world.complete);
        has_followed_since |= !faults;
      }
      machine.step(world.perform(state, faults));
      reached.insert(machine.state());
    }
    ASSERT_TRUE(has_followed_since || machine.state() == kEnded);
  }
  EXPECT_EQ(reached.size(), static_cast<size_t>(kEnded) + 1);
}

}  // namespace
}  // namespace raftkv::client
