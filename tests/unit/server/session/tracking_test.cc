// CLIENT TRACKING: what clients may cache, and what they are told.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>
#include <set>

#include "server/command/connection/tracking.h"
#include "tests/support/cpu_time.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using server::ChannelKind;
using server::Tracking;
using server::TrackingOptions;
using test::Client;
using test::OneNode;

constexpr char kForgetAll[] = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

std::string bulk(const std::string& text) {
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}
// The RESP3 message which says that these keys have changed.
std::string changed(const std::vector<std::string>& keys) {
  std::string message = ">2\r\n$10\r\ninvalidate\r\n*" + std::to_string(keys.size()) + "\r\n";
  for (const std::string& key : keys) message += bulk(key);
  return message;
}

server::ClientState client_state(uint64_t id, resp::Protocol protocol = resp::Protocol::kResp2) {
  server::ClientState state;
  state.id = id;
  state.protocol = protocol;
  return state;
}

class ClientTracking : public testing::Test {
 protected:
  void track(Client& client, uint64_t id, const TrackingOptions& options = {},
             std::vector<std::string_view> prefixes = {}, Client* redirect = nullptr) {
    client.session().state().id = id;
    server::Subscriber* to = redirect != nullptr ? &redirect->session() : nullptr;
    client.session().state().tracker =
        node.replica().observers().tracking().start(id, client.session(), options, to, prefixes);
  }
  std::string settled(Client& client) {
    node.settle();
    return client.take();
  }

  OneNode node{{}, 3};
  Client writer{node, client_state(1)};
  Client reader{node, client_state(2, resp::Protocol::kResp3)};
};

TEST_F(ClientTracking, AClientIsDisconnectedIfItsTransactionHasEndedTheTrackingAndIsUndone) {
  track(reader, 2);
  for (const char* command : {"MULTI", "CLIENT TRACKING OFF", "SET k v"}) reader.call(command);
  ASSERT_TRUE(reader.send("EXEC"));
  ASSERT_EQ(reader.session().state().tracker, nullptr);
  node.depose();
  node.settle();
  EXPECT_TRUE(reader.session().finished());
}

TEST(TrackingPrefixes, TheFirstPairThatOverlapsIsNamed) {
  OneNode node;
  Client client(node);
  const auto add = [&](const std::string& prefixes) {
    return client.call("CLIENT TRACKING ON BCAST PREFIX " + prefixes);
  };
  EXPECT_THAT(add("x PREFIX ac PREFIX ab PREFIX a"),
              testing::HasSubstr("'ac' overlaps with another provided prefix 'a'"));
  EXPECT_THAT(add("x PREFIX x"), testing::HasSubstr("'x' overlaps with another provided"));
  EXPECT_EQ(add("a PREFIX mm PREFIX mn PREFIX z"), "+OK\r\n");
  EXPECT_THAT(add("b PREFIX m"), testing::HasSubstr("'m' overlaps with an existing prefix 'mm'"));
  EXPECT_THAT(add("mno"), testing::HasSubstr("'mno' overlaps with an existing prefix 'mn'"));
  EXPECT_EQ(add("mo"), "+OK\r\n");
}

TEST(TrackingPrefixes, AreNotComparedInPairs) {
  const auto time_of = [](int prefixes) {
    OneNode node;
    Client client(node);
    return test::cpu_ms([&] {
      for (const int first : {100'000, 200'000}) {
        std::string command = "CLIENT TRACKING ON BCAST";
        for (int i = 0; i < prefixes; ++i) command += " PREFIX " + std::to_string(first + i);
        EXPECT_EQ(client.call(command), "+OK\r\n");
      }
    });
  };
  EXPECT_LT(time_of(16'000), 64 * time_of(1000));
}

TEST(TrackingPrefixes, OfManyLengthsCostOnePassOverAKey) {
  OneNode node;
  Client client(node);
  const auto time_of = [&](size_t count) {
    std::vector<std::string> prefixes;
    for (size_t i = 0; i < count; ++i) prefixes.push_back(std::string(i, 'a') + '0');
    Tracking tracking;
    tracking.start(1, client.session(), {.broadcast = true}, nullptr,
                   {prefixes.begin(), prefixes.end()});
    const std::string key(3000, 'b');
    return test::cpu_ms([&] {
      for (int i = 0; i < 5000; ++i) tracking.changed(key, 0);
    });
  };
  EXPECT_LT(time_of(3000), 100 * time_of(1));
}

TEST(TrackingPrefixes, TheTreeAgreesWithASet) {
  std::mt19937 random(1);
  const auto draw = [&] {
    std::string text;
    for (auto left = random() % 7; left != 0; --left) text += "ab"[random() % 2];
    return text;
  };
  server::PrefixTree tree;
  std::set<std::string> set;
  for (int round = 0; round < 20'000; ++round) {
    const std::string prefix = draw();
    if (set.erase(prefix) != 0) {
      tree.remove(prefix);
    } else if (random() % 4 == 0) {
      set.insert(prefix);
      tree.add(prefix);
    }
    const std::string key = draw();
    std::vector<size_t> lengths;
    for (const std::string& one : set) {
      if (key.starts_with(one)) lengths.push_back(one.size());
    }
    ASSERT_EQ(tree.matching_prefix_lengths(key), lengths) << key;
  }
}

TEST(TrackingBroadcast, EncodesTheKeysOnceForAllClients) {
  struct Sink final : server::Subscriber {
    resp::Protocol push_protocol() const override { return resp::Protocol::kResp3; }
    void push(server::PushMessage& message) override {
      if (message.bytes.starts_with('>')) last.clear();
      last += message.bytes;
    }
    void disconnect() override {}
    std::string last;
  } sink;
  const auto time_of = [&](uint64_t clients, uint64_t keys) {
    Tracking tracking;
    for (uint64_t id = 1; id <= clients; ++id) {
      tracking.start(id, sink, {.broadcast = true, .no_loop = true}, nullptr, {});
    }
    for (uint64_t i = 0; i < keys; ++i) tracking.changed(std::to_string(i), 1 + i % 1000);
    return test::cpu_ms([&] { tracking.broadcast(); });
  };
  EXPECT_LT(time_of(200, 20'000), 30 * time_of(1, 20'000));
  time_of(2, 4);
  EXPECT_EQ(sink.last, changed({"0", "2", "3"}));
}

TEST(TrackingBroadcast, AllReceiversShareOneCopyOfALongKey) {
  struct Sink final : server::Subscriber {
    resp::Protocol push_protocol() const override { return resp::Protocol::kResp3; }
    void push(server::PushMessage& message) override {
      if (message.bytes.size() < 1000) return;
      ++messages;
      if (message.copy == nullptr) message.copy = std::make_shared<int>(++copies);
    }
    void disconnect() override {}
    int messages = 0;
    int copies = 0;
  } sink;
  const std::string key(100'000, 'k');
  Tracking tracking;
  for (uint64_t id = 1; id <= 10; ++id) {
    const bool broadcast = id % 2 == 0;
    const auto* tracker = tracking.start(id, sink, {.broadcast = broadcast}, nullptr, {});
    if (!broadcast) tracking.remember(*tracker, key);
  }
  tracking.changed(key, 0);
  tracking.broadcast();
  EXPECT_EQ(sink.messages, 10);
  EXPECT_EQ(sink.copies, 2);
}

TEST_F(ClientTracking, ReportsThatTheReceiverOfItsMessagesHasQuit) {
  Client receiver{node, client_state(3)};
  TrackingOptions redirected;
  redirected.redirect = 3;
  track(reader, 2, redirected, {}, &receiver);
  reader.call("GET k");
  receiver.session().stop_listening();
  writer.call("SET k 1");
  EXPECT_EQ(reader.take(), ">2\r\n" + bulk("tracking-redir-broken") + ":3\r\n");
}

TEST_F(ClientTracking, KeepsTheProtocolUntilATransactionWithHelloIsAnswered) {
  track(reader, 2);
  for (const char* command : {"GET k", "MULTI", "HELLO 2", "SET other 1"}) reader.call(command);
  ASSERT_TRUE(writer.send("SET k 1"));
  ASSERT_TRUE(reader.send("EXEC"));
  EXPECT_THAT(settled(reader), testing::StartsWith(changed({"k"}) + "*2\r\n"));
}

TEST_F(ClientTracking, UsesTheNewProtocolAfterATransactionWithHello) {
  track(writer, 1);
  for (const char* command : {"GET k", "GET l", "MULTI", "HELLO 3", "SET k 1"})
    writer.call(command);
  EXPECT_THAT(writer.call("EXEC"), testing::EndsWith(changed({"k"})));
  reader.call("SET l 1");
  EXPECT_EQ(writer.take(), changed({"l"}));
}

TEST_F(ClientTracking, InvalidatesOnceAKeyThatWasRead) {
  track(reader, 2);
  reader.call("GET k");
  writer.call("SET other 1");
  EXPECT_EQ(reader.take(), "");
  writer.call("SET k 1");
  EXPECT_EQ(reader.take(), changed({"k"}));
  writer.call("SET k 2");
  EXPECT_EQ(reader.take(), "");
}

TEST_F(ClientTracking, InvalidatesAStreamThatWasReadWithBlock) {
  track(reader, 2);
  writer.call("XADD s 1 f v");
  while (!reader.send("XREAD BLOCK 0 STREAMS s 0")) node.settle();
  EXPECT_TRUE(settled(reader).starts_with("%1\r\n" + bulk("s")));
  writer.call("XADD s 2 f v");
  EXPECT_EQ(reader.take(), changed({"s"}));
}

TEST_F(ClientTracking, InvalidatesOnEachWayInWhichAKeyChanges) {
  track(reader, 2);
  writer.call("SET k 1 PX 50");
  reader.call("MGET a k");
  writer.call("RENAME k a");
  EXPECT_EQ(reader.take(), changed({"k"}) + changed({"a"}));
  reader.call("EXISTS a");
  node.pass_ms(100);
  EXPECT_EQ(settled(reader), changed({"a"}));
  reader.call("GET k");
  writer.call("FLUSHALL");
  EXPECT_EQ(reader.take(), kForgetAll);
  reader.call("GET k");
  writer.call("SWAPDB 0 1");
  EXPECT_EQ(reader.take(), kForgetAll);
}

TEST_F(ClientTracking, InvalidatesAfterTheReplyThatTheClientGetsMeanwhile) {
  track(reader, 2);
  for (const char* command : {"MULTI", "GET k", "SET k 1", "GET l", "EXEC", "GET k"}) {
    ASSERT_TRUE(reader.send(command));
  }
  EXPECT_EQ(settled(reader), "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n_\r\n+OK\r\n_\r\n" +
                                 changed({"k"}) + "$1\r\n1\r\n");
  writer.call("SET k 2");
  writer.call("SET l 2");
  EXPECT_EQ(reader.take(), changed({"k"}) + changed({"l"}));
}

// The reply contains the value, so the client must be told when the key changes.
TEST_F(ClientTracking, RemembersWhatAScriptReadsOnItsBehalf) {
  track(reader, 2);
  ASSERT_TRUE(writer.send("SET k 1"));
  ASSERT_TRUE(reader.send("EVAL return(redis.call('GET',KEYS[1])) 1 k"));
  EXPECT_EQ(settled(reader), "$1\r\n1\r\n");
  writer.call("SET k 2");
  EXPECT_EQ(reader.take(), changed({"k"}));
}

TEST_F(ClientTracking, RemembersTheKeysThatAScriptReadsAndNotThoseThatItDeclares) {
  track(reader, 2);
  reader.call("EVAL return(redis.call('GET','read')) 1 declared");
  writer.call("MSET read 1 declared 1");
  EXPECT_EQ(reader.take(), changed({"read"}));
}

TEST_F(ClientTracking, CountsForWhatCachingSaysWithOptIn) {
  track(reader, 2, {.opt_in = true});
  reader.call("GET k");
  reader.session().state().caching_requested = true;
  reader.call("GET l");
  reader.call("GET m");
  writer.call("MSET k 1 l 1 m 1");
  EXPECT_EQ(reader.take(), changed({"l"}));
}

TEST_F(ClientTracking, LeavesOutWhatCachingSaysWithOptOut) {
  track(reader, 2, {.opt_out = true});
  reader.session().state().caching_requested = true;
  for (const char* command : {"MULTI", "GET k", "GET l", "EXEC", "GET m"}) reader.call(command);
  writer.call("MSET k 1 l 1 m 1");
  EXPECT_EQ(reader.take(), changed({"m"}));
}

TEST_F(ClientTracking, InvalidatesWhatATransactionReadBeforeCachingSaidNo) {
  track(reader, 2, {.opt_out = true});
  for (const char* command : {"MULTI", "GET k", "CLIENT CACHING NO", "GET l", "EXEC"}) {
    reader.call(command);
  }
  writer.call("SET k 1");
  EXPECT_EQ(reader.take(), changed({"k"}));
}

TEST_F(ClientTracking, DoesNotCountALongReplyAsUnreadMessages) {
  track(reader, 2);
  const std::string element(1000, 'x');
  std::string push = "RPUSH long";
  for (int i = 0; i < 1000; ++i) push += " " + element;
  writer.call(push);
  reader.call("MULTI");
  for (int i = 0; i < 40; ++i) reader.call("LRANGE long 0 -1");
  reader.call("RPUSH long y");
  EXPECT_TRUE(reader.call("EXEC").ends_with(changed({"long"})));
  EXPECT_FALSE(reader.session().overrun());
}

TEST_F(ClientTracking, SkipsInvalidationOfOwnChangesWithNoLoop) {
  track(reader, 2, {.no_loop = true});
  Client other(node, client_state(3, resp::Protocol::kResp3));
  track(other, 3);
  reader.call("GET k");
  other.call("GET k");
  EXPECT_EQ(reader.call("SET k 1"), "+OK\r\n");
  EXPECT_EQ(other.take(), changed({"k"}));
}

TEST_F(ClientTracking, InvalidatesPrefixesOnceATurn) {
  track(reader, 2, {.broadcast = true}, {"user:", "b"});
  for (const char* command : {"SET user:2 1", "SET user:1 1", "SET user:2 2", "SET a 1", "SET b 1"})
    ASSERT_TRUE(writer.send(command));
  EXPECT_EQ(settled(reader), changed({"b"}) + changed({"user:1", "user:2"}));
}

TEST_F(ClientTracking, ReachesARedirectInResp2WhileThatListens) {
  Client source(node);
  Client target(node, client_state(4));
  track(source, 3, {.redirect = 4}, {}, &target);
  source.call("GET k");
  writer.call("SET k 1");
  EXPECT_EQ(target.take(), "");
  node.replica().pub_sub().subscriptions().add(target.session(), ChannelKind::kChannel, "x");
  source.call("GET k");
  writer.call("SET k 1");
  EXPECT_EQ(target.take(),
            "*3\r\n" + bulk("message") + bulk("__redis__:invalidate") + "*1\r\n" + bulk("k"));
}

TEST_F(ClientTracking, SaysThatARedirectIsGone) {
  auto target = std::make_unique<Client>(node, client_state(4));
  track(reader, 3, {.redirect = 4}, {}, target.get());
  reader.call("GET k");
  target.reset();
  writer.call("SET k 1");
  EXPECT_EQ(reader.take(), ">2\r\n" + bulk("tracking-redir-broken") + ":4\r\n");
  EXPECT_TRUE(reader.session().state().tracker->redirect_broken);
}

TEST_F(ClientTracking, InvalidatesTheOldestKeysBeyondTheLimit) {
  track(reader, 2);
  node.replica().observers().tracking().set_keys_max(2);
  reader.call("GET a");
  reader.call("GET b");
  EXPECT_EQ(reader.call("GET c"), "_\r\n" + changed({"a"}));
  EXPECT_EQ(node.replica().observers().tracking().stats().keys, 2u);
  const std::string longer(2000, 'x');
  EXPECT_THAT(reader.call("GET " + longer), testing::HasSubstr(changed({"b"}) + changed({"c"})));
}

// The followers may have another leader by now, and this node does not hear of its writes.
TEST_F(ClientTracking, InvalidatesAllKeysWhenNobodyLeads) {
  track(reader, 2);
  reader.call("GET k");
  node.silence_followers();
  while (node.replica().consensus().leader() != 0) {
    node.pass_ms(100);
    node.settle();
  }
  EXPECT_EQ(settled(reader), kForgetAll);
  EXPECT_EQ(node.replica().observers().tracking().stats().keys, 0u);
}

TEST_F(ClientTracking, InvalidatesOnFollowersWhatTheyApply) {
  track(reader, 2);
  reader.session().state().readonly = true;
  node.depose();
  node.settle();
  reader.take();
  EXPECT_EQ(reader.call("GET k"), "_\r\n");
  node.follow_entry(1'900'000'000'000'000, std::string("\x03\x03SET\x01k\x01v", 9));
  EXPECT_EQ(settled(reader), changed({"k"}));
}

TEST_F(ClientTracking, InvalidatesAllKeysWhenASnapshotIsInstalled) {
  OneNode leader;
  Client other(leader);
  for (int i = 0; i < 20; ++i) other.call("SET k 1");
  leader.replica().dataset().request_snapshot();
  leader.settle();
  auto state = leader.read_snapshot({.term = leader.replica().consensus().term(),
                                     .index = leader.replica().snapshot_status().index});
  ASSERT_TRUE(state.has_value()) << state.error();
  node.depose();
  node.settle();
  track(reader, 2);
  state->meta.membership = node.replica().consensus().membership().membership;
  ASSERT_TRUE(node.replica().install(state->meta));
  EXPECT_EQ(settled(reader), kForgetAll) << "at once, because the load may take long";
  node.replica().loaded(std::move(*state));
  EXPECT_EQ(settled(reader), kForgetAll);
}

TEST_F(ClientTracking, InvalidatesAWriteInFlightOnlyAfterTheReplyWithTheOldValue) {
  track(reader, 2);
  writer.call("SET k old");
  node.silence_followers();
  ASSERT_TRUE(reader.send("GET k"));
  node.turn();
  ASSERT_TRUE(writer.send("SET k new"));
  ASSERT_TRUE(reader.send("GET k"));
  EXPECT_EQ(settled(reader), "");
  node.wake_followers();
  for (int i = 0; i < 4; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_EQ(reader.take(), bulk("old") + changed({"k"}) + bulk("new"));
  writer.call("SET k newer");
  EXPECT_EQ(reader.take(), changed({"k"}));
}

// Otherwise the client could read the key again from a follower, and cache the old value for good.
TEST_F(ClientTracking, InvalidatesNoChangeBeforeItsCommit) {
  Client prefixes(node, client_state(3, resp::Protocol::kResp3));
  track(reader, 2);
  track(prefixes, 3, {.broadcast = true});
  reader.call("GET k");
  node.stop_followers_disks();
  writer.call("SET k 1");
  EXPECT_EQ(reader.take(), "");
  EXPECT_EQ(prefixes.take(), "");
}

// The write may still commit, and the node has forgotten that the client caches the key.
TEST_F(ClientTracking, InvalidatesAllKeysIfAnUndoDropsAnInvalidation) {
  track(reader, 2);
  reader.call("GET k");
  node.stop_followers_disks();
  writer.call("SET k 1");
  node.depose();
  EXPECT_EQ(settled(reader), kForgetAll);
  EXPECT_EQ(node.replica().observers().tracking().stats().keys, 0u);
}

TEST(TrackingOnFollowers, AReadDoesNotMakeItsClientTheAuthorOfTheNextWrite) {
  OneNode node({}, 3);
  node.depose();
  node.settle();
  Client reader(node, client_state(7, resp::Protocol::kResp3));
  TrackingOptions no_loop;
  no_loop.no_loop = true;
  reader.session().state().tracker =
      node.replica().observers().tracking().start(7, reader.session(), no_loop, nullptr, {});
  reader.call("READONLY");
  ASSERT_EQ(reader.call("GET k"), "_\r\n");
  std::string payload;
  server::append_command(payload, std::vector<std::string_view>{"SET", "k", "v"}, 0);
  node.follow_entry(node.now_ms() * 1000, payload);
  node.settle();
  EXPECT_EQ(reader.take(), changed({"k"}));
}

TEST_F(ClientTracking, TheProtocolChangesOnlyWithTheReplyToALongTransaction) {
  writer.call("MULTI");
  writer.call("HELLO 3");
  writer.session().execute(std::vector<std::string_view>{"EVAL", "for i = 1, 3000000 do end", "0"});
  ASSERT_FALSE(writer.send("EXEC"));
  EXPECT_EQ(writer.session().push_protocol(), resp::Protocol::kResp2);
  writer.call("EXEC");
  EXPECT_EQ(writer.session().push_protocol(), resp::Protocol::kResp3);
}

}  // namespace
}  // namespace raftkv
