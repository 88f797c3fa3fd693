// Classifies error replies: whether the command was executed, and whether to send it again.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "client/address.h"

namespace raftkv::client {

// Redis has no code for this error, so its sentence is a part of the protocol.
inline constexpr std::string_view kTooManyClientsError = "ERR max number of clients reached";

enum class ErrorClass : uint8_t {
  kFinal,       // not executed; sending the command again would give the same error
  kMoved,       // not executed: another node is the leader
  kTransient,   // not executed: no leader, still loading, connection limit, ...
  kUnknown,     // the command may or may not have taken effect
  kNoSession,   // not executed now; the server no longer knows if an earlier attempt was executed
  kWrongShard,  // no attempt with this number was or will be executed: another shard has the slot
  kReplyGone,   // an earlier attempt was executed, but the server no longer has its reply
};

// Classifies `error`, an error reply without its leading '-'.
ErrorClass classify_error(std::string_view error);

// The address in "MOVED 16287 127.0.0.1:7003". If the host is empty, it is that of `from`, the node
// that answered. Nothing if the error has no address.
std::optional<Address> moved_to(std::string_view error, const Address& from);

}  // namespace raftkv::client
