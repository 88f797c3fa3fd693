// The single port. Each node has scripted sessions, and the tests say which node leads.
#include "server/standalone/standalone_port.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>
#include <map>
#include <memory>
#include <optional>

#include "tests/support/net_listener_kit.h"
#include "tests/support/peer_kit.h"

namespace raftkv::server::test {
namespace {

// The parts of a server that matter here: its client port, its peers, and the single port.
struct Place {
  ScriptedSink::World world;
  Stats stats;
  ::raftkv::test::FakeHost host;
  std::vector<std::string> secrets = kSecrets;
  std::optional<PeerProcess> impostor;  // from whom its links seem to come
  uint64_t deaf_to = 0;                 // the node whose next link is never read
  OpenSocket unread_link;
  std::unique_ptr<ClientListener> clients;
  std::unique_ptr<Node> node;
  std::unique_ptr<StandalonePort> single;
};

class ProxyTest : public PeerTransportTest {
 protected:
  ProxyTest() {
    loop_.end_of_turn = [this] {
      for (Node* node : nodes_) node->transport.flush();
      for (auto& [id, place] : places_) place.clients->flush();
    };
    for (const uint64_t id : {1, 2, 3}) open(id);
    EXPECT_TRUE(until([&] {
      return places_[2].node->status(1).connected && places_[2].node->status(3).connected;
    }));
  }
  ~ProxyTest() override {
    sockets_.clear();
    for (auto& [id, place] : places_) {
      int open = 2;
      place.single->stop(0, [&] { --open; });
      place.clients->stop(0, [&] { --open; });
      EXPECT_TRUE(until([&] { return open == 0; }));
      place.node->stop();
    }
  }

  void open(uint64_t id) {
    Place& place = places_[id];
    ClientOptions clients;
    clients.listen_host = "127.0.0.1";
    place.clients = std::make_unique<ClientListener>(
        loop_.get(), clients, place.stats,
        ClientListener::Views{place.host, place.host, place.host},
        [&place](SessionOwner& owner, ClientState state) {
          return new ScriptedSink(place.world, owner, std::move(state));
        });
    EXPECT_TRUE(place.clients->start());
    PeerOptions peers = options(id);
    peers.tls = PeerTls::kRequire;
    peers.secrets = [&place] { return place.secrets; };
    peers.serves_clients = [&place]() -> Result<> {
      if (place.single->serves_clients()) return {};
      return std::unexpected("this node does not lead");
    };
    peers.on_proxy = [&place](OpenSocket socket, PeerProcess from) {
      if (from.node_id == place.deaf_to) {
        place.deaf_to = 0;
        place.unread_link = std::move(socket);
        return;
      }
      place.single->serve(std::move(socket), place.impostor.value_or(from));
    };
    place.node = start(std::move(peers));
    place.single =
        std::make_unique<StandalonePort>(loop_.get(), *place.clients, place.node->transport,
                                         /*election_timeout_ms=*/400);
    EXPECT_TRUE(place.single->start("127.0.0.1", 0));
  }
  // Tells all nodes that `leader` leads. 0: no node leads.
  void lead(uint64_t leader, uint64_t term) {
    for (auto& [id, place] : places_) learns(id, leader, term);
  }
  void learns(uint64_t id, uint64_t leader, uint64_t term) {
    places_[id].single->follow({.id = leader, .term = term, .here = leader == id});
  }
  Socket& connect(uint64_t id) {
    sockets_.push_back(std::make_unique<Socket>(Socket::connect(places_[id].single->port())));
    return *sockets_.back();
  }
  bool until(const std::function<bool()>& condition) {
    return loop_.until([&] {
      for (const auto& socket : sockets_) socket->step();
      return condition();
    });
  }
  bool answers(Socket& socket, const std::string& bytes) {
    return until([&] { return socket.incoming.size() >= bytes.size(); }) &&
           std::exchange(socket.incoming, {}) == bytes;
  }

  std::map<uint64_t, Place> places_;
  std::vector<std::unique_ptr<Socket>> sockets_;
};

TEST_F(ProxyTest, AClientOfAnyNodeIsOneOfTheLeader) {
  lead(1, 5);
  for (const uint64_t id : {1, 2, 3}) {
    Socket& client = connect(id);
    client.send(request({"ECHO", "hello"}));
    EXPECT_TRUE(answers(client, bulk("hello")));
    const ClientState& state = places_[1].world.sinks.back()->state();
    EXPECT_TRUE(state.standalone);
    EXPECT_EQ(state.local_address, "127.0.0.1:" + std::to_string(places_[id].single->port()));
  }
  EXPECT_EQ(places_[1].world.sinks.size(), 3u);
}

TEST_F(ProxyTest, ANodeFindsOutWithoutClientsWhetherTheLeaderWouldTakeThem) {
  lead(1, 5);
  const auto error = [this] { return places_[2].single->proxy_error().message(); };
  places_[1].secrets = {std::string(32, 'x')};
  ASSERT_TRUE(until([&] { return error().contains("the cluster secrets differ"); }));
  EXPECT_TRUE(places_[2].node->status(1).connected) << "the existing link shows nothing";
  places_[1].secrets = kSecrets;
  EXPECT_TRUE(until([&] { return error().empty(); }));
  EXPECT_EQ(places_[1].stats.connections_received, 0u) << "a probe is not a client";
}

TEST_F(ProxyTest, ALeaderWithoutALinkIsReportedUntilAnotherLeads) {
  lead(1, 5);
  places_[1].node->stop();
  ASSERT_TRUE(until([&] { return !places_[2].single->proxy_error().message().empty(); }));
  lead(3, 6);
  EXPECT_EQ(places_[2].single->proxy_error().message(), "");
}

TEST_F(ProxyTest, RepliesThatNobodyTakesStayWithTheLeader) {
  constexpr size_t kBytes = size_t{64} << 20;
  lead(1, 5);
  Socket& client = connect(2);
  client.reading = false;
  client.send(request({"BIG", std::to_string(kBytes)}));
  ASSERT_TRUE(until([&] { return places_[1].world.executed.size() == 1; }));
  loop_.turns(200);
  EXPECT_GT(places_[1].world.sinks.at(0)->state().output_bytes, kBytes / 2);
  client.reading = true;
  EXPECT_TRUE(until([&] { return client.incoming.size() > kBytes; }));
}

TEST_F(ProxyTest, RepliesThatWaitAtTheNodeCountForTheLeadersLimit) {
  lead(1, 5);
  Socket& client = connect(2);
  client.reading = false;
  client.send(request({"ECHO", "hello"}));
  ASSERT_TRUE(until([&] { return places_[1].world.executed.size() == 1; }));
  places_[1].clients->options().buffer_bytes_max = 48'000;
  // Each reply is below the limit, and follows only when the leader has none left.
  EXPECT_TRUE(until([&] {
    if (places_[1].world.sinks.empty()) return true;
    ScriptedSink& sink = *places_[1].world.sinks.front();
    if (sink.output().empty() && sink.state().output_bytes < 32'000) sink.produce(32'000);
    return false;
  }));
  EXPECT_EQ(places_[1].stats.evicted_clients, 1u);
  EXPECT_TRUE(until([&] { return places_[2].single->proxied() == 0; }));
}

TEST_F(ProxyTest, AFullNodeShedsStrangersAndKeepsUsers) {
  for (auto& [id, place] : places_) place.host.require_password("secret");
  places_[2].clients->options().clients_max = 3;
  lead(1, 5);
  Socket& user = connect(2);
  user.send(request({"AUTH"}));
  ASSERT_TRUE(until([&] { return !std::exchange(user.incoming, {}).empty(); }));
  Socket& talker = connect(2);
  talker.send(request({"ECHO", "hello"}));
  ASSERT_TRUE(answers(talker, bulk("hello")));
  Socket& silent = connect(2);
  for (Socket* client : {&connect(2), &connect(2), &user}) {
    client->send(request({"ECHO", "hello"}));
    EXPECT_TRUE(answers(*client, bulk("hello")));
  }
  ASSERT_TRUE(until([&] { return talker.ended && silent.ended; }));
  EXPECT_EQ(silent.incoming, "-ERR max number of clients reached\r\n");
  EXPECT_EQ(talker.incoming, "") << "the leader may have executed a request of this client";
}

TEST_F(ProxyTest, AFullNodeShedsStrangersThatWaitForALeader) {
  places_[2].host.require_password("secret");
  places_[2].clients->options().clients_max = 1;
  Socket& first = connect(2);
  Socket& second = connect(2);
  ASSERT_TRUE(until([&] { return first.ended; }));
  lead(2, 5);
  second.send(request({"ECHO", "hello"}));
  EXPECT_TRUE(answers(second, bulk("hello")));
}

TEST_F(ProxyTest, RepliesThatStrangersLeaveInTheKernelCountForTheNodesLimit) {
  for (auto& [id, place] : places_) place.host.require_password("secret");
  places_[2].clients->options().buffer_bytes_max = 4 << 20;  // a quarter is for strangers
  lead(1, 5);
  for (int i = 0; i < 20; ++i) connect(2).reading = false;
  ASSERT_TRUE(until([&] { return places_[1].world.sinks.size() == 20; }));
  for (ScriptedSink* sink : places_[1].world.sinks) sink->produce(500'000);
  EXPECT_TRUE(until([&] { return places_[2].single->proxied() < 10; }));
  EXPECT_EQ(places_[1].stats.connections_rejected, 0u);
}

TEST_F(ProxyTest, TheNodeKeepsNoRepliesForAStrangerWhoHasLeft) {
  lead(1, 5);
  places_[1].host.require_password("secret");
  Socket& client = connect(2);
  client.reading = false;
  ASSERT_TRUE(until([&] { return places_[1].world.sinks.size() == 1; }));
  ScriptedSink& sink = *places_[1].world.sinks.front();
  ASSERT_TRUE(until([&] {
    if (sink.state().output_bytes != 0) return true;
    sink.produce(16'000);
    return false;
  }));
  client.shutdown_sending();
  ASSERT_TRUE(until([&] { return places_[1].world.sinks.empty(); }));
  client.reading = true;
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_TRUE(client.was_reset);
}

TEST_F(ProxyTest, RequestsThatWaitInAStreamCountForMaxmemoryClients) {
  lead(1, 5);
  places_[1].clients->options().buffer_bytes_max = 20 * Multiplexer::kRequestWindowBytes;
  for (int i = 0; i < 30; ++i) connect(2).send(request({"WAIT"}));
  ASSERT_TRUE(until([&] { return places_[1].world.sinks.size() == 30; }));
  loop_.turns(20);
  for (const auto& socket : sockets_) {
    socket->send(request({"ECHO", std::string(Multiplexer::kRequestWindowBytes, 'x')}));
  }
  EXPECT_TRUE(until([&] { return places_[1].stats.evicted_clients != 0; }));
}

TEST_F(ProxyTest, BytesThatARelayHasSentAheadAreClientMemory) {
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"STUCK"}));
  ASSERT_TRUE(until([&] { return places_[1].world.sinks.size() == 1; }));
  loop_.turns(20);
  client.send(std::string(2 * Multiplexer::kRequestWindowBytes, 'x'));
  EXPECT_TRUE(until(
      [&] { return places_[1].clients->buffers().total >= Multiplexer::kRequestWindowBytes; }));
}

TEST_F(ProxyTest, ALeaderThatIsReplacedAnswersBeforeItClosesTheConnection) {
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"HOLD", "late"}));
  ASSERT_TRUE(until([&] { return places_[1].world.executed.size() == 1; }));
  learns(1, 3, 6);
  loop_.turns(20);
  client.step();
  EXPECT_FALSE(client.ended);
  places_[1].world.sinks.at(0)->release();
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(client.incoming, bulk("late"));
  EXPECT_FALSE(client.was_reset);
}

TEST_F(ProxyTest, ASilentLeaderIsNotWaitedForWhenThereIsAnother) {
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"HOLD", "never"}));
  ASSERT_TRUE(until([&] { return places_[1].world.executed.size() == 1; }));
  learns(2, 3, 6);
  learns(3, 3, 6);
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(client.incoming, "");
  Socket& again = connect(2);
  again.send(request({"ECHO", "hello"}));
  EXPECT_TRUE(answers(again, bulk("hello")));
  EXPECT_EQ(places_[3].world.executed.size(), 1u);
}

TEST_F(ProxyTest, TheLeaderEndsTheSessionsOfASilentNodeBeforeThatNodeWould) {
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"WAIT"}) + request({"ECHO", "too late"}));
  connect(3).send(request({"ECHO", "hello"}));
  ASSERT_TRUE(until([&] { return places_[1].world.sinks.size() == 2; }));
  const auto sessions_after_silence = [this](uint64_t ms) {
    places_[1].single->reset_silent_links([ms](uint64_t node) { return node == 2 ? ms : 0; });
    loop_.turns(20);
    return places_[1].world.sinks.size();
  };
  EXPECT_EQ(sessions_after_silence(1000), 2U);
  EXPECT_EQ(sessions_after_silence(1200), 1U);
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(client.incoming, "");
}

TEST_F(ProxyTest, AClientThatConnectsWithoutALeaderWaitsForTheNext) {
  Socket& elsewhere = connect(2);
  Socket& here = connect(3);
  for (Socket* client : {&elsewhere, &here}) client->send(request({"ECHO", "hello"}));
  loop_.turns(50);
  lead(3, 6);
  EXPECT_TRUE(answers(elsewhere, bulk("hello")));
  EXPECT_TRUE(answers(here, bulk("hello")));
  EXPECT_EQ(places_[2].single->proxied(), 1u);
}

TEST_F(ProxyTest, WithoutAnyLeaderTheConnectionClosesWithoutAReply) {
  Socket& client = connect(2);
  client.send(request({"ECHO", "hello"}));
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(client.incoming, "");
  EXPECT_FALSE(client.was_reset);
}

TEST_F(ProxyTest, AClientThatLingersAfterTheLeaderClosedTimesOut) {
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"ECHO", "hello"}));
  ASSERT_TRUE(answers(client, bulk("hello")));
  loop_.turns(50);  // gives the connection time to do all that it wants to do
  places_[1].clients->kill(places_[1].world.sinks.back()->state().id);
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_TRUE(until([&] { return places_[2].single->proxied() == 0; }));
}

TEST_F(ProxyTest, AClientThatDoesNotReadHoldsNoSlotOnceTheLeaderHasClosed) {
  lead(1, 5);
  Socket& client = connect(2);
  client.reading = false;
  client.send(request({"BIG", "64000000"}));
  ASSERT_TRUE(until([&] { return places_[1].world.executed.size() == 1; }));
  loop_.turns(200);  // fills the sockets
  places_[1].clients->kill(places_[1].world.sinks.back()->state().id);
  EXPECT_TRUE(until([&] { return places_[2].single->proxied() == 0; }));
}

// A leader gives a client that sends no more one second. This reply takes longer.
TEST_F(ProxyTest, ANodeThatStopsPassesOnTheReplyThatAClientWaitsFor) {
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"HOLD", "late"}));
  ASSERT_TRUE(until([&] { return places_[1].world.executed.size() == 1; }));
  Place& place = places_[2];
  bool stopped = false;
  place.single->stop(kPatienceMs, [&stopped] { stopped = true; });
  const uint64_t later = uv_now(loop_.get()) + 2500;
  ASSERT_TRUE(until([&] { return uv_now(loop_.get()) >= later; }));
  ASSERT_FALSE(places_[1].world.sinks.empty());
  places_[1].world.sinks.at(0)->release();
  EXPECT_TRUE(until([&] { return client.ended && stopped; }));
  EXPECT_EQ(client.incoming, bulk("late"));
  place.single =
      std::make_unique<StandalonePort>(loop_.get(), *place.clients, place.node->transport,
                                       /*election_timeout_ms=*/400);
  EXPECT_TRUE(place.single->start("127.0.0.1", 0));
}

TEST_F(ProxyTest, AClientThatIsProxiedCountsOnceForMaxclients) {
  lead(1, 5);
  places_[2].clients->options().clients_max = 3;
  for (int i = 0; i < 3; ++i) {
    Socket& client = connect(2);
    client.send(request({"ECHO", "hello"}));
    EXPECT_TRUE(answers(client, bulk("hello")));
  }
  Socket& fourth = connect(2);
  EXPECT_TRUE(until([&] { return fourth.ended; }));
  EXPECT_EQ(fourth.incoming, "-ERR max number of clients reached\r\n");
  EXPECT_EQ(places_[2].stats.connections_rejected, 1u);
}

// The connections of this machine to that port, in any state.
size_t connections_to(uint16_t port) {
  std::ifstream table("/proc/net/tcp");
  const std::string end = fmt::format(":{:04X}", port);
  size_t count = 0;
  for (std::string slot, local, remote, rest; table >> slot >> local >> remote;) {
    if (remote.ends_with(end)) ++count;
    std::getline(table, rest);
  }
  return count;
}

TEST_F(ProxyTest, AllClientsOfANodeShareOneConnection) {
  constexpr size_t kClients = 300;  // more than the leader is asked to take at a time
  lead(1, 5);
  const size_t before = connections_to(port(1));
  for (size_t i = 0; i < kClients; ++i) connect(2).send(request({"ECHO", std::to_string(i)}));
  for (size_t i = 0; i < kClients; ++i) ASSERT_TRUE(answers(*sockets_[i], bulk(std::to_string(i))));
  // Each node also dials the leader once a second.
  EXPECT_LT(connections_to(port(1)), before + kClients / 4);
  sockets_.clear();
  EXPECT_TRUE(
      until([&] { return places_[2].single->proxied() + places_[1].clients->size() == 0; }));
}

TEST_F(ProxyTest, ClientsThatDoNotReadOrAreNotReadDelayNoOther) {
  lead(1, 5);
  Socket& deaf = connect(2);
  deaf.reading = false;
  deaf.send(request({"BIG", "32000000"}));
  Socket& held = connect(2);
  places_[1].clients->options().outstanding_commands_max = 1;
  const std::string value(8'000'000, 'v');
  held.send(request({"HOLD", "first"}) + request({"ECHO", value}));
  ASSERT_TRUE(until([&] { return places_[1].world.executed.size() == 2; }));
  Socket& other = connect(2);
  for (int i = 0; i < 100; ++i) {
    other.send(request({"ECHO", "hello"}));
    ASSERT_TRUE(answers(other, bulk("hello")));
  }
  for (ScriptedSink* sink : places_[1].world.sinks) {
    EXPECT_LT(sink->state().input_bytes, value.size() / 8);
    sink->release();
  }
  EXPECT_TRUE(answers(held, bulk("first") + bulk(value)));
}

TEST_F(ProxyTest, AClientThatTheOldLeaderRefusesWaitsForTheNext) {
  lead(1, 5);
  Socket& first = connect(2);
  first.send(request({"ECHO", "first"}));
  ASSERT_TRUE(answers(first, bulk("first")));
  learns(1, 3, 6);
  learns(3, 3, 6);
  Socket& second = connect(2);
  second.send(request({"ECHO", "second"}));
  loop_.turns(50);
  learns(2, 3, 6);
  EXPECT_TRUE(answers(second, bulk("second")));
  EXPECT_EQ(places_[1].world.executed.size(), 1u);
}

TEST_F(ProxyTest, ALinkOnWhichTheLeaderDoesNotAnswerIsReplacedWhileItsClientWaits) {
  places_[1].deaf_to = 2;
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"ECHO", "hello"}));
  EXPECT_TRUE(answers(client, bulk("hello")));
  EXPECT_GE(places_[1].unread_link.descriptor(), 0);
}

TEST_F(ProxyTest, ALinkBringsNoClientsUnlessTheMessagesOfItsProcessAreAccepted) {
  places_[1].impostor = PeerProcess{.node_id = 2, .run = 2};
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"ECHO", "hello"}));
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(places_[1].stats.connections_received, 0u);
}

// On a slow network, a request is often unanswered when a dial completes. That must not be mistaken
// for a long command, for which clients would go on waiting.
TEST_F(ProxyTest, AClientThatADistantLeaderKeepsRefusingIsDisconnected) {
  loop_.end_of_turn = [flush = loop_.end_of_turn] {
    flush();
    uv_sleep(25);
  };
  places_[1].impostor = PeerProcess{.node_id = 2, .run = 2};
  lead(1, 5);
  Socket& client = connect(2);
  EXPECT_TRUE(until([&] { return client.ended; }));
}

TEST(ProxiedClient, KeepsItsIdentityOnTheWayToTheLeader) {
  const std::string bytes = encode_client_source({.address = "10.0.0.7:51234",
                                                  .local_address = "10.0.0.1:6379",
                                                  .from_loopback = true,
                                                  .password_required = true,
                                                  .certificate_name = "billing",
                                                  .channel = ClientChannel::kAnonymousTls});
  const std::optional<ClientSource> read = decode_client_source(bytes);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->address, "10.0.0.7:51234");
  EXPECT_EQ(read->local_address, "10.0.0.1:6379");
  EXPECT_TRUE(read->from_loopback && read->password_required);
  EXPECT_EQ(read->certificate_name, "billing");
  EXPECT_EQ(read->channel, ClientChannel::kAnonymousTls);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(decode_client_source(bytes.substr(0, size))) << size;
  }
}

// The leader closes its connection while the end of the reply waits in the socket of the node, or
// in its own. Which one depends on the size.
TEST_F(ProxyTest, AHalfClosedClientThatReadsLateGetsAllReplies) {
  lead(1, 5);
  for (size_t bytes = 1'000'000; bytes < 16'000'000; bytes += bytes / 5) {
    sockets_.clear();
    Socket& client = connect(2);
    client.reading = false;
    client.send(request({"BIG", std::to_string(bytes)}));
    const size_t executed = places_[1].world.executed.size();
    ASSERT_TRUE(until([&] { return places_[1].world.executed.size() > executed; }));
    loop_.turns(30);  // fills the sockets
    client.shutdown_sending();
    loop_.turns(10);
    client.reading = true;
    ASSERT_TRUE(until([&] { return client.ended; }));
    EXPECT_EQ(client.incoming.size(), bulk(std::string(bytes, 'b')).size());
    EXPECT_FALSE(client.was_reset);
  }
}

TEST_F(ProxyTest, AHalfClosedClientGetsAllReplies) {
  lead(1, 5);
  Socket& client = connect(2);
  client.send(request({"BIG", "3000000"}) + request({"ECHO", "last"}));
  ASSERT_TRUE(until([&] { return client.all_sent(); }));
  client.shutdown_sending();
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_TRUE(client.incoming.ends_with(bulk("last")));
  EXPECT_GT(client.incoming.size(), 3'000'000u);
}

}  // namespace
}  // namespace raftkv::server::test
