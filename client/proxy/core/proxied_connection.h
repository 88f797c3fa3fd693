// One client connection of the sidecar proxy, as a state machine without I/O, clock or thread
// (docs/internals/sidecar-proxy.md). Its owner moves bytes between the four queues and the sockets,
// and calls advance() after each input.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "client/proxy/core/byte_queue.h"
#include "client/proxy/core/link_scheduler.h"
#include "client/proxy/core/resumable_state.h"
#include "resp/request_parser.h"
#include "resp/sidecar_protocol.h"

namespace raftkv::client::proxy {

// Where requests go now.
struct Route {
  uint64_t term = 0;       // of the newest known leader
  uint64_t epoch = 0;      // changes whenever the existing links must be abandoned
  bool reachable = false;  // that leader answers
  uint64_t session = 0;    // 0: there is none, so the leader executes no write
  uint64_t cluster = 0;    // changes if the nodes have formed a new cluster
  // The first attempt to open a session has not ended. Requests wait, because a watch or
  // subscription that begins without a session would not survive an immediate failover.
  bool starting = false;

  friend bool operator==(const Route&, const Route&) = default;
};

struct Counters {
  uint64_t requests = 0;
  uint64_t resent = 0;
  uint64_t recovered = 0;  // replies that came from receipts
  uint64_t unknown = 0;
  uint64_t refused = 0;  // with CLUSTERDOWN
  uint64_t lost_links = 0;
  uint64_t unresumable = 0;  // connections that were closed because their state was lost
};

// What all connections of a proxy share.
struct ProxyContext {
  std::string secret{};  // resp::sidecar::kSecretBytes random bytes
  std::string login{};   // the AUTH request of the proxy's own user; may be empty
  uint64_t outcome_timeout_ms = 0;
  bool logs_messages = true;  // otherwise subscriptions end with their link
  resp::ParserLimits limits{};
  uint64_t now_ms = 0;           // monotonic
  uint64_t link_lost_at_ms = 0;  // a hint that the leader may have changed
  uint64_t attached_at_ms = 0;   // when a link last attached
  bool attach_failed = false;    // a hint that the leader may refuse new links
  bool memory_is_short = false;  // connections should buffer as little as they can
  Route route{};
  Counters counters{};
};

class ProxiedConnection {
 public:
  // `id` must be unique for the secret of `context`, which must outlive this object.
  ProxiedConnection(ProxyContext& context, uint64_t id)
      : context_(context), id_(id), parser_(context.limits) {}

  ByteQueue from_client;
  ByteQueue to_client;
  ByteQueue from_leader;
  ByteQueue to_leader;

  // Also call this when the route has changed, and several times a second.
  void advance();
  void on_client_eof() { client_eof_ = true; }
  // Ends the connection as soon as its pipeline is answered and no transaction is open.
  void drain();
  // Ends the connection now. Unanswered requests get errors.
  void abort();
  // Call this before the last take_acknowledgement().
  void close() { finished_ = true; }
  // True if the client's socket should be closed once `to_client` is sent.
  bool finished() const { return finished_; }

  // If true, the owner connects to the leader of the route, and calls open_link().
  bool wants_link() const;
  LinkPriority link_priority() const;
  void open_link();
  // When this turns false, the owner must close the link's socket before it opens the next one.
  bool has_link() const { return link_ != Link::kNone; }
  void drop_link();
  // True if the leader of the route has yet to resume the subscriptions.
  bool awaits_resumption() const;

  // Back-pressure: whether the owner should read from these sockets.
  bool reads_client() const;
  bool reads_leader() const;
  size_t memory() const;
  // The number to pass to RAFT.PROXY RENEW, if the session may have receipts to discard.
  std::optional<uint64_t> take_acknowledgement();

 private:
  enum class Link : uint8_t { kNone, kAttaching, kServing };
  // Encoded requests that rebuild a part of the connection's state.
  struct Replay {
    uint64_t count = 0;
    std::string requests{};
  };
  static constexpr size_t kPipelineMax = 512;

  void check_invariants() const;
  void follow_route();
  void read_leader();
  void on_attach_error(std::string_view error);
  void on_frame(const resp::sidecar::Frame& frame);
  void on_reply(const resp::sidecar::Frame& frame);
  void on_blocked(std::string_view replacement);
  void on_attached();
  void read_client();
  void send_requests();
  void pop_request();
  void check_timeout();
  void fail_requests(size_t count);
  void finish_if_done();
  void finish_unresumable();
  bool has(resp::sidecar::Status bit) const { return (status_ & bit) != 0; }
  bool in_transaction() const;
  bool is_pinned() const;
  bool lacks_login() const;
  bool is_backlogged() const;
  size_t pipeline_bytes_max() const;
  bool cuts_pipeline() const { return draining_ && context_.now_ms >= cut_pipeline_at_ms_; }

  ProxyContext& context_;
  const uint64_t id_;
  resp::RequestParser parser_;
  bool parser_is_strict_ = false;  // it applies Redis's limits for unauthenticated clients
  bool needs_login_ = false;
  bool has_ever_logged_in_ = false;
  bool client_eof_ = false;
  bool draining_ = false;
  uint64_t cut_pipeline_at_ms_ = 0;
  bool finished_ = false;

  std::deque<std::string> requests_;  // that have no reply yet
  size_t request_bytes_ = 0;
  uint64_t first_number_ = 0;  // of requests_.front()
  size_t in_doubt_ = 0;        // so many of them were sent, and may have taken effect
  size_t pipeline_max_ = kPipelineMax;
  uint64_t session_ = 0;                      // in which they were sent
  std::optional<uint64_t> blocked_since_ms_;  // of requests_.front()
  bool has_receipts_ = false;
  bool abandoned_requests_ = false;  // an old link may still execute them

  // The state as of the last reply, and the changes that take effect with the next one.
  uint8_t status_ = 0;
  Replay login_;
  Replay settings_;
  Replay transaction_;
  std::optional<Replay> next_login_;
  std::optional<Replay> next_settings_;
  ResumableState resumable_;

  Link link_ = Link::kNone;
  Route route_;  // as advance() last saw it
  uint64_t retry_at_ms_ = 0;
  uint64_t retry_delay_ms_ = 0;
  uint64_t stalled_ms_ = 0;  // time without a working link since the last progress
  std::optional<uint64_t> last_stalled_at_ms_;
};

}  // namespace raftkv::client::proxy
