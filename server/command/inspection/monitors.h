// MONITOR: connections that get a line for each command that this node runs for a client, in
// Redis's format. Main thread only.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "server/command/core/command.h"

namespace raftkv::server {

class Subscriber;

class Monitors {
 public:
  bool any() const { return !monitors_.empty(); }
  void add(Subscriber& subscriber);
  // Call it before the subscriber is destroyed.
  void remove(const Subscriber& subscriber) { std::erase(monitors_, &subscriber); }

  // Sends the line of a command to all monitors. It does not show passwords, nor commands that
  // administer the server. `source`: the client's address, or "lua".
  void show(const CommandSpec& spec, Args args, uint32_t database, std::string_view source);

 private:
  std::vector<Subscriber*> monitors_;
};

// Handler of MONITOR.
void monitor(LocalContext& context);

}  // namespace raftkv::server
