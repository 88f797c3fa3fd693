// An ordered stream of bytes in both directions, with back-pressure: a socket (byte_stream.h), or
// one of many streams that share a connection (multiplexer.h). Only for the thread of its loop.
#pragma once

#include <uv.h>

#include <cstddef>
#include <span>
#include <string_view>

namespace raftkv::server {

// A status is 0 or a negative libuv error.
class DuplexStream {
 public:
  // A stream calls its owner only from the loop, and never from inside one of its own functions.
  // After close() it calls only on_closed().
  class Owner {
   public:
    virtual ~Owner() = default;
    // The result of ByteStream::connect() or MultiplexedStream::open().
    virtual void on_connected(int /*status*/) {}
    // The result of ByteStream::await_input().
    virtual void on_input_waiting() {}
    // Where the next bytes go. If there is no room, the bytes wait in the stream, which asks again
    // in each turn. To prevent that, the owner may call set_reading(false) from here. It must not
    // call close() from here.
    virtual std::span<char> space() = 0;
    // The first `bytes` (more than 0) of the last space() are filled.
    virtual void on_received(size_t bytes) = 0;
    // For how many further bytes the owner has set memory aside. A MultiplexedStream lets the other
    // side send that much beyond its window.
    virtual size_t expected_bytes() const { return 0; }
    // A hint: this MultiplexedStream and others are about to deliver these inputs.
    virtual void preview(std::span<const std::string_view> /*inputs*/) const {}
    // At a relay: the memory for received bytes that the owner could not pass on yet.
    virtual size_t kept_bytes() const { return 0; }
    // At a relay: the server has called MultiplexedStream::report_login().
    virtual void on_login_reported() {}
    // The buffered input of a MultiplexedStream has changed.
    virtual void on_buffered() {}
    // The other end of a MultiplexedStream has taken bytes, and buffered_output() may have changed.
    virtual void on_output_progress() {}
    // No more bytes will come. UV_EOF: the other side has ended its output properly, and may still
    // read ours. Another status may also come while reading is off.
    virtual void on_input_end(int status) = 0;
    // The result of write().
    virtual void on_written(int status) = 0;
    // The last call. It may destroy the stream.
    virtual void on_closed() = 0;
  };

  // Bytes to send. Only piece() makes one.
  using Piece = uv_buf_t;
  static Piece piece(std::string_view bytes) {
    // Streams only read the bytes.
    return uv_buf_init(const_cast<char*>(bytes.data()), static_cast<unsigned>(bytes.size()));
  }

  virtual ~DuplexStream() = default;
  virtual uv_loop_t* loop() const = 0;

  // Reading is off at first. This does nothing after on_input_end().
  virtual void set_reading(bool reading) = 0;

  // The memory, outside of the kernel, for input that the owner has not got yet.
  virtual size_t buffered_input() const = 0;

  // Sends the bytes for which there is room now. Returns their number, which may be 0, or a
  // negative libuv error. TLS may have encrypted more than that. So if bytes are left, the next
  // call must be write() with those that follow, or close().
  virtual int try_write(std::span<const Piece> pieces) = 0;
  // Sends all bytes. They must stay where they are until Owner::on_written() or close(). Only one
  // write() at a time. Returns a status; on_written() follows if this is 0.
  virtual int write(std::span<const Piece> pieces) = 0;
  // How many bytes of write() are not sent yet.
  virtual size_t unsent() const = 0;
  // The memory, outside of the kernel, for copies of output that the other side has no room for.
  virtual size_t buffered_output() const = 0;
  // Tells the other side that no more bytes come, once write() is done. An error is not reported
  // here: the connection is lost then, and reading will show that.
  virtual void end_output() = 0;

  // Closes the stream at once. Bytes of write() that are not sent yet are lost.
  virtual void close() = 0;
  // Like close(), but also drops the bytes that are sent and that the other side has not read. A
  // kernel would keep them for minutes, and the other side would not learn of the end.
  virtual void reset() = 0;
};

}  // namespace raftkv::server
