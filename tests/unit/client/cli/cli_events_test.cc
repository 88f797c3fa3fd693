#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <sstream>

#include "client/admin/node_status.h"
#include "tests/support/fake_node.h"
#include "tests/unit/client/cli/cli_harness.h"

namespace raftkv::client {
namespace {

using testing::HasSubstr;

std::string event_reply(int64_t time_us, const std::string& text) {
  return fmt::format(
      "*8\r\n$7\r\ntime_us\r\n:{}\r\n$8\r\nseverity\r\n$4\r\nnote\r\n$4\r\nkind\r\n$1\r\nx\r\n"
      "$4\r\ntext\r\n${}\r\n{}\r\n",
      time_us, text.size(), text);
}

// A node that answers `status` with its id, and has these events.
FakeNode::Handler telling(int id, const std::string& events, const std::string& run_id = "") {
  return [=](const Args& args) {
    if (args.at(0) == "RAFT.EVENTS") return Answer{.bytes = events};
    if (args.at(0) != "INFO") return text("-ERR unknown command");
    return bulk(
        fmt::format("run_id:{}\r\nraft_node_id:{}\r\nraft_members:2\r\nraft_role:follower\r\n"
                    "raft_term:1\r\nraft_leader_id:1\r\n",
                    run_id, id));
  };
}

TEST(CliEvents, AreOfAllNodesInOneOrder) {
  const FakeNode first(
      telling(1, "*2\r\n" + event_reply(1'000'000, "a") + event_reply(3'000'000, "c")));
  const FakeNode second(telling(2, "*1\r\n" + event_reply(2'000'000, "b")));
  const std::string nodes = first.address().to_string() + "," + second.address().to_string();
  const CliRun run = cli({"events", "--json", "--nodes", nodes});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  std::istringstream lines(run.out);
  std::string order;
  for (std::string line; std::getline(lines, line);) {
    const auto object = nlohmann::json::parse(line);
    order += object["node"].get<std::string>() + object["text"].get<std::string>() + " ";
  }
  EXPECT_EQ(order, "n1a n2b n1c ");
  EXPECT_THAT(cli({"events", "--nodes", nodes}).out, HasSubstr("n2   note     b\n"));
}

TEST(CliEvents, ANodeThatDoesNotAnswerIsNamed) {
  const FakeNode first(telling(1, "*0\r\n"));
  const CliRun run = cli({"events", "--nodes", first.address().to_string() + ",127.0.0.1:1"});
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.err, HasSubstr("could not query"));
}

// The clock of the node may have been set back between two processes. Two names may lead to one
// node.
TEST(CliEvents, AreFollowedByTheProcessThatReportsThem) {
  FakeNode one(telling(1, "*2\r\n" + event_reply(5, "a") + event_reply(6, "b"), "first"));
  FakeNode same(telling(1, "*2\r\n" + event_reply(5, "a") + event_reply(6, "b"), "first"));
  ShardProbe probe({one.address(), same.address()}, ShardProbe::Events::kFollow);
  const auto news = [&probe] {
    std::string texts;
    const ClusterStatus status = probe.ask(std::chrono::seconds(10));
    for (const NodeStatus& node : status.nodes) {
      for (const Event& event : node.events) texts += event.text;
    }
    return texts;
  };
  EXPECT_EQ(news(), "ab");
  EXPECT_EQ(news(), "");
  one.answer_with(telling(
      1, "*3\r\n" + event_reply(2, "c") + event_reply(3, "d") + event_reply(4, "e"), "second"));
  EXPECT_EQ(news(), "cde");
  EXPECT_EQ(news(), "");
}

}  // namespace
}  // namespace raftkv::client
