// Texts about arguments: an error that data and local subcommands share, and a command's syntax.
#pragma once

#include <span>
#include <string>

#include "server/command/core/key_spec.h"

namespace raftkv::server {

struct ArgDoc;

// "ERR unknown subcommand or wrong number of arguments for 'CREATE'. Try XGROUP HELP."
std::string unknown_arguments(Args args);

// Appends the syntax of the arguments, each after a space: " <id> [FORCE]".
void append_arguments(std::string& out, std::span<const ArgDoc> arguments);

}  // namespace raftkv::server
