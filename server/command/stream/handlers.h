// Handlers of the stream commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::stream {

// write.cc
void xadd(DataContext& context);
void xtrim(DataContext& context);
void xdel(DataContext& context);
void xsetid(DataContext& context);

// read.cc
void xlen(DataContext& context);
void xrange(DataContext& context);
void xrevrange(DataContext& context);
void xread(DataContext& context);

// group.cc
void xgroup_create(DataContext& context);
void xgroup_setid(DataContext& context);
void xgroup_destroy(DataContext& context);
void xgroup_createconsumer(DataContext& context);
void xgroup_delconsumer(DataContext& context);
void xack(DataContext& context);

// read_group.cc
void xreadgroup(DataContext& context);

// claim.cc
void xclaim(DataContext& context);
void xautoclaim(DataContext& context);

// release.cc
void xnack(DataContext& context);

// references.cc
void xdelex(DataContext& context);
void xackdel(DataContext& context);

// producers.cc
void xcfgset(DataContext& context);

// pending.cc
void xpending(DataContext& context);

// info.cc
void xinfo_stream(DataContext& context);
void xinfo_groups(DataContext& context);
void xinfo_consumers(DataContext& context);

}  // namespace raftkv::server::stream
