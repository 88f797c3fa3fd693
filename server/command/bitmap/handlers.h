// Handlers of the commands that use strings as bitmaps. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::bitmap {

// bits.cc
void setbit(DataContext& context);
void getbit(DataContext& context);
void bitcount(DataContext& context);
void bitpos(DataContext& context);

// combine.cc
void bitop(DataContext& context);

// field.cc
void bitfield(DataContext& context);
void bitfield_ro(DataContext& context);

}  // namespace raftkv::server::bitmap
