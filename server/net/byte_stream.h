// The connections of a node: with clients, with other nodes, and over HTTP. Only this file and
// byte_stream.cc name libuv's functions for TCP, and a test checks that.
//
// The owner of a stream sees plain text, whether or not the connection has TLS
// (docs/internals/network.md, section "TLS"). Only for the thread of its loop.
#pragma once

#include <sys/socket.h>
#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"
#include "base/tls/stream.h"
#include "server/net/duplex_stream.h"
#include "server/net/sockets.h"

namespace raftkv::server {

class ListeningSocket;
class TlsAcceptor;

// A connection that is being moved from one ByteStream to another. The destructor closes the
// connection if no stream has taken it. It may be moved to another thread.
class OpenSocket {
 public:
  OpenSocket() = default;
  ~OpenSocket();
  OpenSocket(OpenSocket&& other) noexcept { *this = std::move(other); }
  OpenSocket& operator=(OpenSocket&& other) noexcept {
    std::swap(descriptor_, other.descriptor_);
    std::swap(tls_stream_, other.tls_stream_);
    std::swap(plaintext_count_token_, other.plaintext_count_token_);
    return *this;
  }
  OpenSocket(const OpenSocket&) = delete;
  OpenSocket& operator=(const OpenSocket&) = delete;

  int descriptor() const { return descriptor_; }

 private:
  friend class ByteStream;
  friend class ListeningSocket;

  int descriptor_ = -1;  // -1: no socket, or the process had no descriptor left for it
  std::unique_ptr<tls::Stream> tls_stream_;
  std::shared_ptr<const void> plaintext_count_token_;  // see TlsPolicy
};

// The socket of a ByteStream: its addresses and its options.
class TcpSocket {
 public:
  TcpSocket(const TcpSocket&) = delete;
  TcpSocket& operator=(const TcpSocket&) = delete;

  // The addresses of both ends. The family is AF_UNSPEC if there is no connection.
  sockaddr_storage remote_end() const;
  sockaddr_storage local_end() const;
  int descriptor() const;  // -1: none
  // Sets TCP_NODELAY, and TCP keepalive after `keepalive_s` seconds of silence (0: off).
  void set_tcp_options(unsigned keepalive_s);
  // The kernel ends the connection if sent bytes stay unacknowledged for this long; 0: its default.
  void set_tcp_user_timeout(uint64_t timeout_ms);
  // For a connection without heartbeats of its own. After 10 s of silence the kernel sends three
  // probes in 15 s, and ends the connection if none is answered. This turns set_tcp_user_timeout()
  // off, which would also end a connection whose other side is alive but has no room for more data.
  void enable_keepalive_probes();
  // True if the other side has ended or reset the connection. This also works while reading is
  // off, when ByteStream::Owner::on_input_end() does not come.
  bool has_hung_up() const;

 private:
  // The stream opens, reads, writes and closes the handle.
  friend class ByteStream;

  TcpSocket() = default;
  uv_handle_t* handle() { return reinterpret_cast<uv_handle_t*>(&tcp_); }
  const uv_handle_t* handle() const { return reinterpret_cast<const uv_handle_t*>(&tcp_); }
  uv_stream_t* stream() { return reinterpret_cast<uv_stream_t*>(&tcp_); }
  const uv_stream_t* stream() const { return reinterpret_cast<const uv_stream_t*>(&tcp_); }

  uv_tcp_t tcp_{};
};

// One connection with a socket of its own.
class ByteStream final : public DuplexStream {
 public:
  ByteStream(uv_loop_t* loop, Owner& owner);
  // Destroy a stream only after close() and Owner::on_closed(), even if it never had a connection.
  ~ByteStream() override;
  ByteStream(const ByteStream&) = delete;
  ByteStream& operator=(const ByteStream&) = delete;

  // --- the beginning: one of these, once. They return a status.
  // Takes the next connection of `listener`.
  int accept(ListeningSocket& listener);
  // Takes the connection that another stream has detached, with its TCP options.
  int attach(OpenSocket& socket);
  // Owner::on_connected() follows if this returns 0.
  int connect(const sockaddr_storage& address);

  // --- the handshake of TLS, before any other input or output. A ListeningSocket has made it
  // already for the connections that it offers.
  void start_tls(std::unique_ptr<tls::Stream> tls_stream);
  // Performs one step of the handshake. False: call it again after Owner::on_input_waiting().
  Result<bool> step_handshake();
  // Owner::on_input_waiting() follows once, when the socket is readable. Nothing is read.
  void await_input();
  // Null if the connection has plain text.
  const tls::Stream* tls() const;
  std::string certificate_name() const { return tls() != nullptr ? tls()->verified_name() : ""; }
  // Describes an error `status` of this stream: the TLS error if there is one, else libuv's text.
  std::string error_text(int status) const;

  // --- input and output
  void set_reading(bool reading) override;
  int try_write(std::span<const Piece> pieces) override;
  int write(std::span<const Piece> pieces) override;
  size_t unsent() const override;
  // An encrypted copy of some of the unsent bytes: about 64 KiB at most.
  size_t buffered_input() const override;
  size_t buffered_output() const override;
  void end_output() override;

  // --- the end
  void close() override;
  void reset() override;
  bool is_closing() const { return uv_is_closing(socket_.handle()) != 0; }
  // Takes the connection out, for another stream. No bytes may be unsent. close() must follow,
  // unless the result has no descriptor: then this stream still has the connection.
  OpenSocket detach();

  // --- the socket
  uv_loop_t* loop() const override { return socket_.tcp_.loop; }
  TcpSocket& socket() { return socket_; }
  const TcpSocket& socket() const { return socket_; }

 private:
  struct Tls;

  void finish_closing();
  void watch_socket(bool watching);
  uv_buf_t ask_for_space();
  void on_read(ssize_t bytes);
  void end_input(int status);
  void written(int status);
  void shut_down_output();

  void decrypt();
  void decrypt_next_turn();
  void records_sent(int status);

  Owner& owner_;
  TcpSocket socket_;
  // The two libuv requests share their memory, because a stream writes only after it has connected.
  union {
    uv_connect_t connect_;
    uv_write_t write_;
  };
  std::unique_ptr<Tls> tls_;
  std::shared_ptr<const void> plaintext_count_token_;  // see TlsPolicy
  bool reading_ = false;
  bool watching_socket_ = false;    // libuv reports input
  bool awaiting_input_ = false;     // from await_input() to on_input_waiting()
  bool in_space_callback_ = false;  // in Owner::space()
  bool input_ended_ = false;        // on_input_end() was called
  bool writing_ = false;            // from write() to on_written()
  bool output_ended_ = false;
  bool closed_ = false;  // on_closed() was called
};

// A port that accepts connections, with TLS if its ListenRequest has a policy.
class ListeningSocket {
 public:
  // Further connections wait in the kernel for the next turn of the loop. libuv alone would accept
  // for as long as new ones come or, since release 1.45, only one.
  static constexpr size_t kAcceptsPerTurn = 64;

  ListeningSocket() = default;
  // The socket must not be open: destroy it only after close() or a failed open().
  ~ListeningSocket();
  ListeningSocket(const ListeningSocket&) = delete;
  ListeningSocket& operator=(const ListeningSocket&) = delete;

  // `on_connection` is called with 0 when a connection waits for ByteStream::accept(), and with a
  // negative libuv error if one could not be accepted. Use this only while the process starts,
  // because resolving a name blocks. The error is one line for the operator.
  Result<> open(uv_loop_t* loop, const ListenRequest& request,
                std::function<void(int status)> on_connection);
  // Like open(), for a unix socket: see bind_unix_socket(). The caller removes its file.
  Result<> open_unix(uv_loop_t* loop, const std::string& path, uint32_t mode, int backlog,
                     std::function<void(int status)> on_connection);
  // `closed` is called from the loop.
  void close(std::function<void()> closed);
  bool is_open() const { return port_ != nullptr; }
  uint16_t port() const;  // 0 if it is not open, or a unix socket
  // Returns a request with which another loop can accept connections from this socket, which must
  // stay open meanwhile. The caller sets `tls`, because a policy belongs to one thread.
  ListenRequest share() const;

 private:
  friend class ByteStream;

  // What libuv refers to until it has closed the handles.
  struct Port {
    Port(ListeningSocket& socket, uv_loop_t* loop, std::function<void(int)> on_each);
    ~Port();
    int bind(const ListenRequest& request, const sockaddr_storage& address);
    int listen(int queue_length);
    void offer(int status);
    void pass_on();
    void accept_more();
    void begin_turn();
    void on_handle_closed();

    ListeningSocket& owner;
    TlsPolicy* tls = nullptr;
    std::unique_ptr<TlsAcceptor> acceptor;  // if there is a policy
    std::optional<OpenSocket> ready;        // not from libuv, while it is offered
    uv_tcp_t tcp{};
    uv_idle_t next_turn{};
    size_t offered = 0;  // in this turn; if over the limit, the last one is not accepted yet
    int handles = 2;     // libuv handles not closed yet, plus 1 for the acceptor
    std::function<void(int)> on_connection;
    std::function<void()> closed;
    int backlog = 0;
  };
  std::unique_ptr<Port> port_;
};

}  // namespace raftkv::server
