// The cluster as a Redis Sentinel would show it (--sentinel_listen): the leader's standalone port
// is the master, those of the other members are its replicas, and each member is a Sentinel. Raft
// elects the leader, so this class decides nothing.
//
// Some client libraries redial an address forever once they have got it. So a follower names the
// leader only if the leader has answered a probe that was sent after the client had asked. While no
// leader can be reached, a node names its own standalone port, where connections wait for the next
// one. If that lasts, the master counts as down, and clients ask another Sentinel.
//
// While the leader is being replaced, clients wait for its successor. Any other answer would soon
// be revoked by +switch-master, upon which clients close connections with writes in flight.
// Main thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "server/command/core/host.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/sentinel/sentinel_message.h"
#include "server/sentinel/sentinel_options.h"
#include "server/session/request_sink.h"

namespace raftkv::server {

// A member that has a Sentinel port.
struct SentinelNode {
  uint64_t id = 0;
  Address standalone;
  Address sentinel;
  std::string run_id;
  bool down = false;
  uint64_t silent_ms = 0;
};

struct SentinelView {
  SentinelNode master;
  std::vector<SentinelNode> replicas;   // all but the master
  std::vector<SentinelNode> sentinels;  // all but this node
  uint64_t term = 0;
  bool has_leader = false;
  size_t members = 0;
  size_t quorum = 0;
};

class Sentinel {
 public:
  struct Peers {
    std::function<void(uint64_t to, std::string message)> send;
    std::function<std::vector<uint64_t>()> connected;  // the members to which there is a link
  };

  // `host` must outlive it.
  Sentinel(Host& host, SentinelOptions options, Peers peers);

  // Call this regularly. `interval_ms` must exclude stalls of this node, during which it receives
  // nothing.
  void tick(uint64_t interval_ms);
  // Call this in each turn, before messages to peers and replies are sent. `leader` 0: none known.
  // `changing`: a transfer or an election is about to yield another leader.
  void follow(uint64_t leader, uint64_t term, bool changing);
  // True if follow() has work to do at once.
  bool has_pending_work() const { return must_probe_; }
  // Handles a side message from `from`. False if it is not a SentinelMessage.
  bool on_side_message(uint64_t from, std::string_view bytes);
  // While the process is shutting down, it does not name itself as the master.
  void set_stopping(bool stopping);

  // True if `client` may be given the master's address now. If not, `client` gets may_resume() and
  // must call again with the same `probe`, which is 0 at first.
  bool confirm_master(SessionOwner& client, uint64_t& probe);
  void forget(SessionOwner& client) { waiting_clients_.erase(&client); }
  // Returns the master, replicas and Sentinels as this node sees them. `local_host`, the address
  // that the client has connected to, is used if this node knows only a wildcard address of its
  // own.
  SentinelView view(std::string_view local_host = {}) const;
  // A client that has asked for the replicas checks that their role is `slave`, whereas a client
  // with one address needs `master` at the same ports. The leader answers both, so it learns here
  // which hosts have just asked. Call this before confirm_master(), whose probe then follows it.
  void expect_replica_client(std::string_view client_address);
  // On the leader: true if a client that another node proxies from this address expects a replica.
  bool is_replica_client(std::string_view client_address) const;
  // Requests a leadership transfer without waiting for it. Returns the error, or an empty text.
  std::string_view fail_over();

  const SentinelOptions& options() const { return options_; }
  // The subscribers of the Sentinel port. Only they get events such as +switch-master.
  Subscriptions& subscriptions() { return subscriptions_; }

 private:
  bool leads() const { return leader_ == host_.cluster.self_id(); }
  // Returns the leader's entry; null if this node leads, or if the leader is unknown or down.
  const SentinelNode* remote_leader() const;
  bool leader_is_busy() const;
  const Member* find_member(uint64_t id) const;
  SentinelNode own_node(std::string_view local_host) const;
  SentinelMessage own_message() const;
  void send_hello(uint64_t member);
  void broadcast_hello();
  void update_peer(const Member& member, const SentinelMessage& message);
  void remember_replica_client(const std::string& host);
  void update();
  void wake_clients();
  void announce_master();
  void announce_health(const SentinelNode& node);
  void publish(std::string_view channel, std::string message);
  std::string describe(bool as_sentinel, const SentinelNode& node) const;

  Host& host_;
  const SentinelOptions options_;
  const Peers peers_;
  Subscriptions subscriptions_;

  std::map<uint64_t, SentinelNode> other_nodes_;
  uint64_t leader_ = 0;
  uint64_t term_ = 0;
  bool has_leader_ = false;  // it is this node, or there is a link to it
  uint64_t leaderless_ms_ = 0;
  bool leader_is_changing_ = false;
  bool stopping_ = false;

  std::optional<Address> announced_master_;  // the master, as subscribers know it
  bool claimed_master_as_follower_ = false;  // has since named itself as master while not leading

  std::map<std::string, uint64_t, std::less<>> replica_clients_;  // host -> ms that it still counts

  // One probe of the leader serves all clients that have asked before it was sent.
  uint64_t last_probe_sent_ = 0;
  uint64_t last_probe_answered_ = 0;
  bool must_probe_ = false;
  std::unordered_set<SessionOwner*> waiting_clients_;
};

}  // namespace raftkv::server
