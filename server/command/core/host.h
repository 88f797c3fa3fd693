// The services of the process that local (non-data) commands use. The parts are interfaces, so
// that the same commands run in the simulator and in tests. Code that needs one part takes only
// that part.
#pragma once

#include "server/command/core/client_registry.h"
#include "server/command/core/client_state.h"
#include "server/command/core/cluster_state.h"
#include "server/command/core/command.h"
#include "server/command/core/command_services.h"
#include "server/command/core/dataset_view.h"
#include "server/command/core/node_control.h"
#include "server/command/core/persistence.h"
#include "server/command/core/settings.h"

namespace raftkv::server {

struct Host {
  ClusterState& cluster;
  DatasetView& dataset;
  CommandServices& services;
  ClientRegistry& clients;
  Settings& settings;
  Persistence& persistence;
  NodeControl& node;
};

// The context of a local command. If the handler writes nothing to `reply`, the client gets no
// reply at all. Only CLIENT REPLY OFF and SKIP, and SHUTDOWN, do that.
struct LocalContext {
  Host& host;
  ClientState& client;
  Args args;
  resp::ReplyWriter& reply;
};

}  // namespace raftkv::server
