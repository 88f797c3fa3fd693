// Two streams with TLS between them, of which one is accepted by a port.
#include <gtest/gtest.h>
#include <openssl/ssl.h>

#include <deque>
#include <string>

#include "base/descriptor.h"
#include "server/net/tls_acceptor.h"
#include "tests/support/stream_kit.h"

namespace raftkv::server::test {
namespace {

class TlsStream : public testing::Test {
 protected:
  TlsStream() {
    ignore_sigpipe();
    policy_.handshakes_max = [] { return 1000; };
    const ListenRequest request{.host = "127.0.0.1", .purpose = "a", .flag = "b", .tls = &policy_};
    EXPECT_TRUE(port_.open(loop_.get(), request, [this](int) {
      EXPECT_EQ(accepted_.emplace_back(loop_).stream.accept(port_), 0);
    }));
  }
  ~TlsStream() override {
    for (std::deque<End>* ends : {&accepted_, &dialled_}) {
      for (End& end : *ends) end.stream.close();
      for (End& end : *ends) EXPECT_TRUE(loop_.until([&] { return end.closed; }));
    }
    bool closed = false;
    port_.close([&] { closed = true; });
    EXPECT_TRUE(loop_.until([&] { return closed; }));
    EXPECT_EQ(policy_.handshakes, 0U);
  }

  std::unique_ptr<tls::Stream> client_tls_stream() const {
    return tls::Stream::connect(policy_.config.context, "a", tls::Verify::kNo);
  }
  std::string client_hello() const {
    const auto tls_stream = client_tls_stream();
    const Descriptor silent(::socket(AF_INET, SOCK_DGRAM, 0));
    EXPECT_EQ(tls_stream->step_handshake(silent.get()), false);
    return tls_stream->output();
  }
  // The client's end, and the server's.
  std::pair<End&, End&> connect() {
    End& client = dialled_.emplace_back(loop_);
    EXPECT_EQ(client.stream.connect(*numeric_address("127.0.0.1", port_.port())), 0);
    EXPECT_TRUE(loop_.until([&] { return client.connected == 0; }));
    client.stream.start_tls(client_tls_stream());
    EXPECT_TRUE(loop_.until([&] { return client.stream.step_handshake().value(); }));
    EXPECT_TRUE(loop_.until([&] { return accepted_.size() == dialled_.size(); }));
    return {client, accepted_.back()};
  }

  Loop loop_;
  TlsPolicy policy_{.config = {.mode = TlsMode::kRequire, .context = tls::Context::self_signed()},
                    .plain_refusal = "no"};
  ListeningSocket port_;
  std::deque<End> accepted_;
  std::deque<End> dialled_;
};

// A server's TLS stream, and a client that can send any record.
class TlsRecords : public testing::Test {
 protected:
  TlsRecords() {
    ignore_sigpipe();
    EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets_), 0);
    SSL_set_fd(client_, sockets_[0]);
    while (SSL_connect(client_), !server_->step_handshake(sockets_[1]).value()) {
      const std::string records = std::exchange(server_->output(), {});
      EXPECT_EQ(::write(sockets_[1], records.data(), records.size()), std::ssize(records));
    }
  }
  ~TlsRecords() override {
    SSL_free(client_);
    SSL_CTX_free(client_context_);
    for (const int socket : sockets_) ::close(socket);
  }

  void update_key() {
    ASSERT_EQ(SSL_key_update(client_, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
    ASSERT_EQ(SSL_do_handshake(client_), 1);
  }
  size_t read() { return server_->read(sockets_[1], space_); }

  int sockets_[2] = {};
  char space_[4096] = {};
  SSL_CTX* const client_context_ = SSL_CTX_new(TLS_client_method());
  SSL* const client_ = SSL_new(client_context_);
  const std::unique_ptr<tls::Stream> server_ =
      tls::Stream::accept(tls::Context::self_signed(), tls::Verify::kNo);
};

TEST_F(TlsRecords, AKeyMayBeUpdatedButNotInAFlood) {
  update_key();
  ASSERT_EQ(SSL_write(client_, "a", 1), 1);
  EXPECT_EQ(read(), 1U);
  for (int i = 0; i < 50; ++i) update_key();
  ASSERT_EQ(SSL_write(client_, "b", 1), 1);
  EXPECT_EQ(read(), 0U);
  EXPECT_TRUE(server_->input_over());
  EXPECT_EQ(server_->error(), "the remote side sent too many TLS key updates");
}

TEST_F(TlsRecords, TinyOnesAreDecryptedInSmallSteps) {
  for (int i = 0; i < 100; ++i) ASSERT_EQ(SSL_write(client_, "a", 1), 1);
  size_t bytes = read();
  EXPECT_LE(bytes, 16U);
  while (server_->has_input()) bytes += read();
  EXPECT_EQ(bytes, 100U);
}

TEST_F(TlsStream, AHeldBackPipelineContinues) {
  auto [client, server] = connect();
  const std::string record(12'000, 'x');
  server.room = 1000;
  server.limit = 1000;
  server.stream.set_reading(true);
  client.send(record);
  ASSERT_TRUE(loop_.until([&] { return server.input.size() == 1000; }));
  loop_.turns(3);
  EXPECT_EQ(server.input.size(), 1000U);
  server.limit = SIZE_MAX;
  server.room = 100;  // more reads than one turn makes
  server.stream.set_reading(true);
  EXPECT_TRUE(loop_.until([&] { return server.input == record; }));
}

TEST_F(TlsStream, AReaderThatWaitsCostsTheWriterOneBatchOfMemory) {
  auto [client, server] = connect();
  const std::string text = long_text();
  const size_t rest = server.send(text);
  server.stream.end_output();
  loop_.turns(5);
  EXPECT_GT(server.stream.unsent(), text.size() / 4);
  EXPECT_LE(server.stream.unsent(), rest);
  EXPECT_GT(server.stream.buffered_output(), 0U);
  EXPECT_LT(server.stream.buffered_output(), tls::Stream::kBatchBytes + 1024);
  client.stream.set_reading(true);
  ASSERT_TRUE(loop_.until([&] { return client.input_end.has_value(); }));
  EXPECT_EQ(client.input_end, UV_EOF);
  EXPECT_TRUE(client.input == text);
  EXPECT_EQ(server.written, std::vector{0});
  EXPECT_EQ(server.stream.unsent() + server.stream.buffered_output(), 0U);
}

TEST_F(TlsStream, PiecesOfAllSizesArriveInOrder) {
  auto [client, server] = connect();
  const std::string text = long_text().substr(0, 300'000);
  std::vector<ByteStream::Piece> pieces;
  std::string_view rest = text;
  for (const size_t size : {0, 1, 16'383, 16'384, 0, 5, 70'000, 16'385, 7, 300'000}) {
    pieces.push_back(ByteStream::piece(rest.substr(0, size)));
    rest.remove_prefix(pieces.back().len);
  }
  ASSERT_EQ(server.stream.write(pieces), 0);
  EXPECT_TRUE(server.written.empty()) << "the owner is called only from the loop";
  client.stream.set_reading(true);
  EXPECT_TRUE(loop_.until([&] { return client.input == text && !server.written.empty(); }));
}

TEST_F(TlsStream, AClientThatHasHalfClosedStillGetsReplies) {
  for (const bool notifies : {true, false}) {
    auto [client, server] = connect();
    client.send("ask");
    if (notifies) client.stream.end_output();
    if (!notifies) ::shutdown(client.stream.socket().descriptor(), SHUT_WR);
    server.stream.set_reading(true);
    ASSERT_TRUE(loop_.until([&] { return server.input_end.has_value(); }));
    EXPECT_EQ(server.input_end, UV_EOF);
    EXPECT_EQ(server.input, "ask");
    server.send("reply");
    client.stream.set_reading(true);
    EXPECT_TRUE(loop_.until([&] { return client.input == "reply"; }));
  }
}

TEST_F(TlsStream, KeysAndUnreadBytesMoveWithTheConnection) {
  auto [client, first] = connect();
  first.room = first.limit = 3;
  first.stream.set_reading(true);
  client.send("onetwo");
  ASSERT_TRUE(loop_.until([&] { return first.input == "one"; }));
  OpenSocket socket = first.stream.detach();
  first.stream.close();
  End& second = accepted_.emplace_back(loop_);
  ASSERT_EQ(second.stream.attach(socket), 0);
  second.stream.set_reading(true);
  EXPECT_TRUE(loop_.until([&] { return second.input == "two"; }));
}

TEST_F(TlsStream, BytesThatAreNotFromTheOtherSideEndTheInput) {
  auto [client, server] = connect();
  const std::string forged = std::string("\x17\x03\x03\x00\x20", 5) + std::string(32, 'x');
  ASSERT_EQ(::send(client.stream.socket().descriptor(), forged.data(), forged.size(), 0), 37);
  server.stream.set_reading(true);
  ASSERT_TRUE(loop_.until([&] { return server.input_end.has_value(); }));
  EXPECT_EQ(server.input_end, UV_EPROTO);
  EXPECT_EQ(server.input, "");
}

TEST_F(TlsStream, OnlyTheTwoEndsOfAConnectionShareItsBinding) {
  auto [client, server] = connect();
  const std::string binding = client.stream.tls()->channel_binding();
  EXPECT_EQ(server.stream.tls()->channel_binding(), binding);
  EXPECT_NE(connect().second.stream.tls()->channel_binding(), binding);
}

// No processor makes 64 handshakes in 2 ms.
TEST_F(TlsStream, ManyHandshakesAreSpreadOverTurns) {
  std::deque<Socket> clients;
  while (clients.size() < 64) clients.push_back(Socket::connect(port_.port()));
  ASSERT_TRUE(loop_.until([&] { return policy_.handshakes == clients.size(); }));
  const std::string hello = client_hello();
  for (Socket& client : clients) client.send(hello), client.step();
  size_t answered = 0;
  const auto count = [&] {
    answered = 0;
    for (Socket& client : clients) client.step(), answered += client.incoming.empty() ? 0 : 1;
    return answered;
  };
  ASSERT_TRUE(loop_.until([&] { return count() != 0; }));
  EXPECT_LT(answered, clients.size());
  EXPECT_TRUE(loop_.until([&] { return count() == clients.size(); }));
}

TEST_F(TlsStream, StrangersLoseTheirSlotsAndNobodyElse) {
  policy_.handshakes_max = [] { return 0; };
  Socket slow = Socket::connect(port_.port(), 0, 2);
  std::deque<Socket> strangers;
  while (strangers.size() < 3 * TlsAcceptor::kHandshakesMin) {
    strangers.push_back(Socket::connect(port_.port(), 0, 3));
  }
  connect();
  EXPECT_LE(policy_.handshakes, TlsAcceptor::kHandshakesMin);
  EXPECT_TRUE(loop_.until([&] { return strangers.front().step(), strangers.front().ended; }));
  slow.step();
  EXPECT_FALSE(slow.ended);
}

TEST_F(TlsStream, AnUnfinishedHandshakeTimesOut) {
  policy_.handshake_timeout_ms = 20;
  Socket client = Socket::connect(port_.port());
  client.send(client_hello());
  client.step();
  EXPECT_TRUE(loop_.until([&] { return client.step(), client.ended; }));
  EXPECT_TRUE(accepted_.empty());
}

TEST_F(TlsStream, PlainTextIsRefusedOrPassedOnWhole) {
  Socket refused = Socket::connect(port_.port());
  refused.send("PING\r\n");
  EXPECT_TRUE(loop_.until([&] { return refused.step(), refused.ended; }));
  EXPECT_EQ(refused.incoming, "no");
  EXPECT_TRUE(accepted_.empty());

  policy_.config.mode = TlsMode::kAllow;
  // Like the hello of a peer with 790 bytes.
  const std::string bytes("\x16\x03\x00\x00", 4);
  Socket allowed = Socket::connect(port_.port());
  allowed.send(bytes);
  ASSERT_TRUE(loop_.until([&] { return allowed.step(), !accepted_.empty(); }));
  accepted_[0].stream.set_reading(true);
  EXPECT_TRUE(loop_.until([&] { return accepted_[0].input == bytes; }));
  EXPECT_EQ(policy_.plain_connections(), 1U);
}

TEST_F(TlsStream, ASilentClientHasPlainTextWhereThatIsAllowed) {
  policy_.config.mode = TlsMode::kAllow;
  policy_.handshake_timeout_ms = 20;
  const Socket silent = Socket::connect(port_.port());
  ASSERT_TRUE(loop_.until([&] { return !accepted_.empty(); }));
  EXPECT_EQ(accepted_[0].stream.tls(), nullptr);
}

}  // namespace
}  // namespace raftkv::server::test
