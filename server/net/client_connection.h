// One client connection. It reads bytes, passes the requests to its sink (the session), and sends
// the replies. Replies are written to the socket once a turn, in the listener's flush().
//
// Commands wait while the client leaves too many replies unread, or while the session has no room.
// In the first case the connection goes on reading: a client that sends a whole pipeline before it
// reads any reply would otherwise wait for the server, and the server for the client. It also goes
// on reading while a command waits that may never be answered (such as BLPOP), to notice when the
// client disconnects.
//
// All connections read into one shared buffer. Only input that can't be executed yet (the beginning
// of a request, or commands that must wait) is copied into the connection's own buffer, so an idle
// connection needs none.
//
// Anybody may have opened a connection that has not logged in yet. So it gets one small read at a
// time, and then waits in the attention list for its share of ConnectionContext::login_bytes.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "resp/request_parser.h"
#include "server/command/inspection/duration_histogram.h"
#include "server/command/table/host.h"
#include "server/net/byte_buffer.h"
#include "server/net/byte_stream.h"
#include "server/net/client_options.h"
#include "server/net/client_source.h"
#include "server/net/output_writer.h"
#include "server/net/shed_queue.h"
#include "server/session/request_sink.h"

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
  // The most bytes of output since all was last sent. Long strings among them may be shared, and
  // are freed only with their last byte.
  size_t unsent = 0;
};

// What the connections of one listener share.
struct ConnectionContext {
  static constexpr size_t kReadBufferBytes = size_t{256} << 10;

  // True if reading, parsing and executing have used up this turn's time. The rest waits for the
  // next turn, because a leader that does not send its heartbeats in time loses its leadership.
  bool turn_is_over();
  // The system has refused memory. The limits of data, log and clients are independent of each
  // other, and fragmentation has none, so this can happen although all of them hold.
  void note_shortage();
  // maxmemory-clients, or less for a while after a shortage. 0: no limit.
  size_t buffer_limit() const;

  DurationHistogram reply_times;  // ClientListener::reply_times()

  uv_loop_t* loop = nullptr;
  ClientOptions options;
  Stats* stats = nullptr;
  std::function<void(ClientConnection&)> on_closing;  // the connection no longer counts as a client
  std::function<void(ClientConnection&)> on_closed;   // the connection may be deleted

  std::unique_ptr<char[]> read_buffer = std::make_unique_for_overwrite<char[]>(kReadBufferBytes);
  uint64_t turn = 1;  // grows with each flush
  uint64_t timed_turn = 0;
  uint64_t turn_began_ms = 0;  // of timed_turn: at its first read, or after its first command
  size_t login_bytes = 0;      // parsed in this turn for connections that have not logged in
  ClientMemory memory;
  uint64_t input_freed_ms = 0;    // when a large input buffer was last freed
  uint64_t no_wait_until_ms = 0;  // after a request has waited for memory in vain
  uint64_t shortage_until_ms = 0;
  bool output_is_scarce = false;  // unsent replies take memory that other clients need
  DirtyConnections attention;
  ShedQueue<ClientConnection> not_logged_in;
};

class ClientConnection final : public SessionOwner, private ByteStream::Owner {
 public:
  ClientConnection(ConnectionContext& context, uint64_t id);
  ~ClientConnection() override = default;
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  // Takes the next pending connection of `listener`. Returns 0 or a libuv error. After an error the
  // caller must call close().
  int accept(ListeningSocket& listener);
  // The same for a connection that was accepted elsewhere and has its TCP options already.
  int open(OpenSocket& socket, ClientRoute route);
  // Tries once to send `reply` to a client that is not served. The caller must call close() next.
  void refuse(std::string_view reply);
  bool from_loopback() const { return is_loopback(stream_.remote_end()); }
  // The id, the addresses and the descriptor, for the new session.
  ClientState describe() const;
  std::string certificate_name() const { return stream_.certificate_name(); }
  // Begins to read. From now on `sink` belongs to the connection.
  void start(RequestSink* sink);

  // A hint that the connection and its sink are about to be used. Only between start() and close().
  void prefetch() const;

  // Executes the commands that had to wait, as far as that is possible now.
  void proceed();
  // Writes the replies, and closes the connection if no more can follow. Takes the connection off
  // the attention list, and adds it again if proceed() has more to do at once.
  void write_replies();
  void moved_to_slot(size_t slot) { attention_slot_ = slot; }

  // Closes at the next flush, after one attempt to send the replies that are ready then.
  void kill();
  // Takes no more requests, and closes when the outstanding replies are sent.
  void drain();
  // Makes the client connect again. Like drain(), but a command that has begun and waits (such as
  // WAIT) is finished first.
  void send_off();
  // Closes at once; unsent replies are lost. The sink must not call this.
  void close();

  // Called about once a second. Closes the connection if it has not logged in, was idle or has
  // lingered for too long, and frees buffers that it has not used lately.
  void housekeep();

  // Frees the buffers that are empty, and were kept for the next commands.
  void trim();
  const ClientMemory& memory() const { return memory_; }
  uint64_t id() const { return id_; }
  const ClientState& state() const { return sink_->state(); }

  void output_ready() override { need_attention(); }
  void may_resume() override;
  bool reserve(size_t bytes) override;

 private:
  enum class Phase : uint8_t {
    kOpen,       // reads and executes
    kDraining,   // executes no more; the outstanding replies are still sent
    kLingering,  // all is sent and our side is shut down. Input is read and dropped until the
                 // client closes too: closing a socket that has unread input could destroy the
                 // last reply on its way
    kClosed,     // the stream is closing
  };

  // Input.
  std::span<char> space() override;
  void on_received(size_t bytes) override;
  void on_input_end(int status) override;
  size_t read_allowance();
  bool reads_into_shared() const;
  std::span<char> own_space(size_t bytes);
  bool admit_input(size_t more);

  // Requests.
  void execute_from(std::string_view input, bool shared);
  bool execute_next(std::string_view& input);
  void note_login();
  void hang_up();
  void keep(std::string_view input, bool shared);
  void no_more_requests();
  // The input may have commands that must wait.
  bool stopped() const { return blocked_ || held_; }
  bool held_back() const;
  bool output_full() const;
  bool reads_ahead() const;
  bool can_proceed() const;

  // Output and the end.
  void on_written(int status) override;
  void on_closed() override { context_.on_closed(*this); }
  size_t unsent_bytes() const;
  void account_memory();
  void set_memory(ClientMemory memory);
  void account_sent();
  void time_reply();
  bool takes_nothing() const;
  bool exceeds_output_limit();
  void close_for_output();
  bool over() const;
  void finish();
  void need_attention();
  std::string name() const;

  ConnectionContext& context_;
  const uint64_t id_;
  RequestSink* sink_ = nullptr;
  resp::RequestParser parser_;
  ByteBuffer input_;
  ByteStream stream_;
  OutputWriter writer_;
  ClientMemory memory_;          // its part of ConnectionContext::memory
  size_t wanted_ = 0;            // memory that is set aside for the growth of input_
  uint64_t waits_since_ms_ = 0;  // for that memory; 0: it does not wait
  uint64_t accounted_ = 0;       // sent bytes that the statistics include
  uint64_t asked_ns_ = 0;        // when the command that is being timed came; 0: none is timed
  size_t asked_later_ = 0;       // outstanding commands that came after that one

  Phase phase_ = Phase::kOpen;
  ClientRoute route_ = ClientRoute::kDirect;
  bool blocked_ = false;    // the request at the front of input_ said kWait
  bool resume_ = false;     // may_resume() was called after that
  bool held_ = false;       // execution stopped at a limit, with input left
  bool logged_in_ = false;  // or needs no password. Stays true after RESET
  bool killed_ = false;
  bool hung_up_ = false;     // killed, and the output is not sent
  bool input_over_ = false;  // the client sends no more
  bool linger_ = false;      // the client may still be sending when all is answered
  size_t attention_slot_ = DirtyConnections::kNone;
  uint64_t turn_ = 0;  // the turn in which turn_bytes_ were read
  size_t turn_bytes_ = 0;
  uint64_t active_ms_ = 0;    // loop time of the last byte either way
  uint64_t taken_ms_ = 0;     // when the socket last took bytes, or was offered new ones
  uint64_t deadline_ms_ = 0;  // when to close, if input_over_ or while lingering
  uint64_t started_ms_ = 0;
  uint64_t above_soft_ms_ =
      0;  // since when the output is above OutputLimit::soft_bytes; 0: it is not
};

}  // namespace raftkv::server
