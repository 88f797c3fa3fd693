// Those parts of CLIENT PAUSE and CLIENT UNBLOCK that can't be compared with a stock Redis.
#include <gtest/gtest.h>

#include "server/lua/interpreter.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;

// Sends the command again when the session may go on, as a connection does.
std::string go_on(OneNode& node, Client& client, const std::string& command) {
  node.settle();
  if (!client.may_resume_called()) return "";
  return client.call(command);
}

TEST(ClientPause, EndsByItselfAndTheNodeIsThereForIt) {
  OneNode node;
  Client client(node);
  node.replica().pause().hold_writes(node.replica().monotonic_us() + 500'000);
  EXPECT_FALSE(client.send("SET k v"));
  node.settle();
  EXPECT_LE(node.replica().next_deadline(), node.replica().monotonic_us() + 500'000);
  EXPECT_TRUE(client.session().blocked());
  EXPECT_EQ(go_on(node, client, "SET k v"), "");
  node.pass_ms(500);
  EXPECT_EQ(go_on(node, client, "SET k v"), "+OK\r\n");
}

TEST(ClientPause, OfWritesContinuesWhenAStricterOneEnds) {
  OneNode node;
  Client reader(node);
  Client writer(node);
  const uint64_t now_us = node.replica().monotonic_us();
  node.replica().pause().hold_writes(now_us + 1'000'000);
  node.replica().pause().hold_all(now_us + 200'000);
  EXPECT_FALSE(reader.send("GET k"));
  EXPECT_FALSE(writer.send("SET k v"));
  node.pass_ms(200);
  EXPECT_EQ(go_on(node, reader, "GET k"), "$-1\r\n");
  node.settle();
  EXPECT_TRUE(writer.may_resume_called());
  EXPECT_FALSE(writer.send("SET k v"));
  EXPECT_EQ(go_on(node, writer, "SET k v"), "") << "it must not be woken again and again";
  node.replica().pause().end();
  EXPECT_EQ(go_on(node, writer, "SET k v"), "+OK\r\n");
}

TEST(ClientPause, SendsWritersToANewLeader) {
  OneNode node({}, 3);
  Client writer(node);
  node.replica().pause().hold_writes(node.replica().monotonic_us() + 100'000);
  EXPECT_FALSE(writer.send("SET k v"));
  node.silence_followers();
  node.depose();
  node.pass_ms(100);
  EXPECT_TRUE(go_on(node, writer, "SET k v").starts_with("-MOVED "));
}

TEST(ClientPause, OfWritesHoldsOnlyScriptsAndTransactionsThatMayWrite) {
  using Command = std::vector<std::string_view>;
  OneNode node;
  const auto runs = [&](Client& client, const Command& command) {
    const bool done = client.session().execute(command) == server::Execution::kDone;
    node.settle();
    return done;
  };
  const auto expect = [&](bool passes, const Command& command) {
    SCOPED_TRACE(testing::PrintToString(command));
    Client alone(node);
    Client queuing(node);
    queuing.call("MULTI");
    runs(queuing, command);
    node.replica().pause().hold_writes(node.replica().monotonic_us() + 60'000'000);
    EXPECT_EQ(runs(alone, command), passes);
    EXPECT_EQ(runs(queuing, {"EXEC"}), passes);
    node.replica().pause().end();
  };
  const std::string_view reading = "#!lua flags=no-writes\nreturn 1";
  const Command load{
      "FUNCTION", "LOAD",
      "#!lua name=l\nlocal function f() end redis.register_function('writes', f)\n"
      "redis.register_function{function_name='reads', callback=f, flags={'no-writes'}}"};
  Client loader(node);
  runs(loader, load);
  expect(true, {"SCRIPT", "LOAD", reading});
  expect(true, {"EVAL", reading, "0"});
  expect(true, {"EVALSHA", lua::sha1_hex(reading), "0"});
  expect(true, {"EVAL_RO", "return 1", "0"});
  expect(true, {"FCALL", "reads", "0"});
  expect(false, {"EVAL", "return 1", "0"});
  expect(false, {"EVALSHA", lua::sha1_hex("return 1"), "0"});
  expect(false, {"FCALL", "writes", "0"});
  expect(false, {"PUBLISH", "channel", "text"});
  expect(false, {"RAFT.ONCE", "1", "1", "INCR", "k"});
  expect(false, load);
}

TEST(ClientUnblock, IgnoresAClientThatIsNotBlockedOnOthers) {
  OneNode node;
  Client client(node);
  EXPECT_FALSE(client.session().unblock(false));
  node.replica().pause().hold_all(node.replica().monotonic_us() + 100'000);
  EXPECT_FALSE(client.send("GET k"));
  EXPECT_FALSE(client.session().unblock(false));
}

}  // namespace
}  // namespace raftkv
