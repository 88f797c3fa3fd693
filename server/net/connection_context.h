// The state and the limits that all client connections of one listener share. Main thread only.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "base/histogram.h"
#include "base/memory_ceiling.h"
#include "server/command/core/client_state.h"
#include "server/net/client_options.h"
#include "server/net/fair_queue.h"
#include "server/net/shed_queue.h"
#include "server/stats/stats.h"

namespace raftkv::server {

class ClientConnection;

// The connections that the next flush has to look at, each once.
class DirtyConnections {
 public:
  static constexpr size_t kNone = SIZE_MAX;

  size_t add(ClientConnection& connection) {
    slots_.push_back(&connection);
    return slots_.size() - 1;
  }
  void remove(size_t slot) { slots_[slot] = nullptr; }
  // Null where the connection has been removed.
  ClientConnection* at(size_t slot) const { return slots_[slot]; }
  size_t size() const { return slots_.size(); }
  bool empty() const { return slots_.empty(); }
  // Drops the first `count` slots; the connections after them move to the front.
  void drop_front(size_t count);

 private:
  std::vector<ClientConnection*> slots_;
};

// The memory of one connection, or of all together.
struct ClientMemory {
  size_t buffers = 0;  // for requests, replies, messages, and the state of its session
  // The peak of unsent output, in bytes, since the output was last empty. The peak counts because a
  // shared long string is freed only when its last byte is sent.
  size_t unsent = 0;
  // Until the login: `buffers`, plus what TLS and the kernel's socket buffers hold.
  size_t before_login = 0;
  size_t waiting = 0;  // `buffers`, while a large request waits for memory
  // Otherwise the part of `buffers` that no admission can hold back: what a relay has sent ahead,
  // and the first bytes that a connection in the overload queue has received.
  size_t read_ahead = 0;
  // `buffers`, from the admission of a request of that size until it has run.
  size_t large = 0;
  size_t moderate = 0;
  size_t large_waiting = 0;  // `waiting`, if it has already received more than a moderate request
};

// What the connections of one listener share.
struct ConnectionContext {
  static constexpr size_t kReadBufferBytes = size_t{256} << 10;
  // The time budget of a turn for reading and executing requests. Local commands such as INFO run
  // at once, so without it a pipeline of them could block the event loop for any time.
  static constexpr uint64_t kTurnMs = 5;

  // True if reading, parsing and executing have used up this turn's time. The rest waits for the
  // next turn, because a leader that does not send its heartbeats in time loses its leadership.
  // Calls update_turn_clock().
  bool turn_is_over();
  // Sets `clock_ms`. The first call in a turn starts that turn's budget.
  void update_turn_clock();
  // Sets `clock_ms`, and returns the time since it was last set.
  uint64_t advance_clock();
  // The time that the commands of this turn have taken, and that their replies will take.
  uint64_t turn_cost_ms() const { return clock_ms - turn_began_ms + turn_sending_ms; }
  // True if the commands of this turn have allocated so much that eviction must run before more.
  bool turn_took_much_memory() const;
  // True if a connection must wait in `overload_queue` before it executes anything. Call it after
  // update_turn_clock().
  bool is_overloaded() const;
  // Records that an allocation has failed, or that the process is near its memory limit. The limits
  // of data, log and clients are independent of each other, and fragmentation has none, so this can
  // happen although all of them hold.
  void record_shortage();
  bool has_shortage() const { return uv_now(loop) < shortage_until_ms; }
  // maxmemory-clients, or less for a while after a shortage. 0: no limit.
  size_t buffer_limit() const;
  // Of `waiting` and memory.read_ahead, the bytes for which no client is evicted. Waiting requests
  // have received some bytes already, and must not keep the oldest one from finishing.
  size_t tolerated_bytes(size_t waiting) const;
  // True if the connection whose part of `memory` is `own` may take `more` bytes for a large
  // request.
  bool has_room(const ClientMemory& own, size_t more, bool is_oldest, bool is_moderate) const;
  // True if new requests should be read in small steps, because they may have to wait.
  bool is_input_scarce() const {
    return options.buffer_bytes_max != 0 && (memory.buffers > options.buffer_bytes_max / 4 ||
                                             memory.large > large_requests_bytes_max / 2);
  }
  // Sets `part`, which is one connection's part of `memory`, to `value`.
  void set_memory(ClientMemory& part, ClientMemory value) {
    memory.buffers += value.buffers - part.buffers;
    memory.unsent += value.unsent - part.unsent;
    memory.before_login += value.before_login - part.before_login;
    memory.waiting += value.waiting - part.waiting;
    memory.read_ahead += value.read_ahead - part.read_ahead;
    memory.large += value.large - part.large;
    memory.moderate += value.moderate - part.moderate;
    memory.large_waiting += value.large_waiting - part.large_waiting;
    part = value;
  }

  DurationHistogram reply_times;  // ClientListener::reply_times()

  uv_loop_t* loop = nullptr;
  ClientOptions options;
  Stats* stats = nullptr;
  std::function<void(ClientConnection&)> on_closing;  // the connection no longer counts as a client
  std::function<void(ClientConnection&)> on_closed;   // the connection may be deleted

  std::unique_ptr<char[]> read_buffer = std::make_unique_for_overwrite<char[]>(kReadBufferBytes);
  uint64_t turn = 1;  // grows with each flush
  uint64_t timed_turn = 0;
  uint64_t clock_ms = 0;       // a coarse monotonic clock
  HeapMeter turn_heap;         // since timed_turn began
  uint64_t turn_began_ms = 0;  // of timed_turn: at its first read, or after its first command
  // Replies are sent at the end of the turn, so the time for those of timed_turn is predicted from
  // what each connection's last replies took.
  uint64_t turn_sending_ms = 0;
  size_t login_bytes = 0;  // parsed in this turn for connections that have not logged in
  ClientMemory memory;
  size_t large_requests_bytes_max = SIZE_MAX;  // ClientListener::limit_large_requests()
  // The connections that are receiving a large request or transaction, the oldest first.
  std::list<ClientConnection*> large_requests;
  uint64_t shortage_until_ms = 0;
  size_t delayed_subscribers = 0;  // ClientListener::has_delayed_subscribers()
  bool output_is_scarce = false;   // unsent replies take memory that other clients need
  DirtyConnections dirty;
  FairQueue<ClientConnection> overload_queue;
  ShedQueue<Stranger> not_logged_in;
};

// "id=7 addr=127.0.0.1:51234 name=worker"
std::string name_in_log(const ClientState& client);

}  // namespace raftkv::server
