// FUNCTION and its subcommands, on a set of libraries.
#pragma once

#include <string>
#include <vector>

#include "resp/reply_writer.h"
#include "server/command/core/command.h"
#include "server/replica/state/library_set.h"
#include "server/replica/state/library_table.h"

namespace raftkv::server {

// Returns the FUNCTION LOAD that is logged after the library has run on the leader. It has the
// functions of the library, so no other node runs the code. It always says REPLACE, because the
// leader has checked already whether the library may replace another one.
std::vector<std::string> load_command_for(const Library& library);

// Executes FUNCTION DELETE, FUNCTION FLUSH, or FUNCTION LOAD in the form of load_command_for().
void change_libraries(LibrarySet& libraries, Scripting what, Args args, resp::ReplyWriter& reply);
void change_libraries(LibraryTable& libraries, Scripting what, Args args, resp::ReplyWriter& reply);
// Executes FUNCTION LIST, DUMP or STATS.
void reply_library_info(const LibrarySet& libraries, Scripting what, Args args,
                        resp::ReplyWriter& reply);

}  // namespace raftkv::server
