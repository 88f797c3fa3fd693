// Handlers of the geo commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::geo {

// points.cc
void geoadd(DataContext& context);
void geodist(DataContext& context);
void geohash(DataContext& context);
void geopos(DataContext& context);

// search.cc
void geosearch(DataContext& context);
void geosearchstore(DataContext& context);
void georadius(DataContext& context);
void georadius_ro(DataContext& context);
void georadiusbymember(DataContext& context);
void georadiusbymember_ro(DataContext& context);

}  // namespace raftkv::server::geo
