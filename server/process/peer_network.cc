#include "server/process/peer_network.h"

#include <glog/logging.h>

#include <functional>
#include <mutex>

#include "server/net/on_pool.h"
#include "server/replica/group/shard_envelope.h"

namespace raftkv::server {

PeerNetwork::PeerNetwork(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
                         const ReplicaSlot& replica, const DataDirectory& directory,
                         EventWatch& watch)
    : ReplicaClusterState(replica),
      config_(config),
      loop_(loop),
      peer_loop_(peer_loop),
      directory_(directory),
      watch_(watch) {}

Result<> PeerNetwork::start(const std::string& listen_host, PeerOptions options) {
  options.lock = &peer_loop_.lock();
  options.tls = config_.peer_tls;
  options.shard_id = config_.shard_id;
  options.cluster_name = config_.cluster_name;
  // All shards have the same name. The suffix keeps a node from joining another shard.
  if (!options.cluster_name.empty() && config_.replica.shard > 1) {
    options.cluster_name += "/" + std::to_string(config_.replica.shard);
  }
  options.self_id = config_.node_id;
  options.self = config_.announced;
  options.listen_host = listen_host;
  options.listen_port = config_.peer_port;
  options.listens = !config_.redis.only_standalone;
  options.listed = config_.members;
  options.queue_bytes_max = config_.peer_queue_bytes_max;
  options.snapshots.rate_bytes_per_s = config_.snapshot_rate_bytes;
  options.on_reached = [this] {
    if (!std::exchange(addresses_changed_, true))
      peer_loop_.post([this] { refresh_member_addresses(); });
  };
  options.on_known_peer_changed = std::bind_front(&PeerNetwork::persist_known_peer, this);
  options.on_part_of_message = [this](uint64_t id) {
    replica_->consensus().shared().receiving_from(id);
  };
  options.on_peer_down = [this](uint64_t id) { replica_->consensus().shared().peer_down(id); };
  options.on_shard_link = [this](OpenSocket socket) {
    if (peer_loop_.queue_full()) return;
    peer_loop_.post(
        [this, socket = std::move(socket)]() mutable { shards_->serve(std::move(socket)); });
  };
  transport_ = std::make_unique<PeerTransport>(peer_loop_.get(), std::move(options),
                                               std::bind_front(&PeerNetwork::receive, this));
  shards_.emplace(loop_, transport_->make_dialer(loop_), [this](std::string_view message) {
    replica_->on_shard_message(message);
    const ShardPeer self{replica_->state().shard().number(), replica_->consensus().id()};
    return !ShardEnvelope(message).is_misdirected(self);
  });
  return transport_->start();
}

Result<> PeerNetwork::restore() {
  auto known_peers = RAFTKV_TRY(KnownPeers::open(config_.data_dir));
  known_peers_.emplace(std::move(known_peers));
  transport_->restore(directory_.identity(), known_peers_->all());
  return {};
}

// Drops Raft messages until the data of --import_rdb are stored, so that no node without them can
// vote or be elected.
void PeerNetwork::send(const raft::Message& message) {
  if (directory_.identity().import_pending) return;
  ++traffic_.messages_sent;
  transport_->send(message);
}

void PeerNetwork::receive(raft::Message message) {
  if (directory_.identity().import_pending) return;  // see send()
  ++traffic_.messages_received;
  watch_.on_message(message);
  replica_->consensus().shared().step(std::move(message));
}

std::vector<PeerLinkStatus> PeerNetwork::link_status() const {
  const std::lock_guard lock(peer_loop_.lock());
  return transport_->status();
}

Member PeerNetwork::reached(const Member& logged) const {
  const std::lock_guard lock(peer_loop_.lock());
  return transport_->reached(logged);
}

void PeerNetwork::set_members(const std::vector<Member>& members,
                              const MembershipStatus& membership) {
  const std::lock_guard lock(peer_loop_.lock());
  transport_->set_members(members, membership);
}

void PeerNetwork::refresh_member_addresses() {
  const std::lock_guard lock(peer_loop_.lock());
  addresses_changed_ = false;
  reached_members_ = replica_->members().all();
  for (Member& member : reached_members_) member = transport_->reached(member);
}

std::optional<PeerTraffic> PeerNetwork::peer_traffic() const {
  const std::lock_guard lock(peer_loop_.lock());
  return traffic_;
}

std::vector<LinkInfo> PeerNetwork::links() const {
  std::vector<LinkInfo> links;
  for (const PeerLinkStatus& link : link_status()) {
    if (link.connected) links.push_back({link.id, true, link.age_ms, link.queued_bytes});
    if (link.inbound_age_ms) links.push_back({link.id, false, *link.inbound_age_ms, 0});
  }
  return links;
}

// Stores or (with nullopt) forgets a peer in KnownPeers, which detects wiped data directories.
// Writes in the thread pool, because an fsync may outlast an election timeout. Nothing waits for
// it: at worst, a crash loses the write, and a wipe at the same moment goes unnoticed.
void PeerNetwork::persist_known_peer(uint64_t id, const std::optional<KnownPeer>& peer) {
  unwritten_peer_changes_.emplace_back(id, peer);
  if (!writing_known_peers_) write_known_peers();
}

void PeerNetwork::write_known_peers() {
  writing_known_peers_ = true;
  on_pool(
      peer_loop_.get(),
      [this, changes = std::exchange(unwritten_peer_changes_, {})] {
        for (const auto& [id, peer] : changes) {
          const auto kept = peer ? known_peers_->learn(id, *peer) : known_peers_->forget(id);
          // Without the file, a member whose directory was wiped is detected only until this
          // process exits.
          if (!kept) LOG(ERROR) << kept.error();
        }
      },
      [this] {
        writing_known_peers_ = false;
        if (!unwritten_peer_changes_.empty()) write_known_peers();
      });
}

}  // namespace raftkv::server
