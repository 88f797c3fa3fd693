// Finds a node that answers, so that a command does not start with a frozen one. A frozen process
// still accepts connections, and the command would wait for its reply.
#pragma once

#include <chrono>
#include <vector>

#include "client/address.h"

namespace raftkv::client {

// Pings all nodes at once and moves the one that answers first to the front. The order stays as it
// is if no node answers within a quarter of `timeout`, the time limit of the command.
std::vector<Address> fastest_first(std::vector<Address> nodes, std::chrono::milliseconds timeout);

}  // namespace raftkv::client
