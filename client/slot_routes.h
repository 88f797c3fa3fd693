// Which nodes get the commands of each slot, as a client has learned it from CLUSTER SLOTS. Not
// thread-safe.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/node_group.h"
#include "client/reply.h"

namespace raftkv::client {

class SlotRoutes {
 public:
  explicit SlotRoutes(std::vector<Address> nodes) : given_(std::move(nodes)) {}

  // The nodes that the client was given. They get all commands until it has heard of shards.
  NodeGroup& given() { return given_; }
  const NodeGroup& given() const { return given_; }
  bool has_shards() const { return !shards_.empty(); }

  NodeGroup& owner_of(std::string_view key);
  // Null if no group has this session any more.
  NodeGroup* holder_of(int64_t session);
  // The shard that has this node; null if none has.
  NodeGroup* shard_with(const Address& address);
  // In turn, each node that is known, but not in `group`. Nothing if there is none.
  std::optional<Address> next_node_outside(const NodeGroup& group);

  // `slots`: the reply of `from` to CLUSTER SLOTS. If one node has all slots, that is ignored
  // until there are `surely_shards`. All groups stay valid.
  void learn(const Reply& slots, const Address& from, bool surely_shards);
  // Frees what learn() has made obsolete. No group may be busy.
  void prune();

 private:
  struct Shard {
    explicit Shard(std::vector<Address> nodes) : group(std::move(nodes)) {}

    NodeGroup group;
    std::vector<std::string> names;  // of its nodes; unlike addresses, they are never used again
  };

  Shard& update_shard(std::vector<Address> nodes, std::vector<std::string> names);

  NodeGroup given_;
  std::list<Shard> shards_;
  std::map<uint16_t, Shard*> owners_;  // by the last slot of each range
  size_t next_node_ = 0;
  bool changed_ = false;  // since prune()
};

}  // namespace raftkv::client
