// Only the leader runs the regular expressions of a write (pattern_results.h).
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

using testing::HasSubstr;

class LoggedPatterns : public testing::Test {
 protected:
  LoggedPatterns() { client.call(R"(JSON.SET k $ ["x","anna",7,"y","z","anton","bob"])"); }

  // Gives the follower the new entries with the pattern `theirs` in place of `ours`, as if its RE2
  // understood the pattern differently.
  bool agrees_despite(std::string_view ours, std::string_view theirs) {
    bool replaced = false;
    for (const raft::Entry& entry : test::entries_after(node, copied)) {
      copied = entry.index;
      std::string payload = entry.kind == raft::EntryKind::kCommands ? *entry.payload : "";
      for (size_t at = 0; (at = payload.find(ours, at)) != payload.npos; replaced = true)
        payload.replace(at, ours.size(), theirs);
      follower.node.follow_entry(std::max(entry.time_us, follower.state().log_time_us()), payload);
      follower.node.settle();
    }
    return replaced && follower.state().digest() == node.replica().state().digest();
  }
  // Returns the beginning of the session's first call.
  std::string open_session() {
    const std::string opened = client.call("RAFT.SESSION OPEN");
    return "RAFT.ONCE " + opened.substr(1, opened.size() - 3) + " 1 ";
  }

  test::OneNode node{{}, 3};
  test::Client client{node};
  test::Follower follower;
  raft::Index copied = 0;
};

TEST_F(LoggedPatterns, AReplayChangesWhatTheLeaderHasMatched) {
  for (const std::string& call :
       {std::string(R"(JSON.STRAPPEND k $[?@=~'^an'] "1")"),
        std::string(R"(JSON.MSET k $[?match(@,'^anna1')] "anne" k $[?search(@,'^ann')] "anni")"),
        open_session() + R"(JSON.STRAPPEND k $[?@=~'^an'] "2")",
        std::string(R"(EVAL redis.call('JSON.STRAPPEND','k',ARGV[1],'"3"') 0 $[?@=~'^an'])")}) {
    client.call(call);
    EXPECT_TRUE(agrees_despite("^an", "^bo")) << call;
  }
  for (const char* call :
       {"MULTI", "JSON.GET k $[?@=~'x']", "JSON.DEL k $[?@=~'nobody']", "JSON.DEL k $[?@=~'^ant']",
        "SELECT 1", R"(JSON.SET k $ ["b","an"])", "JSON.DEL k $[?@=~'^an']", "SELECT 0", "EXEC"})
    client.call(call);
  EXPECT_TRUE(agrees_despite("^an", "(((")) << "an invalid pattern";
  EXPECT_THAT(client.call("JSON.GET k"), HasSubstr(R"(["x","anni23",7,"y","z","bob"])"));
}

TEST_F(LoggedPatterns, AReadThatSteersAScriptIsNotReplayed) {
  client.call("EVAL redis.call('SET','^an',redis.call('JSON.GET','k',ARGV[1])) 0 $[?@=~'^ant']");
  EXPECT_THAT(client.call("GET ^an"), HasSubstr("anton"));
  EXPECT_THAT(test::commands_after(node, 0), testing::Not(testing::Contains("json.get")));
  EXPECT_TRUE(follower.agrees_with(node));
}

// RAFT.ONCE logs a write that fails, too, and keeps its reply.
TEST_F(LoggedPatterns, AReplayRefusesWhatWasTooMuchWorkForTheLeader) {
  client.call("JSON.ARRAPPEND k $ \"" + std::string(100'000, 'a') + '"');
  EXPECT_THAT(client.call(open_session() + "JSON.DEL k $[?@=~'x|a[ab]{999}[ab]{999}c']"),
              HasSubstr("too expensive"));
  EXPECT_TRUE(agrees_despite("{999}", "{1,2}"));
}

TEST(LoggedPatternsLimit, TheResultsCountTowardsTheSizeOfAnEntry) {
  server::ReplicaOptions options;
  options.command_bytes_max = 1000;
  test::OneNode node(options);
  test::Client client(node);
  client.call("JSON.SET k $ []");
  std::string append = "JSON.ARRAPPEND k $";
  for (int i = 0; i < 50; ++i) append += R"( "a")";
  for (int i = 0; i < 100; ++i) client.call(append);
  EXPECT_THAT(client.call("JSON.DEL k $[?@=~'a']"), HasSubstr("--max_entry_bytes=1000"));
  EXPECT_EQ(client.call("JSON.ARRLEN k"), ":5000\r\n");
  EXPECT_EQ(client.call("JSON.DEL k $[?@=='a']"), ":5000\r\n");
}

}  // namespace
}  // namespace raftkv
