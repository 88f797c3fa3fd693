// When the transport reports that a peer is down, and when it does not.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <utility>
#include <vector>

#include "tests/support/peer_kit.h"

namespace raftkv::server {
namespace {

using namespace test;  // NOLINT: the kit of these tests

class PeerDownTest : public PeerTransportTest {
 protected:
  std::unique_ptr<Node> start_observer(PeerOptions with) {
    with.on_peer_down = [this](uint64_t id) { reports_.push_back(id); };
    return start(std::move(with));
  }
  bool until_linked(const Node& one, const Node& two) {
    return until([&] {
      return one.status(2).connected && one.status(2).inbound_age_ms && two.status(1).connected;
    });
  }
  // Connects to node 1 as node 2, and closes that connection.
  void connect_and_close(const Node& one) {
    Socket socket = dial(1, hello_from(2, 1));
    ASSERT_TRUE(until(socket, [&] { return one.status(2).inbound_age_ms.has_value(); }));
    socket.close();
    ASSERT_TRUE(until([&] { return !one.status(2).inbound_age_ms; }));
  }
  // Accepts `count` dials, and closes each after its hello has arrived and `reply` is sent.
  void close_dials(Acceptor& acceptor, int count, std::string_view reply = "") {
    for (int i = 0; i < count; ++i) {
      Socket socket;
      ASSERT_TRUE(until([&] { return (socket = acceptor.accept()).open(); }));
      ASSERT_TRUE(until(socket, [&] { return !socket.incoming.empty() || socket.ended; }));
      socket.send(reply);
      socket.step();
    }
  }

  std::vector<uint64_t> reports_;
};

TEST_F(PeerDownTest, EachProcessThatExitsIsReported) {
  const auto one = start_observer(options(1));
  std::vector<uint64_t> expected;
  for (int process = 0; process < 3; ++process) {
    auto two = start(options(2));
    ASSERT_TRUE(until_linked(*one, *two));
    two.reset();
    expected.push_back(2);
    ASSERT_TRUE(until([&] { return reports_.size() >= expected.size(); }));
    EXPECT_EQ(reports_, expected);
  }
}

TEST_F(PeerDownTest, TheRedialDoesNotWaitForTheBackoff) {
  PeerOptions slow = options(1);
  slow.reconnect_min_ms = slow.reconnect_max_ms = 10 * kPatienceMs;
  const auto one = start_observer(std::move(slow));
  Socket socket = dial(1, hello_from(2, 1));
  ASSERT_TRUE(until(socket, [&] { return one->status(2).inbound_age_ms.has_value(); }));
  loop_.turns(20);  // for the dial that the new connection causes
  EXPECT_THAT(reports_, testing::IsEmpty()) << "it is still connected";
  socket.close();
  EXPECT_TRUE(until([&] { return !reports_.empty(); }));
}

TEST_F(PeerDownTest, APeerBehindAProxyThatClosesEachConnectionIsReportedOnce) {
  Acceptor proxy(port(2));
  const auto one = start_observer(options(1));
  connect_and_close(*one);
  close_dials(proxy, 4);
  EXPECT_THAT(reports_, testing::ElementsAre(2U));
}

TEST_F(PeerDownTest, APeerThatClosesConnectionsButStillAnswersIsNotReported) {
  Acceptor two(port(2));
  const auto one = start_observer(options(1));
  connect_and_close(*one);
  close_dials(two, 4, "x");
  EXPECT_THAT(reports_, testing::IsEmpty());
}

TEST_F(PeerDownTest, APeerThatHasNeverConnectedIsNotReported) {
  const auto one = start_observer(options(1));
  ASSERT_TRUE(until([&] { return one->status(2).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(reports_, testing::IsEmpty());
}

}  // namespace
}  // namespace raftkv::server
