// Which arguments are passwords, which SLOWLOG and MONITOR must not show.
#pragma once

#include <cstddef>
#include <string_view>

#include "server/command/table/command.h"

namespace raftkv::server {

inline constexpr std::string_view kRedacted = "(redacted)";

inline bool is_secret(const CommandSpec& spec, Args args, size_t place) {
  return spec.secret != nullptr && spec.secret(args, place);
}

// For CommandSpec::secret.
bool is_secret_of_auth(Args args, size_t place);
bool is_secret_of_hello(Args args, size_t place);
bool is_secret_of_config_set(Args args, size_t place);

}  // namespace raftkv::server
