// When publishers wait for a subscriber whose relay is slow.
#include <gtest/gtest.h>

#include <string>
#include <string_view>

#include "server/command/pubsub/subscriptions.h"
#include "server/net/multiplexer.h"
#include "tests/support/net_listener_kit.h"

namespace raftkv::server::test {
namespace {

// More than the stream's window and the soft limit of the output together.
constexpr size_t kBacklogBytes = size_t{4} << 20;

struct SilentSubscriber final : Subscriber {
  resp::Protocol push_protocol() const override { return resp::Protocol::kResp3; }
  void push(PushMessage&) override {}
  void disconnect() override {}
};

// One proxied client. Its relay neither grants credit nor reports that the client has stalled.
class SlowRelayTest : public ListenerTest, private Multiplexer::Carrier {
 protected:
  SlowRelayTest() {
    start();
    EXPECT_TRUE(relay_.receive(record(kOpen, "")));
    subscriptions_.add(subscriber_, ChannelKind::kChannel, "news");
    sink().state().subscriber = &subscriber_;
  }
  ~SlowRelayTest() override {
    relay_.disconnect(UV_ECONNRESET);
    EXPECT_TRUE(until([&] { return finished_ && world_.sinks.empty(); }));
    subscriptions_.remove_all(subscriber_);
  }

  ScriptedSink& sink() { return *world_.sinks.at(0); }
  void execute(const std::string& command) {
    EXPECT_TRUE(relay_.receive(record(kData, command)));
    EXPECT_TRUE(until([&] { return !world_.executed.empty(); }));
  }
  bool publishers_wait() {
    listener_->flush();
    return listener_->has_delayed_subscribers();
  }

  Subscriptions subscriptions_;
  SilentSubscriber subscriber_;

 private:
  static constexpr char kOpen = 1;
  static constexpr char kData = 3;
  static constexpr char kStreamId = 1;

  // `bytes` is short enough for a length of one byte.
  static std::string record(char type, const std::string& bytes) {
    return std::string{type, kStreamId, static_cast<char>(bytes.size())} + bytes;
  }

  void send(std::string& batch) override { batch.clear(); }
  void on_open(uint64_t id, std::string_view) override {
    listener_->serve_proxied(relay_, id, -1, {.address = "127.0.0.1:1", .from_loopback = true});
  }
  void on_finished() override { finished_ = true; }

  Multiplexer relay_{loop_.get(), Multiplexer::Role::kServer, *this};
  bool finished_ = false;
};

TEST_F(SlowRelayTest, PublishersWaitForABacklogOfMessagesButNotForever) {
  sink().produce(kBacklogBytes);
  EXPECT_TRUE(publishers_wait());
  EXPECT_TRUE(until([&] { return !publishers_wait(); }));
  EXPECT_EQ(world_.sinks.size(), 1U);
}

TEST_F(SlowRelayTest, PublishersDoNotWaitForABacklogOfReplies) {
  execute(request({"BIG", std::to_string(kBacklogBytes)}));
  EXPECT_FALSE(publishers_wait());
}

TEST_F(SlowRelayTest, PublishersDoNotWaitForAClientWithoutSubscriptions) {
  subscriptions_.remove_all(subscriber_);
  sink().produce(kBacklogBytes);
  EXPECT_FALSE(publishers_wait());
}

}  // namespace
}  // namespace raftkv::server::test
