// A quick estimate of how long a call will take, made before it runs, so that a long call can run
// in another thread (docs/design.md, "Long commands"). The unit is a step of about 50 ns: the time
// for an element of a container, for a key, or for 512 bytes of a string.
#pragma once

#include <cstdint>

#include "server/command/table/command.h"

namespace raftkv::server {

// Returns how many steps a call takes, in addition to those for its arguments. It must not change
// the data. What it writes to the context's reply is ignored.
using WorkOf = uint64_t (*)(DataContext&);

// Null for commands that never take long unless they have many or large arguments. The table is in
// work.cc.
WorkOf work_of(const CommandSpec& spec);

// The steps of a call of `spec`, or of the command that the call carries.
uint64_t steps_of(const CommandSpec& spec, Args args, data::Databases& databases,
                  uint32_t database);

// The steps for a whole value that the call gives to another key at no cost (COPY, RENAME ...). A
// later command of the same transaction may work on that value.
uint64_t steps_moved_by(const CommandSpec& spec, Args args, data::Databases& databases,
                        uint32_t database);

}  // namespace raftkv::server
