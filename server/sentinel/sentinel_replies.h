// Handlers of SENTINEL's subcommands, and of ROLE and INFO at the Sentinel port.
#pragma once

#include "server/command/core/host.h"
#include "server/sentinel/sentinel.h"

namespace raftkv::server::sentinel_replies {

void masters(Sentinel& sentinel, LocalContext& context);
void master(Sentinel& sentinel, LocalContext& context);
void master_address(Sentinel& sentinel, LocalContext& context);
void replicas(Sentinel& sentinel, LocalContext& context);
void sentinels(Sentinel& sentinel, LocalContext& context);
void check_quorum(Sentinel& sentinel, LocalContext& context);
void failover(Sentinel& sentinel, LocalContext& context);
void reset(Sentinel& sentinel, LocalContext& context);
void role(Sentinel& sentinel, LocalContext& context);
void info(Sentinel& sentinel, LocalContext& context);

}  // namespace raftkv::server::sentinel_replies
