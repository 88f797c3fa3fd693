// Handlers of the sorted set commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::sorted_set {

// read.cc
void zcard(DataContext& context);
void zscore(DataContext& context);
void zmscore(DataContext& context);
void zrank(DataContext& context);
void zrevrank(DataContext& context);
void zrandmember(DataContext& context);
void zscan(DataContext& context);

// write.cc
void zadd(DataContext& context);
void zincrby(DataContext& context);
void zrem(DataContext& context);

// range.cc
void zrange(DataContext& context);
void zrevrange(DataContext& context);
void zrangebyscore(DataContext& context);
void zrevrangebyscore(DataContext& context);
void zrangebylex(DataContext& context);
void zrevrangebylex(DataContext& context);
void zrangestore(DataContext& context);
void zcount(DataContext& context);
void zlexcount(DataContext& context);
void zremrangebyrank(DataContext& context);
void zremrangebyscore(DataContext& context);
void zremrangebylex(DataContext& context);

// pop.cc
void zpopmin(DataContext& context);
void zpopmax(DataContext& context);
void zmpop(DataContext& context);
void bzpopmin(DataContext& context);
void bzpopmax(DataContext& context);
void bzmpop(DataContext& context);

// combine.cc
void zunion(DataContext& context);
void zunionstore(DataContext& context);
void zinter(DataContext& context);
void zinterstore(DataContext& context);
void zintercard(DataContext& context);
void zdiff(DataContext& context);
void zdiffstore(DataContext& context);

}  // namespace raftkv::server::sorted_set
