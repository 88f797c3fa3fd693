// Handlers of the subcommands of CLUSTER that need the data, in cluster.cc.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::cluster {

void countkeysinslot(DataContext& context);
void getkeysinslot(DataContext& context);

}  // namespace raftkv::server::cluster
