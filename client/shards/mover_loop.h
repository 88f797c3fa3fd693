// Performs the actions of a state machine of core/mover_step.h on real shards. It decides nothing.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/error.h"
#include "client/admin/reporter.h"
#include "client/shards/core/mover_step.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

struct MoverOptions {
  std::string spool_dir = "/var/tmp";
  int64_t patience_s = 60;  // for a shard that does not answer, and for a lag that does not shrink
  bool force = false;       // although a target seems to lack room
};

// Calls `next` until it fails or is done. The first call gets the reports that `cluster` has.
Result<> run_mover_loop(const std::function<Result<MoverAction>(const MoverObservation&)>& next,
                        ClusterAdmin& cluster, const MoverOptions& options, Reporter& reporter);

}  // namespace raftkv::client
