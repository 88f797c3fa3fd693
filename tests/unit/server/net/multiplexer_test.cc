// Two multiplexers in one loop, whose batches the test carries.
#include "server/net/multiplexer.h"

#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <optional>
#include <string>

#include "tests/formats/frozen.h"
#include "tests/support/net_kit.h"

namespace raftkv::server::test {
namespace {

// The owner of a stream, which records what happens.
struct StreamEnd final : DuplexStream::Owner {
  explicit StreamEnd(uv_loop_t* loop) : stream(loop, *this) {}

  void send(std::string bytes) {
    sending = std::move(bytes);
    const DuplexStream::Piece piece = DuplexStream::piece(sending);
    ASSERT_EQ(stream.write({&piece, 1}), 0);
  }

  void on_connected(int status) override { connected = status; }
  std::span<char> space() override { return buffer; }
  void on_received(size_t bytes) override { received.append(buffer.data(), bytes); }
  size_t expected_bytes() const override { return expected; }
  void on_input_end(int status) override { input_end = status; }
  void on_written(int status) override { written = status; }
  void on_closed() override {}

  MultiplexedStream stream;
  std::array<char, 5000> buffer{};
  std::string sending;
  std::string received;
  size_t expected = 0;
  std::optional<int> connected, input_end, written;
};

struct CarrierEnd final : Multiplexer::Carrier {
  CarrierEnd(uv_loop_t* its_loop, Multiplexer::Role role)
      : loop(its_loop), multiplexer(loop, role, *this) {}

  void send(std::string& batch) override {
    if (blocked) return;
    ++batches;
    largest_batch = std::max(largest_batch, batch.size());
    on_the_way += std::exchange(batch, {});
  }
  void on_open(uint64_t id, std::string_view description) override {
    if (description != "unwelcome")
      streams.emplace_back(loop).stream.accept(multiplexer, id,
                                               description == "wants a login report");
  }
  void on_finished() override { finished = true; }

  uv_loop_t* loop;
  Multiplexer multiplexer;
  std::deque<StreamEnd> streams;
  std::string on_the_way;
  size_t batches = 0;
  size_t largest_batch = 0;
  bool blocked = false;
  bool finished = false;
};

class MultiplexerTest : public testing::Test {
 protected:
  MultiplexerTest() {
    loop_.end_of_turn = [this] {
      EXPECT_TRUE(server_.multiplexer.receive(std::exchange(relay_.on_the_way, {})));
      EXPECT_TRUE(relay_.multiplexer.receive(std::exchange(server_.on_the_way, {})));
    };
  }
  ~MultiplexerTest() override {
    loop_.end_of_turn = nullptr;
    for (CarrierEnd* end : {&relay_, &server_}) {
      end->multiplexer.disconnect();
      for (StreamEnd& each : end->streams) each.stream.close();
    }
    EXPECT_TRUE(loop_.until([&] { return relay_.finished && server_.finished; }));
  }

  // Returns the relay's end. That of the server is the last of server_.streams.
  StreamEnd& open(std::string_view description = "") {
    StreamEnd& end = relay_.streams.emplace_back(loop_.get());
    end.stream.open(relay_.multiplexer, description);
    EXPECT_TRUE(loop_.until([&] { return end.connected.has_value(); }));
    return end;
  }
  // Runs the loop until no batch is sent any more.
  void settle() {
    for (size_t before = SIZE_MAX; before != relay_.batches + server_.batches; loop_.turns(5)) {
      before = relay_.batches + server_.batches;
    }
  }

  Loop loop_;
  CarrierEnd relay_{loop_.get(), Multiplexer::Role::kRelay};
  CarrierEnd server_{loop_.get(), Multiplexer::Role::kServer};
};

std::string counting_text(size_t bytes) {
  std::string text;
  while (text.size() < bytes) text += std::to_string(text.size());
  return text;
}

TEST_F(MultiplexerTest, TheRecordsAreThoseOfTheFirstRelease) {
  std::string requests;
  std::string replies;
  loop_.end_of_turn = [&, carry = loop_.end_of_turn] {
    requests += relay_.on_the_way;
    replies += server_.on_the_way;
    carry();
  };
  StreamEnd& client = open("client");
  client.send("request");
  client.stream.report_pending_input(1 << 20);
  client.stream.end_output();
  server_.streams.back().stream.report_login();  // the relay has not asked for it
  server_.streams.back().send("reply");
  settle();
  client.stream.set_reading(true);
  settle();
  client.stream.close();
  open("another").stream.reset();
  settle();
  raftkv::test::expect_frozen("proxy records to the leader", requests);
  raftkv::test::expect_frozen("proxy records from the leader", replies);
}

TEST_F(MultiplexerTest, TheLoginReportIsFrozen) {
  std::string replies;
  loop_.end_of_turn = [&, carry = loop_.end_of_turn] {
    replies += server_.on_the_way;
    carry();
  };
  EXPECT_TRUE(open("wants a login report").stream.reports_login());
  server_.streams.back().stream.report_login();
  settle();
  raftkv::test::expect_frozen("proxy records of a login", replies, 3);
}

TEST_F(MultiplexerTest, TheRepliesOfATurnAreOneBatch) {
  for (int i = 0; i < 50; ++i) open().stream.set_reading(true);
  const size_t before = server_.batches;
  const DuplexStream::Piece reply = DuplexStream::piece("+OK\r\n");
  for (StreamEnd& end : server_.streams) EXPECT_EQ(end.stream.try_write({&reply, 1}), 5);
  settle();
  EXPECT_EQ(server_.batches, before + 1);
  for (const StreamEnd& end : relay_.streams) EXPECT_EQ(end.received, "+OK\r\n");
}

TEST_F(MultiplexerTest, AStreamThatIsNotReadTakesOneWindowAndEndsAfterItsLastByte) {
  StreamEnd& client = open();
  StreamEnd& session = server_.streams.back();
  client.send(counting_text(3'000'000));
  client.stream.end_output();
  settle();
  EXPECT_EQ(client.sending.size() - client.stream.unsent(), Multiplexer::kRequestWindowBytes);
  session.stream.set_reading(true);
  ASSERT_TRUE(loop_.until([&] { return session.input_end && client.written; }));
  EXPECT_EQ(session.input_end, UV_EOF);
  EXPECT_TRUE(session.received == client.sending);
}

TEST_F(MultiplexerTest, ManyStreamsThatAreNotReadTakeAQuarterOfTheirWindowsAndDelayNoOther) {
  constexpr size_t kStreams = 100;
  constexpr size_t kWindow = Multiplexer::kRequestWindowBytes;
  for (size_t i = 0; i < kStreams; ++i) open().send(counting_text(2 * kWindow));
  settle();
  size_t sent = 0;
  for (const StreamEnd& end : relay_.streams) sent += end.sending.size() - end.stream.unsent();
  EXPECT_LE(sent, kStreams * kWindow / 4 + Multiplexer::kBorrowedBytesMax + kWindow);

  server_.streams.back().stream.set_reading(true);
  EXPECT_TRUE(loop_.until(
      [&] { return server_.streams.back().received == relay_.streams.back().sending; }));

  for (StreamEnd& end : relay_.streams) end.stream.close();
  StreamEnd& later = open();
  later.send(counting_text(2 * kWindow));
  settle();
  EXPECT_EQ(later.sending.size() - later.stream.unsent(), kWindow);
}

TEST_F(MultiplexerTest, ALargeRequestThatHasItsMemoryGetsMoreThanTheWindow) {
  StreamEnd& client = open();
  server_.streams.back().expected = 500'000;
  client.send(counting_text(3'000'000));
  settle();
  EXPECT_EQ(client.sending.size() - client.stream.unsent(),
            Multiplexer::kRequestWindowBytes + 500'000);
}

TEST_F(MultiplexerTest, TheUnreadRepliesOfClosedStreamsHaveACommonLimit) {
  const auto leave_unread_reply = [this]() -> StreamEnd& {
    StreamEnd& client = open();
    server_.streams.back().send(std::string(Multiplexer::kReplyWindowBytes, 'r'));
    settle();
    EXPECT_EQ(server_.streams.back().written, 0);
    server_.streams.back().stream.close();
    settle();
    return client;
  };
  size_t kept = 0;
  while (leave_unread_reply().input_end != UV_ECONNRESET) {
    ASSERT_LE(++kept * Multiplexer::kReplyWindowBytes, Multiplexer::kOrphanedBytesMax);
  }
  relay_.streams.front().stream.close();
  EXPECT_NE(leave_unread_reply().input_end, UV_ECONNRESET);
}

TEST_F(MultiplexerTest, TheServerKnowsWhatARelayKeepsForAClientThatDoesNotRead) {
  StreamEnd& client = open();
  StreamEnd& session = server_.streams.back();
  session.send(std::string(1000, 'r'));
  settle();
  EXPECT_EQ(session.stream.buffered_output(), 1000u);
  client.stream.set_reading(true);
  settle();
  EXPECT_EQ(session.stream.buffered_output(), 0u);
}

TEST_F(MultiplexerTest, RepliesStayAtTheServerWhileTheClientDoesNotRead) {
  StreamEnd& client = open();
  StreamEnd& session = server_.streams.back();
  session.send("first");
  settle();
  session.written.reset();
  session.send(counting_text(3'000'000));
  settle();
  EXPECT_EQ(session.stream.unsent(), session.sending.size());
  client.stream.set_reading(true);
  settle();
  EXPECT_TRUE(client.received == "first" + session.sending);
}

TEST_F(MultiplexerTest, LongWritesFillSeveralBatchesInATurn) {
  for (int i = 0; i < 20; ++i) open().stream.set_reading(true);
  for (StreamEnd& session : server_.streams) session.send(std::string(1'000'000, 'r'));
  loop_.turns(4);
  for (const StreamEnd& client : relay_.streams) EXPECT_EQ(client.received.size(), 1'000'000U);
}

TEST_F(MultiplexerTest, LongRepliesOfTheSameTurnLeaveRoomForAShortOne) {
  for (int i = 0; i < 20; ++i) open();
  const std::string text(1'000'000, 'r');
  const DuplexStream::Piece large = DuplexStream::piece(text);
  const DuplexStream::Piece small = DuplexStream::piece("+OK\r\n");
  for (size_t i = 1; i < 20; ++i) server_.streams[i].stream.try_write({&large, 1});
  EXPECT_EQ(server_.streams[0].stream.try_write({&small, 1}), 5);
}

TEST_F(MultiplexerTest, ASlowConnectionLimitsTheBatchAndLeavesRoomForShortReplies) {
  for (int i = 0; i < 10; ++i) open().stream.set_reading(true);
  server_.blocked = true;
  for (size_t i = 1; i < 10; ++i) server_.streams[i].send(counting_text(1'000'000));
  settle();
  const DuplexStream::Piece reply = DuplexStream::piece("+OK\r\n");
  EXPECT_EQ(server_.streams[0].stream.try_write({&reply, 1}), 5);
  server_.blocked = false;
  server_.multiplexer.on_ready();
  settle();
  EXPECT_LE(server_.largest_batch, Multiplexer::kBatchBytes);
  for (size_t i = 1; i < 10; ++i) {
    EXPECT_TRUE(relay_.streams[i].received == server_.streams[i].sending);
  }
}

TEST_F(MultiplexerTest, ACloseOrALostConnectionKeepsUnreadBytesAndAResetDropsThem) {
  for (int i = 0; i < 3; ++i) open();
  for (StreamEnd& session : server_.streams) session.send("last");
  settle();
  server_.streams[0].stream.reset();
  server_.streams[1].stream.close();
  settle();
  EXPECT_EQ(relay_.streams[0].input_end, UV_ECONNRESET);
  relay_.multiplexer.disconnect();
  for (StreamEnd& client : relay_.streams) client.stream.set_reading(true);
  settle();
  EXPECT_EQ(relay_.streams[0].received, "");
  for (const size_t i : {1, 2}) {
    EXPECT_EQ(relay_.streams[i].received, "last");
    EXPECT_EQ(relay_.streams[i].input_end, UV_EOF);
  }
}

TEST_F(MultiplexerTest, AWriteFailsWhenTheOtherEndCloses) {
  StreamEnd& client = open();
  client.send(counting_text(1'000'000));
  server_.streams.back().stream.close();
  settle();
  EXPECT_EQ(client.written, UV_EPIPE);
}

TEST_F(MultiplexerTest, AWriteAfterTheEndOfOutputFailsAsOnASocket) {
  open();
  MultiplexedStream& session = server_.streams.back().stream;
  session.end_output();
  const DuplexStream::Piece late = DuplexStream::piece("late");
  EXPECT_EQ(session.try_write({&late, 1}), UV_EPIPE);
  EXPECT_EQ(session.write({&late, 1}), UV_EPIPE);
  settle();
}

TEST_F(MultiplexerTest, TheServerLearnsOfAnEndBeforeItGetsLaterRequests) {
  using namespace std::string_literals;
  for (const std::string& end_of_stream : {"\6\1\0"s, "\7\2\0"s, "\10\3\0"s}) {
    open();
    server_.streams.back().stream.set_reading(true);
    ASSERT_TRUE(server_.multiplexer.receive(end_of_stream));
    EXPECT_TRUE(server_.streams.back().input_end);
  }
}

TEST_F(MultiplexerTest, AStreamThatIsNotAcceptedIsRefused) {
  EXPECT_EQ(open("unwelcome").connected, UV_ECONNREFUSED);
  EXPECT_EQ(relay_.multiplexer.opening(), 0u);
}

TEST_F(MultiplexerTest, ABatchThatBreaksTheProtocolIsAnError) {
  using namespace std::string_literals;
  open();
  const std::string beyond_window = "\3\1\x81\x80\x08" + std::string(131'073, 'd');
  for (const std::string& batch :
       {"\3\1\5abc"s, "\x63\1\0"s, "\1\1\0"s, "\2\1\0"s, "\3\2\0"s, "\3"s, beyond_window}) {
    EXPECT_FALSE(server_.multiplexer.receive(batch)) << batch.substr(0, 3);
  }
}

}  // namespace
}  // namespace raftkv::server::test
