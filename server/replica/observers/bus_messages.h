// The bus carries published messages to other nodes, in side messages (side_message.h).
//
// All messages that one process publishes form a stream of fragments, which are numbered by their
// offsets. A receiver acknowledges them, so the sender can limit what is in flight. Nothing is sent
// twice: a receiver that finds a gap in the offsets disconnects its subscribers.
//
//   type 8 fragment   stream, offset, acknowledged, end, flags (1 first, 2 last), bytes
//        9 ack        stream, offset
//   the bytes of a message's fragments together:
//                     flags (1 to a shard channel), the sender's changes of users, the channel's
//                     length, the channel, the message
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/pubsub/subscriptions.h"
#include "server/stats/member.h"

namespace raftkv::server {

// After this time without an answer, each side of the bus stops waiting for the other.
inline constexpr uint64_t kBusTimeoutUs = 5'000'000;

// The nodes that a bus connects: the members of this shard, or the nodes of all other shards.
class BusRoute {
 public:
  // Sorted by id. May include this node.
  virtual const std::vector<Member>& nodes() const = 0;
  virtual void send(uint64_t to, std::string message) = 0;
  // Grows with each change of users that is in force here, in the same way on all of these nodes.
  virtual uint64_t user_changes() const = 0;
  virtual std::string name(uint64_t id) const = 0;  // for events

 protected:
  ~BusRoute() = default;
};

// A fragment without bytes is a probe: it only tells the sender's offset.
struct BusFragment {
  uint64_t stream = 0;  // random, new at each start of the sender
  uint64_t offset = 0;
  uint64_t acknowledged = 0;  // by the receiving member, perhaps before it was restarted
  uint64_t end = 0;           // of all that is published, sent or not
  bool first = false;         // of its message
  bool last = false;
  std::string_view bytes{};

  // Offsets count an overhead for each fragment, so that limits in bytes hold for short ones, too.
  uint64_t next_offset() const { return bytes.empty() ? offset : offset + bytes.size() + 64; }
};

// The receiver has received, or given up on, everything before `offset`.
struct BusAck {
  uint64_t stream = 0;
  uint64_t offset = 0;
};

std::string encode_bus_message(const BusFragment& fragment);
std::string encode_bus_message(const BusAck& ack);
// Return nothing if the message is of another type, or damaged. A fragment's bytes point into
// `message`.
std::optional<BusFragment> decode_bus_fragment(std::string_view message);
std::optional<BusAck> decode_bus_ack(std::string_view message);

struct BusPublication {
  Publication publication;
  uint64_t user_changes = 0;  // BusRoute::user_changes() at the sender
};

// Encodes what precedes the channel's name.
std::string encode_publication_header(const Publication& publication, uint64_t user_changes);
std::optional<BusPublication> decode_publication(std::string_view bytes);

}  // namespace raftkv::server
