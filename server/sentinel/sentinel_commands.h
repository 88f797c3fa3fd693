// A command of the Sentinel port. PING, AUTH, HELLO, QUIT and CLIENT share their handlers with the
// other ports.
#pragma once

#include <string>

#include "base/error.h"
#include "server/command/core/host.h"
#include "server/sentinel/sentinel.h"

namespace raftkv::server {

struct SentinelCommand {
  enum class Needs : uint8_t {
    kNothing,
    kMaster,    // its reply names the master: Sentinel::confirm_master() comes first
    kPassword,  // it transfers leadership, so it always needs a user that may do that
  };

  const CommandSpec* spec = nullptr;
  void (*run)(Sentinel&, LocalContext&) = nullptr;  // null: the handler in `spec`
  Needs needs = Needs::kNothing;
  std::string full_name{};  // "sentinel|masters"
};

// The command that `args` call. The error, for an unknown command or a wrong number of arguments,
// is in Redis's words.
Result<const SentinelCommand*> find_sentinel_command(Args args);

}  // namespace raftkv::server
