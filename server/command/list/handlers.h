// Handlers of the list commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::list {

// read.cc
void llen(DataContext& context);
void lindex(DataContext& context);
void lrange(DataContext& context);
void lpos(DataContext& context);

// write.cc
void lpush(DataContext& context);
void rpush(DataContext& context);
void lpushx(DataContext& context);
void rpushx(DataContext& context);
void linsert(DataContext& context);
void lset(DataContext& context);
void lrem(DataContext& context);
void ltrim(DataContext& context);

// pop.cc
void lpop(DataContext& context);
void rpop(DataContext& context);
void lmpop(DataContext& context);
void lmove(DataContext& context);
void rpoplpush(DataContext& context);
void blpop(DataContext& context);
void brpop(DataContext& context);
void blmpop(DataContext& context);
void blmove(DataContext& context);
void brpoplpush(DataContext& context);

}  // namespace raftkv::server::list
