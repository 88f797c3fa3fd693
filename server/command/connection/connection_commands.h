// What a session needs to know of the commands about the connection.
#pragma once

#include <optional>

#include "server/command/connection/access.h"

namespace raftkv::server {

// Returns the credentials of an AUTH or HELLO call. Nothing for other calls.
inline std::optional<acl::Credentials> credentials_of_call(const CommandSpec& spec, Args args) {
  return spec.credentials != nullptr ? spec.credentials(args) : std::nullopt;
}

}  // namespace raftkv::server
