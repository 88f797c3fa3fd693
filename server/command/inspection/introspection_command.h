// The subcommands of LATENCY, SLOWLOG, MODULE, MEMORY and ACL. Tools for Redis call some of them
// when they start.
#pragma once

#include <span>

#include "server/command/core/host.h"

namespace raftkv::server {

std::span<const CommandSpec> latency_subcommands();  // latency_command.cc
std::span<const CommandSpec> slowlog_subcommands();  // slow_log.cc
std::span<const CommandSpec> module_subcommands();
std::span<const CommandSpec> memory_subcommands();  // memory_command.cc
std::span<const CommandSpec> acl_subcommands();     // admin/acl_command.cc

}  // namespace raftkv::server
