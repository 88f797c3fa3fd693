// The hello: a node's identity, versions and addresses, exchanged in the handshake. The dialler
// sends it in its first frame, and the acceptor in its reply (server/peer/handshake.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"

namespace raftkv::server {

// The versions of the peer protocol that this program speaks after the handshake. The handshake
// itself has tagged fields (server/peer/tagged_fields.h), so that any two releases can exchange a
// hello. Versions before 10 were never released.
inline constexpr uint32_t kPeerProtocolLowest = 10;
inline constexpr uint32_t kPeerProtocolVersion = 10;

// The largest payload of a frame during the handshake.
inline constexpr size_t kHandshakeBytesMax = 4608;
// The longest join request text. The welcome frame that answers a join request may exceed
// kHandshakeBytesMax by this much.
inline constexpr size_t kJoinRequestBytesMax = 8192;
inline constexpr size_t kShardIdBytesMax = 255;
inline constexpr size_t kClusterNameBytesMax = 127;
inline constexpr size_t kHostBytesMax = 255;
inline constexpr size_t kMarkBytesMax = 255;
inline constexpr size_t kImportDigestBytesMax = 127;
inline constexpr size_t kFoundersMax = 31;
inline constexpr size_t kNonceBytes = 32;

// What the dialler wants to use the connection for.
enum class Purpose : uint8_t {
  kMessages = 1,     // raft messages and pings
  kSnapshot = 2,     // one snapshot (server/peer/snapshot/snapshot_frames.h)
  kClient = 3,       // the clients that the dialler proxies (server/standalone/proxy_link.h)
  kJoinRequest = 4,  // the hello asks, and the welcome answers (server/cluster/join_request.h)
  kShard = 5,        // messages from a node of another shard (server/peer/shard_network.h)
};

// The sender's membership, according to its own log.
struct MembershipClaim {
  uint64_t index = 0;      // log index of the sender's membership; 0: the bootstrap one
  bool committed = false;  // that node knows that this membership is committed
  std::string mark{};      // Member::mark
};

// One run of a node's process: Hello::node_id and Hello::run.
struct PeerProcess {
  uint64_t node_id = 0;
  uint64_t run = 0;
};

struct Hello {
  uint64_t node_id = 0;
  uint32_t lowest_version = kPeerProtocolLowest;
  uint32_t highest_version = kPeerProtocolVersion;
  uint64_t incarnation = 0;
  uint64_t target_id = 0;  // the node that the sender expects to talk to
  std::string shard_id{};
  Purpose purpose = Purpose::kMessages;
  std::optional<MembershipClaim> claim{};  // nothing if its own log does not name it as a member
  // The sender's address. A node that knows no members yet sends its replies there.
  std::string client_host{};
  uint16_t client_port = 0;
  std::string peer_host{};
  uint16_t peer_port = 0;
  // Random bytes, so that an answer can't be replayed. Only in a dialler's hello.
  std::string nonce{};
  // A random id of the sending process, 0 if it is not sent. It tells apart two processes that run
  // on copies of one data directory.
  uint64_t run = 0;
  // The incarnations of the cluster's founders, by id (server/peer/founding.h). Empty if the sender
  // joins and has met no member yet. While it is founding: the listed ids, with 0.
  std::map<uint64_t, uint64_t> founders{};
  uint64_t list_digest = 0;     // not 0 while the sender is founding; `shard_id` may be empty then
  std::string import_digest{};  // Identity::import_digest
  // Both are "client_host:port@peer_host:port", or empty.
  std::string listed_address{};  // of the sender, in its own --cluster
  std::string target_address{};  // at which the sender dials the target
  std::string join_request{};    // Purpose::kJoinRequest: request or reply; the rest is ignored
  std::string cluster_name{};    // --cluster_name. Only a dialler sends it

  bool founding() const { return list_digest != 0; }
};

void encode_hello(const Hello& hello, std::string& out);
Result<Hello> decode_hello(std::string_view bytes);

// The newest version of the protocol that both speak; nothing if there is none.
std::optional<uint32_t> common_version(const Hello& one, const Hello& other);

// Sanitizes a text from another machine for the log: printable, and limited in length.
inline constexpr size_t kPrintableMax = 600;
std::string printable(std::string_view text);

}  // namespace raftkv::server
