// What a session needs to know of the commands about the connection.
#pragma once

#include <optional>

#include "server/command/acl/access.h"

namespace raftkv::server {

// With which a call of AUTH or HELLO logs in. Nothing for other calls.
inline std::optional<acl::Credentials> credentials_in(const CommandSpec& spec, Args args) {
  return spec.credentials != nullptr ? spec.credentials(args) : std::nullopt;
}

}  // namespace raftkv::server
