// Handlers of the HyperLogLog commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::hyperloglog {

// count.cc
void pfadd(DataContext& context);
void pfcount(DataContext& context);
void pfmerge(DataContext& context);

// debug.cc
void pfdebug(DataContext& context);
void pfselftest(LocalContext& context);

}  // namespace raftkv::server::hyperloglog
