// Which arguments are passwords, which SLOWLOG and MONITOR must not show.
#pragma once

#include <cstddef>
#include <string_view>

#include "server/command/core/command.h"

namespace raftkv::server {

inline constexpr std::string_view kRedacted = "(redacted)";

inline bool is_secret(const CommandSpec& spec, Args args, size_t index) {
  return spec.secret != nullptr && spec.secret(args, index);
}

// For CommandSpec::secret.
bool is_secret_of_auth(Args args, size_t index);
bool is_secret_of_hello(Args args, size_t index);
bool is_secret_of_config_set(Args args, size_t index);

// True if some call of this command or its subcommands has a password.
bool may_have_secrets(std::string_view command);
// CommandSpec::secret for a command whose arguments from kName on are another call. That call may
// be malformed, so if its command can take a password, all its arguments are redacted.
template <size_t kName>
bool is_secret_of_quoted_call(Args args, size_t index) {
  return index > kName && may_have_secrets(args[kName]);
}

}  // namespace raftkv::server
