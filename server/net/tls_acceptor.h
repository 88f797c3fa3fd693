// Performs the TLS handshakes of one port, before the port offers a connection to its owner. So
// owners see only connections that are ready for their first byte, and their replies are encrypted.
//
// A handshake takes about a millisecond of processor time, and after a failover thousands of
// clients come at once. So they wait in a FIFO queue, which gets a part of each turn of the loop.
// A connection takes memory only once its handshake has begun, so only a few may have begun.
// Main thread only.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string_view>

#include "base/log_throttle.h"
#include "server/net/byte_stream.h"
#include "server/net/shed_queue.h"
#include "server/net/tls_policy.h"

namespace raftkv::server {

class TlsAcceptor {
 public:
  static constexpr size_t kHandshakesMin = 16;
  static constexpr size_t kBegunMax = 256;  // each takes 50 KiB, or 110 KiB with a long chain
  // Of those, how many may be within their ClientHello: OpenSSL allocates the size that a hello
  // announces, up to 128 KiB. A real client sends its hello at once.
  static constexpr size_t kInHelloMax = 32;
  // If kBegunMax have begun, the slowest are closed so that those that wait get through in this
  // time.
  static constexpr uint64_t kQueueMs = 5000;
  static constexpr uint64_t kTurnNs = 2'000'000;  // at least one step is made in each turn

  using Ready = std::function<void(OpenSocket socket)>;

  // `purpose`: as in ListenRequest.
  TlsAcceptor(uv_loop_t* loop, TlsPolicy& policy, const char* purpose, Ready ready);
  // Destroy it only after close() has called its `closed` callback.
  ~TlsAcceptor();
  TlsAcceptor(const TlsAcceptor&) = delete;
  TlsAcceptor& operator=(const TlsAcceptor&) = delete;

  // Takes the next connection of `listener`.
  void accept(ListeningSocket& listener);
  // Closes the connections that are not ready yet. `closed` is called from the loop, and may
  // destroy this.
  void close(std::function<void()> closed);

 private:
  class Candidate;

  void enqueue(Candidate& candidate);
  void run_in_each_turn();
  void run_queued_handshakes();
  bool make_room();
  void expire_handshakes();
  void report(const Candidate& candidate, std::string_view failure);
  void finish_if_closed();

  uv_loop_t* const loop_;
  TlsPolicy& policy_;
  const char* const purpose_;
  const Ready ready_;
  uv_idle_t each_turn_{};
  uv_timer_t timer_{};  // runs while there are candidates
  int open_handles_ = 2;
  std::map<uint64_t, std::unique_ptr<Candidate>> candidates_;  // by age; also closing ones
  uint64_t last_id_ = 0;
  ShedQueue<Candidate> open_candidates_;
  ShedQueue<Candidate> begun_;
  ShedQueue<Candidate> in_hello_;
  // Those with input for their first step, and for a later one.
  std::list<Candidate*> first_steps_;
  std::list<Candidate*> later_steps_;
  LogThrottle failures_;
  std::function<void()> closed_;
};

}  // namespace raftkv::server
