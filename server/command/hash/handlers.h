// Handlers of the hash commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::hash {

// read.cc
void hget(DataContext& context);
void hmget(DataContext& context);
void hexists(DataContext& context);
void hstrlen(DataContext& context);
void hlen(DataContext& context);
void hkeys(DataContext& context);
void hvals(DataContext& context);
void hgetall(DataContext& context);

// scan.cc
void hscan(DataContext& context);
void hrandfield(DataContext& context);

// ttl.cc
void hexpire(DataContext& context);
void hpexpire(DataContext& context);
void hexpireat(DataContext& context);
void hpexpireat(DataContext& context);
void httl(DataContext& context);
void hpttl(DataContext& context);
void hexpiretime(DataContext& context);
void hpexpiretime(DataContext& context);
void hpersist(DataContext& context);
void hgetex(DataContext& context);
void hsetex(DataContext& context);

// write.cc
void hset(DataContext& context);
void hmset(DataContext& context);
void hsetnx(DataContext& context);
void hdel(DataContext& context);
void hgetdel(DataContext& context);
void hincrby(DataContext& context);
void hincrbyfloat(DataContext& context);

}  // namespace raftkv::server::hash
