// The connections between simulated nodes. Each process has the production PeerRegistry, which says
// whom the node dials, at which address, and whom it lets in. This class stands for the sockets
// (server/peer/transport/transport_members.cc).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/peer/peer_registry.h"
#include "tests/sim/sim_node.h"

namespace raftkv::sim {

class SimPeers {
 public:
  using Ends = std::pair<uint64_t, uint64_t>;  // the node that dials and sends, and the receiver
  using Refused = std::function<void(const server::Hello& hello, const std::string& why)>;

  SimPeers(const World& world, const Trace& trace, Refused refused)
      : world_(world), trace_(trace), refused_(std::move(refused)) {}

  void started(SimNode& node);
  void ends(uint64_t id);
  void set_members(uint64_t id, const std::vector<server::Member>& members,
                   const server::MembershipStatus& membership);
  // Each node dials the peers to which it has no connection, except across `cut`.
  void dial_all(const std::set<Ends>& cut);
  // Whether messages get from one node to the other.
  bool connected(uint64_t from, uint64_t to) const {
    const auto found = connections_.find({from, to});
    return found != connections_.end() && !found->second.hello.founding();
  }

 private:
  struct Process {
    server::PeerRegistry registry;
    uint16_t port = 0;
    std::map<uint64_t, uint64_t> leaving_since_us{};  // by peer
  };
  struct Handshake {
    server::Hello hello;
    server::Hello welcome;
  };

  void dial(uint64_t from, uint64_t to);
  void close(Ends ends);
  void end_founding(uint64_t id);
  void see_off(uint64_t id, Process& process);

  const World& world_;
  const Trace& trace_;
  Refused refused_;
  std::map<uint64_t, Process> processes_;
  std::map<Ends, Handshake> connections_;
  // The file `peers` of each data directory, by id and incarnation.
  std::map<std::pair<uint64_t, uint64_t>, std::map<uint64_t, server::KnownPeer>> files_;
};

}  // namespace raftkv::sim
