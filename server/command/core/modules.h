// The commands that Redis has in modules. Here they are built in, but they are shown as in Redis,
// because client libraries look for the modules.
#pragma once

#include <span>
#include <string_view>

#include "server/command/core/command.h"

namespace raftkv::server {

struct Module {
  std::string_view name;      // in MODULE LIST
  std::string_view group;     // CommandSpec::group of its commands
  std::string_view category;  // their ACL category
  int version = 0;            // of the release whose replies they give: 80600 is 8.6.0
};

std::span<const Module* const> listed_modules();
// Null for a command of Redis itself.
const Module* module_of(const CommandSpec& spec);
// The reply of MODULE LIST, which is also a part of HELLO's.
void reply_modules(resp::ReplyWriter& reply);

}  // namespace raftkv::server
