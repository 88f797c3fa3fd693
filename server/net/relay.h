// Passes the bytes of one client between its socket and a stream of a Multiplexer, without parsing
// them. The server at the other end of that stream is the leader, for a node that proxies the
// client, or the main thread, for an I/O thread. Nothing is ever sent to a second server: when the
// stream ends, the client's connection ends too. Only for the thread of its loop.
#pragma once

#include <uv.h>

#include <cstdint>
#include <span>
#include <string_view>

#include "server/net/byte_stream.h"
#include "server/net/multiplexer.h"
#include "server/net/pump.h"

namespace raftkv::server {

// The owner of many relays calls check() for at most this many in one turn of its loop.
inline constexpr size_t kRelaysCheckedPerTick = 1024;

class Relay final : private Pump::Owner {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    // The result of open(). If the server has not accepted the client, the relay waits again.
    virtual void on_opened(Relay& /*relay*/, bool /*accepted*/) {}
    // After await_login(): the client is no longer a stranger.
    virtual void on_login(Relay& /*relay*/) {}
    // Requests frequent calls of check().
    virtual void watch() {}
    // The last call: the relay may be deleted.
    virtual void gone(Relay& relay) = 0;
  };

  // `buffer`: Pump::kBufferBytes, shared by all relays of the loop.
  Relay(uv_loop_t* loop, std::span<char> buffer, Owner& owner);
  Relay(const Relay&) = delete;
  Relay& operator=(const Relay&) = delete;

  // The caller connects this first, or else calls close(). The relay waits then, and does not read.
  ByteStream& client() { return client_; }

  bool is_stranger() const { return stranger_; }
  // The memory that the connection takes on this machine, including the kernel's buffers.
  size_t measure_memory() const;

  // --- while it waits
  bool is_waiting() const { return state_ == State::kWaiting; }
  // Treats the client as a Stranger until the server reports its login.
  void await_login() { stranger_ = true; }
  // Asks the server to take the client. The client is read only after it has, so until then another
  // server may be asked instead.
  void open(Multiplexer& server, std::string_view description);
  bool is_opening() const { return state_ == State::kOpening; }
  // Begins to forward, for a server that has had the client's socket itself and opens the stream
  // `id`. That server decides whether the connection lingers at its end.
  void accept(Multiplexer& server, uint64_t id);
  // Takes the connection out, and closes the relay.
  OpenSocket take_client();

  // Tries once to send the text, and closes the relay. It does not wait, because many clients may
  // be refused at a time. The text is omitted if the server may have executed a request.
  void refuse(std::string_view words);
  // Lets the server answer the requests that it has, and close the stream. The relay stops waiting
  // when nothing has come for `quiet_ms`. Cancels an open() in flight.
  void end(uint64_t quiet_ms);
  // Closes the client's connection gracefully, without a reset. No more replies follow.
  void close_gracefully();
  void close();

  // Checks the timeouts, and reports its memory to the server. Call it once a second at least. True
  // if it should be called more often.
  bool check();

 private:
  enum class State : uint8_t {
    kWaiting,     // for a server
    kOpening,     // until the server has accepted the stream, or the stream has closed
    kForwarding,  // bytes in both directions
    kEnding,      // after end(): only the server's replies are forwarded
    kLingering,   // close_gracefully(): until the client closes, too
    kClosed,
  };

  // The owner of one of the two streams. Its input belongs to one pump, its output to the other.
  class Side final : public DuplexStream::Owner {
   public:
    Side(Relay& relay, Pump& input, Pump& output) : relay_(relay), input_(input), output_(output) {}

   private:
    bool is_client() const { return this == &relay_.client_side_; }
    void on_connected(int status) override { relay_.on_answer(status); }
    void on_login_reported() override { relay_.log_in(); }
    std::span<char> space() override;
    size_t kept_bytes() const override { return input_.kept_bytes(); }
    void on_received(size_t bytes) override;
    void on_input_end(int status) override { input_.ended(status); }
    void on_written(int status) override { output_.written(status); }
    void on_closed() override;

    Relay& relay_;
    Pump& input_;
    Pump& output_;
  };

  void on_source_end(Pump& pump, int status) override;
  void target_failed(Pump& pump) override;

  void on_answer(int status);
  void start();
  void log_in();
  size_t read_allowance();
  void drop_requests();
  void end_requests();
  void reset();
  void on_stream_closed();

  Owner& owner_;
  State state_ = State::kWaiting;
  uint64_t since_ms_ = 0;             // loop time at which the state began
  uint64_t close_after_idle_ms_ = 0;  // end()
  bool client_input_ended_ = false;   // the client sends no more
  bool always_lingers_ = true;  // also if the server has closed, and not only ended its output
  bool client_closed_ = false;  // its stream has called on_closed()
  bool awaits_reply_ = false;   // the client has sent bytes, and the server none since then
  bool has_forwarded_ = false;  // the client has sent anything
  bool stranger_ = false;
  uint64_t turn_ms_ = 0;   // loop time at which a stranger was last read
  size_t turn_bytes_ = 0;  // read from the client since then

  Side client_side_;
  Side server_side_;
  ByteStream client_;
  MultiplexedStream server_;
  Pump to_server_;
  Pump to_client_;
};

}  // namespace raftkv::server
