// The table `redis`, with the functions by which a script uses the server.

#include <cstring>

#include "resp/double_text.h"
#include "resp/redis_version.h"
#include "server/lua/context.h"
#include "server/lua/string_builder.h"

namespace raftkv::lua {
namespace {

constexpr int kLogLevels = 4;
constexpr int kReplicateAll = 3;

// Replaces the number by a string, in the form that Redis uses for arguments of commands.
void make_string_of_number(lua_State* lua, int index) {
  const resp::DoubleText text(lua_tonumber(lua, index) + 0.0);  // turns -0 into 0
  lua_pushlstring(lua, text.view().data(), text.view().size());
  lua_replace(lua, index);
}

// Puts the arguments of redis.call() into `context.args`. Their total size must be within the
// memory limit: a script can pass one string thousands of times, and the command may copy each.
void collect_arguments(lua_State* lua, Context& context) {
  context.args.clear();
  size_t bytes = 0;
  for (int i = 1; i <= lua_gettop(lua); ++i) {
    bytes += context.args.emplace_back(string_at(lua, i)).size();
  }
  if (bytes > context.limits().memory_bytes) raise_no_memory(lua);
}

void call_redis_command(lua_State* lua, Context& context) {
  collect_arguments(lua, context);
  context.reply.clear();
  resp::ReplyWriter writer(context.reply, context.protocol);
  context.host().call(context.args, writer);
}

// The error if the values on the stack can't be the arguments of a command, else null.
const char* check_arguments(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count == 0) return "ERR Please specify at least one argument for this redis lib call";
  for (int i = 1; i <= count; ++i) {
    const int type = lua_type(lua, i);
    if (type == LUA_TNUMBER) {
      make_string_of_number(lua, i);
    } else if (type != LUA_TSTRING) {
      return "ERR Lua redis lib command arguments must be strings or integers";
    }
  }
  return nullptr;
}

// Leaves the reply at the top. True if it is an error.
bool call_command(lua_State* lua) {
  if (const char* wrong = check_arguments(lua)) {
    push_error(lua, wrong);
    return true;
  }
  Context& context = context_of(lua);
  const uint64_t before = context.now_ns();
  call_redis_command(lua, context);
  if (context.reply.size() > context.limits().memory_bytes) {
    context.reply.clear();
    raise_no_memory(lua);
  }
  const bool failed = push_reply(lua, context.reply);
  // A clock that only counts instructions does not see how long the command took.
  context.spend_ns(context.now_ns() - before + 500);
  return failed;
}

int call(lua_State* lua) {
  return call_command(lua) ? lua_error(lua) : 1;
}

int redis_pcall(lua_State* lua) {
  call_command(lua);
  return 1;
}

bool has_one_string_argument(lua_State* lua) {
  return lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING;
}

// A message without a code gets one: "x" becomes "ERR x", "MY x" and "-MY x" stay.
int error_reply(lua_State* lua) {
  if (!has_one_string_argument(lua)) {
    push_error(lua, "ERR wrong number or type of arguments");
    return 1;
  }
  const char* text = lua_tostring(lua, 1);
  if (*text == '-') ++text;
  lua_createtable(lua, 0, 1);
  lua_pushfstring(lua, "%s%s", std::strchr(text, ' ') != nullptr ? "" : "ERR ", text);
  lua_setfield(lua, -2, "err");
  return 1;
}

int status_reply(lua_State* lua) {
  if (!has_one_string_argument(lua)) {
    push_error(lua, "ERR wrong number or type of arguments");
    return 1;
  }
  lua_createtable(lua, 0, 1);
  lua_pushvalue(lua, 1);
  lua_setfield(lua, -2, "ok");
  return 1;
}

int acl_check_cmd(lua_State* lua) {
  if (const char* wrong = check_arguments(lua)) return raise(lua, wrong);
  Context& context = context_of(lua);
  collect_arguments(lua, context);
  if (!context.host().knows(context.args)) {
    return raise(lua, "ERR Invalid command passed to redis.acl_check_cmd()");
  }
  lua_pushboolean(lua, context.host().permits(context.args) ? 1 : 0);
  return 1;
}

int sha1hex(lua_State* lua) {
  if (lua_gettop(lua) != 1) return raise(lua, "ERR wrong number of arguments");
  const std::string_view text = string_at(lua, 1);
  char digest[40];
  sha1_hex(text).copy(digest, sizeof digest);
  lua_pushlstring(lua, digest, sizeof digest);
  return 1;
}

int log(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count < 2) return raise(lua, "ERR redis.log() requires two arguments or more.");
  if (!lua_isnumber(lua, 1)) {
    return raise(lua, "ERR First argument must be a number (log level).");
  }
  const int64_t level = to_integer(lua_tonumber(lua, 1));
  if (level < 0 || level >= kLogLevels) return raise(lua, "ERR Invalid log level.");
  // The code of a library runs again for each call of its functions. Its messages are logged only
  // when it is loaded.
  const Registrations* registrations = context_of(lua).registrations;
  if (registrations != nullptr && registrations->functions == nullptr) return 0;
  StringBuilder line(lua);
  for (int i = 2; i <= count; ++i) {
    if (lua_isstring(lua, i) == 0) continue;
    if (!line.view().empty()) line.add(' ');
    line.add(string_at(lua, i));
  }
  context_of(lua).host().log(static_cast<int>(level), line.view());
  return 0;
}

int setresp(lua_State* lua) {
  if (lua_gettop(lua) != 1) return raise(lua, "ERR redis.setresp() requires one argument.");
  const lua_Number version = lua_tonumber(lua, 1);
  if (version != 2 && version != 3) return raise(lua, "ERR RESP version must be 2 or 3.");
  context_of(lua).protocol = version == 2 ? resp::Protocol::kResp2 : resp::Protocol::kResp3;
  return 0;
}

// Does nothing, because scripts are always replicated by their effects.
int replicate_commands(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

// Checks the arguments, but changes nothing: writes are always replicated to all nodes.
int set_repl(lua_State* lua) {
  if (lua_gettop(lua) != 1) return raise(lua, "ERR redis.set_repl() requires two arguments.");
  const int64_t flags = to_integer(lua_tonumber(lua, 1));
  if ((flags & ~kReplicateAll) != 0) {
    return raise(
        lua, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  }
  return 0;
}

// There is no debugger.
int breakpoint(lua_State* lua) {
  lua_pushboolean(lua, 0);
  return 1;
}
int debug(lua_State*) {
  return 0;
}

// Like REDIS_VERSION, these fields name the release whose behaviour a script may expect.
void set_valkey_identity(lua_State* lua) {
  lua_pushliteral(lua, "valkey");
  lua_setfield(lua, -2, "SERVER_NAME");
  lua_pushliteral(lua, "8.0.0");
  lua_setfield(lua, -2, "VALKEY_VERSION");
  lua_pushinteger(lua, 0x08'00'00);
  lua_setfield(lua, -2, "VALKEY_VERSION_NUM");
}

}  // namespace

int open_redis(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"call", call},
                                     {"pcall", redis_pcall},
                                     {"error_reply", error_reply},
                                     {"status_reply", status_reply},
                                     {"acl_check_cmd", acl_check_cmd},
                                     {"sha1hex", sha1hex},
                                     {"log", log},
                                     {"setresp", setresp},
                                     {"replicate_commands", replicate_commands},
                                     {"set_repl", set_repl},
                                     {"breakpoint", breakpoint},
                                     {"debug", debug},
                                     {nullptr, nullptr}};
  constexpr struct {
    const char* name;
    int value;
  } kNumbers[] = {{"LOG_DEBUG", 0},  {"LOG_VERBOSE", 1},
                  {"LOG_NOTICE", 2}, {"LOG_WARNING", 3},
                  {"REPL_NONE", 0},  {"REPL_AOF", 1},
                  {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2},
                  {"REPL_ALL", 3},   {"REDIS_VERSION_NUM", resp::kRedisVersionNumber}};
  lua_createtable(lua, 0, 32);
  luaL_register(lua, nullptr, kFunctions);
  for (const auto& number : kNumbers) {
    lua_pushinteger(lua, number.value);
    lua_setfield(lua, -2, number.name);
  }
  lua_pushstring(lua, resp::kRedisVersion);
  lua_setfield(lua, -2, "REDIS_VERSION");
  if (!context_of(lua).is_legacy()) set_valkey_identity(lua);
  return 1;
}

void set_redis_global(lua_State* lua) {
  make_table_readonly(lua);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "server");
  lua_setfield(lua, -2, "redis");
}

}  // namespace raftkv::lua
