// The peers of a node, and the limits of its connections to them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/tls/context.h"
#include "server/cluster/cluster_identity.h"
#include "server/net/byte_stream.h"
#include "server/peer/hello.h"
#include "server/peer/known_peers.h"
#include "server/peer/peer_error.h"
#include "server/peer/snapshot_io.h"
#include "server/stats/member.h"

namespace raftkv::server {

// The longest payload of a frame between members. It does not depend on this node's flags: a leader
// with higher limits may have put a larger command into the log, and all members must always be
// able to receive that command.
inline constexpr size_t kFrameBytesMax = size_t{1} << 30;

// TCP keepalive for peer connections, in seconds.
inline constexpr unsigned kPeerKeepaliveS = 10;

// Holds no lock if `lock` is null.
inline std::unique_lock<Mutex> lock_if_any(Mutex* lock) {
  return lock == nullptr ? std::unique_lock<Mutex>() : std::unique_lock(*lock);
}

// The values of --peer_tls. Nodes with adjacent values can connect to each other, so a running
// cluster changes the setting one step at a time.
enum class PeerTls : uint8_t {
  kOff,
  kAllow,    // accepts both, dials with plain text
  kPrefer,   // accepts both, dials with TLS
  kRequire,  // TLS only
};

struct PeerOptions {
  // Set if several threads run the transport's loop in turns: each holds this lock meanwhile.
  Mutex* lock = nullptr;
  std::string shard_id;
  std::string cluster_name;  // may be empty
  uint64_t self_id = 0;
  uint64_t incarnation = 0;
  std::string listen_host;
  uint16_t listen_port = 0;
  bool listens = true;  // false: there is no peer port
  // The members that the group began with, this node included; set_members() changes them. For a
  // node that joins a running group, the list is empty or has only that node.
  std::vector<Member> members;
  // This node is joining a group that knows it. While it knows no other member, it accepts any node
  // of its cluster, and replies at the address that this other node names.
  bool joining = false;
  // As in PeerRegistry::Options.
  std::vector<Member> listed;
  std::function<void(const Founders& founders, const std::string& shard_id)> on_founded;
  std::function<void()> on_reached;
  std::function<void(const Founders& founders)> on_joined;
  std::function<void(uint64_t by)> on_claimed;
  // Where the others reach this node; may be left out if `members` has it.
  Member self;
  // Returns the cluster's current secrets at each handshake. The first is used, and all are
  // accepted. Without a secret, nobody is accepted as a peer.
  std::function<std::vector<std::string>()> secrets;
  std::vector<std::string> current_secrets() const {
    return secrets ? secrets() : std::vector<std::string>();
  }
  PeerTls tls = PeerTls::kOff;
  tls::Context tls_context;                   // set by the transport
  size_t queue_bytes_max = size_t{64} << 20;  // to one peer, not yet taken by the kernel
  size_t frame_bytes_max = kFrameBytesMax;
  uint64_t reconnect_min_ms = 20;  // doubles up to the maximum, with jitter
  uint64_t reconnect_max_ms = 1000;
  uint64_t handshake_timeout_ms = 2000;  // for connecting and the handshake together
  // Resolves the name of a peer. Tests replace it.
  std::function<LookupResult(const std::string& host)> look_up = server::look_up;
  uint64_t ping_interval_ms = 1000;
  // A connection is closed if no bytes are acknowledged, or no ping is answered, for this time.
  uint64_t silence_max_ms = 5000;

  // Called when a part of a member's message has arrived: the member is alive, although the message
  // is not complete yet. May be empty.
  std::function<void(uint64_t id)> on_part_of_message;

  // Called once when a peer's connection to this node has closed, and a new connection to that peer
  // is then rejected (PeerError::is_port_closed()). Its process has probably exited, but a firewall
  // or a proxy can look the same. May be empty.
  std::function<void(uint64_t id)> on_peer_down;

  // The connection to a removed member stays for this time, because the message that commits the
  // removal needs a reply.
  uint64_t removed_peer_linger_ms = 5000;
  // When a peer has moved or was removed, its old connection gets this long to send what is queued.
  uint64_t drain_ms = 2000;

  // The peers that earlier runs of this node have met, and a function that stores changes. The
  // function gets an empty value when a node is not a member any more.
  std::map<uint64_t, KnownPeer> known;
  std::function<void(uint64_t id, const std::optional<KnownPeer>& peer)> on_known_peer_changed;

  // For the connection over which another member proxies its clients. The first function accepts or
  // refuses it, and the second takes it. Without these functions it is refused.
  std::function<Result<>()> serves_clients;
  std::function<void(OpenSocket socket, PeerProcess from)> on_proxy;

  // Takes a connection of Purpose::kShard. If the function is empty, these are refused.
  std::function<void(OpenSocket socket)> on_shard_link;

  // Answers a connection of Purpose::kJoinRequest (server/cluster/join_request.h) with at most
  // kJoinRequestBytesMax, or refuses it. If the function is empty, all join requests are refused.
  std::function<Result<std::string>(std::string_view join_request)> on_join_request;
  // An extra check of each incoming hello, except a join request, before the PeerRegistry's checks.
  // Returns the reason to refuse the connection, or none to continue. May be empty.
  std::function<PeerError(const Hello& hello)> refusal;

  SnapshotOptions snapshots;
};

}  // namespace raftkv::server
