// Handlers of the commands that work on keys of any type. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server::generic {

// keys.cc
void del(DataContext& context);
void exists(DataContext& context);  // and TOUCH
void type(DataContext& context);
void rename(DataContext& context);
void renamenx(DataContext& context);
void object_encoding(DataContext& context);
void object_freq(DataContext& context);
void object_idletime(DataContext& context);
void object_refcount(DataContext& context);

// databases.cc
void copy(DataContext& context);
void move(DataContext& context);
void swapdb(DataContext& context);
void flushdb(DataContext& context);
void flushall(DataContext& context);

// expiry.cc
void expire(DataContext& context);
void pexpire(DataContext& context);
void expireat(DataContext& context);
void pexpireat(DataContext& context);
void ttl(DataContext& context);
void pttl(DataContext& context);
void expiretime(DataContext& context);
void pexpiretime(DataContext& context);
void persist(DataContext& context);

// dump.cc
void dump(DataContext& context);
void restore(DataContext& context);
const char* restore_option_that_reads(Args args);

// walk.cc
void keys(DataContext& context);
void scan(DataContext& context);
void randomkey(DataContext& context);
void dbsize(DataContext& context);

}  // namespace raftkv::server::generic
