// What clients see when executed commands are undone: because the leader is deposed, because it
// can't commit, or because the memory ceiling stops a command.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <sstream>
#include <string>
#include <vector>

#include "base/memory_ceiling.h"
#include "server/lua/interpreter.h"
#include "server/replica/format/payload.h"
#include "tests/unit/server/session/leader_fixture.h"

namespace raftkv::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::StartsWith;

class Undo : public LeaderFixture {
 protected:
  using LeaderFixture::LeaderFixture;

  // The first word of each line of the client's output.
  static std::vector<std::string> codes(Client& of) {
    std::vector<std::string> words;
    std::istringstream lines(of.take());
    for (std::string line; std::getline(lines, line);) {
      words.push_back(line.substr(0, line.find_first_of(" \r")));
    }
    return words;
  }
  // Node 2 leads in the next term. Its log has this node's entries up to `kept`, and then a write
  // of its own, which is committed.
  void overwrite_after(raft::Index kept, const std::vector<std::string_view>& write) {
    const raft::Term term = node.replica().consensus().term();
    std::string payload;
    server::append_command(payload, write, 0);
    raft::Append append{.prev_index = kept, .prev_term = term, .commit = kept + 1, .entries = {}};
    append.entries.push_back({.term = term + 1,
                              .index = kept + 1,
                              .time_us = node.now_ms() * 1000,
                              .kind = raft::EntryKind::kCommands,
                              .payload = std::make_shared<const std::string>(payload)});
    node.replica().step({.from = 2, .to = 1, .term = term + 1, .body = append});
    node.settle();
  }
  void lead_again() {
    node.wake_followers();
    node.become_leader();
    pass_ms(200);
  }
  data::Keyspace::Digest digest() { return node.replica().state().digest(); }
  size_t keys() { return node.replica().state().keyspace().size(); }
  static server::ClientState standalone() {
    server::ClientState state;
    state.standalone = true;
    return state;
  }
};

// --- a deposed leader ---------------------------------------------------------------------------

TEST_F(Undo, EachReplyReportsWhatMayHaveBecomeOfItsCommand) {
  ASSERT_TRUE(client.send("SET committed 1"));
  node.turn();
  hold_commits_and_rounds();
  send_all(client, {"SET proposed 1", "GET proposed", "PING", "SET proposed 2 NX"});
  node.turn();
  send_all(client, {"SET executed 1", "NOSUCH", "GET committed"});
  node.finish_writes();
  node.deliver_answers();
  depose();
  EXPECT_THAT(codes(client), ElementsAre("+OK", "-UNKNOWN", "-MOVED", "+PONG", "-MOVED", "-MOVED",
                                         "-ERR", "-MOVED"));
  EXPECT_EQ(keys(), 1u);
  EXPECT_EQ(node.replica().stats().unknown_outcomes, 1u);
  EXPECT_EQ(client.session().state().outstanding, 0u);
}

TEST_F(Undo, ARedirectHasTheSlotOfItsCommand) {
  send_all(client, {"SET x 1", "GET a", "MULTI", "PING", "SET foo 1", "EXEC"});
  depose();
  EXPECT_EQ(client.take(),
            "-MOVED 16287 127.0.0.1:7002\r\n-MOVED 15495 127.0.0.1:7002\r\n"
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n-MOVED 12182 127.0.0.1:7002\r\n");
}

TEST_F(Undo, AnEntryOfAnotherTermAtTheSameIndexOpensNoGate) {
  hold_commits_and_rounds();
  client.call("SET kept 1");
  const raft::Index kept = last_index();
  client.call("SET lost 1");
  other.call("GET lost");
  overwrite_after(kept, {"SET", "theirs", "1"});
  EXPECT_THAT(codes(client), ElementsAre("+OK", "-UNKNOWN"));
  EXPECT_THAT(codes(other), ElementsAre("-MOVED"));
  node.wake_followers();
  other.call("READONLY");
  EXPECT_EQ(other.call("MGET kept lost theirs"), "*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n1\r\n");
}

TEST_F(Undo, ALeaderThatIsElectedAgainAppliesWhatItHadProposedAndNothingElse) {
  hold_commits_and_rounds();
  client.call("INCR k");
  ASSERT_TRUE(client.send("INCRBY k 10"));
  depose();
  EXPECT_THAT(codes(client), ElementsAre("-UNKNOWN", "-MOVED"));
  lead_again();
  EXPECT_EQ(client.call("INCR k"), ":2\r\n");
}

TEST_F(Undo, RestoresSessionsScriptsLibrariesAndSettings) {
  const std::string once = "RAFT.ONCE " + open_session() + " 1 INCR k";
  const auto before = digest();
  send_all(client, {once, "RAFT.SESSION OPEN", "SCRIPT LOAD return(1)",
                    "CONFIG SET notify-keyspace-events KEA", "SWAPDB 0 1"});
  client.session().execute(std::vector<std::string_view>{
      "FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)"});
  ASSERT_TRUE(other.send(once));
  depose();
  EXPECT_THAT(codes(client), testing::AllOf(testing::SizeIs(6), testing::Each("-MOVED")));
  EXPECT_THAT(codes(other), ElementsAre("-MOVED"));
  EXPECT_EQ(digest(), before);
  lead_again();
  client.call("SET k 5");
  EXPECT_EQ(client.call(once), ":6\r\n");
  EXPECT_EQ(client.call("FCALL f 0"), "-ERR Function not found\r\n");
  EXPECT_THAT(client.call("EVALSHA " + lua::sha1_hex("return(1)") + " 0"), StartsWith("-NOSCRIPT"));
}

TEST_F(Undo, DropsGatedMessagesAndKeepsThoseBehindThem) {
  Client listener(node);
  client.call("CONFIG SET notify-keyspace-events KEA");
  subscribe(listener);
  node.notes.clear();
  hold_commits();
  send_all(client, {"SET dirty 1", "PUBLISH c dirty"});
  EXPECT_EQ(other.call("PUBLISH c clean"), ":1\r\n");
  EXPECT_EQ(listener.take(), "");
  depose();
  EXPECT_THAT(codes(client), ElementsAre("-UNKNOWN", "-MOVED"));
  EXPECT_EQ(listener.take(), "*4\r\n$8\r\npmessage\r\n$1\r\n*\r\n$1\r\nc\r\n$5\r\nclean\r\n");
  lead_again();
  for (const raft::Message& note : node.notes) {
    EXPECT_THAT(std::get<raft::SideMessage>(note.body).bytes, testing::Not(HasSubstr("dirty")));
  }
  EXPECT_THAT(listener.take(), HasSubstr("__keyspace@0__:dirty")) << "the write has committed";
}

TEST_F(Undo, AddsNoErrorForAReplyThatIsSwitchedOff) {
  client.call("CLIENT REPLY SKIP");
  send_all(client, {"SET k 1", "PING"});
  depose();
  EXPECT_EQ(client.take(), "+PONG\r\n");
}

// The client may have read a value that the undo has changed.
TEST_F(Undo, BreaksAllWatches) {
  client.call("WATCH k");
  depose();
  lead_again();
  client.call("MULTI");
  client.call("SET k 1");
  EXPECT_EQ(client.call("EXEC"), "*-1\r\n");
}

TEST_F(Undo, RedirectsBlockedClientsAndTakesBackTheirPops) {
  Client proposed(node);
  Client executed(node);
  for (Client* one : {&proposed, &executed, &other}) ASSERT_FALSE(one->send("BLPOP x 0"));
  hold_commits();
  client.call("RPUSH x first");
  ASSERT_TRUE(client.send("RPUSH x second"));
  depose();
  EXPECT_THAT(codes(proposed), ElementsAre("-UNKNOWN"));
  EXPECT_THAT(codes(executed), ElementsAre("-MOVED"));
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_EQ(other.call("BLPOP x 0"), "-MOVED 16287 127.0.0.1:7002\r\n");
  EXPECT_EQ(node.replica().blocked_count(), 0u);
}

TEST_F(Undo, ResumesACommandThatWaitedBehindATransactionWithSelect) {
  send_all(client, {"MULTI", "SELECT 1", "SET k 1", "EXEC"});
  ASSERT_FALSE(client.send("PING")) << "its database is not certain yet";
  depose();
  EXPECT_TRUE(client.may_resume_called());
  EXPECT_EQ(client.session().state().database, 0u);
  EXPECT_TRUE(client.send("PING"));
}

class UndoWithStaleReads : public Undo {
 protected:
  UndoWithStaleReads() : Undo(with_stale_reads()) {}
};

TEST_F(UndoWithStaleReads, ComesBeforeTheFirstReadOfADeposedLeader) {
  client.call("SET k old");
  hold_commits();
  client.call("SET k new");
  node.depose();  // the turn has not ended, so nothing is undone yet
  EXPECT_FALSE(other.send("GET k"));
  node.settle();
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_EQ(other.call("GET k"), "$3\r\nold\r\n");
}

// --- a leader that can't commit -----------------------------------------------------------------

TEST_F(Undo, LetsAStalledLeaderAnswerReadsFromCommittedData) {
  Client reader(node);
  client.call("SET k 1");
  hold_commits();
  client.call("INCR k");
  pass_ms(3000);
  EXPECT_EQ(client.take(), "") << "no read waits yet";
  EXPECT_THAT(reader.call("GET k"), StartsWith("-CLUSTERDOWN "));
  EXPECT_THAT(client.take(), StartsWith("-UNKNOWN this command was not persisted"));
  EXPECT_EQ(reader.call("GET k"), "$1\r\n1\r\n");
  EXPECT_FALSE(other.send("INCR k"));
  release();
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_EQ(other.call("INCR k"), ":3\r\n");
}

TEST_F(Undo, LetsAStalledLeaderEndAWaitWhoseTimeoutHasPassed) {
  ASSERT_FALSE(other.send("XREAD BLOCK 100 STREAMS s $"));
  hold_commits();
  client.call("SET k 1");
  pass_ms(3000);
  EXPECT_THAT(other.take(), StartsWith("-CLUSTERDOWN "));
}

// --- the standalone port ------------------------------------------------------------------------

TEST_F(Undo, ClosesAStandaloneConnectionInsteadOfRedirectingIt) {
  Client single(node, standalone());
  Client blocked(node, standalone());
  ASSERT_FALSE(blocked.send("BLPOP q 0"));
  hold_commits();
  single.call("SET proposed 1");
  send_all(single, {"SET executed 1", "PING"});
  depose();
  EXPECT_THAT(codes(single), ElementsAre("-UNKNOWN"));
  EXPECT_THAT(codes(blocked), IsEmpty());
  EXPECT_TRUE(single.session().finished());
  EXPECT_TRUE(blocked.session().finished());
}

// Clients match replies to commands by their order.
TEST_F(Undo, AnswersAStandaloneClientUpToItsLastUnknownOutcome) {
  Client single(node, standalone());
  hold_commits_and_rounds();
  send_all(single, {"GET k", "PING", "SET k 1", "GET k"});
  node.settle();
  depose();
  EXPECT_THAT(codes(single), ElementsAre("-CLUSTERDOWN", "+PONG", "-UNKNOWN"));
  EXPECT_TRUE(single.session().finished());
}

TEST_F(Undo, ClosesAStandaloneConnectionWhoseScriptIsPaused) {
  Client single(node, standalone());
  hold_commits();
  single.call("SET proposed 1");
  ASSERT_EQ(
      single.session().execute(std::vector<std::string_view>{"EVAL", "while true do end", "0"}),
      server::Execution::kWait);
  depose();
  EXPECT_THAT(codes(single), ElementsAre("-UNKNOWN"));
  EXPECT_TRUE(single.session().finished());
}

// --- the memory ceiling -------------------------------------------------------------------------

class StoppedItem : public Undo {
 protected:
  StoppedItem() {
    client.call("CONFIG SET notify-keyspace-events KEA");
    subscribe(listener);
  }

  // Stops the last of the commands at each of its check points, and expects that nothing shows it.
  // Returns the output of the first run that is not stopped.
  std::string stop_everywhere(std::vector<std::string> commands) {
    const std::string last = std::move(commands.back());
    commands.pop_back();
    const auto before = digest();
    const raft::Index index = last_index();
    for (uint64_t point = 1;; ++point) {
      SCOPED_TRACE(point);
      for (const std::string& command : commands) client.call(command);
      MemoryCeiling::stop_at_check_point(point);
      EXPECT_TRUE(client.send(last));
      const bool stopped = MemoryCeiling::stop_at_check_point(0) == 0;
      node.settle();
      if (!stopped || last_index() != index) {
        EXPECT_GT(point, 1u);
        return client.take();
      }
      EXPECT_THAT(client.take(), testing::MatchesRegex("-(EXECABORT .*)?OOM [^\n]*\n"));
      EXPECT_EQ(digest(), before);
      EXPECT_EQ(listener.take(), "");
      expect_untouched();
      if (HasFailure()) return "";
    }
  }
  std::function<void()> expect_untouched = [] {};
  Client listener{node};
};

TEST_F(StoppedItem, SendsNoEventBreaksNoWatchAndRestoresItsConnection) {
  other.call("WATCH a");
  expect_untouched = [this] {
    EXPECT_FALSE(other.session().watched_key_changed());
    EXPECT_EQ(client.session().state().database, 0u);
    EXPECT_EQ(client.session().state().name, "");
  };
  EXPECT_EQ(stop_everywhere({"MULTI", "SET a 1", "PUBLISH c m", "SELECT 1", "CLIENT SETNAME n",
                             "HSET h f v", "EXEC"}),
            "*5\r\n+OK\r\n:1\r\n+OK\r\n+OK\r\n:1\r\n");
  EXPECT_TRUE(other.session().watched_key_changed());
  EXPECT_THAT(listener.take(), HasSubstr("hset"));
}

TEST_F(StoppedItem, ThatWasAboutToBlockWaitsForNoKey) {
  expect_untouched = [this] { EXPECT_EQ(node.replica().observers().key_waits().key_count(), 0u); };
  for (uint64_t point = 1;; ++point) {
    SCOPED_TRACE(point);
    MemoryCeiling::stop_at_check_point(point);
    const bool answered = client.send("BLPOP a b a c 0");
    MemoryCeiling::stop_at_check_point(0);
    if (!answered) break;
    node.settle();
    ASSERT_THAT(client.take(), testing::StartsWith("-OOM"));
    expect_untouched();
  }
  EXPECT_EQ(node.replica().observers().key_waits().key_count(), 3u);
}

TEST_F(StoppedItem, ThatWatchesKeysFailsTheTransaction) {
  MemoryCeiling::stop_at_check_point(2);
  EXPECT_TRUE(client.send("WATCH a b c"));
  ASSERT_EQ(MemoryCeiling::stop_at_check_point(0), 0u);
  node.settle();
  EXPECT_THAT(client.take(), HasSubstr("'maxmemory-clients'"));
  EXPECT_TRUE(node.replica().observers().watches().empty());
  client.call("MULTI");
  client.call("SET a 1");
  EXPECT_EQ(client.call("EXEC"), "*-1\r\n");
}

TEST_F(StoppedItem, ThatRegistersNamesClosesItsConnectionAndLeavesNone) {
  const server::Subscriptions& subscriptions = node.replica().pub_sub().subscriptions();
  for (const char* command : {"SUBSCRIBE a b c", "PSUBSCRIBE a* b? [cd]",
                              "CLIENT TRACKING ON BCAST PREFIX ab PREFIX ac PREFIX b"}) {
    bool stopped = true;
    bool closed = false;  // not while the arguments are being parsed
    for (uint64_t point = 1; stopped; ++point) {
      SCOPED_TRACE(std::string(command) + " at " + std::to_string(point));
      {
        Client registering{node};
        MemoryCeiling::stop_at_check_point(point);
        EXPECT_TRUE(registering.send(command));
        stopped = MemoryCeiling::stop_at_check_point(0) == 0;
        ASSERT_TRUE(stopped || point > 3);
        closed |= registering.session().state().close_after_reply;
        EXPECT_EQ(registering.session().state().close_after_reply, stopped && closed);
        EXPECT_EQ(registering.take().starts_with("-OOM"), stopped);
        EXPECT_TRUE(!stopped || node.replica().observers().tracking().stats().prefixes == 0);
      }
      EXPECT_EQ(subscriptions.subscriber_count(), 1u);
      EXPECT_EQ(subscriptions.names(server::ChannelKind::kChannel), 0u);
      EXPECT_EQ(subscriptions.names(server::ChannelKind::kPattern), 1u);
      EXPECT_EQ(node.replica().observers().tracking().stats().prefixes, 0u);
    }
    EXPECT_TRUE(closed) << command;
  }
}

// Otherwise two clients could take turns, and leave any number of names that nobody is charged for.
TEST_F(Undo, ClientsThatShareANameAreEachChargedForIt) {
  const std::string name(10'000, 'n');
  for (const std::string command : {"SUBSCRIBE ", "WATCH ", "CLIENT TRACKING ON BCAST PREFIX "}) {
    Client first{node};
    Client second{node};
    first.call(command + name);
    second.call(command + name);
    EXPECT_GT(first.session().buffer_bytes(), name.size()) << command;
    EXPECT_GT(second.session().buffer_bytes() + 1000, first.session().buffer_bytes()) << command;
  }
}

TEST_F(StoppedItem, ServesNoBlockedClientEvenIfItsScriptCatchesTheError) {
  ASSERT_FALSE(other.send("BLPOP q 0"));
  expect_untouched = [this] { EXPECT_TRUE(other.session().awaits_element()); };
  EXPECT_EQ(stop_everywhere({"EVAL redis.pcall('RPUSH','q','a');redis.pcall('SET','k',1) 0"}),
            "$-1\r\n");
}

TEST_F(StoppedItem, ClosesAConnectionThatItHasSubscribed) {
  for (const char* command : {"MULTI", "SUBSCRIBE c", "RPUSH q a"}) client.call(command);
  MemoryCeiling::stop_at_check_point(1);
  EXPECT_THAT(client.call("EXEC"), HasSubstr("EXECABORT"));
  EXPECT_TRUE(client.session().finished());
}

TEST_F(StoppedItem, UsesUpNoNumberOfItsSession) {
  EXPECT_EQ(stop_everywhere({"RAFT.ONCE " + open_session() + " 1 RPUSH q a b"}), ":2\r\n");
}

TEST_F(StoppedItem, LeavesTheEarlierWritesOfItsBatch) {
  ASSERT_TRUE(other.send("RPUSH q a"));
  MemoryCeiling::stop_at_check_point(1);
  ASSERT_TRUE(client.send("RPUSH q b"));
  ASSERT_EQ(MemoryCeiling::stop_at_check_point(0), 0u);
  EXPECT_EQ(other.call("RPUSH q c"), ":1\r\n:2\r\n");
  EXPECT_THAT(client.take(), StartsWith("-OOM "));
}

// Whichever of the two items is stopped, the element is neither lost nor doubled.
TEST_F(StoppedItem, OfABlockedClientLeavesTheElementInItsList) {
  size_t stopped_moves = 0;
  for (uint64_t point = 1, left = 0; left == 0; ++point) {
    SCOPED_TRACE(point);
    Client mover(node);
    ASSERT_FALSE(mover.send("BLMOVE from to LEFT LEFT 0"));
    MemoryCeiling::stop_at_check_point(point);
    ASSERT_TRUE(client.send("RPUSH from job"));
    left = MemoryCeiling::stop_at_check_point(0);
    node.settle();
    const bool pushed = client.take() == ":1\r\n";
    const bool moved = mover.take() == "$3\r\njob\r\n";
    stopped_moves += pushed && !moved;
    EXPECT_EQ(mover.session().awaits_element(), !pushed);
    EXPECT_EQ(client.call("DEL from"), pushed && !moved ? ":1\r\n" : ":0\r\n");
    EXPECT_EQ(client.call("DEL to"), moved ? ":1\r\n" : ":0\r\n");
  }
  EXPECT_GT(stopped_moves, 0u);
}

}  // namespace
}  // namespace raftkv::test
