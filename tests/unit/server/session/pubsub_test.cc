// A published message reaches the subscribers of other nodes, or its publisher waits, or these
// subscribers are disconnected.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <list>

#include "tests/support/cpu_time.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using server::BusSender;
using server::ChannelKind;
using test::Client;
using test::OneNode;

void subscribe(OneNode& node, Client& client, std::string_view channel = "news") {
  node.replica().pub_sub().subscriptions().add(client.session(), ChannelKind::kChannel, channel);
}

// Each of the two nodes takes the other for its member 2. Only their notes are exchanged.
class MessageBus : public testing::Test {
 protected:
  MessageBus() { subscribe(far, *subscriber); }

  static server::ReplicaOptions options() {
    server::ReplicaOptions options;
    options.command_bytes_max = 16 * kMiB;
    return options;
  }
  static void carry(OneNode& from, OneNode& to) {
    from.settle();
    for (raft::Message& note : std::exchange(from.notes, {})) {
      std::swap(note.from, note.to);
      to.replica().step(std::move(note));
    }
    to.settle();
  }
  void exchange() {
    do {
      carry(near, far);
      heard += subscriber->take();
      carry(far, near);
    } while (!near.notes.empty());
  }
  // In short steps, so that the nodes remain leaders. Notes are lost meanwhile.
  void stay_apart_ms(uint64_t ms) {
    for (OneNode* node : {&near, &far}) {
      for (uint64_t passed = 0; passed < ms; passed += 50) {
        node->pass_ms(50);
        node->settle();
      }
      node->settle();
      node->notes.clear();
    }
  }
  void probe() {
    near.pass_ms(100);
    exchange();
  }
  void subscribe_again() {
    subscriber.emplace(far);
    subscribe(far, *subscriber);
  }
  // Returns how many messages of 1 MiB it took.
  int publish_until_it_waits() {
    int sent = 0;
    for (; sent < 100 && publisher->send("PUBLISH news " + large); ++sent) near.settle();
    return sent;
  }
  bool disconnected() { return subscriber->session().finished(); }
  static std::string message(const std::string& text) {
    return "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$" + std::to_string(text.size()) + "\r\n" + text +
           "\r\n";
  }

  static constexpr size_t kMiB = size_t{1} << 20;
  const std::string large = std::string(kMiB, 'x');
  OneNode near{options(), 2};
  OneNode far{options(), 2};
  std::optional<Client> publisher{std::in_place, near};
  std::optional<Client> subscriber{std::in_place, far};
  std::string heard;
};

TEST_F(MessageBus, ABurstArrivesWholeAndInOrder) {
  std::string expected;
  publisher->call("MULTI");
  for (const size_t bytes :
       {size_t{1}, 5 * kMiB, size_t{2}, kMiB / 4 - 7, kMiB / 4 - 6, 9 * kMiB}) {
    std::string text(bytes, ' ');
    for (size_t i = 0; i < bytes; ++i) text[i] = static_cast<char>('a' + i % 23);
    publisher->call("PUBLISH news " + text);
    expected += message(text);
  }
  publisher->call("EXEC");
  exchange();
  EXPECT_TRUE(heard == expected);
  EXPECT_FALSE(disconnected());
}

// Otherwise votes and heartbeats would wait behind the messages on a slow network.
TEST_F(MessageBus, OnlyAWindowIsInFlight) {
  publish_until_it_waits();
  size_t bytes = 0;
  for (const raft::Message& note : near.notes) {
    bytes += std::get<raft::SideMessage>(note.body).bytes.size();
  }
  EXPECT_NEAR(static_cast<double>(bytes), BusSender::kWindowBytes, kMiB / 2);
}

TEST_F(MessageBus, APublisherWaitsForASlowMemberAndOtherClientsDoNot) {
  const int sent = publish_until_it_waits();
  EXPECT_NEAR(sent, (BusSender::kWindowBytes + BusSender::kBacklogBytes) / kMiB, 1);
  EXPECT_EQ(Client(near).call("SET k v"), "+OK\r\n");
  EXPECT_EQ(Client(near).call("EVAL return(1) 0"), ":1\r\n");
  EXPECT_FALSE(publisher->may_resume_called());
  exchange();
  EXPECT_TRUE(publisher->may_resume_called());
  EXPECT_EQ(heard.size(), sent * message(large).size());
  EXPECT_FALSE(disconnected());
}

TEST_F(MessageBus, AClientWhoseScriptsPublishWaitsToo) {
  const std::string script = "EVAL redis.call('PUBLISH','news',ARGV[1]) 0 " + large;
  int sent = 0;
  for (; sent < 100 && publisher->send(script); ++sent) near.settle();
  EXPECT_LT(sent, 12);
  exchange();
  EXPECT_EQ(heard.size(), sent * message(large).size());
}

TEST_F(MessageBus, ScriptsOfManyClientsCannotFillTheMemory) {
  for (int i = 0; i < 50; ++i) {
    Client(near).call("EVAL redis.call('PUBLISH','news',ARGV[1]) 0 " + large);
  }
  exchange();
  probe();
  EXPECT_TRUE(disconnected());
}

TEST_F(MessageBus, APublisherStopsWaitingForAMemberThatIsDown) {
  publish_until_it_waits();
  stay_apart_ms(server::kBusTimeoutUs / 1000);
  EXPECT_TRUE(publisher->may_resume_called());
  EXPECT_EQ(publish_until_it_waits(), 100);
  probe();
  EXPECT_TRUE(disconnected());

  subscribe_again();
  publisher->call("PUBLISH news again");
  exchange();
  EXPECT_EQ(heard, message("again"));
  EXPECT_FALSE(disconnected());
}

TEST_F(MessageBus, ALostMessageDisconnectsSubscribersEvenIfNoOtherFollows) {
  Client other(far);
  publisher->call("PUBLISH news lost");
  stay_apart_ms(1000);
  EXPECT_LE(near.replica().pub_sub().next_deadline(), near.now_monotonic_us() + 100'000);
  probe();
  EXPECT_TRUE(disconnected());
  EXPECT_TRUE(subscriber->output_ready_called());
  EXPECT_FALSE(other.session().finished());
  EXPECT_EQ(near.replica().pub_sub().next_deadline(), UINT64_MAX);
}

TEST_F(MessageBus, NoMessageComesAfterALostOne) {
  publisher->call("PUBLISH news lost");
  near.notes.clear();
  publisher->call("PUBLISH news next");
  exchange();
  EXPECT_EQ(heard, "");
  EXPECT_TRUE(disconnected());
}

TEST_F(MessageBus, APartitionWithoutMessagesOrALostAckDisconnectsNobody) {
  publisher->call("PUBLISH news first");
  carry(near, far);
  stay_apart_ms(10'000);
  probe();
  publisher->call("PUBLISH news second");
  exchange();
  EXPECT_EQ(heard, message("first") + message("second"));
  EXPECT_FALSE(disconnected());
}

TEST_F(MessageBus, ASenderThatCrashesInABurstDisconnectsSubscribers) {
  publisher->call("PUBLISH news " + large + large + large);
  carry(near, far);
  EXPECT_FALSE(disconnected());
  stay_apart_ms(server::kBusTimeoutUs / 1000);
  EXPECT_TRUE(disconnected());
}

TEST_F(MessageBus, AMemberLearnsAtOnceOfMessagesThatWaitBehindItsWindow) {
  // Fills the window exactly: a fragment of 256 KiB, with the channel's name and its header.
  const std::string fragment = "PUBLISH news " + std::string(kMiB / 4 - 7, 'x');
  for (int i = 0; i < 8; ++i) publisher->call(fragment);
  const size_t window = near.notes.size();
  for (int i = 0; i < 10; ++i) publisher->call("PUBLISH news waits");
  EXPECT_EQ(near.notes.size(), window + 1);
  carry(near, far);
  stay_apart_ms(server::kBusTimeoutUs / 1000);
  EXPECT_TRUE(disconnected());
}

TEST_F(MessageBus, AcksAreAwaitedUnlessTheMemberIsDown) {
  const server::PubSub& pub_sub = near.replica().pub_sub();
  publisher->call("PUBLISH news first");
  EXPECT_TRUE(pub_sub.awaits_acks());
  exchange();
  EXPECT_FALSE(pub_sub.awaits_acks());
  publisher->call("PUBLISH news second");
  stay_apart_ms(server::kBusTimeoutUs / 1000);
  EXPECT_FALSE(pub_sub.awaits_acks());
}

TEST_F(MessageBus, ARestartOfTheSenderDisconnectsOnlyIfItOwedMessages) {
  const auto restart_and_publish = [&] {
    publisher.reset();
    ++near.options().raft.random_seed;
    near.restart();
    near.become_leader();
    publisher.emplace(near).call("PUBLISH news new");
    exchange();
  };
  publisher->call("PUBLISH news old");
  exchange();
  restart_and_publish();
  EXPECT_EQ(heard, message("old") + message("new"));
  EXPECT_FALSE(disconnected());

  publisher->call("PUBLISH news " + large + large + large);
  carry(near, far);
  restart_and_publish();
  EXPECT_TRUE(disconnected());
}

TEST_F(MessageBus, ARestartedReceiverContinuesFromWhatItHadAcknowledged) {
  publisher->call("PUBLISH news old");
  exchange();
  subscriber.reset();
  far.restart();
  subscribe_again();
  publisher->call("PUBLISH news new");
  exchange();
  EXPECT_EQ(heard, message("old") + message("new"));
  EXPECT_FALSE(disconnected());
}

TEST_F(MessageBus, AMessageIsLimitedLikeAnyCommand) {
  for (const std::string command : {"PUBLISH", "SPUBLISH"}) {
    EXPECT_THAT(publisher->call(command + " news " + std::string(16 * kMiB, 'x')),
                testing::HasSubstr("--max_entry_bytes"));
  }
}

TEST(Subscribers, AreDisconnectedIfASnapshotHidesChangesThatAreNotified) {
  for (const bool notified : {false, true}) {
    OneNode leader;
    Client writer(leader);
    if (notified) writer.call("CONFIG SET notify-keyspace-events KEA");
    writer.call("RAFT.SESSION OPEN");  // not a proxy's, so it hides no message
    for (int i = 0; i < 5; ++i) writer.call("INCR n");
    writer.call("SAVE");
    auto snapshot = leader.read_snapshot({.term = leader.replica().consensus().term(),
                                          .index = leader.replica().snapshot_status().index});
    OneNode follower({}, 3);
    follower.depose();
    follower.settle();
    Client subscriber(follower);
    subscribe(follower, subscriber, "__keyspace@0__:n");
    ASSERT_TRUE(follower.install(std::move(snapshot.value())));
    EXPECT_EQ(subscriber.session().finished(), notified);
  }
}

TEST(Subscribers, AreDisconnectedIfASnapshotHidesTheWholeSessionOfAProxy) {
  OneNode leader;
  Client writer(leader);
  const std::string id = std::to_string(std::stoull(writer.call("RAFT.SESSION OPEN").substr(1)));
  ASSERT_EQ(writer.call("RAFT.PROXY RENEW " + std::string(32, 's') + " " + id), ":1\r\n");
  ASSERT_EQ(writer.call("RAFT.SESSION CLOSE " + id), ":1\r\n");
  for (int i = 0; i < 5; ++i) writer.call("INCR n");
  writer.call("SAVE");
  auto snapshot = leader.read_snapshot({.term = leader.replica().consensus().term(),
                                        .index = leader.replica().snapshot_status().index});
  OneNode follower({}, 3);
  follower.depose();
  follower.settle();
  Client subscriber(follower);
  subscribe(follower, subscriber, "news");
  ASSERT_TRUE(follower.install(std::move(snapshot.value())));
  EXPECT_TRUE(subscriber.session().finished());
}

TEST(Subscribers, AndPublishersAreRefusedByANodeThatIsNotAMember) {
  OneNode node(OneNode::Waiting{});
  Client client(node);
  for (const char* command :
       {"SUBSCRIBE c", "PSUBSCRIBE c", "SSUBSCRIBE c", "PUBLISH c m", "SPUBLISH c m"}) {
    EXPECT_THAT(client.call(command), testing::StartsWith("-CLUSTERDOWN node 1 is waiting"))
        << command;
  }
}

TEST(Subscribers, CostNoCopyOfAMessageThatTheyCannotTake) {
  OneNode node;
  const server::Publication large{.channel = "news", .message = std::string(33 << 20, 'x')};
  const auto time_of = [&](size_t patterns) {
    Client client(node);
    server::Subscriptions& subscriptions = node.replica().pub_sub().subscriptions();
    for (size_t stars = 1; stars <= patterns; ++stars) {
      subscriptions.add(client.session(), ChannelKind::kPattern, std::string(stars, '*'));
    }
    const double ms = test::cpu_ms([&] { subscriptions.deliver(large); });
    EXPECT_TRUE(client.session().overrun());
    EXPECT_LT(client.take().size(), 100u);
    return ms;
  };
  EXPECT_LT(time_of(200), 20 * time_of(1));
}

TEST(Subscribers, LeaveInATimeThatDoesNotDependOnHowManyOthersListen) {
  OneNode node;
  const auto time_to_leave = [&](bool same_channel) {
    std::list<Client> clients;
    for (int i = 0; i < 30'000; ++i) {
      subscribe(node, clients.emplace_back(node), same_channel ? "news" : std::to_string(i));
    }
    return test::cpu_ms([&] { clients.clear(); });
  };
  EXPECT_LT(time_to_leave(true), 3 * time_to_leave(false));
}

TEST(Publish, RepliesBeforeItsOwnClientGetsTheMessage) {
  OneNode node;
  Client client(node);
  client.session().state().protocol = resp::Protocol::kResp3;
  subscribe(node, client);
  EXPECT_THAT(client.call("PUBLISH news m"), testing::StartsWith(":1\r\n>3\r\n"));
}

}  // namespace
}  // namespace raftkv
