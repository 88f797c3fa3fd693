// The side message (raft::SideMessage) that the Sentinels of two members exchange.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/cluster/member_context.h"

namespace raftkv::server {

struct SentinelMessage {
  // The sender's ports. A host that stands for all interfaces means the sender's client host.
  Address standalone;
  Address sentinel;
  std::string run_id;
  bool on_loopback = false;      // see SentinelOptions
  uint64_t probe = 0;            // not 0: the receiver is to answer if it leads
  uint64_t answer = 0;           // the probe that this message answers
  uint64_t transfer_term = 0;    // not 0: transfer leadership, if leader in this term
  std::string replica_client{};  // not empty: a client on this host has asked for the replicas

  std::string encode() const;
  // Returns nullopt for a malformed message or another kind of side message.
  static std::optional<SentinelMessage> decode(std::string_view message);
};

}  // namespace raftkv::server
