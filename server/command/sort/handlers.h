// Handlers of SORT and SORT_RO. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::sort {

void sort(DataContext& context);
void sort_ro(DataContext& context);

// The index of the key after the last STORE; 0 if there is none.
size_t stored_key_index(Args args);
// KeySpec::find for the keys that SORT's BY and GET patterns read. Always returns 0 (not found),
// since these names are made from the elements and are not among the arguments.
size_t unknown_key_index(Args args);
// Returns "BY" or "GET" if that option of SORT may read keys named by a pattern; else null.
const char* option_with_pattern(Args args);
// See CommandSpec::error_with_shards.
const char* error_with_shards(Args args);

}  // namespace raftkv::server::sort
