// Keyspace notifications: when and where clients are told about changes of keys.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using server::ChannelKind;
using server::EventClass;
using server::EventClasses;
using test::Client;
using test::OneNode;
using testing::HasSubstr;

constexpr char kTellAll[] = "CONFIG SET notify-keyspace-events KEA";

server::ClientState in_resp3() {
  server::ClientState state;
  state.protocol = resp::Protocol::kResp3;
  return state;
}

class Notifications : public testing::Test {
 protected:
  void listen(Client& client, const char* pattern) {
    node.replica().pub_sub().subscriptions().add(client.session(), ChannelKind::kPattern, pattern);
  }
  std::string settled(Client& client) {
    node.settle();
    return client.take();
  }
  std::string letters() { return node.replica().state().settings().events.letters(); }
  // The message that a RESP3 client gets which listens to "__keyevent*".
  static std::string told(const std::string& event, const std::string& key) {
    const auto bulk = [](const std::string& text) {
      return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
    };
    return ">4\r\n" + bulk("pmessage") + bulk("__keyevent*") + bulk("__keyevent@0__:" + event) +
           bulk(key);
  }

  OneNode node{{}, 3};
  Client writer{node};
  Client listener{node, in_resp3()};
};

TEST_F(Notifications, AKeyThatIsDueExpiresBeforeItIsOverwritten) {
  listen(listener, "__keyevent*");
  writer.call("CONFIG SET notify-keyspace-events Ex");
  writer.call("SET k 1");
  const std::string dump = writer.call("DUMP k");
  const std::string payload = dump.substr(dump.find('\n') + 1, std::stoul(dump.substr(1)));
  using Call = std::vector<std::string_view>;
  for (const Call& words :
       {Call{"MSETEX", "1", "k", "2"}, {"RESTORE", "k", "0", payload, "REPLACE"}}) {
    writer.call("SET k 1 PX 10");
    node.pass_ms(20);
    ASSERT_EQ(writer.session().execute(words), server::Execution::kDone);
    EXPECT_EQ(settled(listener), told("expired", "k")) << words[0];
  }
}

TEST_F(Notifications, AreOffUntilTheSettingAsksForThem) {
  listen(listener, "__keyevent*");
  writer.call("SET k 1");
  EXPECT_EQ(listener.take(), "");
  EXPECT_EQ(writer.call(kTellAll), "+OK\r\n");
  writer.call("SET k 1");
  EXPECT_EQ(listener.take(), told("set", "k"));
  writer.call("CONFIG SET notify-keyspace-events Eg");
  writer.call("SET k 1");
  writer.call("DEL k");
  EXPECT_EQ(listener.take(), told("del", "k"));
}

TEST_F(Notifications, CountFromTheirPositionInAPipeline) {
  listen(listener, "__keyevent*");
  for (const char* command : {"SET a 1", kTellAll, "SET b 1"}) ASSERT_TRUE(writer.send(command));
  EXPECT_EQ(settled(writer), "+OK\r\n+OK\r\n+OK\r\n");
  EXPECT_EQ(listener.take(), told("set", "b"));
}

TEST_F(Notifications, NeverFallIntoAReply) {
  writer.call(kTellAll);
  listen(listener, "__keyevent*");
  for (const char* command : {"MULTI", "SET k 1", "GET k", "DEL k", "EXEC", "SET k 2"}) {
    ASSERT_TRUE(listener.send(command));
  }
  EXPECT_EQ(settled(listener),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n$1\r\n1\r\n:1\r\n" +
                told("set", "k") + told("del", "k") + "+OK\r\n" + told("set", "k"));
}

TEST_F(Notifications, AnnounceAKeyThatExpires) {
  writer.call(kTellAll);
  writer.call("SET k 1 PX 50");
  listen(listener, "__keyevent*");
  node.pass_ms(100);
  EXPECT_EQ(settled(listener), told("expired", "k"));
}

TEST_F(Notifications, AnnounceAnExpiryBeforeLaterEvents) {
  writer.call(kTellAll);
  writer.call("SET k 1 PX 50");
  listen(listener, "__keyevent*");
  node.pass_ms(100);
  writer.call("INCR k");
  EXPECT_EQ(listener.take(), told("expired", "k") + told("incrby", "k"));
}

TEST_F(Notifications, ComeOnFollowersFromWhatTheyApply) {
  writer.call(kTellAll);
  node.depose();
  node.settle();
  listen(listener, "__keyevent*");
  node.follow_entry(1'900'000'000'000'000, std::string("\x03\x03SET\x01k\x01v", 9));
  EXPECT_EQ(settled(listener), told("set", "k"));
}

TEST_F(Notifications, StayAsTheyAreAfterARestartAndWithASnapshot) {
  writer.call("CONFIG SET notify-keyspace-events AKn");
  for (const bool with_snapshot : {false, true}) {
    if (with_snapshot) {
      node.replica().dataset().request_snapshot();
      node.settle();
    }
    writer.close();
    listener.close();
    const server::StartPoint start = node.restart();
    EXPECT_EQ(start.snapshot.index != 0, with_snapshot);
    if (with_snapshot) {
      auto state = node.read_snapshot(start.snapshot);
      ASSERT_TRUE(state.has_value()) << state.error();
      node.replica().loaded(std::move(*state));
    }
    node.become_leader();
    EXPECT_EQ(letters(), "AK");
    EXPECT_TRUE(node.replica().state().settings().events.has(EventClass::kNew));
  }
}

TEST_F(Notifications, AreNotRepeatedWhenTheLogIsReadAgain) {
  writer.call(kTellAll);
  writer.call("SET k 1");
  writer.call("SET l 1");  // then the log on the disk says that the write before is committed
  writer.close();
  listener.close();
  node.restart();
  Client early(node, in_resp3());
  listen(early, "__keyevent*");
  node.become_leader();
  EXPECT_EQ(node.replica().state().keyspace().size(), 2u);
  EXPECT_THAT(early.take(), testing::Not(HasSubstr(told("set", "k"))));
}

TEST_F(Notifications, AreASettingOfTheLeader) {
  EXPECT_THAT(writer.call("CONFIG SET notify-keyspace-events x!"),
              HasSubstr("Invalid event class character. Use 'Ag$lshzxeKEtmdn'."));
  EXPECT_THAT(writer.call("CONFIG SET notify-keyspace-events KEA nonsense 0"),
              HasSubstr("Unknown option"));
  EXPECT_THAT(writer.call("CONFIG SET notify-keyspace-events KEA maxmemory-samples 0"),
              HasSubstr("'maxmemory-samples'"));
  EXPECT_EQ(letters(), "");
  node.depose();
  node.settle();
  EXPECT_THAT(writer.call(kTellAll), testing::StartsWith("-MOVED "));
}

TEST(EventClasses, AreWrittenAsRedisWritesThem) {
  const auto written = [](const char* letters) {
    const auto classes = EventClasses::parse(letters);
    return classes ? classes->letters() : "none";
  };
  EXPECT_EQ(written(""), "");
  EXPECT_EQ(written("KEA"), "AKE");
  EXPECT_EQ(written("mnEKA"), "AKEm");
  EXPECT_EQ(written("Knx$"), "$xnK");
  EXPECT_EQ(written("g$lshzxetd"), "A");
  EXPECT_EQ(written("a"), "none");
}

}  // namespace
}  // namespace raftkv
