// The services of the process that local (non-data) commands use. The parts are interfaces, so
// that the same commands run in the simulator and in tests. Code that needs one part takes only
// that part.
#pragma once

#include "server/command/table/client_registry.h"
#include "server/command/table/client_state.h"
#include "server/command/table/cluster_state.h"
#include "server/command/table/command.h"
#include "server/command/table/command_services.h"
#include "server/command/table/dataset_view.h"
#include "server/command/table/node_control.h"
#include "server/command/table/persistence.h"
#include "server/command/table/settings.h"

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
