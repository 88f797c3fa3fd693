#include "server/lua/interpreter.h"

#include <fmt/format.h>
#include <openssl/sha.h>

#include <array>
#include <cstring>
#include <functional>
#include <unordered_map>

#include "server/lua/context.h"

namespace raftkv::lua {

namespace {

constexpr uint64_t kNsPerInstruction = 10;
// If Lua has more memory than this after a run, garbage is collected. If that does not help, the
// next run gets a new Lua state.
constexpr size_t kIdleBytes = size_t{8} << 20;
constexpr size_t kCompiledMax = 1000;
constexpr size_t kSourceBytesMax = size_t{1} << 20;

// The hook is called after a number of instructions, and at each call: the library function that
// was called before may have taken long.
constexpr int kWhenToLook = LUA_MASKCALL | LUA_MASKCOUNT;

// The memory limit does not hold for values that a Guest makes, such as the reply of a command. A
// script that keeps such values, and makes none itself, is stopped here.
void keep_memory_limit(lua_State* lua, Context& context) {
  if (context.bytes() <= context.limits().memory_bytes) return;
  {
    const Context::Guest guest(context);
    lua_gc(lua, LUA_GCCOLLECT, 0);
  }
  lua_newuserdata(lua, 0);  // raises Lua's error if there is still too much
  lua_pop(lua, 1);
}

void look_at_clock(lua_State* lua, lua_Debug* event) {
  Context& context = context_of(lua);
  keep_memory_limit(lua, context);
  const int count = context.instructions_per_look();
  if (event->event == LUA_HOOKCOUNT) {
    context.spend_ns(static_cast<uint64_t>(lua_gethookcount(lua)) * kNsPerInstruction);
  }
  if (context.look()) {
    // A coroutine has a hook of its own, which Context::allocate() does not adjust.
    if (lua_gethookcount(lua) > count) lua_sethook(lua, look_at_clock, kWhenToLook, count);
    return;
  }
  // If the script catches this error, its next instruction raises it again.
  lua_sethook(lua, look_at_clock, kWhenToLook, 1);
  luaL_error(lua, "the time is over");
}

void push_as_text(lua_State* lua, int index) {
  switch (lua_type(lua, index)) {
    case LUA_TNUMBER:
    case LUA_TSTRING:
      lua_pushvalue(lua, index);
      lua_tostring(lua, -1);
      return;
    case LUA_TNIL:
      return lua_pushliteral(lua, "nil");
    case LUA_TBOOLEAN:
      return lua_pushstring(lua, lua_toboolean(lua, index) ? "true" : "false");
    default:
      lua_pushfstring(lua, "%s: %p", luaL_typename(lua, index), lua_topointer(lua, index));
  }
}

// The error handler: turns the raised value into a table {err, source, line}.
int describe_error(lua_State* lua) {
  lua_Debug at{};
  bool known = lua_getstack(lua, 1, &at) != 0 && lua_getinfo(lua, "Sl", &at) != 0;
  if (known && std::strcmp(at.what, "C") == 0) {
    known = lua_getstack(lua, 2, &at) != 0 && lua_getinfo(lua, "Sl", &at) != 0;
  }
  if (!lua_istable(lua, 1)) {
    lua_createtable(lua, 0, 3);
    lua_pushliteral(lua, "ERR ");
    push_as_text(lua, 1);
    lua_concat(lua, 2);
    lua_setfield(lua, -2, "err");
  }
  if (known) {
    lua_pushliteral(lua, "source");
    lua_pushstring(lua, at.source);
    lua_rawset(lua, -3);
    lua_pushliteral(lua, "line");
    lua_pushinteger(lua, at.currentline);
    lua_rawset(lua, -3);
  }
  return 1;
}

std::string stopped(std::string_view why) {
  return fmt::format("ERR the script was stopped {}. It has changed nothing", why);
}

std::string too_late(const Limits& limits) {
  return stopped(fmt::format("after {} ms, the longest that one may take", limits.run_us / 1000));
}

std::string field(lua_State* lua, const char* name) {
  lua_pushstring(lua, name);
  lua_rawget(lua, -2);
  size_t size = 0;
  const char* text = lua_tolstring(lua, -1, &size);
  std::string copy(text != nullptr ? text : "", size);
  lua_pop(lua, 1);
  return copy;
}

}  // namespace

std::string sha1_hex(std::string_view bytes) {
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest.data());
  constexpr char kDigits[] = "0123456789abcdef";
  std::string text;
  for (const unsigned char byte : digest) {
    text.push_back(kDigits[byte >> 4]);
    text.push_back(kDigits[byte & 15]);
  }
  return text;
}

// A Lua state with the scripts and libraries that it has compiled.
class Interpreter::Machine {
 public:
  explicit Machine(const Limits& limits)
      : context_(limits), lua_(lua_newstate(Context::allocate, &context_)) {
    const Context::Guest guest(context_);
    // These values stay on the stack, in the places that kDescribeError and kGlobals etc. name.
    lua_pushcfunction(lua_, describe_error);
    push_globals(lua_);
    push_access(kGlobals);
    push_function_globals(lua_, kGlobals);
    push_access(kFunctionGlobals);
    push_library_globals(lua_);
    push_access(kLibraryGlobals);
  }
  ~Machine() {
    const Context::Guest guest(context_);
    lua_close(lua_);
  }
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  bool knows(std::string_view sha) const { return functions_.contains(sha); }

  std::string compile(std::string_view sha, std::string_view source, Caller& caller, bool library) {
    const Context::Guest guest(context_);
    if (source.size() > kSourceBytesMax) {
      return fmt::format("ERR the {} has {} bytes, more than the {} that one may have",
                         library ? "library" : "script", source.size(), kSourceBytesMax);
    }
    // Byte code could do anything to the process.
    const bool is_text = !source.starts_with(LUA_SIGNATURE[0]);
    const char* name = library ? "@user_function" : "@user_script";
    context_.begin(caller, 0, lua_, context_.limits().run_us, /*may_go_on=*/true);
    const bool compiled = is_text && load_text(lua_, source, name) == 0;
    context_.end();
    if (!compiled) {
      std::string error = library ? "ERR Error compiling function: "
                                  : "ERR Error compiling script (new function): ";
      error += is_text ? lua_tostring(lua_, -1) : "byte code is not accepted";
      lua_settop(lua_, kKept);
      return context_.late() ? too_late(context_.limits()) : error;
    }
    functions_.emplace(sha, luaL_ref(lua_, LUA_REGISTRYINDEX));
    return {};
  }

  bool run(const Run& run, Caller& caller, resp::ReplyWriter& reply) {
    begin(caller, run.random_seed, context_.limits().run_us, /*may_go_on=*/true);
    int arguments = 0;
    int status = 0;
    if (run.function.empty()) {
      push_script(run);
    } else {
      status = push_function(run);
      arguments = 2;
    }
    if (status == 0) status = lua_pcall(lua_, arguments, 1, kDescribeError);
    const Context::Guest guest(context_);
    lua_sethook(lua_, nullptr, 0, 0);
    const bool done = answer(status, run.function.empty() ? run.sha : run.function, reply);
    end();
    return done;
  }

  // The error is the one that a client gets. `done` becomes false if a limit was reached.
  std::expected<Functions, std::string> load(std::string_view sha, Caller& caller, bool& done) {
    Functions functions;
    Registrations registrations{.functions = &functions};
    begin(caller, 0, context_.limits().load_us, /*may_go_on=*/false);
    const int status = run_library(sha, registrations);
    const Context::Guest guest(context_);
    lua_sethook(lua_, nullptr, 0, 0);
    std::string why;
    if (context_.late()) {
      why = "ERR FUNCTION LOAD timeout: a library may take " +
            std::to_string(context_.limits().load_us / 1000) + " ms to load";
    } else if (status == LUA_ERRMEM) {
      why = "ERR the library needs too much memory";
    } else if (status != 0) {
      why = lua_istable(lua_, -1) ? field(lua_, "err") : "ERR the library can't be run";
    }
    done = !context_.late() && status != LUA_ERRMEM;
    end();
    if (!why.empty()) return std::unexpected("ERR Error registering functions: " + why);
    if (functions.empty()) return std::unexpected(std::string("ERR No functions registered"));
    return functions;
  }

  // Frees memory after a run. False if this machine should not be used again.
  bool tidy_up() {
    if (functions_.size() > kCompiledMax) return false;
    if (context_.bytes() < kIdleBytes) return true;
    const Context::Guest guest(context_);
    lua_gc(lua_, LUA_GCCOLLECT, 0);
    return context_.bytes() < kIdleBytes;
  }

  uint64_t now_ns() const { return context_.now_ns(); }
  // Whether the last run, or the compiler, was stopped because its time was over.
  bool late() const { return context_.late(); }

 private:
  // Places on the stack that are never popped: the error handler, and the globals of scripts, of
  // functions, and of libraries while their code runs. The place after each table of globals has
  // the metatable through which the own globals of a run read that table.
  static constexpr int kDescribeError = 1;
  static constexpr int kGlobals = 2;
  static constexpr int kFunctionGlobals = 4;
  static constexpr int kLibraryGlobals = 6;
  static constexpr int kKept = 7;

  void push_access(int globals) {
    lua_createtable(lua_, 0, 3);
    lua_pushvalue(lua_, globals);
    lua_setfield(lua_, -2, "__index");
    lua_pushcfunction(lua_, refuse_change);
    lua_setfield(lua_, -2, "__newindex");
    lua_createtable(lua_, 0, 0);
    protect(lua_);
    lua_setfield(lua_, -2, "__metatable");
  }

  void begin(Caller& caller, uint64_t random_seed, uint64_t run_us, bool may_go_on) {
    context_.begin(caller, random_seed, lua_, run_us, may_go_on);
    lua_sethook(lua_, look_at_clock, kWhenToLook, context_.instructions_per_look());
  }

  void end() {
    context_.end();
    lua_settop(lua_, kKept);
    for (const char* name : {"KEYS", "ARGV", "_G"}) {
      lua_pushnil(lua_);
      lua_setfield(lua_, kGlobals, name);
    }
    lua_pushnil(lua_);
    lua_setfield(lua_, kFunctionGlobals, "_G");
    if (std::exchange(context_.cjson_is_set, false)) {
      open_cjson(lua_);
      protect(lua_);
      lua_pushvalue(lua_, -1);
      lua_setfield(lua_, kGlobals, "cjson");
      lua_setfield(lua_, kFunctionGlobals, "cjson");
    }
  }

  // If the time of the run ends meanwhile, the list is left incomplete. Then the run ends at its
  // first instruction.
  void push_list(std::span<const std::string_view> values) {
    lua_createtable(lua_, static_cast<int>(values.size()), 0);
    for (size_t i = 0; i < values.size() && context_.count_string(); ++i) {
      lua_pushlstring(lua_, values[i].data(), values[i].size());
      lua_rawseti(lua_, -2, static_cast<int>(i + 1));
    }
  }

  // Pushes the compiled code, with a new table of globals. If the code manages to write to that
  // table, the next run does not see it.
  void push_code(std::string_view sha, int globals) {
    lua_rawgeti(lua_, LUA_REGISTRYINDEX, functions_.find(sha)->second);
    lua_createtable(lua_, 0, 0);
    lua_pushvalue(lua_, globals + 1);
    lua_setmetatable(lua_, -2);
    lua_pushvalue(lua_, -1);
    lua_replace(lua_, LUA_GLOBALSINDEX);  // for code that the script compiles with loadstring()
    lua_setfenv(lua_, -2);
  }

  void push_script(const Run& run) {
    const Context::Guest guest(context_);
    push_list(run.keys);
    lua_setfield(lua_, kGlobals, "KEYS");
    push_list(run.arguments);
    lua_setfield(lua_, kGlobals, "ARGV");
    push_code(run.sha, kGlobals);
    lua_pushvalue(lua_, LUA_GLOBALSINDEX);
    lua_setfield(lua_, kGlobals, "_G");
  }

  // Runs the code of a library. Returns Lua's status; if that is not 0, the error is at the top.
  int run_library(std::string_view sha, Registrations& registrations) {
    {
      const Context::Guest guest(context_);
      push_code(sha, kLibraryGlobals);
    }
    context_.registrations = &registrations;
    const int status = lua_pcall(lua_, 0, 0, kDescribeError);
    context_.registrations = nullptr;
    return status;
  }

  // Runs the code of the library, then pushes the function to call and its two arguments. Returns
  // Lua's status; if that is not 0, the error is at the top instead.
  int push_function(const Run& run) {
    Registrations registrations{.wanted = run.function};
    const int status = run_library(run.sha, registrations);
    const Context::Guest guest(context_);
    if (status != 0) {
      luaL_unref(lua_, LUA_REGISTRYINDEX, registrations.callback);
      return status;
    }
    if (registrations.callback == LUA_NOREF) {  // the code may register it in some runs only
      push_error(lua_, "ERR Function not found");
      return LUA_ERRRUN;
    }
    lua_pushvalue(lua_, LUA_GLOBALSINDEX);
    lua_pushvalue(lua_, kFunctionGlobals + 1);
    lua_setmetatable(lua_, -2);
    lua_setfield(lua_, kFunctionGlobals, "_G");
    lua_rawgeti(lua_, LUA_REGISTRYINDEX, registrations.callback);
    luaL_unref(lua_, LUA_REGISTRYINDEX, registrations.callback);
    push_list(run.keys);
    push_list(run.arguments);
    return 0;
  }

  bool answer(int status, std::string_view name, resp::ReplyWriter& reply) {
    const Limits& limits = context_.limits();
    const size_t megabytes = limits.memory_bytes >> 20;
    if (status != 0 && status != LUA_ERRMEM && !context_.late()) {
      reply_error(name, reply);
      return true;
    }
    if (status == 0 && write_value(lua_, reply, limits.memory_bytes)) return true;
    if (context_.late()) {
      reply.error(too_late(limits));
    } else if (status == LUA_ERRMEM) {
      reply.error(stopped(fmt::format("because it needs more than {} MB of memory", megabytes)));
    } else {
      reply.error(stopped(fmt::format("because its reply has more than {} MB", megabytes)));
    }
    return false;
  }

  void reply_error(std::string_view name, resp::ReplyWriter& reply) {
    if (!lua_istable(lua_, -1)) {  // an error in the function that describes errors
      return reply.error(fmt::format("ERR Error running script {}", name));
    }
    std::string text = field(lua_, "err");
    if (text.empty()) text = "ERR the script raised a table without an 'err'";
    const std::string source = field(lua_, "source");
    if (!source.empty()) {
      text += fmt::format(" script: {}, on {}:{}.", name, source, field(lua_, "line"));
    }
    reply.error(text);
  }

  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view text) const { return std::hash<std::string_view>{}(text); }
  };

  Context context_;
  lua_State* lua_;
  std::unordered_map<std::string, int, Hash, std::equal_to<>> functions_;
};

Interpreter::Interpreter(const Limits& limits) : limits_(limits) {}
Interpreter::~Interpreter() = default;

std::string Interpreter::compile(std::string_view sha, std::string_view source, Caller& caller) {
  return compile(sha, source, caller, false);
}

std::string Interpreter::compile(std::string_view sha, std::string_view source, Caller& caller,
                                 bool library) {
  return machine().knows(sha) ? std::string() : machine_->compile(sha, source, caller, library);
}

Interpreter::Machine& Interpreter::machine() {
  if (machine_ == nullptr) machine_ = std::make_unique<Machine>(limits_);
  return *machine_;
}

bool Interpreter::run(const Run& run, Caller& caller, resp::ReplyWriter& reply) {
  if (const std::string error = compile(run.sha, run.source, caller, !run.function.empty());
      !error.empty()) {
    reply.error(error);
    return !machine_->late();
  }
  const uint64_t began = machine_->now_ns();
  const bool done = machine_->run(run, caller, reply);
  count_run(began, done);
  return done;
}

std::expected<Functions, std::string> Interpreter::load(std::string_view sha,
                                                        std::string_view source, Caller& caller) {
  if (std::string error = compile(sha, source, caller, true); !error.empty()) {
    return std::unexpected(error);
  }
  const uint64_t began = machine_->now_ns();
  bool done = false;
  auto functions = machine_->load(sha, caller, done);
  count_run(began, done);
  return functions;
}

void Interpreter::count_run(uint64_t began_ns, bool done) {
  busy_ns_ += machine_->now_ns() - began_ns;
  if (!done || !machine_->tidy_up()) machine_.reset();
}

uint64_t Interpreter::busy_ns() const {
  return busy_ns_;
}

}  // namespace raftkv::lua
