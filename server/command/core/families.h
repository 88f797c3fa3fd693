// The declarations of the command families, for command_table.cc.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server {

// The command families that have their own folder and namespace.
namespace bitmap {
std::span<const CommandSpec> commands();
}
namespace bloom {
std::span<const CommandSpec> commands();
}
namespace geo {
std::span<const CommandSpec> commands();
}
namespace hash {
std::span<const CommandSpec> commands();
}
namespace hyperloglog {
std::span<const CommandSpec> commands();
}
namespace json {
std::span<const CommandSpec> commands();
}
namespace list {
std::span<const CommandSpec> commands();
}
namespace pubsub {
std::span<const CommandSpec> commands();
}
namespace set {
std::span<const CommandSpec> commands();
}
namespace sort {
std::span<const CommandSpec> commands();
}
namespace sorted_set {
std::span<const CommandSpec> commands();
}
namespace stream {
std::span<const CommandSpec> commands();
}

std::span<const CommandSpec> debug_commands();
std::span<const CommandSpec> compatibility_commands();  // FAILOVER LOLWUT ...
std::span<const CommandSpec> replication_commands();    // SYNC PSYNC REPLCONF

// None, except in the programs that link tests/support/next_release.cc.
std::span<const CommandSpec> test_commands();

}  // namespace raftkv::server
