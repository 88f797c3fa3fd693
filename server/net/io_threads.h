// Threads that read, write and encrypt for the main thread (--io_threads). To the main thread each
// looks like a node that proxies clients: it has their relays (relay.h), and exchanges batches of a
// Multiplexer with the main thread.
//
// The threads share no client state. A socket with its TLS session, and each batch, belongs to one
// thread at a time, and is handed over under a mutex. A thread without work sleeps in its event
// loop. This class is for the main thread only.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "server/net/byte_stream.h"
#include "server/net/multiplexer.h"

namespace raftkv::server {

class IoThreads {
 public:
  // Starts `count` threads, at least one.
  IoThreads(uv_loop_t* loop, size_t count);
  // Destroy this only after stop() has called `done`.
  ~IoThreads();

  // Gives `socket` to the thread with the fewest clients, and opens `stream` for its bytes.
  void adopt(OpenSocket socket, MultiplexedStream& stream);
  // About how many sockets are still open although their streams are closed.
  size_t lingering_sockets() const;
  // Ends the threads when all streams are closed. Their last replies get time until `deadline_ms`,
  // a loop time. `done` may destroy this object.
  void stop(uint64_t deadline_ms, std::function<void()> done);

 private:
  class Thread;

  std::vector<std::unique_ptr<Thread>> threads_;
  size_t running_ = 0;
  std::function<void()> done_;
};

}  // namespace raftkv::server
