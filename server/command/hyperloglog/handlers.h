// Handlers of the HyperLogLog commands; their declarations are in commands.cc.
#pragma once

#include "server/command/table/command.h"

namespace raftkv::server::hyperloglog {

// count.cc
void pfadd(DataContext& context);
void pfcount(DataContext& context);
void pfmerge(DataContext& context);
// Any change of a sketch may convert it to its longest form.
Growth growth_of_first(const GrowthFacts& facts, Args args);   // with the key as first argument
Growth growth_of_second(const GrowthFacts& facts, Args args);  // as second one

// debug.cc
void pfdebug(DataContext& context);
void pfselftest(LocalContext& context);

}  // namespace raftkv::server::hyperloglog
