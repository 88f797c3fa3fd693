#include "server/net/byte_stream.h"

#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/stream_kit.h"

namespace raftkv::server::test {
namespace {

class ByteStreamTest : public testing::Test {
 protected:
  ByteStreamTest() {
    ignore_sigpipe();
    EXPECT_EQ(end_.stream.connect(*numeric_address("127.0.0.1", acceptor_.port())), 0);
    EXPECT_TRUE(loop_.until([&] {
      if (!other_.open()) other_ = acceptor_.accept();
      return other_.open() && end_.connected;
    }));
    EXPECT_EQ(end_.connected, 0);
  }
  ~ByteStreamTest() override { close(end_); }

  void close(End& end) {
    end.stream.close();
    EXPECT_TRUE(loop_.until([&] { return end.closed; }));
  }
  bool until(const std::function<bool()>& condition) {
    return loop_.until([&] {
      other_.step();
      return condition();
    });
  }

  Loop loop_;
  Acceptor acceptor_;
  Socket other_;
  End end_{loop_};
};

TEST_F(ByteStreamTest, CarriesBytesBothWays) {
  end_.stream.set_reading(true);
  other_.send("hello");
  EXPECT_TRUE(until([&] { return end_.input == "hello"; }));
  const std::array pieces{ByteStream::piece("good "), ByteStream::piece("day")};
  EXPECT_EQ(end_.stream.try_write(pieces), 8);
  EXPECT_TRUE(until([&] { return other_.incoming == "good day"; }));
  EXPECT_TRUE(end_.written.empty()) << "only write() is reported";
}

TEST_F(ByteStreamTest, SendsTheRestWhenTheOtherSideReadsAgain) {
  const std::string text = long_text();
  other_.reading = false;
  const size_t rest = end_.send(text);
  EXPECT_GT(rest, 0U);
  EXPECT_LT(rest, text.size()) << "the socket had room for some bytes";
  loop_.turns(10);
  EXPECT_TRUE(end_.written.empty());
  EXPECT_GT(end_.stream.unsent(), 0U);
  EXPECT_LE(end_.stream.unsent(), rest);
  // Later bytes do not overtake the rest.
  const ByteStream::Piece later = ByteStream::piece("later");
  EXPECT_EQ(end_.stream.try_write({&later, 1}), 0);

  other_.reading = true;
  EXPECT_TRUE(until([&] { return !end_.written.empty(); }));
  EXPECT_EQ(end_.written, std::vector<int>{0});
  EXPECT_EQ(end_.stream.unsent(), 0U);
  EXPECT_TRUE(until([&] { return other_.incoming.size() >= text.size(); }));
  EXPECT_TRUE(other_.incoming == text);
}

TEST_F(ByteStreamTest, AfterCloseOnlyTheCloseIsReported) {
  auto text = std::make_unique<std::string>(long_text());
  end_.stream.set_reading(true);
  other_.reading = false;
  ASSERT_GT(end_.send(*text), 0U);
  other_.send("too late");
  other_.step();
  end_.stream.close();
  text.reset();  // the bytes need not stay any longer
  EXPECT_FALSE(end_.closed) << "the owner is called from the loop only";
  EXPECT_TRUE(loop_.until([&] { return end_.closed; }));
  loop_.turns(10);
  EXPECT_TRUE(end_.written.empty());
  EXPECT_FALSE(end_.input_end);
  EXPECT_EQ(end_.input, "");
  other_.reading = true;
  EXPECT_TRUE(until([&] { return other_.ended; }));
  EXPECT_LT(other_.incoming.size(), size_t{32} << 20);
}

TEST_F(ByteStreamTest, ALostConnectionEndsTheWriteAndTheInput) {
  const std::string text = long_text();
  end_.stream.set_reading(true);
  other_.reading = false;
  ASSERT_GT(end_.send(text), 0U);
  other_.reset();
  EXPECT_TRUE(loop_.until([&] { return end_.input_end && !end_.written.empty(); }));
  EXPECT_EQ(end_.input_end, UV_ECONNRESET);
  ASSERT_EQ(end_.written.size(), 1U);
  EXPECT_LT(end_.written[0], 0);
  // The owner may go on as if nothing had happened, until it closes.
  end_.stream.set_reading(true);
  end_.stream.end_output();
  loop_.turns(10);
  const ByteStream::Piece more = ByteStream::piece("more");
  EXPECT_LT(end_.stream.try_write({&more, 1}), 0);
}

TEST_F(ByteStreamTest, BytesWaitInTheSocketUntilThereIsRoom) {
  end_.room = 0;
  end_.stream.set_reading(true);
  other_.send("hello");
  EXPECT_TRUE(until([&] { return end_.asked >= 10; })) << "the owner is asked again in each turn";
  EXPECT_EQ(end_.input, "");
  end_.room = 2;
  EXPECT_TRUE(until([&] { return end_.input == "hello"; }));
}

TEST_F(ByteStreamTest, AnOwnerWithoutRoomCanStopReading) {
  end_.room = 0;
  end_.stops = true;
  end_.stream.set_reading(true);
  other_.send("hello");
  EXPECT_TRUE(until([&] { return end_.asked != 0; }));
  loop_.turns(20);
  EXPECT_EQ(end_.asked, 1);
  end_.room = 100;
  loop_.turns(20);
  EXPECT_EQ(end_.input, "");
  // The bytes that waited are delivered, although no new ones arrive.
  end_.stream.set_reading(true);
  EXPECT_TRUE(until([&] { return end_.input == "hello"; }));
}

TEST_F(ByteStreamTest, TheEndOfTheOutputFollowsTheLastByte) {
  const std::string text = long_text();
  other_.reading = false;
  ASSERT_GT(end_.send(text), 0U);
  end_.stream.end_output();
  other_.reading = true;
  EXPECT_TRUE(until([&] { return other_.ended; }));
  EXPECT_FALSE(other_.was_reset);
  EXPECT_TRUE(other_.incoming == text);
  // The other side may still send.
  end_.stream.set_reading(true);
  other_.send("thanks");
  EXPECT_TRUE(until([&] { return end_.input == "thanks"; }));
  EXPECT_FALSE(end_.input_end);
  other_.close();
  EXPECT_TRUE(until([&] { return end_.input_end.has_value(); }));
  EXPECT_EQ(end_.input_end, UV_EOF);
}

TEST_F(ByteStreamTest, AConnectionContinuesInAnotherStream) {
  OpenSocket socket = end_.stream.detach();
  close(end_);
  End next(loop_);
  EXPECT_EQ(next.stream.attach(socket), 0);
  EXPECT_EQ(next.stream.attach(socket), UV_EBADF) << "the socket was taken already";
  next.stream.set_reading(true);
  other_.send("hello");
  EXPECT_TRUE(until([&] { return next.input == "hello"; }));
  EXPECT_EQ(next.send("good day"), 0U);
  EXPECT_TRUE(until([&] { return other_.incoming == "good day"; }));
  EXPECT_FALSE(other_.ended);
  close(next);
}

TEST_F(ByteStreamTest, AConnectionThatNobodyTakesIsClosed) {
  {
    const OpenSocket socket = end_.stream.detach();
  }
  close(end_);
  EXPECT_TRUE(until([&] { return other_.ended; }));
}

TEST_F(ByteStreamTest, ARefusedConnectionIsReported) {
  End caller(loop_);
  EXPECT_EQ(caller.stream.connect(*numeric_address("127.0.0.1", free_port())), 0);
  EXPECT_TRUE(loop_.until([&] { return caller.connected.has_value(); }));
  EXPECT_EQ(caller.connected, UV_ECONNREFUSED);
  close(caller);
}

TEST_F(ByteStreamTest, AListeningSocketAcceptsStreams) {
  ListeningSocket listener;
  ListenRequest request{
      .host = "127.0.0.1", .port = acceptor_.port(), .purpose = "tests", .flag = "--listen"};
  std::vector<int> waiting;
  const auto on_connection = [&](int status) { waiting.push_back(status); };
  const auto refused = listener.open(loop_.get(), request, on_connection);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().text,
            "could not listen for tests on 127.0.0.1:" + std::to_string(acceptor_.port()) +
                ": address already in use; stop the process that is using the port, or choose "
                "another port with --listen");
  EXPECT_EQ(listener.port(), 0);

  request.port = 0;
  ASSERT_TRUE(listener.open(loop_.get(), request, on_connection));
  other_ = Socket::connect(listener.port());
  EXPECT_TRUE(loop_.until([&] { return !waiting.empty(); }));
  EXPECT_EQ(waiting, std::vector<int>{0});
  End accepted(loop_);
  EXPECT_EQ(accepted.stream.accept(listener), 0);
  EXPECT_EQ(port_of(accepted.stream.socket().local_end()), listener.port());
  EXPECT_TRUE(is_loopback(accepted.stream.socket().remote_end()));
  accepted.stream.set_reading(true);
  other_.send("hello");
  EXPECT_TRUE(until([&] { return accepted.input == "hello"; }));

  bool closed = false;
  listener.close([&] { closed = true; });
  EXPECT_TRUE(loop_.until([&] { return closed; }));
  close(accepted);
}

}  // namespace
}  // namespace raftkv::server::test
