// The client with several shards: commands go by their key, and a numbered one stays at its shard.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <mutex>

#include "base/shard/slots.h"
#include "client/cluster_client.h"
#include "tests/support/fake_node.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr char kLowKey[] = "b";   // slot 3300
constexpr char kHighKey[] = "a";  // slot 15495

Command counted(const char* key, bool once) {
  return {.args = {"INCR", key}, .once = once, .key_at = 1};
}

size_t count_of(const FakeNode& node, std::string_view command) {
  const std::vector<Args> requests = node.requests();
  return static_cast<size_t>(
      std::ranges::count_if(requests, [&](const Args& args) { return args[0] == command; }));
}

// Two shards of one node each. Each half of the slots has an owner.
class ShardedClient : public ::testing::Test {
 protected:
  Answer lead(size_t shard, const Args& args) {
    const std::lock_guard lock(mutex_);
    if (args[0] == "CLUSTER") return slots();
    if (args[0] == "RAFT.SESSION") return number(args[1] == "OPEN" ? shard + 1 : 1);
    const uint16_t slot = key_slot(args.back());
    const size_t owner = slot < kSlotCount / 2 ? low_owner_ : high_owner_;
    if (args[0] != "RAFT.ONCE")
      return owner == shard ? number(++values_[args.back()]) : moved_to(nodes_[owner].address());
    if (args[1] != std::to_string(shard + 1)) return text("-NOSESSION of another shard");
    const auto [kept, fresh] = replies_[shard].try_emplace(args[2]);
    if (fresh) {
      kept->second = owner == shard ? number(++values_[args.back()])
                                    : text(fmt::format("-WRONGSHARD {} {}", slot, owner + 1));
    }
    return kept->second;
  }

  // The first RAFT.ONCE at `shard` is executed, but its reply is lost, and then `happens`.
  void lose_first_reply(size_t shard, std::function<void()> happens) {
    nodes_[shard].answer_with([this, shard, happens, lost = false](const Args& args) mutable {
      Answer answer = lead(shard, args);
      if (args[0] != "RAFT.ONCE" || std::exchange(lost, true)) return answer;
      happens();
      return hang_up();
    });
  }

  static Answer number(size_t value) { return text(fmt::format(":{}", value)); }
  Answer slots() const {
    const auto range = [this](int first, int last, size_t owner) {
      return fmt::format("*3\r\n:{}\r\n:{}\r\n*3\r\n+127.0.0.1\r\n:{}\r\n+name{}", first, last,
                         nodes_[owner].address().port, owner);
    };
    if (low_owner_ == high_owner_) return text("*1\r\n" + range(0, 16383, low_owner_));
    return text("*2\r\n" + range(0, 8191, low_owner_) + "\r\n" + range(8192, 16383, high_owner_));
  }

  std::mutex mutex_;
  std::atomic<size_t> low_owner_ = 0;
  std::atomic<size_t> high_owner_ = 1;
  std::map<std::string, size_t> values_;
  std::map<std::string, Answer> replies_[2];  // by sequence number
  FakeNode nodes_[2] = {FakeNode([this](const Args& args) { return lead(0, args); }),
                        FakeNode([this](const Args& args) { return lead(1, args); })};
};

TEST_F(ShardedClient, SendsEachCommandToItsShardOnceItKnowsTheSlots) {
  for (const bool once : {false, true}) {
    ClusterClient client({nodes_[0].address()}, kPatient);
    const std::vector<Command> both = {counted(kHighKey, once), counted(kLowKey, once)};
    for (int i = 0; i < 2; ++i) client.pipeline(both);
    const size_t before = nodes_[0].requests().size() + nodes_[1].requests().size();
    for (const Result<Reply>& result : client.pipeline(both))
      EXPECT_EQ(result->integer, once ? 6 : 3);
    EXPECT_EQ(nodes_[0].requests().size() + nodes_[1].requests().size(), before + 2);
  }
}

TEST_F(ShardedClient, DoesNotAskASingleShardForItsSlots) {
  high_owner_ = 0;
  FakeNode follower([this](const Args&) { return moved_to(nodes_[0].address()); });
  for (const bool once : {false, true})
    EXPECT_TRUE(ClusterClient({follower.address()}, kPatient).command(counted(kHighKey, once)));
  EXPECT_EQ(count_of(follower, "CLUSTER") + count_of(nodes_[0], "CLUSTER"), 0u);
}

TEST_F(ShardedClient, RetriesANumberAtItsOwnShardAfterTheSlotHasLeft) {
  high_owner_ = 0;
  lose_first_reply(0, [this] { high_owner_ = 1; });
  // The next of the given nodes is of the other shard.
  ClusterClient client({nodes_[0].address(), nodes_[1].address()}, kPatient);
  const Result<Reply> result = client.command(counted(kHighKey, true));
  ASSERT_TRUE(result) << result.error().text;
  EXPECT_EQ(result->integer, 1);
  EXPECT_EQ(count_of(nodes_[1], "RAFT.ONCE"), 0u);
  EXPECT_EQ(client.command(counted(kHighKey, true))->integer, 2);
}

TEST_F(ShardedClient, GivesANewNumberAfterWrongShardEvenIfThatReplyWasLostAtFirst) {
  low_owner_ = 1;
  lose_first_reply(0, [] {});
  ClusterClient client({nodes_[0].address()}, kPatient);
  EXPECT_EQ(client.command(counted(kHighKey, true))->integer, 1);
  EXPECT_EQ(count_of(nodes_[0], "RAFT.ONCE"), 2u);
  EXPECT_EQ(count_of(nodes_[1], "RAFT.ONCE"), 1u);
}

TEST_F(ShardedClient, AShardThatHangsCostsOnlyItsOwnCommands) {
  ClusterClient client({nodes_[0].address()}, quick(1000ms));
  ASSERT_TRUE(client.command(counted(kHighKey, true)));
  nodes_[1].answer_with([](const Args&) { return silence(); });
  nodes_[0].answer_with([this, refused = false](const Args& args) mutable {
    return std::exchange(refused, true) ? lead(0, args) : text("-TRYAGAIN soon");
  });
  const auto results =
      client.pipeline(std::vector{counted(kHighKey, false), counted(kLowKey, false)});
  EXPECT_EQ(results[0].error().code, ErrorCode::kOutcomeUnknown);
  EXPECT_TRUE(results[1]);
}

TEST_F(ShardedClient, LearnsFromTheOthersThatAShardWasRemoved) {
  ClusterClient client({nodes_[0].address()}, kPatient);
  ASSERT_TRUE(client.command(counted(kHighKey, true)));
  high_owner_ = 0;
  nodes_[1].die();
  EXPECT_EQ(client.command(counted(kHighKey, true))->integer, 2);
}

TEST_F(ShardedClient, ReportsThatItMayNotAskForTheSlots) {
  nodes_[0].answer_with([this](const Args& args) {
    return args[0] == "CLUSTER" ? text("-NOPERM cluster|slots") : lead(0, args);
  });
  const Result<Reply> result =
      ClusterClient({nodes_[0].address()}, kPatient).command(counted(kHighKey, true));
  EXPECT_EQ(result.error().code, ErrorCode::kErrorReply);
  EXPECT_THAT(result.error().text, HasSubstr("NOPERM"));
}

TEST(ClusterClientDeadline, AWriteIsNotRetriedWithAlmostNoTimeLeft) {
  FakeNode node([first = true](const Args&) mutable {
    if (!std::exchange(first, false)) return silence();
    return Answer{.bytes = "-CLUSTERDOWN no leader\r\n", .delay = 760ms};
  });
  (void)ClusterClient({node.address()}, quick(1000ms)).command({"INCR", "k"}, Retry::kUnsafe);
  EXPECT_THAT(node.requests(), ElementsAre(Args{"INCR", "k"}));
}

}  // namespace
}  // namespace raftkv::client
