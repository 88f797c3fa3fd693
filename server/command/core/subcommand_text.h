// An error that subcommands of data and local commands share.
#pragma once

#include <string>

#include "server/command/core/key_spec.h"

namespace raftkv::server {

// "ERR unknown subcommand or wrong number of arguments for 'CREATE'. Try XGROUP HELP."
std::string unknown_arguments(Args args);

}  // namespace raftkv::server
