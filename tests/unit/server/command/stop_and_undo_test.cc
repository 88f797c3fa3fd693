// Each data command is stopped at each of its check points, and rolled back. That must leave the
// dataset and the heap as they were. A command that adds nothing to the undo log must change
// nothing, because it does not enter the Raft log.
#include <gtest/gtest.h>

#include <iostream>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/memory_ceiling.h"
#include "tests/support/command_calls.h"
#include "tests/support/dataset_state.h"
#include "tests/support/heap_check.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::server {
namespace {

using test::calls_in;
using test::kCallsOfAllCommands;
using test::kCallsWithoutEffect;

class StoppedWorld final : public KeyListener {
 public:
  // The containers that `calls` names have `size` elements. 0: all keys are absent.
  StoppedWorld(int size, std::string_view calls) {
    if (size != 0) fill(size, calls);
    world_.listener = this;
    undo_.set_recording(true);
  }

  std::vector<std::string> words_of(std::string_view call) {
    std::vector<std::string> words = test::split_words(call);
    for (std::string& word : words) word = test::expand_placeholder(word, world_);
    return words;
  }

  struct Outcome {
    bool stopped = false;
    bool recorded = false;
    std::string reply{};
    test::DatasetState state{};  // unless it was stopped
  };
  // Runs the call up to the check point with this number, or to its end, and rolls it back.
  Outcome run_and_undo(const std::vector<std::string>& words, uint64_t check_point) {
    const std::vector<std::string_view> args(words.begin(), words.end());
    const CommandSpec& spec = *CommandTable::instance().resolve(args);
    resp::ReplyBuffer bytes;
    resp::ReplyWriter reply(bytes);
    DataContext context{world_.databases, 0, data::Clock::at(world_.now), args, reply, 42};
    context.listener = this;
    const data::UndoLog::Position savepoint = undo_.savepoint();
    MemoryCeiling ceiling(SIZE_MAX);
    MemoryCeiling::stop_at_check_point(check_point);
    Outcome outcome{.stopped = !ceiling.guard([&] { spec.data(context); })};
    EXPECT_EQ(MemoryCeiling::stop_at_check_point(0) == 0, outcome.stopped || check_point == 0);
    outcome.recorded = undo_.position() != savepoint;
    EXPECT_TRUE(spec.is_write() || !outcome.recorded);
    if (!outcome.stopped) outcome.reply = bytes.str(), outcome.state = state();
    undo_.roll_back(savepoint);
    return outcome;
  }

  test::DatasetState state() const { return test::state_of(world_.databases); }
  data::Keyspace::Digest digest() const { return world_.digest(); }
  size_t memory() const { return world_.databases.at(0).live_memory(); }

  // Like the real listener, these allocate, so they have check points.
  void on_key_event(uint32_t, EventClass, std::string_view, std::string_view) override {
    all_changed({});
  }
  void all_changed(const AffectedDatabases&) override { event_ = std::make_unique<int>(); }

 private:
  void fill(int size, std::string_view calls) {
    for (const std::string& call : test::calls_that_create_keys(size, calls)) prepare(call);
    world_.now += 2;
  }
  void prepare(std::string_view call) { EXPECT_FALSE(world_.run(call).starts_with('-')) << call; }

  test::DataWorld world_;
  data::UndoLog& undo_ = world_.databases.undo();
  std::unique_ptr<int> event_;
};

// Sizes: absent, small, the largest small sorted set, and large.
constexpr int kStoppedSizes[] = {0, 3, 128, 530};

struct StopCounts {
  uint64_t stops = 0;
  bool recorded = false;
};

void stop_everywhere(std::string_view call, int size, StopCounts& counts) {
  StoppedWorld world(size, call);
  const std::vector<std::string> words = world.words_of(call);
  const test::DatasetState before = world.state();
  const data::Keyspace::Digest digest = world.digest();
  const size_t memory = world.memory();
  const StoppedWorld::Outcome whole = world.run_and_undo(words, 0);
  ASSERT_TRUE(whole.recorded || whole.state == before);
  counts.recorded |= whole.recorded && !whole.reply.starts_with('-');
  for (uint64_t check_point = 1;; ++check_point, ++counts.stops) {
    const StoppedWorld::Outcome outcome = world.run_and_undo(words, check_point);
    if (outcome.recorded) {
      ASSERT_EQ(world.digest(), digest) << "check point " << check_point;
    }
    if (outcome.stopped) continue;
    // After all these rollbacks the command does what it did at first.
    ASSERT_EQ(outcome.reply, whole.reply);
    ASSERT_EQ(outcome.state, whole.state);
    break;
  }
  ASSERT_EQ(world.state(), before);
  EXPECT_LE(world.memory(), memory + 4096);  // records may be spread over pages in another way
}

TEST(StopAndUndo, EachCommandAtEachCheckPoint) {
  std::set<const CommandSpec*> covered;
  uint64_t stops = 0;
  StoppedWorld(
      3,
      kCallsOfAllCommands);  // NOLINT(bugprone-unused-raii): what is allocated only once is no leak
  for (const std::string_view call : calls_in(kCallsOfAllCommands)) {
    StopCounts counts;
    for (const int size : kStoppedSizes) {
      const int64_t heap = thread_heap_bytes();
      stop_everywhere(call, size, counts);
      ASSERT_FALSE(HasFailure()) << call << ", size " << size;
      ASSERT_EQ(thread_heap_bytes(), heap) << call << ", size " << size;
    }
    const std::vector<std::string> words = test::split_words(call);
    const CommandSpec* spec =
        CommandTable::instance().resolve(std::vector<std::string_view>(words.begin(), words.end()));
    if (counts.recorded || !spec->is_write()) covered.insert(spec);
    stops += counts.stops;
  }
  std::cout << stops << " stops in " << covered.size() << " commands\n";

  const auto expect_covered = [&](const CommandSpec& spec) {
    const std::string_view name = CommandTable::instance().full_name(spec);
    if (spec.data == nullptr || name.ends_with("|help") || name == "pfselftest") return;
    EXPECT_TRUE(covered.contains(&spec))
        << "kCallsOfAllCommands needs a call of " << name << " that has an effect";
  };
  for (const CommandSpec* spec : CommandTable::instance().all()) {
    expect_covered(*spec);
    std::ranges::for_each(spec->subcommands, expect_covered);
  }
}

TEST(StopAndUndo, AWriteWithoutEffectLeavesNoRecord) {
  for (const int size : {3, 530}) {
    StoppedWorld world(size, kCallsWithoutEffect);
    for (const std::string_view call : calls_in(kCallsWithoutEffect)) {
      EXPECT_FALSE(world.run_and_undo(world.words_of(call), 0).recorded) << call;
    }
  }
}

// Followers must send the same events as the leader.
TEST(StopAndUndo, AWriteOfAnEqualValueLeavesARecord) {
  StoppedWorld world(3, "hash list");
  for (const std::string_view call : calls_in("SET int 5, HSET hash 1 1, LSET list 0 1")) {
    EXPECT_TRUE(world.run_and_undo(world.words_of(call), 0).recorded) << call;
  }
}

}  // namespace
}  // namespace raftkv::server
