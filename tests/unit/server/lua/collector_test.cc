// Values that are in use must survive the garbage collector. Freed memory is overwritten here, so
// that these tests need no sanitizer, which would not see into Lua's library anyway.
#include <gtest/gtest.h>

#include <cstring>
#include <string>

#include "server/lua/context.h"

namespace raftkv::lua {
namespace {

class Collector : public testing::Test {
 protected:
  Collector() {
    push_globals(lua);
    lua_replace(lua, LUA_GLOBALSINDEX);
    lua_gc(lua, LUA_GCSETPAUSE, 0);
    lua_gc(lua, LUA_GCCOLLECT, 0);
  }
  ~Collector() override { lua_close(lua); }

  static void* allocate(void* owner, void* old, size_t old_bytes, size_t bytes) {
    if (old != nullptr && bytes == 0) std::memset(old, '?', old_bytes);
    return Context::allocate(owner, old, old_bytes, bytes);
  }

  // Returns the script's result or its error.
  std::string run(const char* source) {
    if (luaL_loadstring(lua, source) == 0) lua_pcall(lua, 0, 1, 0);
    return std::string(string_at(lua, -1));
  }

  Context context{{}, Dialect::kCurrent};
  lua_State* lua = lua_newstate(allocate, &context);
};

TEST_F(Collector, SparesTheChunkNameOfLoad) {
  lua_gc(lua, LUA_GCSETSTEPMUL, 0);  // each step is a full collection
  EXPECT_EQ(run("local pieces = {'error(\"failed\")'} "
                "local chunk = load(function() return table.remove(pieces) end, '=' .. 12345) "
                "return select(2, pcall(chunk))"),
            "12345:1: failed");
}

TEST_F(Collector, SparesALongStringThatIsCreatedAgainBeforeItIsSwept) {
  const std::string text(100, 'x');
  lua_gc(lua, LUA_GCSETSTEPMUL, 1);
  bool cycle_ended = false;
  for (int steps = 0; !cycle_ended; ++steps) {
    lua_pushstring(lua, text.c_str());
    lua_gc(lua, LUA_GCCOLLECT, 0);
    lua_settop(lua, 0);
    for (int i = 0; i < steps && !cycle_ended; ++i) cycle_ended = lua_gc(lua, LUA_GCSTEP, 0) != 0;
    lua_pushstring(lua, text.c_str());
    const std::string_view interned = string_at(lua, -1);
    lua_gc(lua, LUA_GCCOLLECT, 0);
    ASSERT_EQ(interned, text) << "after " << steps << " steps";
  }
}

}  // namespace
}  // namespace raftkv::lua
