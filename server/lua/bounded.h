// Interruptible replacements for the functions of Lua's libraries whose running time grows with
// their arguments. They stop when the script times out.
#pragma once

#include "server/lua/context.h"

namespace raftkv::lua {

// Put the replacements into the library at the top of the stack.
void bound_math_library(lua_State* lua);
void bound_string_library(lua_State* lua);
void bound_string_search(lua_State* lua);
void bound_table_library(lua_State* lua);

// Replaces a numeric string at `argument` by its number, and counts the time: a script can pass one
// huge string thousands of times in one call. Leaves other values unchanged.
void convert_numeric_string(lua_State* lua, int argument);

// The library of Lua BitOp.
int open_bit(lua_State* lua);

// In Lua 5.1, unpack() counts the values in 32 bits, so unpack({}, 0, 2147483647) writes far beyond
// the stack. This one does not.
int unpack(lua_State* lua);

}  // namespace raftkv::lua
