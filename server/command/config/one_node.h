// SHUTDOWN and CONFIG REWRITE have a lasting effect on one node. A client of --standalone_listen
// does not choose the node that it talks to, so they are refused there, unless there is only one
// node.
#pragma once

#include <string_view>

namespace raftkv::server {

struct LocalContext;

// If that applies to this client, replies that `command` is refused, and returns true.
bool refuse_at_standalone_port(LocalContext& context, std::string_view command);

}  // namespace raftkv::server
