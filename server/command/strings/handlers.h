// Handlers of the string commands. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::strings {

// set.cc
void set(DataContext& context);
void setnx(DataContext& context);
void setex(DataContext& context);
void psetex(DataContext& context);
void getex(DataContext& context);
void getset(DataContext& context);
void mset(DataContext& context);
void msetnx(DataContext& context);
void msetex(DataContext& context);

// match.cc
void digest(DataContext& context);
void delex(DataContext& context);
void delifeq(DataContext& context);

// bytes.cc
void get(DataContext& context);
void getdel(DataContext& context);
void mget(DataContext& context);
void strlen(DataContext& context);
void getrange(DataContext& context);
void setrange(DataContext& context);
void append(DataContext& context);

// number.cc
void incr(DataContext& context);
void decr(DataContext& context);
void incrby(DataContext& context);
void decrby(DataContext& context);
void incrbyfloat(DataContext& context);

// increx.cc
void increx(DataContext& context);

// lcs.cc
void lcs(DataContext& context);

// Replies with the string, or null without an entry. Handlers of other families use it, too.
void reply_value(DataContext& context, const data::Entry* entry);

}  // namespace raftkv::server::strings
