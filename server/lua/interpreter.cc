#include "server/lua/interpreter.h"

#include <fmt/format.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <functional>
#include <map>

#include "server/lua/context.h"

namespace raftkv::lua {

namespace {

constexpr uint64_t kNsPerInstruction = 10;
// What Lua may keep between runs, beside the limit: garbage, and twice as much of compiled code.
constexpr size_t kIdleBytesMax = size_t{8} << 20;
constexpr size_t kIdleMemoryDivisor = 16;  // of the memory limit
// A larger Lua state is freed on a background thread: collecting it would block the event loop.
constexpr size_t kInlineGcBytesMax = 2 * kIdleBytesMax;
constexpr size_t kSourceBytesMax = size_t{1} << 20;

// The hook is called after a number of instructions, and at each call: the library function that
// was called before may have taken long.
constexpr int kHookMask = LUA_MASKCALL | LUA_MASKCOUNT;

void check_limits(lua_State* lua, lua_Debug* event) {
  Context& context = context_of(lua);
  context.trim_scratch();  // an error may have ended its use
  context.make_room(lua, 0);
  const int count = context.instructions_per_check();
  if (event->event == LUA_HOOKCOUNT) {
    context.spend_ns(static_cast<uint64_t>(lua_gethookcount(lua)) * kNsPerInstruction);
  }
  if (context.check_clock()) {
    // A coroutine has a hook of its own, which Context::allocate() does not adjust.
    if (lua_gethookcount(lua) > count) lua_sethook(lua, check_limits, kHookMask, count);
    return;
  }
  // If the script catches this error, its next instruction raises it again.
  lua_sethook(lua, check_limits, kHookMask, 1);
  raise_timeout(lua);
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

std::string script_stopped_error(std::string_view why) {
  return fmt::format("ERR the script was stopped {}. No changes were made", why);
}

std::string timeout_error(const Limits& limits) {
  return script_stopped_error(
      fmt::format("because it exceeded the time limit of {} ms", limits.run_us / 1000));
}

std::string memory_limit(const Limits& limits) {
  return fmt::format("{:.4g} MB (--script_memory)",
                     static_cast<double>(limits.memory_bytes) / (1 << 20));
}

std::string script_memory_error(const Limits& limits) {
  return script_stopped_error("because it exceeded the memory limit of " + memory_limit(limits));
}

// The last argument points to a std::function. The results are the stack that it leaves.
int run_step(lua_State* lua) {
  const auto& step = *static_cast<const std::function<void()>*>(lua_touserdata(lua, -1));
  lua_pop(lua, 1);
  step();
  return lua_gettop(lua);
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
class Interpreter::LuaVm {
 public:
  LuaVm(const Limits& limits, Dialect dialect)
      : context_(limits, dialect), lua_(lua_newstate(Context::allocate, &context_)) {
    lua_checkstack(lua_, 2 * LUA_MINSTACK);  // run_protected() copies the stack
    // These values stay on the stack, at the indexes kDescribeError, kGlobals etc.
    lua_pushcfunction(lua_, describe_error);
    push_globals(lua_);
    push_readonly_metatable(kGlobals);
    push_function_globals(lua_, kGlobals);
    push_readonly_metatable(kFunctionGlobals);
    push_library_globals(lua_);
    push_readonly_metatable(kLibraryGlobals);
    lua_pushcfunction(lua_, run_step);
  }
  ~LuaVm() { lua_close(lua_); }
  LuaVm(const LuaVm&) = delete;
  LuaVm& operator=(const LuaVm&) = delete;

  bool knows(std::string_view sha) const { return compiled_.contains(sha); }

  // Returns an empty string, or the error for the client.
  std::string compile(std::string_view sha, std::string_view source, ScriptHost& host,
                      bool library) {
    if (source.size() > kSourceBytesMax) {
      return fmt::format("ERR the {} is {} bytes long, which exceeds the limit of {} bytes",
                         library ? "library" : "script", source.size(), kSourceBytesMax);
    }
    const std::string refused =
        library ? "ERR Error compiling function: " : "ERR Error compiling script (new function): ";
    // Precompiled byte code is refused: Lua does not verify it safely, so it could corrupt memory.
    if (source.starts_with(LUA_SIGNATURE[0])) return refused + "Lua bytecode is not allowed";
    context_.begin(host, 0, lua_, context_.limits().run_us, /*may_continue=*/true);
    const size_t bytes_before = bytes();
    const int status = load_text(lua_, source, library ? "@user_function" : "@user_script");
    context_.end();
    if (status == 0) {
      // The collector may have freed something meanwhile.
      const size_t grown = bytes() - std::min(bytes(), bytes_before);
      const auto added =
          compiled_.emplace(sha, Compiled{.code = luaL_ref(lua_, LUA_REGISTRYINDEX)});
      add_bytes(added.first, kBytesPerEntry + std::max(grown, source.size()));
      return {};
    }
    const std::string error = refused + lua_tostring(lua_, -1);
    lua_settop(lua_, kReservedStackSlots);
    if (context_.timed_out()) return timeout_error(context_.limits());
    return status == LUA_ERRMEM ? script_memory_error(context_.limits()) : error;
  }

  bool run(const Run& run, ScriptHost& host, resp::ReplyWriter& reply) {
    const Limits& limits = context_.limits();
    const resp::ReplyBuffer::Position before = reply.buffer().end();
    const auto compiled = compiled_.find(run.sha);
    Record record;
    begin(host, run.random_seed, limits.run_us, /*may_continue=*/true);
    int status = run.function.empty() ? run_protected([&] { push_script(run, compiled->second); })
                                      : push_function(run, compiled->second, record);
    if (status == 0)
      status = lua_pcall(lua_, lua_gettop(lua_) - kReservedStackSlots - 1, 1, kDescribeError);
    bool fits = true;
    if (status == 0)
      status = run_protected([&] { fits = write_value(lua_, reply, limits.memory_bytes); });
    end();
    const bool done = fits && status != LUA_ERRMEM && !context_.timed_out();
    if (!done) {
      reply.buffer().truncate_to(before);
      reply.error(context_.timed_out() ? timeout_error(limits)
                  : fits               ? script_memory_error(limits)
                                       : script_stopped_error("because its reply is larger than " +
                                                              memory_limit(limits)));
    } else if (status != 0) {
      reply_error(run.function.empty() ? run.sha : run.function, reply);
    }
    clear_stack();
    if (done && !run.function.empty()) keep_if_unchanged(compiled, run.function, record);
    return done;
  }

  // Runs a compiled library and returns the functions that it registers, or the error reply for the
  // client. `done` becomes false if the time or memory limit was reached.
  Result<Functions> load(std::string_view sha, ScriptHost& host, bool& done) {
    Functions functions;
    Registrations registrations{.functions = &functions};
    begin(host, 0, context_.limits().load_us, /*may_continue=*/false);
    const int status = run_library(compiled_.find(sha)->second, registrations);
    end();
    std::string why;
    if (context_.timed_out()) {
      why = "ERR FUNCTION LOAD timeout: a library must load within " +
            std::to_string(context_.limits().load_us / 1000) + " ms";
    } else if (status == LUA_ERRMEM) {
      why = "ERR the library exceeded the memory limit of " + memory_limit(context_.limits());
    } else if (status != 0) {
      why = lua_istable(lua_, -1) ? field(lua_, "err") : "ERR could not run the library";
    }
    done = !context_.timed_out() && status != LUA_ERRMEM;
    clear_stack();
    if (!why.empty()) return std::unexpected("ERR Error registering functions: " + why);
    if (functions.empty()) return std::unexpected(std::string("ERR No functions registered"));
    return functions;
  }

  // Frees memory between runs. False if this machine should not be reused.
  bool reclaim_memory() {
    // Lua's own collector begins a cycle when the memory has doubled.
    const size_t for_code = 2 * compiled_bytes_;
    if (bytes() > for_code + kInlineGcBytesMax) return false;
    const size_t most = for_code + idle_bytes_max();
    if (bytes() > most) lua_gc(lua_, LUA_GCCOLLECT, 0);
    return bytes() <= most;
  }

  Dialect dialect() const { return context_.dialect(); }
  size_t bytes() const { return context_.bytes(); }
  uint64_t now_ns() const { return context_.now_ns(); }
  // True if the last run, or the compiler, has timed out.
  bool timed_out() const { return context_.timed_out(); }

 private:
  // Stack indexes that are never popped: the error handler, and the globals of scripts, of
  // functions, and of libraries while their code runs. After each table of globals comes the
  // metatable through which a run's own globals read that table. Then comes run_step().
  static constexpr int kDescribeError = 1;
  static constexpr int kGlobals = 2;
  static constexpr int kFunctionGlobals = 4;
  static constexpr int kLibraryGlobals = 6;
  static constexpr int kRunStep = 8;
  static constexpr int kReservedStackSlots = 8;

  static constexpr size_t kBytesPerEntry = 128;  // of a map, with its key
  // An application that builds its arguments into each script would otherwise fill the cache, over
  // hours, with small scripts that never run again.
  static constexpr size_t kCompiledScriptsMax = 4096;

  // The numbers are references in Lua's registry.
  struct Compiled {
    int code = LUA_NOREF;
    size_t bytes = 0;
    // For each function of a library that was called: its record (push_reachable()). LUA_NOREF if
    // the library's code must run for each call.
    std::map<std::string, int, std::less<>> records{};
  };
  using CompiledBySha = std::map<std::string, Compiled, std::less<>>;

  // The record of the function that is being called.
  struct Record {
    int reference = LUA_NOREF;
    size_t bytes = 0;  // if it is new
  };

  size_t idle_bytes_max() const {
    return std::min(kIdleBytesMax, context_.limits().memory_bytes / kIdleMemoryDivisor);
  }

  // Evicts other code if there is too much. The order of the SHAs makes that a random choice, which
  // unlike LRU still has hits if too many scripts are used in turn.
  void add_bytes(CompiledBySha::iterator grown, size_t bytes) {
    grown->second.bytes += bytes;
    compiled_bytes_ += bytes;
    while (compiled_.size() > kCompiledScriptsMax ||
           (compiled_bytes_ > 2 * idle_bytes_max() && compiled_.size() > 1)) {
      const auto evicted =
          std::next(grown) != compiled_.end() ? std::next(grown) : compiled_.begin();
      luaL_unref(lua_, LUA_REGISTRYINDEX, evicted->second.code);
      for (const auto& [name, record] : evicted->second.records) {
        luaL_unref(lua_, LUA_REGISTRYINDEX, record);
      }
      compiled_bytes_ -= evicted->second.bytes;
      compiled_.erase(evicted);
    }
  }

  // A function that has changed nothing of its library can be called again without running that.
  void keep_if_unchanged(CompiledBySha::iterator library, std::string_view function,
                         Record record) {
    if (record.reference != LUA_NOREF) {
      lua_rawgeti(lua_, LUA_REGISTRYINDEX, record.reference);
      if (!is_unchanged(lua_)) {
        luaL_unref(lua_, LUA_REGISTRYINDEX, record.reference);
        record = {};
      }
      lua_pop(lua_, 1);
    }
    auto& records = library->second.records;
    if (const auto known = records.find(function); known != records.end()) {
      known->second = record.reference;
      return;
    }
    records.emplace(function, record.reference);
    add_bytes(library, kBytesPerEntry + record.bytes);
  }

  void push_readonly_metatable(int globals) {
    lua_createtable(lua_, 0, 3);
    lua_pushvalue(lua_, globals);
    lua_setfield(lua_, -2, "__index");
    lua_pushcfunction(lua_, raise_readonly_table_error);
    lua_setfield(lua_, -2, "__newindex");
    lua_createtable(lua_, 0, 0);
    make_table_readonly(lua_);
    lua_setfield(lua_, -2, "__metatable");
  }

  void begin(ScriptHost& host, uint64_t random_seed, uint64_t run_us, bool may_continue) {
    context_.begin(host, random_seed, lua_, run_us, may_continue);
    lua_sethook(lua_, check_limits, kHookMask, context_.instructions_per_check());
  }

  void end() {
    lua_sethook(lua_, nullptr, 0, 0);
    context_.end();
  }

  // Calls `step`, which may use the stack as it is, and catches its errors: during a run each
  // allocation may fail. Returns Lua's status; if that is not 0, the error is at the top.
  int run_protected(std::function<void()> step) {
    const int count = lua_gettop(lua_);
    lua_pushvalue(lua_, kRunStep);
    for (int i = 1; i <= count; ++i) lua_pushvalue(lua_, i);
    lua_pushlightuserdata(lua_, &step);
    const int status = lua_pcall(lua_, count + 1, LUA_MULTRET, 0);
    for (int i = 0; status == 0 && i < count; ++i) lua_remove(lua_, kReservedStackSlots + 1);
    return status;
  }

  void clear_stack() {
    lua_settop(lua_, kReservedStackSlots);
    for (const char* name : {"KEYS", "ARGV", "_G"}) {
      lua_pushnil(lua_);
      lua_setfield(lua_, kGlobals, name);
    }
    lua_pushnil(lua_);
    lua_setfield(lua_, kFunctionGlobals, "_G");
    lua_pushnil(lua_);
    lua_setfield(lua_, LUA_REGISTRYINDEX, Registrations::kCallback);
  }

  void push_list(std::span<const std::string_view> values) {
    lua_createtable(lua_, static_cast<int>(values.size()), 0);
    for (size_t i = 0; i < values.size(); ++i) {
      spend_on_lookup(lua_);
      push_string(lua_, values[i]);
      lua_rawseti(lua_, -2, static_cast<int>(i + 1));
    }
  }

  // Pushes the compiled code, with a new table of globals. If the code manages to write to that
  // table, the next run does not see it.
  void push_code(const Compiled& compiled, int globals) {
    lua_rawgeti(lua_, LUA_REGISTRYINDEX, compiled.code);
    lua_createtable(lua_, 0, 0);
    lua_pushvalue(lua_, globals + 1);
    lua_setmetatable(lua_, -2);
    lua_pushvalue(lua_, -1);
    lua_replace(lua_, LUA_GLOBALSINDEX);  // for code that the script compiles with loadstring()
    lua_setfenv(lua_, -2);
  }

  void push_script(const Run& run, const Compiled& script) {
    push_list(run.keys);
    lua_setfield(lua_, kGlobals, "KEYS");
    push_list(run.arguments);
    lua_setfield(lua_, kGlobals, "ARGV");
    push_code(script, kGlobals);
    lua_pushvalue(lua_, LUA_GLOBALSINDEX);
    lua_setfield(lua_, kGlobals, "_G");
  }

  // Runs the code of a library. Returns Lua's status; if that is not 0, the error is at the top.
  int run_library(const Compiled& library, Registrations& registrations) {
    if (const int status = run_protected([&] { push_code(library, kLibraryGlobals); }))
      return status;
    context_.registrations = &registrations;
    const int status = lua_pcall(lua_, 0, 0, kDescribeError);
    context_.registrations = nullptr;
    return status;
  }

  // Pushes the function to call and its two arguments. Runs the code of the library first, unless
  // the function has a record. Returns Lua's status; if that is not 0, the error is at the top
  // instead.
  int push_function(const Run& run, const Compiled& library, Record& record) {
    const auto known = library.records.find(run.function);
    if (known != library.records.end() && known->second != LUA_NOREF) {
      record.reference = known->second;
      return run_protected([&] {
        lua_rawgeti(lua_, LUA_REGISTRYINDEX, record.reference);
        lua_rawgeti(lua_, -1, kRecordedGlobals);
        lua_replace(lua_, LUA_GLOBALSINDEX);
        lua_rawgeti(lua_, -1, kRecordedFunction);
        lua_remove(lua_, -2);
        push_arguments(run);
      });
    }
    Registrations registrations{.wanted = run.function};
    if (const int status = run_library(library, registrations)) return status;
    if (!registrations.found) {  // the code may register it in some runs only
      const int status = run_protected([&] { push_error(lua_, "ERR Function not found"); });
      return status != 0 ? status : LUA_ERRRUN;
    }
    return run_protected([&] {
      lua_pushvalue(lua_, kFunctionGlobals + 1);
      lua_setmetatable(lua_, LUA_GLOBALSINDEX);
      lua_getfield(lua_, LUA_REGISTRYINDEX, Registrations::kCallback);
      if (known == library.records.end() && library.bytes < idle_bytes_max()) {
        const size_t bytes = push_reachable(lua_);
        // What is counted here raises the memory that reclaim_memory() tolerates.
        if (bytes > idle_bytes_max() - library.bytes) {
          lua_pop(lua_, 1);
        } else if (bytes != 0) {
          record = {.reference = luaL_ref(lua_, LUA_REGISTRYINDEX), .bytes = bytes};
        }
      }
      push_arguments(run);
    });
  }

  void push_arguments(const Run& run) {
    lua_pushvalue(lua_, LUA_GLOBALSINDEX);
    lua_setfield(lua_, kFunctionGlobals, "_G");
    push_list(run.keys);
    push_list(run.arguments);
  }

  void reply_error(std::string_view name, resp::ReplyWriter& reply) {
    if (!lua_istable(lua_, -1)) {  // an error in the function that describes errors
      return reply.error(fmt::format("ERR Error running script {}", name));
    }
    std::string text = field(lua_, "err");
    if (text.empty()) text = "ERR unknown error";
    const std::string source = field(lua_, "source");
    if (!source.empty()) {
      text += fmt::format(" script: {}, on {}:{}.", name, source, field(lua_, "line"));
    }
    reply.error(text);
  }

  Context context_;
  lua_State* lua_;
  CompiledBySha compiled_;
  size_t compiled_bytes_ = 0;
};

Interpreter::Interpreter(const Limits& limits) : limits_(limits) {}
Interpreter::~Interpreter() = default;

std::string Interpreter::compile(std::string_view sha, std::string_view source, ScriptHost& host) {
  return compile(sha, source, host, false);
}

std::string Interpreter::compile(std::string_view sha, std::string_view source, ScriptHost& host,
                                 bool library) {
  if (machine_ != nullptr && machine_->dialect() != host.dialect()) drop_machine();
  if (machine_ != nullptr && machine_->knows(sha)) return {};
  // Reclaim memory here too, not only after runs: SCRIPT LOAD compiles scripts without running
  // them.
  if (machine_ != nullptr && !machine_->reclaim_memory()) drop_machine();
  if (machine_ == nullptr) machine_ = std::make_unique<LuaVm>(limits_, host.dialect());
  return machine_->compile(sha, source, host, library);
}

bool Interpreter::run(const Run& run, ScriptHost& host, resp::ReplyWriter& reply) {
  if (const std::string error = compile(run.sha, run.source, host, !run.function.empty());
      !error.empty()) {
    reply.error(error);
    return !machine_->timed_out();
  }
  const uint64_t began = machine_->now_ns();
  const bool done = machine_->run(run, host, reply);
  count_run(began, done);
  return done;
}

Result<Functions> Interpreter::load(std::string_view sha, std::string_view source,
                                    ScriptHost& host) {
  if (std::string error = compile(sha, source, host, true); !error.empty()) {
    return std::unexpected(error);
  }
  const uint64_t began = machine_->now_ns();
  bool done = false;
  auto functions = machine_->load(sha, host, done);
  count_run(began, done);
  return functions;
}

void Interpreter::count_run(uint64_t began_ns, bool done) {
  busy_ns_ += machine_->now_ns() - began_ns;
  if (!done || !machine_->reclaim_memory()) drop_machine();
}

// Lazy free: freeing millions of values would block the event loop, so a thread does it. Waits for
// the previous such thread, if it still runs.
void Interpreter::drop_machine() {
  if (machine_->bytes() <= kInlineGcBytesMax) return machine_.reset();
  lazy_free_done_ = std::async([machine = std::move(machine_)]() mutable { machine.reset(); });
}

uint64_t Interpreter::next_time_us(uint64_t clock_us) {
  if (clock_us < std::exchange(clock_us_, clock_us)) next_time_us_ = 0;
  next_time_us_ = std::max(next_time_us_, clock_us);
  return next_time_us_++;
}

uint64_t Interpreter::busy_ns() const {
  return busy_ns_;
}

}  // namespace raftkv::lua
