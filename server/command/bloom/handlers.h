// The handlers of the commands for Bloom filters.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::bloom {

// write.cc
void reserve(DataContext& context);
void add(DataContext& context);
void madd(DataContext& context);
void insert(DataContext& context);
void loadchunk(DataContext& context);

// read.cc
void exists(DataContext& context);
void mexists(DataContext& context);
void card(DataContext& context);
void info(DataContext& context);
void debug(DataContext& context);
void scandump(DataContext& context);

inline constexpr char kNotFound[] = "ERR not found";

}  // namespace raftkv::server::bloom
