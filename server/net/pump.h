// Copies bytes from one stream to another, in one direction, without looking at them. Bytes that
// the receiver does not take at once are kept, and nothing is read until it has taken them. So at
// most one buffer waits here, and a slow receiver applies back-pressure. Confined to its event
// loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/net/duplex_stream.h"

namespace raftkv::server {

class Pump {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    // The sender's input has ended, and all of it was forwarded. `status` is UV_EOF or
    // what went wrong.
    virtual void on_source_end(Pump& pump, int status) = 0;
    // A write to the receiver has failed.
    virtual void target_failed(Pump& pump) = 0;
  };
  static constexpr size_t kBufferBytes = size_t{64} << 10;

  // `buffer` may be shared by all pumps of a loop. The pump lives until both streams are closed.
  Pump(DuplexStream& from, DuplexStream& to, std::span<char> buffer, Owner& owner)
      : from_(from), to_(to), buffer_(buffer), owner_(owner) {}
  Pump(const Pump&) = delete;
  Pump& operator=(const Pump&) = delete;

  // Begins to read.
  void start();
  // Reads no more. What is kept is still sent.
  void pause();
  // Keeps reading, and drops the bytes. Otherwise the sender's last bytes would cause a reset,
  // which could destroy the data on their way to the sender.
  void drop_rest();

  // What the streams report: the sender's input, and the end of a write to the receiver.
  std::span<char> space() const { return buffer_; }
  void received(size_t bytes);
  void ended(int status) { owner_.on_source_end(*this, status); }
  void written(int status);

  // True while a write to the receiver is in flight.
  bool busy() const { return busy_; }
  // The memory for bytes that the receiver has not taken.
  size_t kept_bytes() const { return busy_ ? unsent_data_.size() + to_.buffered_output() : 0; }
  // Loop time at which bytes last came, or were taken.
  uint64_t last_activity_ms() const { return last_activity_ms_; }

 private:
  void forward(std::string_view bytes);

  DuplexStream& from_;
  DuplexStream& to_;
  std::span<char> buffer_;
  Owner& owner_;
  std::string unsent_data_;  // what the receiver has yet to take
  bool busy_ = false;
  bool paused_ = false;
  bool dropping_ = false;
  uint64_t last_activity_ms_ = 0;
};

}  // namespace raftkv::server
