// The sending side of a client connection. It writes replies at once, and keeps the rest if the
// socket has no more room. Replies are not copied, and long strings are released as soon as they
// are sent. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>

#include "resp/reply_buffer.h"
#include "server/net/duplex_stream.h"

namespace raftkv::server {

class OutputWriter {
 public:
  // Call this first, and again only while the writer is not busy().
  void set_stream(DuplexStream& stream) { stream_ = &stream; }

  // Sends `output` and leaves it empty. Does nothing while busy(). Returns 0 or a negative libuv
  // error.
  int write(resp::ReplyBuffer& output);
  // The owner of the stream must pass on the status of on_written(). Continues with the kept rest.
  // Returns 0, or the error that has ended the output.
  int written(int status);

  // Bytes of an earlier write() are still unsent.
  bool busy() const { return busy_; }
  // Bytes given to write() and not yet taken by the stream.
  size_t unsent() const {
    return busy_ ? pending_replies_.size() - bytes_in_flight_ + stream_->unsent() : 0;
  }
  // Memory for the kept replies, without the long strings that they refer to.
  size_t buffer_bytes() const { return pending_replies_.memory() + buffered_output(); }
  size_t buffered_output() const { return stream_->buffered_output(); }
  uint64_t sent() const { return submitted_bytes_ - unsent(); }

 private:
  int write_step();

  DuplexStream* stream_ = nullptr;
  resp::ReplyBuffer
      pending_replies_;         // the kept replies; the stream is sending the bytes at the front
  size_t bytes_in_flight_ = 0;  // how many bytes those are
  bool busy_ = false;
  uint64_t submitted_bytes_ = 0;  // bytes given to write()
};

}  // namespace raftkv::server
