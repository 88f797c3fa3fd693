// Commands that need no data run on the connection's own node, and not in the log. A client must
// still see them in the order in which it sent them: alone, in a pipeline and in a transaction.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::EndsWith;
using testing::HasSubstr;
using testing::StartsWith;

class LocalCommands : public testing::Test {
 protected:
  void send_all(std::initializer_list<const char*> commands) {
    for (const char* command : commands) ASSERT_TRUE(client.send(command)) << command;
  }

  OneNode node{{}, 3};
  Client client{node};
};

TEST_F(LocalCommands, WaitForTheEarlierWritesOfTheirConnection) {
  for (const char* command :
       {"INFO keyspace", "CONFIG GET notify-keyspace-events", "MONITOR", "CLIENT NO-TOUCH OFF",
        "BGSAVE", "HELLO 3", "CLIENT REPLY OFF", "SUBSCRIBE news", "RESET", "QUIT", "SHUTDOWN"}) {
    Client hasty(node);
    ASSERT_TRUE(hasty.send("SET k 1"));
    EXPECT_FALSE(hasty.send(command)) << command;
  }
}

TEST_F(LocalCommands, ThatLibrariesSendBetweenOthersDoNotHoldAPipelineUp) {
  send_all({"SET k 1", "PING", "ECHO a", "SELECT 1", "CLIENT CACHING YES", "ASKING"});
  send_all({"MULTI", "SET k 2", "PING", "EXEC", "GET k"});
}

TEST_F(LocalCommands, InATransactionDoNotOvertakeEarlierMessages) {
  Client listener(node);
  node.replica().pub_sub().subscriptions().add(listener.session(), server::ChannelKind::kChannel,
                                               "news");
  send_all({"MULTI", "SET k 1", "PUBLISH news first", "EXEC", "MULTI", "PUBLISH news second"});
  client.call("EXEC");
  EXPECT_THAT(listener.take(), testing::AllOf(HasSubstr("first"), EndsWith("second\r\n")));
}

TEST_F(LocalCommands, InATransactionWaitForEarlierWrites) {
  for (const char* command : {"WAIT 2 0", "HELLO 3", "INFO keyspace"}) {
    Client hasty(node);
    for (const char* before : {"SET k 1", "MULTI", command, "GET k"}) {
      ASSERT_TRUE(hasty.send(before));
    }
    EXPECT_FALSE(hasty.send("EXEC")) << command;
  }
}

TEST_F(LocalCommands, InATransactionThatIsRefusedLeaveTheConnectionAsItWas) {
  send_all({"MULTI", "HELLO 3 SETNAME new", "SELECT 2", "CLIENT NO-TOUCH ON", "READONLY",
            "CLIENT REPLY OFF", "SET k 1", "EXEC"});
  client.take();
  node.depose();
  node.turn();
  EXPECT_THAT(client.take(), StartsWith("-"));
  const server::ClientState& state = client.session().state();
  EXPECT_EQ(state.protocol, resp::Protocol::kResp2);
  EXPECT_EQ(state.name, "");
  EXPECT_EQ(state.database, 0u);
  EXPECT_FALSE(state.no_touch);
  EXPECT_FALSE(state.readonly);
  EXPECT_EQ(client.call("PING"), "+PONG\r\n");
}

TEST(LocalCommandsInATransaction, AreStoppedByTheMemoryCeiling) {
  server::ReplicaOptions options;
  options.maxmemory = 1 << 20;
  OneNode node(options);
  Client client(node);
  for (const char* command : {"MULTI", "SELECT 1", "SET k 1"}) client.call(command);
  for (int i = 0; i < 1000; ++i) client.call("COMMAND DOCS");
  EXPECT_THAT(client.call("EXEC"), StartsWith("-EXECABORT Transaction discarded because of: OOM "));
  EXPECT_EQ(client.session().state().database, 0u);
  EXPECT_EQ(node.replica().state().keyspace(1).size(), 0u);
}

// The writes of the transaction would be refused, and a client that follows the redirect would
// change the leader again.
TEST_F(LocalCommands, ThatTransferLeadershipAreRefusedInATransaction) {
  client.call("MULTI");
  EXPECT_EQ(client.call("FAILOVER"), "-ERR Command not allowed inside a transaction\r\n");
}

}  // namespace
}  // namespace raftkv
