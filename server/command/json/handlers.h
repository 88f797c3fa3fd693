// Handlers of the JSON commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::json {

// get.cc
void get(DataContext& context);
void mget(DataContext& context);

// inspect.cc
void type(DataContext& context);
void string_length(DataContext& context);
void arrlen(DataContext& context);
void arrindex(DataContext& context);
void objlen(DataContext& context);
void objkeys(DataContext& context);
void as_resp(DataContext& context);
void debug_memory(DataContext& context);

// set.cc
void set(DataContext& context);
void mset(DataContext& context);
void merge(DataContext& context);
void del(DataContext& context);
void clear(DataContext& context);

// update.cc
void numincrby(DataContext& context);
void nummultby(DataContext& context);
void toggle(DataContext& context);
void strappend(DataContext& context);
void arrappend(DataContext& context);
void arrinsert(DataContext& context);
void arrpop(DataContext& context);
void arrtrim(DataContext& context);

}  // namespace raftkv::server::json
