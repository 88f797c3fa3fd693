// raftkv-cli: `raftkv-cli <command> --flag value ...`. The commands are in commands/.
#pragma once

#include <span>
#include <string>

#include "client/cli/output/console.h"

namespace raftkv::client {

// Runs a command to its end and returns the exit code. `args`: without the program's name.
int run_cli(std::span<const std::string> args, const Console& console);

}  // namespace raftkv::client
