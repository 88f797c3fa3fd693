// TLS between nodes, which have only the cluster's secret.
#include <gmock/gmock.h>

#include "server/net/tls_policy.h"
#include "tests/support/peer_kit.h"
#include "tests/support/stream_kit.h"

namespace raftkv::server::test {
namespace {

class PeerTlsTest : public PeerTransportTest {
 protected:
  std::unique_ptr<Node> start_with(uint64_t id, PeerTls tls) {
    PeerOptions with = options(id);
    with.tls = tls;
    with.handshake_timeout_ms = kPatienceMs;
    return start(std::move(with));
  }
};

TEST_F(PeerTlsTest, NodesThatDifferByOneStepTalk) {
  using enum PeerTls;
  for (const auto& [first, second] :
       {std::pair(kOff, kAllow), {kAllow, kPrefer}, {kPrefer, kRequire}, {kRequire, kRequire}}) {
    const auto one = start_with(1, first);
    const auto two = start_with(2, second);
    ASSERT_TRUE(until([&] { return one->status(2).connected && two->status(1).connected; }));
    one->transport.send(append(1, 2, 9 << 20));
    two->transport.send(heartbeat(2, 1, 7));
    EXPECT_TRUE(until([&] { return one->received.size() == 1 && two->received.size() == 1; }));
  }
}

TEST_F(PeerTlsTest, NobodyCanForcePlainTextAndBothSidesSayWhy) {
  const auto one = start_with(1, PeerTls::kRequire);
  const auto two = start_with(2, PeerTls::kOff);
  EXPECT_TRUE(
      until([&] { return two->status(1).last_error.message().contains("node 1 requires TLS"); }));
  EXPECT_TRUE(
      until([&] { return one->status(2).last_error.message().contains("--peer_tls=off"); }));
  EXPECT_FALSE(one->status(2).connected || two->status(1).connected);
}

// He takes the connection of node 1 at the address of node 2, and passes its bytes on to node 2.
TEST_F(PeerTlsTest, AManInTheMiddleIsRefused) {
  PeerOptions moved = options(2);
  moved.tls = PeerTls::kRequire;
  moved.handshake_timeout_ms = kPatienceMs;
  moved.listen_port = port(4);
  moved.members[0].peer_port = port(5);  // so it can't tell node 1 where it is
  const auto two = start(std::move(moved));

  TlsPolicy policy{.config = {.mode = TlsMode::kRequire, .context = tls::Context::self_signed()}};
  End front(loop_);
  End back(loop_);
  ASSERT_EQ(back.stream.connect(*numeric_address("127.0.0.1", port(4))), 0);
  ASSERT_TRUE(until([&] { return back.connected == 0; }));
  back.stream.start_tls(tls::Stream::connect(policy.config.context, "a", tls::Verify::kNo));
  ASSERT_TRUE(until([&] { return back.stream.step_handshake().value(); }));
  back.stream.set_reading(true);
  ListeningSocket middle;
  const ListenRequest request{
      .host = "127.0.0.1", .port = port(2), .purpose = "a", .flag = "b", .tls = &policy};
  ASSERT_TRUE(middle.open(loop_.get(), request, [&](int) {
    if (front.stream.tls() != nullptr) return;
    EXPECT_EQ(front.stream.accept(middle), 0);
    front.stream.set_reading(true);
  }));

  const auto one = start_with(1, PeerTls::kRequire);
  EXPECT_TRUE(until([&] {
    if (!front.input.empty()) back.send(std::exchange(front.input, {}));
    if (!back.input.empty()) front.send(std::exchange(back.input, {}));
    return one->status(2).connected || one->status(2).last_error.code != PeerError::Code::kNone;
  }));
  EXPECT_THAT(one->status(2).last_error.message(),
              testing::HasSubstr("the cluster secrets differ"));

  bool closed = false;
  middle.close([&] { closed = true; });
  front.stream.close();
  back.stream.close();
  EXPECT_TRUE(until([&] { return closed && front.closed && back.closed; }));
}

}  // namespace
}  // namespace raftkv::server::test
