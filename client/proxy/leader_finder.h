// Maintains the leader in the route. It polls all nodes and follows the highest term, so it leaves
// a frozen leader as soon as the others have replaced it. Loop thread only.
#pragma once

#include <map>
#include <span>

#include "client/proxy/node_channel.h"

namespace raftkv::client::proxy {

class LeaderFinder {
 public:
  explicit LeaderFinder(Environment& environment);

  // Call this every few milliseconds.
  void tick();
  // Valid once the route has a term.
  const Target& leader() const { return leader_; }
  // Why a node has refused the proxy, if retrying will not help; else empty.
  const std::string& refusal() const { return refusal_; }
  // True if new connections to the leader fail, even though existing ones may work.
  bool new_links_fail() const { return new_links_fail_; }

 private:
  struct Node {
    Node(Environment& environment, Address address)
        : target{std::move(address)}, channel(environment) {}

    Target target;
    NodeChannel channel;
    std::vector<Endpoint> endpoints;
    size_t failures = 0;
    bool resolving = false;
    uint64_t resolve_at_ms = 0;
    bool is_seed = false;  // it was named on the command line
    bool is_member = false;
    bool refuses = false;
    std::string problem;  // as last logged
  };

  Node& add(const Address& address);
  uint64_t poll_interval_ms(const Node& node) const;
  void poll(const std::shared_ptr<Node>& node);
  void check_new_links();
  void on_status(Node& node, const std::string& line);
  void on_error(Node& node, const Error& error);
  void follow(const Node& node, uint64_t term);
  void learn_members(std::span<const std::string_view> addresses, bool complete);

  Environment& environment_;
  Route& route_;
  std::map<Address, std::shared_ptr<Node>> nodes_;
  Target leader_;
  std::string shard_id_;
  uint64_t confirmed_at_ms_;  // when the leader last answered
  std::string refusal_;
  NodeChannel probe_{environment_};
  bool new_links_fail_ = false;
  uint64_t probed_epoch_ = 0;
};

}  // namespace raftkv::client::proxy
