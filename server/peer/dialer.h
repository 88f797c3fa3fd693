// Opens all connections to the peer ports of other nodes: for messages, snapshots and clients. It
// resolves the name, connects, runs the handshake (handshake.h), and checks who has answered.
// Callers decide when to try again. Confined to its event loop.
#pragma once

#include <uv.h>

#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "server/peer/frame_stream.h"
#include "server/peer/hello.h"
#include "server/peer/peer_error.h"
#include "server/peer/peer_options.h"
#include "server/peer/resolver.h"

namespace raftkv::server {

class PeerRegistry;

class Dialer {
 public:
  struct Request {
    uint64_t peer_id = 0;
    Purpose purpose = Purpose::kMessages;
    std::string host{};  // a name, or an address in numbers
    uint16_t port = 0;
    // Selects one of the name's addresses: a caller that adds one for each attempt tries them all.
    uint64_t attempt = 0;
    std::string join_request{};  // for Purpose::kJoinRequest, which any node may answer
  };
  // Valid during the call of Done. To keep the stream, move it out and call set_owner(). Otherwise
  // the dialer closes it.
  struct Connection {
    std::unique_ptr<FrameStream>& stream;
    const Hello& welcome;
  };
  using Outcome = std::expected<Connection, PeerError>;
  using Done = std::function<void(const Outcome&)>;
  using Id = uint64_t;  // never 0

  // The references must outlive the dialer. One that runs in another loop than the transport takes
  // `registry_lock` whenever it uses the registry or the secrets.
  Dialer(uv_loop_t* loop, const PeerOptions& options, PeerRegistry& registry,
         Mutex* registry_lock = nullptr);
  // If dial() was ever called, stop() must have completed before the dialer is destroyed.
  ~Dialer();
  Dialer(const Dialer&) = delete;
  Dialer& operator=(const Dialer&) = delete;

  // Starts a connection attempt. `done` is called once, from the loop and never from within this
  // call. The DNS lookup, and then connect plus handshake, each get
  // PeerOptions::handshake_timeout_ms. The answer of a slower lookup is cached for the next
  // attempt.
  Id dial(Request request, Done done);
  // Cancels an attempt, whose `done` is then never called. Does nothing if the attempt is over, or
  // if `id` is 0.
  void cancel(Id id);
  // Checks the timeouts. Call this several times within PeerOptions::handshake_timeout_ms.
  void check();
  // Cancels all attempts. Calls `stopped` when none has a connection left, which may be at once.
  void stop(std::function<void()> stopped);

 private:
  class Attempt;

  // `visit` may start and end attempts.
  void for_each_attempt(const std::function<void(Attempt&)>& visit);
  void remove(Id id);

  uv_loop_t* loop_;
  const PeerOptions& options_;
  PeerRegistry& registry_;
  Mutex* registry_lock_;
  Resolver resolver_;
  std::map<Id, std::unique_ptr<Attempt>> attempts_;
  Id last_id_ = 0;
  std::function<void()> stopped_;
};

}  // namespace raftkv::server
