#include "server/peer/transport/transport.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/peer_kit.h"

namespace raftkv::server {
namespace {

using namespace test;  // NOLINT: the kit of these tests
using testing::AllOf;
using testing::HasSubstr;

// --- delivery ---------------------------------------------------------------------------------

TEST_F(PeerTransportTest, MessagesArriveInTheOrderInWhichTheyWereSent) {
  const auto one = start(1);
  const auto two = start(2);
  ASSERT_TRUE(until([&] { return one->status(2).connected && two->status(1).connected; }));
  for (uint64_t round = 1; round <= 1000; ++round) {
    one->transport.send(heartbeat(1, 2, round));
    two->transport.send(heartbeat(2, 1, round));
    if (round % 100 == 0) loop_.turns(1);
  }
  ASSERT_TRUE(until([&] { return one->received.size() == 1000 && two->received.size() == 1000; }));
  for (uint64_t round = 1; round <= 1000; ++round) {
    ASSERT_EQ(round_of(two->received[round - 1]), round);
    ASSERT_EQ(round_of(one->received[round - 1]), round);
  }
  EXPECT_EQ(two->received[0].from, 1u);
  EXPECT_EQ(one->status(2).dropped_messages, 0u);
}

TEST_F(PeerTransportTest, ThreeNodesReachEachOther) {
  std::vector<std::unique_ptr<Node>> all;
  for (uint64_t id = 1; id <= 3; ++id) all.push_back(start(id));
  ASSERT_TRUE(until([&] {
    return std::ranges::all_of(all, [](const auto& node) {
      return std::ranges::all_of(node->transport.status(), &PeerLinkStatus::connected);
    });
  }));
  for (uint64_t from = 1; from <= 3; ++from) {
    for (uint64_t to = 1; to <= 3; ++to) {
      if (from != to) all[from - 1]->transport.send(heartbeat(from, to, 10 * from + to));
    }
  }
  ASSERT_TRUE(until([&] {
    return std::ranges::all_of(all, [](const auto& node) { return node->received.size() == 2; });
  }));
  for (uint64_t id = 1; id <= 3; ++id) {
    for (const raft::Message& message : all[id - 1]->received) {
      EXPECT_EQ(round_of(message), 10 * message.from + id);
    }
  }
}

TEST_F(PeerTransportTest, BigMessagesArriveWholeBetweenSmallOnes) {
  // Both nodes run in one thread, which a busy machine may stop for longer than the usual limit.
  PeerOptions patient[] = {options(1), options(2)};
  for (PeerOptions& each : patient) each.silence_max_ms = 20'000;
  const auto one = start(patient[0]);
  const auto two = start(patient[1]);
  ASSERT_TRUE(until([&] { return one->status(2).connected; }));
  one->transport.send(heartbeat(1, 2, 1));
  one->transport.send(append(1, 2, 20 << 20));
  one->transport.send(heartbeat(1, 2, 2));
  ASSERT_TRUE(until([&] { return two->received.size() == 3; }));
  const auto& body = std::get<raft::Append>(two->received[1].body);
  EXPECT_EQ(*body.entries.at(0).payload, std::string(20 << 20, 'p'));
  EXPECT_EQ(round_of(two->received[2]), 2u);
}

// A leader with a larger --max_entry_bytes than the other nodes may have put such a command into
// the log.
TEST_F(PeerTransportTest, ACommandBeyondWhatTheDefaultsAllowStillArrives) {
  PeerOptions patient[] = {options(1), options(2)};
  for (PeerOptions& each : patient) each.silence_max_ms = 60'000;
  const auto one = start(patient[0]);
  const auto two = start(patient[1]);
  ASSERT_TRUE(until([&] { return one->status(2).connected; }));
  one->transport.send(append(1, 2, size_t{130} << 20));
  ASSERT_TRUE(until([&] { return two->received.size() == 1; }));
  EXPECT_EQ(std::get<raft::Append>(two->received[0].body).entries.at(0).payload_size(),
            size_t{130} << 20);
}

TEST_F(PeerTransportTest, NothingIsWrittenBeforeTheFlush) {
  const auto one = start(1);
  const auto two = start(2);
  ASSERT_TRUE(until([&] { return one->status(2).connected; }));
  loop_.end_of_turn = nullptr;
  one->transport.send(heartbeat(1, 2, 1));
  loop_.turns(20);
  EXPECT_TRUE(two->received.empty());
  one->transport.flush();
  EXPECT_TRUE(until([&] { return two->received.size() == 1; }));
}

TEST_F(PeerTransportTest, TheRoundTripIsMeasured) {
  const auto one = start(1);
  const auto two = start(2);
  ASSERT_TRUE(until([&] { return one->status(2).round_trip_us != 0; }));
  EXPECT_LT(one->status(2).round_trip_us, 5'000'000u);
}

TEST_F(PeerTransportTest, AMemberIsReachedByName) {
  PeerOptions named = options(1);
  named.members[1].peer_host = "localhost";
  const auto one = start(std::move(named));
  const auto two = start(2);
  ASSERT_TRUE(until([&] { return one->status(2).connected; }));
}

TEST_F(PeerTransportTest, AnUnknownNameIsRetriedAndNamedInTheStatus) {
  PeerOptions named = options(1);
  named.members[1].peer_host = "no-such-host.invalid";
  const auto one = start(std::move(named));
  ASSERT_TRUE(until([&] { return one->status(2).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(one->status(2).last_error.message(), HasSubstr("no-such-host.invalid"));
}

// --- start and stop ---------------------------------------------------------------------------

TEST_F(PeerTransportTest, AnOccupiedPortIsOneClearLine) {
  const Acceptor squatter(port(1));
  Node one(loop_, nodes_, options(1));
  const auto started = one.transport.start();
  ASSERT_FALSE(started);
  EXPECT_THAT(started.error().text,
              AllOf(HasSubstr("could not listen for peers on 127.0.0.1:"),
                    HasSubstr("address already in use"), HasSubstr("--peer_listen")));
}

TEST_F(PeerTransportTest, WhatIsSentWithoutAConnectionIsDroppedAndCounted) {
  const auto one = start(1);
  one->transport.send(heartbeat(1, 2, 1));
  EXPECT_EQ(one->status(2).dropped_messages, 1u);
  EXPECT_FALSE(one->status(2).connected);
}

TEST_F(PeerTransportTest, ConnectsAgainAfterTheOtherSideRestarts) {
  const auto one = start(1);
  auto two = start(2);
  for (int life = 0; life < 3; ++life) {
    ASSERT_TRUE(until([&] { return one->status(2).connected && two->status(1).connected; }));
    one->transport.send(heartbeat(1, 2, 5));
    ASSERT_TRUE(until([&] { return two->received.size() == 1; }));
    two.reset();
    ASSERT_TRUE(until([&] { return !one->status(2).connected; }));
    EXPECT_FALSE(one->status(2).last_error.message().empty());
    two = start(2);
  }
}

// --- refusals ---------------------------------------------------------------------------------

TEST_F(PeerTransportTest, ANodeOfAnotherClusterIsRefusedAndToldSo) {
  const auto one = start(1);
  PeerOptions other = options(2);
  other.shard_id = "another";
  const auto two = start(std::move(other));
  ASSERT_TRUE(until([&] { return two->status(1).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(two->status(1).last_error.message(),
              AllOf(HasSubstr("rejected by the peer"),
                    HasSubstr("(shard ID another) belongs to a different cluster")));
  ASSERT_TRUE(until([&] { return one->status(2).last_error.code != PeerError::Code::kNone; }));
  EXPECT_FALSE(one->status(2).connected);
}

TEST_F(PeerTransportTest, AnAddressThatLeadsToAnotherMemberIsRefused) {
  PeerOptions mixed = options(1);
  std::swap(mixed.members[1].peer_port, mixed.members[2].peer_port);
  const auto two = start(2);
  const auto three = start(3);
  const auto one = start(std::move(mixed));
  ASSERT_TRUE(until([&] { return one->status(3).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(one->status(3).last_error.message(), HasSubstr("this is node 2, not node 3"));
}

TEST_F(PeerTransportTest, AnAddressThatLeadsToOurselvesIsRefused) {
  PeerOptions loop = options(1);
  loop.members[1].peer_port = port(1);
  const auto one = start(std::move(loop));
  ASSERT_TRUE(until([&] { return one->status(2).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(one->status(2).last_error.message(), HasSubstr("two nodes are using node ID 1"));
}

TEST_F(PeerTransportTest, AWipedNodeIsRefusedByItsPeersAndStaysRefused) {
  const auto one = start(1);
  auto two = start(2);
  ASSERT_TRUE(until([&] { return one->status(2).connected && two->status(1).connected; }));
  two.reset();
  PeerOptions wiped = options(2);
  wiped.incarnation = 4711;
  const auto again = start(std::move(wiped));
  ASSERT_TRUE(until([&] { return again->status(1).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(again->status(1).last_error.message(), HasSubstr("its data directory was replaced"));
  ASSERT_TRUE(until(
      [&] { return one->status(2).last_error.message().starts_with("rejected by this node"); }));
  EXPECT_FALSE(one->status(2).connected);
}

TEST_F(PeerTransportTest, IncarnationsAreReportedOnceForStoring) {
  std::vector<std::pair<uint64_t, uint64_t>> learnt;
  PeerOptions keeping = options(1);
  keeping.on_known_peer_changed = [&](uint64_t id, const std::optional<KnownPeer>& peer) {
    learnt.emplace_back(id, peer->incarnation);
  };
  const auto one = start(std::move(keeping));
  const auto two = start(2);
  ASSERT_TRUE(until([&] { return one->status(2).connected && two->status(1).connected; }));
  EXPECT_EQ(learnt, (std::vector<std::pair<uint64_t, uint64_t>>{{2, 1002}}));
}

TEST_F(PeerTransportTest, AnUnknownVersionIsRefusedWithAReason) {
  const auto one = start(1);
  Hello future = hello_from(2, 1);
  future.lowest_version = future.highest_version = 99;
  Socket socket = dial(1, future);
  ASSERT_TRUE(until(socket, [&] { return socket.ended; }));
  const auto frames = frames_in(socket.incoming);
  ASSERT_EQ(frames.size(), 1u);
  EXPECT_EQ(frames[0].first, FrameType::kRefusal);
  EXPECT_THAT(frames[0].second,
              HasSubstr("node 2 supports versions 99 to 99, but node 1 supports 10 to 10"));
}

TEST_F(PeerTransportTest, StrangersAndGarbageCostOnlyTheirConnection) {
  const auto one = start(1);
  const auto two = start(2);
  ASSERT_TRUE(until([&] { return one->status(2).connected && two->status(1).connected; }));
  Hello unknown = hello_from(2, 1);
  unknown.node_id = 9;
  const std::string hello =
      frame_bytes(FrameType::kHello, OutgoingHandshake(hello_from(3, 1), {}).hello());
  std::string flipped = hello;
  flipped.back() = static_cast<char>(flipped.back() ^ 1);
  std::string oversize = hello;
  oversize[3] = 0x7f;
  const std::string proof = frame_bytes(FrameType::kProof, std::string(32, 'p'));
  const std::vector<std::string> before = {"GET / HTTP/1.1\r\n\r\n",
                                           std::string(100'000, '\xff'),
                                           flipped,
                                           oversize,
                                           message_bytes(heartbeat(3, 1, 1)),
                                           hello + "garbage behind the hello!",
                                           hello + hello,
                                           hello + message_bytes(heartbeat(3, 1, 1)),
                                           hello + proof,
                                           proof};
  for (const std::string& bytes : before) {
    Socket socket = Socket::connect(port(1));
    socket.send(bytes);
    ASSERT_TRUE(until(socket, [&] { return socket.ended; })) << bytes.substr(0, 20);
  }
  const std::vector<std::string> after = {"garbage behind the hello!", hello,
                                          message_bytes(heartbeat(2, 1, 1)),
                                          message_bytes(heartbeat(3, 2, 1))};
  for (const std::string& bytes : after) {
    Socket socket = dial(1, hello_from(3, 1));
    socket.send(bytes);
    ASSERT_TRUE(until(socket, [&] { return socket.ended; })) << bytes.substr(0, 20);
  }
  Socket nobody = dial(1, unknown);
  ASSERT_TRUE(until(nobody, [&] { return nobody.ended; }));
  two->transport.send(heartbeat(2, 1, 42));
  ASSERT_TRUE(until([&] { return one->received.size() == 1; }));
  EXPECT_EQ(round_of(one->received[0]), 42u);
}

TEST_F(PeerTransportTest, AFlippedBitInAMessageClosesTheConnectionAndDeliversNothing) {
  const auto one = start(1);
  std::string damaged = message_bytes(heartbeat(3, 1, 2));
  damaged[kFrameHeaderBytes + 3] = static_cast<char>(damaged[kFrameHeaderBytes + 3] ^ 4);
  Socket socket = dial(1, hello_from(3, 1));
  socket.send(message_bytes(heartbeat(3, 1, 1)) + damaged);
  ASSERT_TRUE(until(socket, [&] { return socket.ended; }));
  ASSERT_EQ(one->received.size(), 1u);
  EXPECT_EQ(round_of(one->received[0]), 1u);
}

TEST_F(PeerTransportTest, AFrameBeyondTheLimitIsNotSent) {
  PeerOptions small = options(1);
  small.frame_bytes_max = 1000;
  const auto one = start(std::move(small));
  const auto two = start(2);
  ASSERT_TRUE(until([&] { return one->status(2).connected; }));
  one->transport.send(heartbeat(1, 2, 1));
  one->transport.send(append(1, 2, 1001));
  one->transport.send(heartbeat(1, 2, 2));
  ASSERT_TRUE(until([&] { return two->received.size() == 2; }));
  EXPECT_EQ(round_of(two->received[1]), 2u);
  EXPECT_EQ(one->status(2).dropped_messages, 1u);
}

TEST_F(PeerTransportTest, ASecondConnectionOfAPeerReplacesTheFirst) {
  PeerOptions patient = options(1);
  patient.silence_max_ms = 600'000;
  const auto one = start(std::move(patient));
  Socket first = dial(1, hello_from(3, 1));
  ASSERT_TRUE(until(first, [&] { return !first.incoming.empty(); }));
  Socket second = dial(1, hello_from(3, 1));
  second.send(message_bytes(heartbeat(3, 1, 7)));
  ASSERT_TRUE(until(second, [&] { return one->received.size() == 1; }));
  ASSERT_TRUE(until(first, [&] { return first.ended; }));
  EXPECT_FALSE(second.ended);
}

TEST_F(PeerTransportTest, APeerWithoutAHandshakeIsClosedInTime) {
  const auto one = start(1);
  Socket silent = Socket::connect(port(1));
  Socket half = Socket::connect(port(1));
  half.send(frame_bytes(FrameType::kHello, "the beginning of a hello").substr(0, 20));
  Socket unproved = Socket::connect(port(1));
  unproved.send(frame_bytes(FrameType::kHello, "a hello"));
  EXPECT_TRUE(until(silent, [&] {
    half.step();
    unproved.step();
    return silent.ended && half.ended && unproved.ended;
  }));
}

TEST_F(PeerTransportTest, StrangersThatTakeAllSlotsKeepNoMemberOut) {
  PeerOptions patient = options(1);
  patient.handshake_timeout_ms = 600'000;
  const auto one = start(std::move(patient));
  std::vector<Socket> crowd;
  for (int i = 0; i < 160; ++i) crowd.push_back(Socket::connect(port(1)));
  Socket member = dial(1, hello_from(3, 1));
  member.send(message_bytes(heartbeat(3, 1, 7)));
  ASSERT_TRUE(until(member, [&] { return one->received.size() == 1; }));
}

TEST_F(PeerTransportTest, AFloodFromAnotherAddressDoesNotEndTheHandshakeOfADistantMember) {
  PeerOptions patient = options(1);
  patient.handshake_timeout_ms = 600'000;
  const auto one = start(std::move(patient));
  Socket member = dial(1, hello_from(3, 1));  // its proof is still on the way
  std::vector<Socket> crowd;
  for (int i = 0; i < 200; ++i) crowd.push_back(Socket::connect(port(1), 0, /*source=*/2));
  ASSERT_TRUE(until(crowd.front(), [&] { return crowd.front().ended; }));
  member.send(message_bytes(heartbeat(3, 1, 7)));
  ASSERT_TRUE(until(member, [&] { return member.ended || one->received.size() == 1; }));
  EXPECT_FALSE(member.ended);
}

TEST_F(PeerTransportTest, ManyStrangersAtOnceAreBounded) {
  const auto one = start(1);
  std::vector<Socket> crowd;
  for (int i = 0; i < 200; ++i) {
    crowd.push_back(Socket::connect(port(1)));
    loop_.turns(1);
  }
  size_t ended = 0;
  loop_.turns(5);
  for (Socket& each : crowd) {
    each.step();
    ended += each.ended ? 1 : 0;
  }
  EXPECT_GE(ended, 60u);
}

// --- secrets ----------------------------------------------------------------------------------

class PeerSecretTest : public PeerTransportTest {
 protected:
  PeerOptions knowing(uint64_t id, const std::vector<std::string>& secrets) const {
    PeerOptions with = options(id);
    with.secrets = [secrets] { return secrets; };
    return with;
  }
  // All frames that the node sends until it ends the connection.
  std::string heard(Socket& socket) {
    EXPECT_TRUE(until(socket, [&] { return socket.ended; }));
    std::string all;
    for (const auto& [type, payload] : frames_in(socket.incoming)) {
      all += std::to_string(static_cast<int>(type)) + ":" + payload + ";";
    }
    return all;
  }

  const std::string secret_ = std::string(32, 's');
  const std::string other_ = std::string(32, 'o');
};

TEST_F(PeerSecretTest, NodesThatShareASecretTalk) {
  const auto one = start(knowing(1, {secret_, other_}));
  const auto two = start(knowing(2, {other_, secret_}));
  ASSERT_TRUE(until([&] { return one->status(2).connected && two->status(1).connected; }));
  const auto three = start(3);
  ASSERT_TRUE(until([&] { return three->status(1).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(three->status(1).last_error.message(), HasSubstr("--cluster_secret_file"));
  EXPECT_FALSE(one->status(3).connected);
}

// An earlier version told the right incarnation to a dialler that claimed to be node 2 with a wrong
// one. The second attempt was then accepted.
TEST_F(PeerSecretTest, AStrangerLearnsNothingAndDoesNothing) {
  std::vector<uint64_t> learnt;
  PeerOptions wary = knowing(1, {secret_});
  wary.known = {{2, {1002}}};
  wary.on_known_peer_changed = [&](uint64_t id, const std::optional<KnownPeer>&) {
    learnt.push_back(id);
  };
  const auto one = start(std::move(wary));
  Hello guess = hello_from(2, 1);
  guess.incarnation = 1;
  const std::string message = message_bytes(heartbeat(2, 1, 1));
  for (const Hello& hello : {guess, hello_from(2, 1), hello_from(3, 1), hello_from(9, 1)}) {
    for (const std::vector<std::string>& known : {std::vector<std::string>{}, {other_}}) {
      Socket stranger = dial(1, hello, known);
      stranger.send(message);
      EXPECT_EQ(heard(stranger), "3:;");
    }
  }
  EXPECT_TRUE(learnt.empty());
  EXPECT_TRUE(one->received.empty());
}

TEST_F(PeerSecretTest, ARefusedStrangerThatContinuesSendingIsDisconnected) {
  PeerOptions patient = knowing(1, {secret_});
  patient.handshake_timeout_ms = 600'000;
  const auto one = start(std::move(patient));
  Socket stranger = dial(1, hello_from(3, 1));
  ASSERT_TRUE(until(stranger, [&] { return stranger.ended; }));
  stranger.send(std::string(32 << 20, 'x'));
  for (int turn = 0; turn < 200; ++turn) {
    stranger.step();
    loop_.turns(1);
  }
  EXPECT_FALSE(stranger.all_sent());
}

TEST_F(PeerSecretTest, AMembersHandshakeCannotBeReplayed) {
  const auto one = start(knowing(1, {secret_}));
  OutgoingHandshake handshake(hello_from(2, 1), {secret_});
  const std::string hello = frame_bytes(FrameType::kHello, handshake.hello());
  Socket member = Socket::connect(port(1));
  member.send(hello);
  ASSERT_TRUE(until(member, [&] { return !frames_in(member.incoming).empty(); }));
  const auto challenge = frames_in(std::exchange(member.incoming, {})).at(0);
  const auto step = handshake.on_frame({challenge.first, challenge.second});
  const std::string rest =
      frame_bytes(FrameType::kProof, step->proof) + message_bytes(heartbeat(2, 1, 1));
  member.send(rest);
  ASSERT_TRUE(until(member, [&] { return one->received.size() == 1; }));
  Socket replay = Socket::connect(port(1));
  replay.send(hello + rest);
  EXPECT_THAT(heard(replay), testing::EndsWith(";3:;"));
  EXPECT_EQ(one->received.size(), 1u);
}

TEST_F(PeerSecretTest, ASecretIsChangedWhileTheNodesRun) {
  std::vector<std::string> secrets = {other_};
  PeerOptions changing = options(1);
  changing.secrets = [&secrets] { return secrets; };
  const auto one = start(std::move(changing));
  const auto two = start(knowing(2, {secret_}));
  ASSERT_TRUE(until([&] { return two->status(1).last_error.code != PeerError::Code::kNone; }));
  secrets = {secret_};
  ASSERT_TRUE(until([&] { return one->status(2).connected && two->status(1).connected; }));
}

// --- peers that break the protocol ------------------------------------------------------------

// The test plays node 2, up to its welcome.
class FakePeerTest : public PeerTransportTest {
 protected:
  using Answer = std::function<std::string(const IncomingHandshake& handshake)>;

  // Accepts the connection of node 1, checks its proof, and sends `answer`.
  Socket accept_and_answer(const Answer& answer) {
    Socket socket;
    EXPECT_TRUE(loop_.until([&] {
      socket = acceptor_.accept();
      return socket.open();
    }));
    IncomingHandshake handshake(kSecrets);
    socket.send(frame_bytes(FrameType::kChallenge, handshake.challenge(next_frame(socket))));
    EXPECT_TRUE(handshake.check(next_frame(socket)));
    socket.send(answer(handshake));
    return socket;
  }
  std::string next_frame(Socket& socket) {
    EXPECT_TRUE(until(socket, [&] { return !frames_in(socket.incoming).empty(); }));
    return frames_in(std::exchange(socket.incoming, {})).at(0).second;
  }
  static Answer welcome_of(uint64_t id, const std::string& and_then = "") {
    return [=](const IncomingHandshake& handshake) {
      return frame_bytes(FrameType::kWelcome, handshake.welcome(hello_from(id, 1))) + and_then;
    };
  }

  Acceptor acceptor_{port(2)};
};

TEST_F(FakePeerTest, APeerThatStopsReadingCostsABoundedQueueAndThenDrops) {
  PeerOptions bounded = options(1);
  bounded.queue_bytes_max = 4 << 20;
  bounded.silence_max_ms = 60'000;
  const auto one = start(std::move(bounded));
  Socket peer = accept_and_answer(welcome_of(2));
  ASSERT_TRUE(until(peer, [&] { return one->status(2).connected; }));
  peer.reading = false;
  size_t most = 0;
  ASSERT_TRUE(until(peer, [&] {
    one->transport.send(append(1, 2, 100'000));
    most = std::max(most, one->status(2).queued_bytes);
    return one->status(2).dropped_messages >= 100;
  }));
  EXPECT_LE(most, (size_t{4} << 20) + 200'000);
  EXPECT_TRUE(one->status(2).connected);
  // The peer reads again and gets all that was queued.
  peer.reading = true;
  ASSERT_TRUE(until(peer, [&] { return one->status(2).queued_bytes == 0; }));
  const uint64_t dropped = one->status(2).dropped_messages;
  one->transport.send(heartbeat(1, 2, 9));
  EXPECT_EQ(one->status(2).dropped_messages, dropped);
}

TEST_F(FakePeerTest, APeerThatAnswersNoPingIsGivenUpAndDialledAgain) {
  PeerOptions impatient = options(1);
  impatient.silence_max_ms = 300;
  const auto one = start(std::move(impatient));
  Socket mute = accept_and_answer(welcome_of(2));
  ASSERT_TRUE(until(mute, [&] { return one->status(2).connected; }));
  ASSERT_TRUE(until(mute, [&] {
    return mute.ended && one->status(2).last_error.code != PeerError::Code::kNone;
  }));
  EXPECT_THAT(one->status(2).last_error.message(), HasSubstr("no response for"));
  Socket next = accept_and_answer(welcome_of(2));
  EXPECT_TRUE(until(next, [&] { return one->status(2).connected; }));
}

TEST_F(FakePeerTest, APeerThatNeverAnswersTheHelloIsGivenUp) {
  const auto one = start(1);
  Socket mute = accept_and_answer([](const IncomingHandshake&) { return std::string(); });
  ASSERT_TRUE(until(mute, [&] {
    return mute.ended && one->status(2).last_error.code != PeerError::Code::kNone;
  }));
  EXPECT_THAT(one->status(2).last_error.message(), HasSubstr("handshake timed out"));
}

TEST_F(FakePeerTest, WrongAnswersToTheHelloAreRefused) {
  const auto one = start(1);
  const std::string pong = frame_bytes(FrameType::kPong, std::string(8, '\0'));
  const auto refusal = [](const IncomingHandshake& handshake) {
    return frame_bytes(FrameType::kRefusal, handshake.refusal(peer_refusal("not today\n\x1b[2J")));
  };
  const auto bytes = [](const std::string& text) {
    return [=](const IncomingHandshake&) { return text; };
  };
  const std::vector<std::pair<Answer, std::string>> cases = {
      {welcome_of(3), "reached node 3 instead of node 2"},
      {refusal, "rejected by the peer: not today??[2J"},
      {bytes(frame_bytes(FrameType::kWelcome, "I am node 2")), "the process at this address"},
      {bytes(pong), "unexpected frame"},
      {bytes("+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n"), "unknown frame"},
      {welcome_of(2, pong), "an unsolicited pong"}};
  for (const auto& [answer, reason] : cases) {
    Socket peer = accept_and_answer(answer);
    EXPECT_TRUE(until(peer, [&] {
      return peer.ended && one->status(2).last_error.message().find(reason) != std::string::npos;
    })) << one->status(2).last_error.message();
  }
}

TEST_F(FakePeerTest, AnInboundConnectionThatFallsSilentIsClosed) {
  PeerOptions impatient = options(1);
  impatient.silence_max_ms = 300;
  const auto one = start(std::move(impatient));
  Socket silent = dial(1, hello_from(2, 1));
  ASSERT_TRUE(until(silent, [&] { return !silent.incoming.empty(); }));
  EXPECT_TRUE(until(silent, [&] { return silent.ended; }));
}

raft::Message append_reply(uint64_t from, uint64_t to, raft::Index match) {
  return {.from = from, .to = to, .term = 1, .body = raft::AppendReply{.match = match}};
}

TEST_F(FakePeerTest, AFollowerRepliesOnTheLeadersConnection) {
  const auto one = start(1);
  Socket followers = accept_and_answer(welcome_of(2));
  ASSERT_TRUE(until(followers, [&] { return one->status(2).connected; }));
  Socket leaders = dial(1, hello_from(2, 1));
  next_frame(leaders);  // the welcome
  one->transport.send(heartbeat(1, 2, 1));
  one->transport.send(append_reply(1, 2, 7));
  EXPECT_EQ(frame_bytes(FrameType::kRaft, next_frame(leaders)),
            message_bytes(append_reply(1, 2, 7)));
}

TEST_F(FakePeerTest, AReplyIsIgnoredUnlessItsSendersOwnConnectionIsAccepted) {
  const auto one = start(1);
  Socket leaders = accept_and_answer(welcome_of(2, message_bytes(append_reply(2, 1, 7))));
  ASSERT_TRUE(until(leaders, [&] { return one->status(2).connected; }));
  Socket followers = dial(1, hello_from(2, 1));
  next_frame(followers);  // the welcome
  leaders.send(message_bytes(append_reply(2, 1, 8)));
  ASSERT_TRUE(until(leaders, [&] { return !one->received.empty(); }));
  EXPECT_EQ(std::get<raft::AppendReply>(one->received[0].body).match, 8U);

  leaders.send(message_bytes(append_reply(3, 1, 9)));
  EXPECT_TRUE(until(leaders, [&] { return leaders.ended; })) << "it speaks for another node";
  EXPECT_EQ(one->received.size(), 1U);
}

TEST_F(FakePeerTest, APingIsAnsweredOnItsOwnConnection) {
  const auto one = start(1);
  Socket peer = dial(1, hello_from(2, 1));
  peer.send(frame_bytes(FrameType::kPing, "12345678"));
  ASSERT_TRUE(until(peer, [&] { return frames_in(peer.incoming).size() == 2; }));
  const auto frames = frames_in(peer.incoming);
  EXPECT_EQ(frames[0].first, FrameType::kWelcome);
  EXPECT_EQ(frames[1], std::make_pair(FrameType::kPong, std::string("12345678")));
}

}  // namespace
}  // namespace raftkv::server
