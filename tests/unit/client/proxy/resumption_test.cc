// Subscriptions and watches across links.
#include <gmock/gmock.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "server/session/link_checkpoints.h"
#include "tests/unit/client/proxy/sidecar_fixture.h"

namespace raftkv::test {
namespace {

using testing::EndsWith;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

class Resumption : public Sidecar {
 protected:
  explicit Resumption(const server::ReplicaOptions& options = {}) : Sidecar(options) {}

  // Sends the commands on a new link of another connection, and returns its frames.
  std::string publish(const std::string& commands,
                      uint64_t features = sidecar::kResumesSubscriptions) {
    publisher = open_server_session();
    publisher->receive(
        fmt::format("RAFT.PROXY ATTACH {} 0 {} {} 0\nSTART 0 0 0 {}\nSEND {} 0 0 {}\n{}\n",
                    context.secret, context.route.term, 1'000'000 + links, features,
                    context.route.session, std::ranges::count(commands, '\n') + 1, commands));
    return publisher_output();
  }
  std::string publisher_output() {
    for (node.settle(); publisher->can_resume(); node.settle()) publisher->receive();
    return publisher->take_output();
  }
  static std::string message(std::string_view text) {
    return sidecar::request_of("message", "c", text);
  }
  void fail_over() {
    cut();
    change_leader();
  }
  bool is_disconnected() { return call().empty() && connection->finished(); }
  bool commits() { return call("MULTI\nSET result 1\nEXEC").ends_with("*1\r\n+OK\r\n"); }

  std::unique_ptr<ByteSession> publisher;
};

TEST_F(Resumption, MessagesOfEveryKindArriveOnceWhereverTheLinkIsCut) {
  client.call("CONFIG SET notify-keyspace-events E$");
  const auto run = [this](std::deque<size_t> at) {
    reconnect();
    call("SUBSCRIBE c\nPSUBSCRIBE *\nSSUBSCRIBE s");
    publish(
        "PUBLISH c 1\nMULTI\nSET k v\nSPUBLISH s 2\nEXEC\nEVAL \"redis.call('PUBLISH','c',3)\" 0");
    cuts = std::move(at);
    return call();
  };
  const std::string expected = run({});
  ASSERT_THAT(expected, testing::AllOf(StartsWith(message("1")), HasSubstr("smessage"),
                                       HasSubstr("__:set"), HasSubstr(message("3"))));
  cuts_change_leader = true;
  for (size_t at = 1; cuts.empty(); ++at) ASSERT_EQ(run({at}), expected) << at;
}

TEST_F(Resumption, AMessageThatTheNextLeaderCommitsArrivesOnce) {
  subscribe(other);
  call("SUBSCRIBE c");
  hold_commits();
  publish("PUBLISH c 1");
  EXPECT_EQ(call(), "");
  fail_over();
  EXPECT_EQ(call(), message("1"));
  EXPECT_THAT(other.call("PING"),
              StartsWith(sidecar::request_of("pmessage", "*", "c", "1") + "*2"));
  fail_over();
  EXPECT_EQ(call(), "");
  EXPECT_FALSE(connection->finished());
}

TEST_F(Resumption, ASubscriberSurvivesStalledCommits) {
  call("SUBSCRIBE c");
  hold_commits();
  publish("PUBLISH c 1\nSET k v\nGET k");
  pass_ms(3000);
  EXPECT_EQ(call(), "");
  ASSERT_EQ(context.counters.lost_links, 1u);
  release();
  EXPECT_EQ(call(), message("1"));
}

TEST_F(Resumption, AResentPublishIsNotDeliveredAgain) {
  call("HELLO 3\nSUBSCRIBE c");
  lose_replies_to("PUBLISH c 1\nUNSUBSCRIBE other\nINCR n");
  change_leader();
  EXPECT_THAT(call(), StartsWith(":1\r\n>" + message("1").substr(1) + ">3\r\n$11\r\nunsubscribe"));
}

TEST_F(Resumption, EndedSubscriptionsStayEnded) {
  call("SUBSCRIBE a\nRESET\nSUBSCRIBE b c\nPSUBSCRIBE p\nUNSUBSCRIBE b\nPUNSUBSCRIBE");
  fail_over();
  call();
  EXPECT_EQ(client.call("PUBSUB CHANNELS") + client.call("PUBSUB NUMPAT"),
            "*1\r\n$1\r\nc\r\n:0\r\n");
}

TEST_F(Resumption, CountsWaitForTheSubscribers) {
  call("SUBSCRIBE c");
  for (const char* count :
       {"PUBSUB NUMSUB c", "PUBLISH c 1", "MULTI\nPUBSUB NUMSUB c\nEXEC",
        "EVAL_RO \"return redis.call('PUBSUB','NUMSUB','c')\" 0",
        "MULTI\nEVAL_RO \"return redis.call('PUBSUB','NUMSUB','c')\" 0\nEXEC"}) {
    fail_over();
    old_links.clear();
    EXPECT_THAT(publish(count), Not(HasSubstr(":")));
    call();
    EXPECT_THAT(publisher_output(), EndsWith(":1\r\n")) << count;
  }
}

TEST_F(Resumption, ALeaderWithoutAQuorumRevealsNoCount) {
  for (const char* count : {"PUBSUB NUMSUB c", "MULTI\nPUBSUB NUMSUB c\nEXEC"}) {
    hold_commits_and_rounds();
    EXPECT_THAT(publish(count), Not(HasSubstr(":0")));
    release();
    EXPECT_THAT(publisher_output(), EndsWith(":0\r\n"));
  }
}

TEST_F(Resumption, ASubscriberThatWasMissingFromACountIsDisconnectedByLaterLeadersToo) {
  for (const bool misses_a_term : {false, true}) {
    reconnect();
    call("SUBSCRIBE c");
    misses_a_term ? fail_over() : cut();
    old_links.clear();
    pass_ms(3000);
    EXPECT_THAT(client.call("PUBSUB NUMSUB c"), EndsWith(":0\r\n"));
    change_leader();
    EXPECT_TRUE(is_disconnected()) << misses_a_term;
  }
}

TEST_F(Resumption, OnlyTheSubscribersOfUnloggedMessagesAreDisconnected) {
  call("SUBSCRIBE c");
  fail_over();
  client.call("PUBLISH unrelated 1");
  EXPECT_FALSE(is_disconnected());
  fail_over();
  client.call("PUBLISH c missed");
  EXPECT_TRUE(is_disconnected());

  reconnect();
  call("SUBSCRIBE c");
  publish("PUBLISH c received", 0);
  client.call("INCR n");
  publish("PUBLISH c logged");
  EXPECT_EQ(call(), message("received") + message("logged"));
  fail_over();
  EXPECT_TRUE(is_disconnected());
}

TEST_F(Resumption, OnlyASubscriberThatHasFallenOutOfTheHistoryIsDisconnected) {
  call("SUBSCRIBE c");
  for (const bool reads : {true, false}) {
    const std::string script = "EVAL \"redis.call('PUBLISH','other',string.rep('x',2^20))\" 0";
    for (size_t i = 0; i <= server::EventHistory::kMessageBytesMax >> 20; ++i) publish(script);
    if (reads) call();
    fail_over();
    EXPECT_EQ(is_disconnected(), !reads);
  }
}

TEST_F(Resumption, ASubscriberIsDisconnectedIfItsStateCannotBeRestored) {
  client.call("ACL SETUSER u on >p &* +@all");
  for (const char* state :
       {"AUTH u p\nSUBSCRIBE c", "MULTI\nSUBSCRIBE c\nEXEC", "SUBSCRIBE __redis__:invalidate"}) {
    reconnect();
    call(state);
    fail_over();
    client.call("ACL SETUSER u resetchannels");
    EXPECT_TRUE(is_disconnected()) << state;
  }
}

TEST_F(Resumption, ASubscriberEndsWithItsSessionItsClusterOrItsTimeout) {
  call("SUBSCRIBE c");
  fail_over();
  client.call(fmt::format("RAFT.SESSION CLOSE {}", context.route.session));
  bind_session();
  EXPECT_TRUE(is_disconnected());

  reconnect();
  call("SUBSCRIBE c");
  fail_over();
  ++context.route.cluster;
  EXPECT_TRUE(is_disconnected());

  reconnect();
  call("SUBSCRIBE c");
  cut();
  context.route.reachable = false;
  for (uint64_t ms = 0; ms < kTimeoutMs; ms += 100) ASSERT_FALSE(is_disconnected());
  EXPECT_TRUE(is_disconnected());
}

TEST_F(Resumption, ACheckpointRevealsNothingFromBeforeItsSession) {
  call("SUBSCRIBE c");
  const raft::Index before = last_index();
  publish("PUBLISH c earlier");
  fail_over();
  const std::string secret(sidecar::kSecretBytes, 'x');
  const uint64_t forger = std::stoull(open_session());
  ASSERT_EQ(client.call(fmt::format("RAFT.PROXY RENEW {} {}", secret, forger)), ":1\r\n");
  EXPECT_EQ(call(), message("earlier")) << "other proxies are not affected";
  const raft::Index after = last_index();
  publish("PUBLISH c later");

  const auto resume_from = [&](raft::Index index) {
    const server::LinkCheckpoint forged{forger, context.route.term, {index, 0, 0}, false};
    return direct_replies(fmt::format(
        "RAFT.PROXY ATTACH {} 0 {} {} 0\n{}RESUBSCRIBE subscribe c\nSTART 0 0 0 {}", secret,
        context.route.term, index, sidecar::request_of(sidecar::kResume, forged.encode()),
        uint64_t{sidecar::kResumesSubscriptions}));
  };
  EXPECT_THAT(resume_from(after), HasSubstr("later"));
  EXPECT_EQ(resume_from(before), sidecar::encode_frame(sidecar::FrameKind::kAttached) +
                                     sidecar::encode_frame(sidecar::FrameKind::kRefused));
}

TEST_F(Resumption, TheOptOutLogsNothingAndKeepsWatches) {
  context.logs_messages = false;
  const raft::Index before = last_index();
  EXPECT_EQ(call("PUBLISH c 1\nWATCH k"), ":0\r\n+OK\r\n");
  EXPECT_EQ(last_index(), before);
  fail_over();
  EXPECT_TRUE(commits());
  call("SUBSCRIBE c");
  fail_over();
  EXPECT_TRUE(is_disconnected());
}

TEST_F(Resumption, PublishingNeedsDiskSpaceButNoWriteAccess) {
  client.call("ACL SETUSER u on >p &c +publish +multi +exec");
  EXPECT_EQ(call("AUTH u p\nPUBLISH c 1"), "+OK\r\n:0\r\n");
  node.fill_disk(true);
  EXPECT_THAT(call("PUBLISH c 1"), StartsWith("-MISCONF"));
  EXPECT_THAT(call("MULTI\nPUBLISH c 1\nEXEC"), HasSubstr("MISCONF"));
}

TEST_F(Resumption, AWatchSurvivesWritesBeforeItAndToOtherKeys) {
  call("SELECT 1\nSET k 1\nWATCH k absent\nSELECT 0\nWATCH third");
  for (int i = 0; i < 2; ++i) {
    client.call("INCR k");
    fail_over();
    call();
  }
  EXPECT_TRUE(commits());
}

TEST_F(Resumption, EveryChangeOfAWatchedKeyAbortsTheTransaction) {
  enum When : uint8_t { kReported, kUnreported, kInFlight, kBetweenLinks, kAfterwards };
  for (const char* change : {"SET k 2\nSET k 1", "DEL k", "FLUSHALL", "SET absent 1\nDEL absent",
                             "SET absent 1\nFLUSHALL", "SWAPDB 0 1\nSWAPDB 0 1",
                             "EVAL \"redis.call('INCR','k')\" 0", "PEXPIRE k 1"}) {
    for (const When when : {kReported, kUnreported, kInFlight, kBetweenLinks, kAfterwards}) {
      call("SET k 1\nWATCH k absent");
      if (when == kInFlight) hold_commits();
      if (when <= kInFlight) direct_replies(change);
      if (when == kReported) {
        pass_ms(1100);
        call();
      }
      fail_over();
      if (when == kAfterwards) call();
      if (when >= kBetweenLinks) direct_replies(change);
      EXPECT_FALSE(commits()) << change << ", " << int{when};
    }
  }
}

TEST_F(Resumption, AWatchedKeyThatExpiresBetweenLinksAbortsTheTransaction) {
  call("SET k 1 PX 60000\nWATCH k");
  node.pass_ms(60'000);
  fail_over();
  EXPECT_FALSE(commits());
}

TEST_F(Resumption, AChangeThatHasLeftTheHistoryAbortsTheTransaction) {
  call("WATCH k");
  client.call("SET k 1");
  std::string writes = "MSET";
  for (int i = 0; i < 1024; ++i) writes += " a 1";
  for (size_t i = 0; i < server::EventHistory::kChangesMax / 1024; ++i) client.call(writes);
  fail_over();
  EXPECT_FALSE(commits());
}

// A script that writes k, and then runs for several turns.
constexpr std::string_view kSlowWrite = "EVAL \"redis.call('INCR','k') for i=1,2e7 do end\" 0\n";

TEST_F(Resumption, AScriptThatIsRunningWhenTheWatchResumesAbortsTheTransaction) {
  call("WATCH k");
  fail_over();
  const auto direct = open_server_session();
  connection->advance();
  connection->open_link();
  link = open_server_session();
  const auto send = [this] {
    link->receive(connection->to_leader.view());
    connection->to_leader.clear();
    connection->from_leader.append(link->take_output());
    connection->advance();
  };
  send();
  direct->receive(kSlowWrite);
  ASSERT_TRUE(node.replica().executor().scripts().paused());
  send();
  EXPECT_FALSE(commits());
}

TEST_F(Resumption, RestoredStateCountsTowardsTheClientsMemoryLimit) {
  const std::string name(100'000, 'n');
  const auto restore_with_little_memory = [&](const std::string& command) {
    reconnect();
    call(sidecar::request_of(command, name));
    fail_over();
    old_links.clear();
    memory_allowance = name.size() / 2;
    call();
    memory_allowance = SIZE_MAX;
  };
  restore_with_little_memory("WATCH");
  EXPECT_FALSE(commits());
  restore_with_little_memory("SUBSCRIBE");
  EXPECT_TRUE(node.replica().pub_sub().subscriptions().empty());
}

TEST_F(Resumption, AWatchIsBrokenIfItsUserMayNoLongerReadTheKey) {
  client.call("ACL SETUSER u on >p ~* +@all");
  call("AUTH u p\nWATCH k");
  fail_over();
  client.call("ACL SETUSER u resetkeys ~result");
  EXPECT_FALSE(commits());
}

TEST_F(Resumption, ASubscriberSurvivesAnyNumberOfWritesWhileItWaitsForItsLink) {
  call("SUBSCRIBE c");
  fail_over();
  for (int i = 0; i < 40'000; ++i) client.call("INCR n");
  EXPECT_FALSE(is_disconnected());
}

TEST_F(Resumption, ASubscriberThatDoesNotReadDoesNotProlongTheGracePeriod) {
  call("SUBSCRIBE c");
  context.memory_is_short = obeys_back_pressure = true;
  connection->to_client.append(std::string(100'000, 'x'));
  publish("PUBLISH c missed");
  fail_over();
  while (step()) {
  }
  EXPECT_FALSE(connection->reads_leader());
  EXPECT_FALSE(node.replica().sidecar_links().hides_counts());
  EXPECT_THAT(call() + call(), HasSubstr(message("missed")));
}

class GracePeriod : public Resumption {
 protected:
  // Resumes one more subscriber of the proxy, which never reports that it has finished.
  void resume_subscriber() {
    const server::LinkCheckpoint from{context.route.session, context.route.term, {last_index()}};
    subscribers.push_back(open_server_session());
    subscribers.back()->receive(
        fmt::format("RAFT.PROXY ATTACH {} 0 {} {} 1\n{}RESUBSCRIBE subscribe c\nSTART 1 0 0 {}\n",
                    context.secret, context.route.term, 1000 + links,
                    sidecar::request_of(sidecar::kResume, from.encode()),
                    uint64_t{sidecar::kResumesSubscriptions}));
  }
  bool hides_counts() { return node.replica().sidecar_links().hides_counts(); }

  std::vector<std::unique_ptr<ByteSession>> subscribers;
};

TEST_F(GracePeriod, LastsWhileSubscribersTrickleInButHasAHardLimit) {
  change_leader();
  uint64_t waited_ms = 0;
  for (; hides_counts() && waited_ms < 60'000; waited_ms += 500) {
    resume_subscriber();
    pass_ms(500);
  }
  EXPECT_NEAR(waited_ms, sidecar::kGracePeriodMsMax, 500);
}

TEST_F(GracePeriod, ADeadProxyIsNotAwaitedBecauseAnotherMakesProgress) {
  const std::string dead(sidecar::kSecretBytes, 'd');
  ASSERT_EQ(client.call(fmt::format("RAFT.PROXY RENEW {} {}", dead, open_session())), ":1\r\n");
  change_leader();
  for (int i = 0; i < 6; ++i) {
    resume_subscriber();
    pass_ms(500);
  }
  EXPECT_TRUE(hides_counts());
  announce_resumption();
  pass_ms(50);
  EXPECT_FALSE(hides_counts());
}

TEST_F(GracePeriod, IsNotEndedByAProxyThatHasYetToNoticeTheNewTerm) {
  call("SUBSCRIBE c");
  pass_ms(50);
  fail_over();
  renew();  // on a connection of the earlier term
  pass_ms(50);
  EXPECT_FALSE(is_disconnected());
}

class GracePeriodAfterAStall : public GracePeriod {
 protected:
  GracePeriodAfterAStall() {
    call("SUBSCRIBE c");
    hold_commits();
    publish("PUBLISH c 1\nSET k v\nGET k");
    pass_ms(3000);
    EXPECT_TRUE(link->finished());
    link.reset();
    connection->drop_link();
    pass_ms(50);
    release();
  }
};

TEST_F(GracePeriodAfterAStall, IsNotEndedByARenewalButByTheLastSubscriber) {
  announce_resumption();
  pass_ms(50);
  EXPECT_EQ(call(), message("1"));
  EXPECT_FALSE(hides_counts());
}

TEST_F(GracePeriodAfterAStall, IsNotProlongedByNewClients) {
  for (int i = 0; i < 6; ++i) {
    publish("GET k");
    pass_ms(500);
  }
  EXPECT_FALSE(hides_counts());
}

TEST_F(GracePeriod, LastsWhileTheProxyAttachesOtherLinks) {
  call("SUBSCRIBE c");
  fail_over();
  for (int i = 0; i < 6; ++i) {
    publish("GET k");
    pass_ms(500);
  }
  EXPECT_FALSE(is_disconnected());
}

TEST_F(GracePeriod, DoesNotRunOutWhileAScriptKeepsLinksWaiting) {
  call("WATCH k\nSUBSCRIBE c");
  fail_over();
  const auto direct = open_server_session();
  direct->receive("EVAL \"redis.call('INCR','n') for i=1,2e8 do end\" 0\n");
  for (int turn = 0; turn < 60; ++turn) {
    node.pass_ms(50);
    node.turn();
    node.deliver_answers();
  }
  ASSERT_TRUE(node.replica().executor().scripts().paused());
  node.settle();
  EXPECT_FALSE(is_disconnected());
}

TEST_F(GracePeriod, DoesNotRunOutWhileTheMainThreadIsBusy) {
  call("SUBSCRIBE c");
  fail_over();
  for (int turn = 0; turn < 5; ++turn) {
    node.pass_ms(300);
    node.settle();
  }
  EXPECT_FALSE(is_disconnected());
}

TEST_F(Resumption, AHealthCheckDoesNotMakeASubscriberUrgent) {
  call("HELLO 3\nSUBSCRIBE c");
  fail_over();
  const auto priority_with = [this](std::string_view command) {
    connection->from_client.append(command);
    connection->advance();
    return connection->link_priority();
  };
  EXPECT_EQ(priority_with("PING\n"), client::proxy::LinkPriority::kSubscriber);
  EXPECT_EQ(priority_with("GET k\n"), client::proxy::LinkPriority::kRequest);
}

TEST_F(GracePeriod, OnlyScriptsThatPublishOrCountWait) {
  call("SUBSCRIBE c");
  fail_over();
  EXPECT_THAT(publish("EVAL \"return redis.call('INCR','n')\" 0"), EndsWith(":1\r\n"));
  EXPECT_TRUE(hides_counts());
}

TEST_F(GracePeriod, AScriptWithoutAProxyWaitsOnlyToCount) {
  call("SUBSCRIBE c");
  fail_over();
  old_links.clear();
  EXPECT_EQ(direct_replies("EVAL \"return redis.call('PUBLISH','other','x')\" 0"), ":0\r\n");
  const auto direct = open_server_session();
  direct->receive("EVAL \"return redis.call('PUBSUB','NUMSUB','c')[2]\" 0\n");
  node.settle();
  EXPECT_EQ(direct->take_output(), "");
  call();
  direct->receive();
  node.settle();
  EXPECT_EQ(direct->take_output(), ":1\r\n");
}

TEST_F(Resumption, ASubscriberDoesNotTimeOutWhileOtherLinksAreAttaching) {
  call("SUBSCRIBE c");
  fail_over();
  for (uint64_t ms = 0; ms < 2 * kTimeoutMs; ms += 100) {
    context.attached_at_ms = context.now_ms += 100;
    connection->advance();
  }
  EXPECT_FALSE(is_disconnected());
}

TEST_F(GracePeriod, AScriptThatTurnsOutToPublishRunsOnceAfterwards) {
  for (const auto& [steps, count] : {std::pair("1", "call('PUBLISH','c','x')"),
                                     {"2e7", "call('PUBLISH','c','x')"},
                                     {"1", "call('PUBSUB','NUMSUB','c')[2]"}}) {
    client.call("DEL n");
    reconnect();
    call("PING");
    fail_over();
    renewed_term = context.route.term;
    resume_subscriber();
    EXPECT_EQ(call(fmt::format("INCR n\nEVAL \"redis.call('INCR','n') for i=1,{} do end "
                               "return redis.{}\" 0\nINCR n",
                               steps, count)),
              ":1\r\n");
    resume_subscriber();
    announce_resumption();
    EXPECT_EQ(call(), ":2\r\n:3\r\n") << steps;
    subscribers.clear();
  }
}

TEST_F(GracePeriod, CheckpointsAreRefreshedInSlicesExceptBeforeAStop) {
  constexpr int kSubscribers = 300;
  for (int i = 0; i < kSubscribers; ++i) resume_subscriber();
  const auto refreshed = [this] {
    return std::ranges::count_if(subscribers,
                                 [](const auto& one) { return !one->take_output().empty(); });
  };
  pass_ms(2500);
  refreshed();
  client.send("INCR n");
  int total = 0;
  for (int turn = 0; turn < kSubscribers; ++turn) {
    node.turn();
    node.finish_writes();
    node.deliver_answers();
    const auto count = refreshed();
    ASSERT_LT(count, kSubscribers / 2);
    total += static_cast<int>(count);
  }
  EXPECT_EQ(total, kSubscribers);
  client.take();
  client.call("INCR n");
  node.replica().sidecar_links().stop();
  EXPECT_EQ(refreshed(), kSubscribers);
}

TEST_F(GracePeriod, ManyWritesRefreshTheCheckpointsOfWatchesButNotOfSubscribers) {
  resume_subscriber();
  call("WATCH k");
  pass_ms(1100);
  client.call("INCR n");
  subscribers.back()->take_output();
  std::string writes = "MSET";
  for (int i = 0; i < 1024; ++i) writes += " a 1";
  for (size_t i = 0; i < 2 * server::EventHistory::kChangesMax / 1024; ++i) client.call(writes);
  EXPECT_LT(subscribers.back()->take_output().size(), 3 * sidecar::kHeaderBytes);
  call();
  fail_over();
  EXPECT_TRUE(commits());
}

// The snapshot of a stopping node may be newer than the previous checkpoint.
TEST_F(Resumption, AStopRefreshesTheCheckpointsEvenDuringAScript) {
  call("SUBSCRIBE c");
  client.call("INCR n");
  client.call("INCR n");
  call();
  const auto direct = open_server_session();
  direct->receive(kSlowWrite);
  ASSERT_TRUE(node.replica().executor().scripts().paused());
  node.replica().sidecar_links().stop();
  const std::string output = link->take_output();
  node.settle();
  const auto frame = sidecar::peek_frame(output);
  ASSERT_TRUE(frame);
  EXPECT_EQ(server::LinkCheckpoint::decode(frame->body)->position.index, last_index() - 1);
}

class ResumptionInACache : public Resumption {
 protected:
  ResumptionInACache() : Resumption(options()) {}
  static server::ReplicaOptions options() {
    server::ReplicaOptions small;
    small.maxmemory = 1 << 20;
    return small;
  }
  void fill() {
    for (int i = 0; i < 200; ++i) client.call(fmt::format("SETRANGE filler{} 10000 x", i));
  }
};

TEST_F(ResumptionInACache, PublishingWorksAtMaxmemory) {
  fill();
  EXPECT_THAT(call("SET k v\nPUBLISH c 1"), testing::MatchesRegex("-OOM .*\n:0\r\n"));
}

TEST_F(ResumptionInACache, AnEvictionAbortsTheTransaction) {
  client.call("CONFIG SET maxmemory-policy volatile-lru");
  call("SET k 1 EX 1000\nWATCH k");
  fail_over();
  fill();
  EXPECT_THAT(call("MULTI\nGET k\nEXEC"), EndsWith("*-1\r\n"));
}

}  // namespace
}  // namespace raftkv::test
