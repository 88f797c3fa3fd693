// One TCP connection that carries frames, dialled or accepted. Confined to its event loop.
//
// However the connection ends, the loop calls Owner::on_closed() exactly once. The stream may be
// destroyed only then.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "raft/codec.h"
#include "server/net/byte_stream.h"
#include "server/peer/frame.h"

namespace raftkv::server {

class FrameStream final : private ByteStream::Owner {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    // A dialled connection is established.
    virtual void on_connected() {}
    // Handles one received frame. Returning an error closes the connection.
    virtual Result<> on_frame(const Frame& frame) = 0;
    // More bytes of a frame came in, and it is still not complete.
    virtual void on_part_of_frame() {}
    // The socket has taken the frames for which it had no room at flush().
    virtual void on_sent() {}
    // The last call. `reason` is what close() was given, or what went wrong. May destroy the
    // stream.
    virtual void on_closed(const std::string& reason) = 0;
  };

  FrameStream(uv_loop_t* loop, Owner& owner, size_t payload_bytes_max);
  ~FrameStream() override = default;
  FrameStream(const FrameStream&) = delete;
  FrameStream& operator=(const FrameStream&) = delete;

  // Begins to connect; a failure, also an immediate one, is reported by on_closed().
  // With a `tls_stream`, Owner::on_connected() comes after the handshake of TLS.
  void connect(const sockaddr_storage& address, std::unique_ptr<tls::Stream> tls_stream = nullptr);
  // Takes the next connection of `listener` and begins to read. on_closed() reports a failure.
  void accept(ListeningSocket& listener);
  // The same for a connection that another stream has handed over.
  void attach(OpenSocket& socket);
  // Sets TCP keepalive, which detects dead hosts, and TCP_USER_TIMEOUT, which ends a connection
  // whose bytes are not acknowledged.
  void set_timeouts(unsigned keepalive_s, uint64_t user_timeout_ms);
  void enable_keepalive_probes() { stream_.socket().enable_keepalive_probes(); }

  // Queues a frame. flush() hands what is queued to the kernel, with one vectored write.
  void send(FrameType type, std::string_view payload);
  // Queues a frame whose payload `encode(std::string& out)` appends. False, and nothing is queued,
  // if it is longer than `payload_bytes_max`.
  template <typename Encode>
  bool send_encoded(FrameType type, size_t payload_bytes_max, Encode&& encode) {
    std::string& chunk = open_chunk().text;
    const size_t begin = begin_frame(chunk);
    encode(chunk);
    if (chunk.size() - begin - kFrameHeaderBytes > payload_bytes_max) {
      chunk.resize(begin);
      return false;
    }
    end_frame(chunk, begin, type);
    pending_bytes_ += chunk.size() - begin;
    return true;
  }
  // Like send_encoded(), for a frame of type kRaft. Large entries are sent without being copied.
  bool send_message(const raft::Message& message, size_t payload_bytes_max);
  void flush() {
    if (pending_bytes_ != 0) write_pending();
  }

  void close(std::string reason);
  // Sends what is queued, shuts down the sending side, and closes once the other side has closed
  // too. To close while bytes still arrive would cause a reset, which could destroy the sent data.
  // No more frames are read, and after `discard_bytes_max` further bytes the stream closes. There
  // is no timeout here: the owner may call close().
  void close_after_sending(std::string reason, size_t discard_bytes_max = SIZE_MAX);

  // Takes the connection out, for a stream of another loop, and closes this one. All queued bytes
  // must be sent. Returns no connection if bytes have come after the last frame.
  OpenSocket hand_over(std::string reason);

  // All further calls go to `owner`. May be called from Owner::on_frame().
  void set_owner(Owner& owner) { owner_ = &owner; }
  void set_payload_bytes_max(size_t bytes) { reader_.set_payload_bytes_max(bytes); }
  bool is_closing() const { return stream_.is_closing(); }
  // The libuv error with which the stream has ended; 0 if there is none.
  int error() const { return error_; }
  // Queued and not yet taken by the kernel.
  size_t unsent_bytes() const { return pending_bytes_ + stream_.unsent(); }
  // Total bytes: queued, taken by the kernel, received.
  uint64_t queued_total() const { return written_ + pending_bytes_; }
  uint64_t sent_total() const { return queued_total() - unsent_bytes(); }
  uint64_t received_total() const { return received_; }
  // Loop time at which bytes last came in.
  uint64_t received_ms() const { return received_ms_; }
  sockaddr_storage remote_end() const { return stream_.socket().remote_end(); }
  int descriptor() const { return stream_.socket().descriptor(); }
  bool has_tls() const { return stream_.tls() != nullptr; }
  // The TLS channel binding, for the handshake. Empty without TLS.
  std::string channel() const { return has_tls() ? stream_.tls()->channel_binding() : ""; }

 private:
  // Consecutive frames. Small ones share the text, so that a write needs few iovecs.
  struct Chunk {
    std::string text;
    std::vector<raft::SharedPayload> shared;

    // Calls visit(piece) for the bytes from offset `begin` of the text on.
    void for_each_piece(size_t begin, const auto& visit) const;
  };

  void on_connected(int status) override;
  void on_input_waiting() override;
  std::span<char> space() override { return reader_.space(); }
  void on_received(size_t bytes) override;
  void on_input_end(int status) override;
  void on_written(int status) override;
  void on_closed() override;

  // Closes the stream after libuv has reported `status`.
  void fail(int status);
  void start_reading();
  void finish_ending();
  Chunk& open_chunk();
  void write_pending();
  void recycle();

  uv_loop_t* loop_;
  Owner* owner_;
  ByteStream stream_;
  std::unique_ptr<tls::Stream> tls_stream_;  // until TCP is connected
  FrameReader reader_;
  std::vector<Chunk> pending_;  // queued for flush()
  size_t pending_bytes_ = 0;
  uint64_t written_ = 0;  // bytes that left pending_
  uint64_t received_ = 0;
  uint64_t received_ms_ = 0;
  std::vector<Chunk> sending_;       // chunks that the socket had no room for
  bool closing_after_send_ = false;  // close_after_sending() was called
  size_t discard_bytes_left_ = 0;    // while closing_after_send_
  std::string reason_;
  int error_ = 0;
};

}  // namespace raftkv::server
