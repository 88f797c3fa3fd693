// Handlers of the set commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::set {

// read.cc
void scard(DataContext& context);
void sismember(DataContext& context);
void smismember(DataContext& context);
void smembers(DataContext& context);
void srandmember(DataContext& context);
void sscan(DataContext& context);

// write.cc
void sadd(DataContext& context);
void srem(DataContext& context);
void smove(DataContext& context);
void spop(DataContext& context);

// combine.cc
void sinter(DataContext& context);
void sinterstore(DataContext& context);
void sintercard(DataContext& context);
void sunion(DataContext& context);
void sunionstore(DataContext& context);
void sdiff(DataContext& context);
void sdiffstore(DataContext& context);

}  // namespace raftkv::server::set
