// Handlers of SORT and SORT_RO. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::sort {

void sort(DataContext& context);
void sort_ro(DataContext& context);

// The index of the key after the last STORE; 0 if there is none.
size_t stored_key_index(Args args);
// Always 0. For keys that are not among the arguments: BY and GET make their names from elements.
size_t unknown_key_index(Args args);
// "BY" or "GET" if the call reads such keys; else null.
const char* option_with_pattern(Args args);

}  // namespace raftkv::server::sort
