// The connections to the other members, and the addresses at which the members are reached. The
// transport runs in the peer loop (server/process/loop/peer_loop.h), so its callbacks run under the
// consensus lock, in the main thread, the standby or the log writer.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "server/health/event_watch.h"
#include "server/peer/known_peers.h"
#include "server/peer/shard_network.h"
#include "server/peer/transport/transport.h"
#include "server/process/data_directory.h"
#include "server/process/loop/peer_loop.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"

namespace raftkv::server {

class PeerNetwork final : public ReplicaClusterState {
 public:
  // The references must outlive this object.
  PeerNetwork(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
              const ReplicaSlot& replica, const DataDirectory& directory, EventWatch& watch);

  // --- before the loops run; the errors are one line for the operator ------------------------

  // Binds the peer port. `options` has the callbacks of the other parts of the process.
  Result<> start(const std::string& listen_host, PeerOptions options);
  // Passes the identity and the known peers in the open data directory to the transport.
  Result<> restore();

  // --- under the consensus lock --------------------------------------------------------------

  PeerTransport& transport() { return *transport_; }
  void send(const raft::Message& message);

  // --- main thread, without the lock ---------------------------------------------------------

  ShardNetwork& shards() { return *shards_; }
  std::vector<PeerLinkStatus> link_status() const;
  // Returns `logged` with the addresses at which it is currently reachable.
  Member reached(const Member& logged) const;
  // Dials new members, and disconnects removed ones.
  void set_members(const std::vector<Member>& members, const MembershipStatus& membership);
  // Updates members().
  void refresh_member_addresses();

  const std::string& shard_id() const override { return directory_.shard_id(); }
  const std::vector<Member>& members() const override { return reached_members_; }
  std::optional<PeerTraffic> peer_traffic() const override;
  std::vector<LinkInfo> links() const override;

 private:
  void receive(raft::Message message);
  void persist_known_peer(uint64_t id, const std::optional<KnownPeer>& peer);
  void write_known_peers();

  const Config& config_;
  uv_loop_t* const loop_;
  PeerLoop& peer_loop_;
  const DataDirectory& directory_;
  EventWatch& watch_;

  // The members in the log, with their reachable addresses. Only the main thread writes, under the
  // lock.
  std::vector<Member> reached_members_;
  // Set by restore(). Later, only one thread of the pool at a time changes them.
  std::optional<KnownPeers> known_peers_;

  // Under the consensus lock.
  std::vector<std::pair<uint64_t, std::optional<KnownPeer>>>
      unwritten_peer_changes_;  // not written yet
  bool writing_known_peers_ = false;
  bool addresses_changed_ = false;  // refresh_member_addresses() is posted
  PeerTraffic traffic_;
  std::unique_ptr<PeerTransport> transport_;

  std::optional<ShardNetwork> shards_;  // set by start(); main thread only
};

}  // namespace raftkv::server
