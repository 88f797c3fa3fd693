// One client of the standalone port, on a node that does not lead. The proxy passes the client's
// bytes to the leader and back, without parsing them. It uses a connection to the leader's peer
// port, where nodes authenticate each other (server/peer/handshake.h).
//
// Nothing is ever sent to a second leader. When the leader changes or its connection ends, the
// client's connection ends too, and the client library connects again. Loop thread only.
#pragma once

#include <uv.h>

#include <cstdint>
#include <expected>
#include <span>
#include <string>
#include <string_view>

#include "server/net/byte_stream.h"
#include "server/net/client_source.h"
#include "server/peer/dialer.h"
#include "server/proxy/pump.h"

namespace raftkv::server {

class ProxyConnection final : public Pump::Owner {
 public:
  class Port {
   public:
    virtual ~Port() = default;
    // A dial of the leader has ended. Without success the client waits again. An error without a
    // code: end() was called.
    virtual void on_dialled(ProxyConnection& proxy, const PeerVerdict& result) = 0;
    // Requests periodic calls of check().
    virtual void watch() = 0;
    // The last call: the proxy may be deleted.
    virtual void gone(ProxyConnection& proxy) = 0;
  };

  // `buffer`: Pump::kBufferBytes, shared by all proxy connections.
  ProxyConnection(uv_loop_t* loop, std::span<char> buffer, Dialer& dialer, Port& port);
  ~ProxyConnection() override;
  ProxyConnection(const ProxyConnection&) = delete;
  ProxyConnection& operator=(const ProxyConnection&) = delete;

  // Takes the next connection of `listener`. It waits then, and is not read. Returns 0 or a libuv
  // error; close() is still to be called.
  int accept(ListeningSocket& listener, unsigned keepalive_s);
  const ClientSource& source() const { return source_; }
  uint64_t accepted_ms() const { return accepted_ms_; }

  // --- while it waits for a leader
  bool waits() const { return state_ == State::kWaiting; }
  // True if the client has closed its connection, or at least its sending direction.
  bool client_has_hung_up() const { return client_.stream.socket().has_hung_up(); }
  // Dials the leader of `term`.
  void dial(Dialer::Request leader, uint64_t term);
  // This node leads now, and serves the client itself. Closes the proxy.
  OpenSocket take_client();
  // Tries once to send the text, and closes the proxy. It does not wait, because many clients may
  // be refused at a time.
  void refuse(std::string_view words);

  // True if this client is proxied to `leader` in `term`.
  bool belongs_to(uint64_t leader, uint64_t term) const {
    return leader_id_ == leader && term_ == term;
  }
  // Lets the leader answer the requests that it has, and close the connection. The proxy stops
  // waiting when nothing has come for `quiet_ms`. Cancels a dial in flight.
  void end(uint64_t quiet_ms);
  // Closes the client's connection gracefully, without a reset. No more replies follow.
  void close_gracefully();
  void close();

  // Checks the timeouts. False if no further call is needed before the next event.
  bool check();

 private:
  enum class State : uint8_t {
    kWaiting,     // for a leader
    kDialling,    // connecting, and the handshake
    kForwarding,  // bytes in both directions
    kEnding,      // after end(): only the leader's replies are forwarded
    kLingering,   // close_gracefully(): until the client closes, too
    kClosed,
  };

  // One of the two connections. Its input belongs to one pump, and its output to the other.
  class Side final : public ByteStream::Owner {
   public:
    Side(uv_loop_t* loop, ProxyConnection& proxy, Pump& input, Pump& output)
        : stream(loop, *this), proxy_(proxy), input_(input), output_(output) {}

    ByteStream stream;

   private:
    std::span<char> space() override { return input_.space(); }
    void on_received(size_t bytes) override;
    void on_input_end(int status) override { input_.ended(status); }
    void on_written(int status) override { output_.written(status); }
    void on_closed() override;

    ProxyConnection& proxy_;
    Pump& input_;
    Pump& output_;
  };

  void on_source_end(Pump& pump, int status) override;
  void target_failed(Pump& pump) override;

  void dialled(const Dialer::Result& result);
  void wait_again(const PeerError& reason);
  void end_requests();

  uv_loop_t* loop_;
  Dialer& dialer_;
  Port& port_;
  State state_ = State::kWaiting;
  ClientSource source_;
  uint64_t accepted_ms_ = 0;
  uint64_t since_ms_ = 0;             // loop time at which the state began
  uint64_t close_after_idle_ms_ = 0;  // end()
  bool client_input_ended_ = false;   // the client sends no more
  bool awaits_reply_ = false;         // the client has sent bytes, and the leader none since then

  uint64_t leader_id_ = 0;
  uint64_t term_ = 0;
  Dialer::Id dial_ = 0;  // in kDialling

  Side client_;
  Side leader_;
  int open_sides_ = 2;  // how many of client_ and leader_ are open or closing
  Pump to_leader_;      // client to leader
  Pump to_client_;      // leader to client
};

}  // namespace raftkv::server
