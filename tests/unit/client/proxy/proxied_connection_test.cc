// The proxy's state machine against a real replica and its sessions.
#include "client/proxy/core/proxied_connection.h"

#include <gmock/gmock.h>

#include "tests/unit/client/proxy/sidecar_fixture.h"

namespace raftkv::test {
namespace {

using testing::EndsWith;
using testing::HasSubstr;
using testing::MatchesRegex;
using testing::Not;
using testing::StartsWith;

TEST_F(Sidecar, ACutAtAnyByteChangesNoReply) {
  client.call("ACL SETUSER u on >p ~* +@all");
  const std::string commands =
      "INCR n\nGET n\nINCR n\nSELECT 2\nLPOP q\nRPUSH q a b\nAUTH u p\nBLPOP q 0\nCLIENT SETNAME "
      "me\n"
      "MULTI\nINCR n\nSELECT 3\nGET n\nEXEC\nEVAL \"return redis.call('INCR','n')\" 0\n"
      "MULTI\nINCR n\nNOSUCH\nEXEC\nCLIENT REPLY SKIP\nINCR n\nAUTH u wrong\n"
      "XGROUP CREATE s g 0 MKSTREAM\nXADD s 1 a b\nXREADGROUP GROUP g c BLOCK 0 STREAMS s >\n"
      "CLIENT GETNAME\nACL WHOAMI\nGET n\nRESET\nINCR n\nACL WHOAMI";
  const std::string expected = direct_replies(commands);
  for (const bool changes_leader : {false, true}) {
    cuts_change_leader = changes_leader;
    size_t at = 1;
    while (converse(commands, expected, {at})) ++at;
    EXPECT_GT(at, commands.size() + expected.size());
  }
}

TEST_F(Sidecar, ACutAtAnyByteOfTheRecoveryChangesNoReply) {
  const std::string commands = "SELECT 1\nGET n\nINCR n\nMULTI\nINCR n\nEXEC\nGET n";
  const std::string expected = direct_replies(commands);
  for (size_t first = 1; converse(commands, expected, {first}); first += 11) {
    for (size_t second = 1; converse(commands, expected, {first, second});) ++second;
  }
  EXPECT_GT(context.counters.recovered, 1000u);
}

TEST_F(Sidecar, AWriteWhoseReplyIsLostRunsOnce) {
  lose_replies_to("INCR n");
  EXPECT_EQ(call("GET n"), ":1\r\n$1\r\n1\r\n");
}

TEST_F(Sidecar, ReadsAndRefusalsDoNotRunAgainAfterALaterWrite) {
  const std::string by_sha = "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0";
  lose_replies_to("GET x\n" + by_sha + "\nSCRIPT LOAD 'return 1'\nSET x 1");
  EXPECT_THAT(call(by_sha), MatchesRegex(".-1\r\n-NOSCRIPT .*OK\r\n:1\r\n"));
}

TEST_F(Sidecar, AWriteWaitsForAReadThatIsTooLargeToStore) {
  const std::string value(100'000, 'v');
  client.call("SET x " + value);
  lose_replies_to("GET x\nDEL x");
  EXPECT_EQ(client.call("EXISTS x"), ":1\r\n");
  EXPECT_EQ(call(), "$100000\r\n" + value + "\r\n:1\r\n");
  EXPECT_EQ(context.counters.lost_links, 1u);
}

TEST_F(Sidecar, AWriteDoesNotWaitForReadsOfOrdinarySize) {
  client.call("SET x " + std::string(2000, 'v'));
  EXPECT_THAT(call("GET x\nGET x\nGET x\nINCR n"), EndsWith(":1\r\n"));
  EXPECT_EQ(context.counters.resent, 0u);
}

TEST_F(Sidecar, ACommandThatEndsEachLeaderIsResentOnlyUntilTheTimeout) {
  node.replica().pause().hold_all(UINT64_MAX);
  std::string received = call("INCR n");
  for (uint64_t ms = 0; ms <= kTimeoutMs && received.empty(); ms += 500) {
    cut();
    connection->advance();
    context.now_ms += 500;
    change_leader();
    received = call();
  }
  EXPECT_THAT(received, StartsWith("-UNKNOWN"));
}

TEST_F(Sidecar, RepliesAreRecoveredOnlyOnceTheyAreCommitted) {
  hold_commits();
  lose_replies_to("INCR n");
  EXPECT_EQ(call(), "");
  change_leader();
  EXPECT_EQ(call("GET n"), ":1\r\n$1\r\n1\r\n");
}

TEST_F(Sidecar, ALinkEndsWithItsTermEvenIfTheNodeLeadsAgain) {
  call("PING");
  change_leader();
  link->receive(sidecar::request_of("SEND", context.route.session, 1u, 1u, 1u) + "INCR n\n");
  EXPECT_EQ(client.call("EXISTS n"), ":0\r\n");
}

TEST_F(Sidecar, TheDatabaseAndTheProtocolSurvive) {
  call("HELLO 3\nSELECT 4\nHSET h a b");
  cut();
  EXPECT_EQ(call("HGETALL h"), "%1\r\n$1\r\na\r\n$1\r\nb\r\n");
}

TEST_F(Sidecar, ALostWatchAbortsOnlyATransactionThatHasNotRun) {
  call("WATCH n\nMULTI\nINCR n");
  cut();
  client.call("SET n 5");
  EXPECT_EQ(call("EXEC\nWATCH n"), "*-1\r\n+OK\r\n");
  lose_replies_to("MULTI\nINCR n\nEXEC");
  EXPECT_THAT(call(), EndsWith("*1\r\n:6\r\n"));
  EXPECT_THAT(call("MULTI\nINCR n\nEXEC"), EndsWith("*1\r\n:7\r\n"));
}

TEST_F(Sidecar, ATransactionWithARefusedCommandStaysFailed) {
  node.fill_disk(true);
  EXPECT_THAT(call("MULTI\nINCR a"), HasSubstr("-MISCONF"));
  node.fill_disk(false);
  cut();
  EXPECT_THAT(call("INCR b\nEXEC"), StartsWith("+QUEUED\r\n-EXECABORT"));
}

TEST_F(Sidecar, ALostLinkInvalidatesTheCacheAtOnceAndTrackingResumes) {
  call("HELLO 3\nCLIENT TRACKING ON BCAST PREFIX k");
  context.route.reachable = false;
  cut();
  EXPECT_EQ(call(), sidecar::kInvalidateAll);
  context.route.reachable = true;
  EXPECT_EQ(call(), sidecar::kInvalidateAll);
  client.call("MSET k 1 other 1");
  EXPECT_EQ(call(), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n");
}

TEST_F(Sidecar, ASubscriberGetsItsStoredRepliesAndIsDisconnected) {
  call("HELLO 3\nSUBSCRIBE c");
  client.call("PUBLISH c hello");
  EXPECT_THAT(call(), EndsWith("hello\r\n"));
  lose_replies_to("INCR n");
  EXPECT_EQ(call("INCR n"), ":1\r\n");
  EXPECT_TRUE(connection->finished());
}

TEST_F(Sidecar, ALargeElementThatADeadLinkHasPoppedIsRecovered) {
  const std::string job(1 << 20, 'j');
  EXPECT_EQ(call("BLPOP q 0"), "");
  cut();
  client.call("RPUSH q " + job + " next");
  EXPECT_TRUE(call().ends_with(job + "\r\n"));
  EXPECT_EQ(client.call("LLEN q"), ":1\r\n");
  renew(fmt::format("{} {}", id, connection->take_acknowledgement().value()));
  EXPECT_EQ(table().receipt_bytes(), 0u);
}

TEST_F(Sidecar, BlockedStreamReadsMissNoEntry) {
  client.call("XGROUP CREATE s g 0 MKSTREAM");
  for (const char* read :
       {"XREADGROUP GROUP g new BLOCK 0 STREAMS s >", "XREAD BLOCK 0 STREAMS s $"}) {
    EXPECT_EQ(call(read), "");
    change_leader();
    const std::string entry = client.call("XADD s * a b");
    EXPECT_THAT(call(), HasSubstr(entry));
  }
}

TEST_F(Sidecar, AResentCommandBlocksForItsRemainingTime) {
  call("BLPOP q 60");
  context.now_ms += 59'000;
  cut();
  call();
  pass_ms(800);
  EXPECT_EQ(call(), "");
  pass_ms(200);
  EXPECT_EQ(call(), "*-1\r\n");
}

TEST_F(Sidecar, DrainingCancelsABlockedCommandButLosesNoElement) {
  for (const bool popped : {true, false}) {
    reconnect();
    call("BLPOP q 0");
    if (popped) client.call("RPUSH q job");
    connection->drain();
    EXPECT_EQ(call().contains("job"), popped);
    EXPECT_TRUE(connection->finished());
  }
}

TEST_F(Sidecar, AClosedConnectionIsFenced) {
  call("BLPOP q 0");
  cut();
  connection->on_client_eof();
  call();
  renew(fmt::format("{} {}", id, connection->take_acknowledgement().value()));
  client.call("RPUSH q job");
  EXPECT_EQ(client.call("LLEN q"), ":1\r\n");
}

TEST_F(Sidecar, OnlyADelayedPopIsAbandonedWhenItsClientStopsSending) {
  node.replica().pause().hold_all(UINT64_MAX);
  for (const bool pops : {false, true}) {
    reconnect();
    connection->on_client_eof();
    call(pops ? "BLPOP q 0" : "INCR n");
    context.now_ms += 500;
    call();
    EXPECT_EQ(connection->finished(), pops);
  }
}

TEST_F(Sidecar, AHalfClosedClientMayReadSlowly) {
  context.memory_is_short = true;
  call("SET k " + std::string(50'000, 'v'));
  connection->from_client.append("GET k\nGET k\n");
  step();
  ASSERT_FALSE(connection->reads_leader());
  connection->from_client.append("INCR n\n");
  connection->on_client_eof();
  for (uint64_t ms = 0; ms < 2 * kTimeoutMs; ms += 500, context.now_ms += 500)
    connection->advance();
  EXPECT_TRUE(call().ends_with(":1\r\n"));
}

TEST_F(Sidecar, ARecoveredWriteHasOneChangeEvent) {
  ASSERT_EQ(client.call("RAFT.CHANGES SET s"), "+OK\r\n");
  const int before = std::stoi(client.call("XLEN s").substr(1));
  lose_replies_to("INCR n");
  EXPECT_EQ(call("XLEN s"), fmt::format(":1\r\n:{}\r\n", before + 1));
}

TEST_F(Sidecar, RepliesAreRecoveredOnAFullDisk) {
  lose_replies_to("INCR n");
  node.fill_disk(true);
  EXPECT_THAT(call("GET n\nINCR n"), StartsWith(":1\r\n$1\r\n1\r\n-MISCONF"));
}

TEST_F(Sidecar, AfterTheTimeoutOnlySentCommandsAreUnknown) {
  lose_replies_to("INCR n");
  EXPECT_THAT(wait_without_leader("INCR n"), MatchesRegex("-UNKNOWN .*\n-CLUSTERDOWN .*"));
  lose_replies_to("INCR n");
  EXPECT_EQ(call(), ":2\r\n");
}

TEST_F(Sidecar, ARefusedChangeOfStateEndsTheConnection) {
  for (const std::string command :
       {"MULTI", "WATCH k", "UNWATCH", "AUTH p", "HELLO 3", "SELECT 1", "RESET", "CLIENT REPLY OFF",
        "SUBSCRIBE c", "PSUBSCRIBE c", "SSUBSCRIBE c", "MONITOR", "QUIT"}) {
    reconnect();
    EXPECT_THAT(wait_without_leader(command + "\nINCR n"), MatchesRegex("(-CLUSTERDOWN .*\n){2}"));
    EXPECT_TRUE(connection->finished()) << command;
  }
}

TEST_F(Sidecar, AnErrorOfTheProxyEndsAConnectionWhoseStateDependsOnTheCommand) {
  for (const char* state : {"MULTI", "MULTI\nNOSUCH", "HELLO 3\nSUBSCRIBE c",
                            "HELLO 3\nCLIENT TRACKING ON OPTOUT\nCLIENT CACHING NO"}) {
    for (const char* command : {"GET k", "EXEC", "DISCARD"}) {
      reconnect();
      call(state);
      connection->from_client.append(fmt::format("{}\n", command));
      connection->advance();
      connection->to_leader.clear();
      context.route.reachable = false;
      for (uint64_t ms = 0; ms <= kTimeoutMs; ms += 500, context.now_ms += 500)
        connection->advance();
      context.route.reachable = true;
      EXPECT_THAT(call(), HasSubstr("-UNKNOWN"));
      EXPECT_TRUE(connection->finished()) << state << ", " << command;
    }
  }
}

// Some libraries would reconnect, and run the transaction without its WATCH.
TEST_F(Sidecar, ARefusedReadKeepsTheConnectionAndItsWatch) {
  call("WATCH n");
  cut();
  EXPECT_THAT(wait_without_leader("GET n"), StartsWith("-CLUSTERDOWN"));
  EXPECT_THAT(call("MULTI\nINCR n\nEXEC"), EndsWith("*-1\r\n"));
}

TEST_F(Sidecar, ALostSessionFailsTheRestOfATransaction) {
  lose_replies_to("MULTI");
  client.call(fmt::format("RAFT.SESSION CLOSE {}", context.route.session));
  EXPECT_THAT(call("INCR n\nEXEC"), MatchesRegex("-UNKNOWN .*\n(-CLUSTERDOWN .*\n){2}"));
  EXPECT_TRUE(connection->finished());
}

TEST_F(Sidecar, ALostSessionGivesUnknownAndWritesWaitForTheNextOne) {
  lose_replies_to("INCR n");
  client.call(fmt::format("RAFT.SESSION CLOSE {}", context.route.session));
  EXPECT_THAT(call(), StartsWith("-UNKNOWN"));
  EXPECT_EQ(call("GET n\nINCR n"), "$1\r\n1\r\n");
  bind_session();
  EXPECT_EQ(call(), ":2\r\n");
}

TEST_F(Sidecar, RenewalsKeepTheSessionAndAnAbandonedOneExpires) {
  call("INCR n");
  const auto idle = [this](uint64_t minutes) {
    node.pass_ms(minutes * 60'000);
    change_leader();
    client.call("INCR other");
  };
  for (int i = 0; i < 48; ++i) {
    idle(30);
    ASSERT_EQ(renew(), ":1\r\n");
  }
  EXPECT_EQ(call("INCR n"), ":2\r\n");
  idle(61);
  EXPECT_EQ(renew(), ":0\r\n");
  EXPECT_EQ(table().bytes() + table().receipt_bytes(), 0u);
}

TEST_F(Sidecar, OnlyTheSecretGivesAccessToReceipts) {
  client.call("SET k private");
  lose_replies_to("GETDEL k");
  const uint64_t session = context.route.session;
  EXPECT_EQ(client.call(fmt::format("RAFT.ONCE {} 1 GETDEL k", session)), "$-1\r\n");
  context.secret.front() = 'x';
  EXPECT_EQ(renew(), ":0\r\n");
  EXPECT_THAT(call(), StartsWith("-UNKNOWN"));
}

TEST_F(Sidecar, AClientCannotSpeakForTheProxy) {
  EXPECT_THAT(call("SEND 1 0 0 1"), StartsWith("-ERR unknown command"));
  EXPECT_THAT(call("RAFT.PROXY RECORD x"), HasSubstr("cannot be sent by clients"));
  for (const char* command : {"RAFT.PROXY LEADER", "SYNC", "RAFT.TRANSFER 2"})
    EXPECT_THAT(call(command), HasSubstr("cannot run through the sidecar proxy"));
}

TEST_F(Sidecar, AListenerCannotShedItsUserByAttaching) {
  for (const char* listen : {"SUBSCRIBE c", "CLIENT TRACKING ON BCAST"}) {
    EXPECT_THAT(direct_replies(fmt::format("HELLO 3\n{}\nRAFT.PROXY ATTACH {} 0 {} 1 0", listen,
                                           context.secret, context.route.term)),
                EndsWith("cannot be attached\r\n"));
  }
}

TEST_F(Sidecar, TheLimitsForStrangersApplyUntilALogin) {
  client.call("ACL SETUSER default >p");
  EXPECT_EQ(call("AUTH p\n" + sidecar::request_of("SET", "k", std::string(20'000, 'v'))),
            "+OK\r\n+OK\r\n");
  EXPECT_THAT(call("RESET\n*100\r"), EndsWith("unauthenticated multibulk length\r\n"));
  reconnect();
  for (int i = 0; i < 10'000; ++i) connection->from_client.append("GET k\n");
  call();
  EXPECT_TRUE(connection->finished());
}

TEST_F(Sidecar, ResetKeepsTheUnreadRepliesOfTheEarlierLogin) {
  client.call("SETRANGE k 300000 v");
  client.call("ACL SETUSER default >p");
  EXPECT_THAT(call("AUTH p\nGET k\nRESET"), EndsWith("v\r\n+RESET\r\n"));
  EXPECT_EQ(call("AUTH p"), "+OK\r\n");
}

TEST_F(Sidecar, APasswordIsNeverStoredAndARevokedOneEndsTheConnection) {
  client.call("ACL SETUSER u on >hunter2 ~* +@all");
  EXPECT_EQ(call("AUTH u hunter2\nINCR n"), "+OK\r\n:1\r\n");
  EXPECT_THAT(table().encode(), Not(HasSubstr("hunter2")));
  cut();
  client.call("ACL SETUSER u resetpass");
  EXPECT_EQ(call("INCR n"), "");
  EXPECT_TRUE(connection->finished());
  EXPECT_EQ(client.call("GET n"), "$1\r\n1\r\n");
}

TEST_F(Sidecar, ReadsAndWritesThatChangeNothingAreNotLogged) {
  call("SET lock 1");
  const raft::Index before = last_index();
  call("GET lock\nSET lock 2 NX\nBLPOP q 0");
  EXPECT_EQ(last_index(), before);
}

TEST_F(Sidecar, ReceiptsAreUndoneAndSurviveASnapshot) {
  call("INCR n");
  const std::string committed = table().encode();
  hold_commits();
  call("INCR n");
  EXPECT_NE(table().encode(), committed);
  depose();
  EXPECT_EQ(table().encode(), committed);
  const server::OnceTable loaded = server::OnceTable::decode(committed).value();
  EXPECT_EQ(loaded.encode(), committed);
  EXPECT_EQ(loaded.bytes(), table().bytes());
  EXPECT_EQ(loaded.receipt_bytes(), table().receipt_bytes());
}

class SidecarWithSmallTable : public Sidecar {
 protected:
  SidecarWithSmallTable() : Sidecar(options()) {}
  static server::ReplicaOptions options() {
    server::ReplicaOptions small;
    small.once.table_bytes_max = 10'000;
    return small;
  }
};

TEST_F(SidecarWithSmallTable, AReplyThatDoesNotFitIsUnknownOnlyIfItIsLost) {
  const std::string job(9000, 'j');
  client.call(fmt::format("RPUSH q {0} {0} {0}", job));
  EXPECT_THAT(call("LPOP q"), HasSubstr(job));
  lose_replies_to("LPOP q");
  EXPECT_THAT(call("LLEN q"), MatchesRegex("-UNKNOWN the command was executed.*:1\r\n"));
}

TEST_F(SidecarWithSmallTable, APopWaitsUntilItsReplyCanBeStored) {
  const std::string job(4000, 'j');
  client.call("RPUSH q " + job);
  call("LPOP q");
  const uint64_t unacknowledged = id;
  reconnect();
  call("BLPOP q 0");
  client.call("RPUSH q " + job);
  cut();
  EXPECT_EQ(call(), "");
  EXPECT_EQ(client.call("LLEN q"), ":1\r\n");
  renew(fmt::format("{} 1", unacknowledged));
  context.now_ms += 1000;
  EXPECT_THAT(call(), HasSubstr(job));
}

TEST_F(SidecarWithSmallTable, APopDoesNotWaitUntilTheSessionOfACrashedProxyExpires) {
  const std::string job(4000, 'j');
  client.call(fmt::format("RPUSH q {0} {0}", job));
  context.route.session = std::stoull(client.call("RAFT.SESSION OPEN TTL 86400").substr(1));
  ASSERT_EQ(renew(), ":1\r\n");
  call("LPOP q");
  reconnect();
  bind_session();
  pass_ms(20'500);
  EXPECT_THAT(call("LPOP q"), HasSubstr(job));
  EXPECT_THAT(client.call("RAFT.SESSION LIST"), HasSubstr("replies\r\n:1\r\n"));
}

TEST_F(SidecarWithSmallTable, APipelineSlowsDownAndOnlyAFullTableRefusesWrites) {
  std::string pipeline;
  for (int i = 0; i < 1000; ++i) pipeline += "INCR n\n";
  EXPECT_THAT(call(pipeline), EndsWith(":1000\r\n"));
  int count = 1000;
  do {
    reconnect();
    ASSERT_LE(table().bytes(), 10'000u);
  } while (call("INCR n") == fmt::format(":{}\r\n", ++count));
  EXPECT_THAT(call("INCR n\nGET n"), MatchesRegex(fmt::format("-OOM .*\n{}\r\n", count - 1)));
}

}  // namespace
}  // namespace raftkv::test
