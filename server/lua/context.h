// The state that all functions of a running script share: its limits, its caller, its settings.
// Functions that Lua calls get it with context_of().
//
// Lua reports errors by longjmp(), which runs no destructors. Hence two rules for functions that
// Lua calls:
//   * an error is raised only where no object with a destructor lives;
//   * server code that has such objects while it makes Lua values creates a Guest. As long as that
//     exists, the memory limit does not hold, so that Lua raises no error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include <lua.hpp>

#include "server/lua/interpreter.h"
#include "server/lua/library.h"

namespace raftkv::lua {

// Where the functions go that a library registers while its code runs.
struct Registrations {
  Functions* functions = nullptr;  // FUNCTION LOAD: all functions are added here
  size_t text_bytes = 0;           // of their names and descriptions
  // FCALL: the function that is called. Its callback is stored in Lua's registry.
  std::string_view wanted{};
  int callback = LUA_NOREF;
};

class Context {
 public:
  explicit Context(const Limits& limits) : limits_(limits) {}

  // Begins a run of at most `run_us`. With `may_go_on` the caller decides after that time whether
  // the run continues. While long strings exist in `lua`, its hook is called more often: see
  // instructions_per_look().
  void begin(Caller& caller, uint64_t random_seed, lua_State* lua, uint64_t run_us, bool may_go_on);
  void end() { caller_ = nullptr; }

  // --- limits
  static void* allocate(void* context, void* old, size_t old_bytes, size_t bytes);
  // Counts work that takes about `ns`, and looks at the clock from time to time. False: the time of
  // the run is over.
  bool spend_ns(uint64_t ns);
  // Looks at the clock now. False: the time of the run is over.
  bool look();
  // Call this for each of many strings that are given to Lua. Lua's hash function leaves out most
  // bytes of a long string, and Lua compares a new string with all others of the same hash. So a
  // client can make each string take as long as all earlier ones. False: the time is over.
  bool count_string();
  uint64_t now_ns() const { return limits_.clock_ns != nullptr ? limits_.clock_ns() : spent_ns_; }
  bool late() const { return late_; }
  // How many instructions may run between two looks at the clock. Arithmetic converts strings to
  // numbers without calling a function of ours, so one instruction can take as long as reading the
  // longest string. The longer that is, the fewer instructions.
  int instructions_per_look() const;
  size_t bytes() const { return bytes_; }
  const Limits& limits() const { return limits_; }

  // The memory limit does not hold while a Guest exists: see the top of this file.
  class Guest {
   public:
    explicit Guest(Context& context) : context_(context) { ++context_.guests_; }
    ~Guest() { --context_.guests_; }
    Guest(const Guest&) = delete;
    Guest& operator=(const Guest&) = delete;

   private:
    Context& context_;
  };
  // Calls a Lua function without the memory limit. The function and its `args` are at the top of
  // the stack. Returns the number of results, or raises the function's error.
  static int call_as_guest(lua_State* lua, int args);

  // --- of the script that runs
  Caller& caller() { return *caller_; }
  resp::Protocol protocol = resp::Protocol::kResp2;  // for redis.call(): see redis.setresp()
  uint64_t random_state = 0;
  bool cjson_is_set = false;               // the script has changed settings of the library cjson
  Registrations* registrations = nullptr;  // not null while the code of a library runs

  // The buffers of redis.call(). They are kept, so that most calls allocate no memory.
  std::vector<std::string_view> args;
  resp::ReplyBuffer reply;

 private:
  const Limits limits_;
  Caller* caller_ = nullptr;
  lua_State* lua_ = nullptr;
  size_t longest_ = 0;  // the largest block of memory that the run has allocated
  size_t bytes_ = 0;
  int guests_ = 0;
  bool late_ = false;
  uint64_t deadline_ns_ = UINT64_MAX;
  uint64_t run_ns_ = 0;
  bool may_go_on_ = false;
  uint64_t spent_ns_ = 0;   // by estimate
  uint64_t unseen_ns_ = 0;  // since the last look at the clock
  uint32_t strings_ = 0;
};

inline Context& context_of(lua_State* lua) {
  void* context = nullptr;
  lua_getallocf(lua, &context);
  return *static_cast<Context*>(context);
}

// Raises the table {err = text}, as redis.call() does. `text` begins with an error code.
int raise(lua_State* lua, const char* text);

// --- convert.cc ---------------------------------------------------------------------------------

// Pushes the first reply in `bytes` as a Lua value, and removes it from `bytes`. True if it is an
// error.
bool push_reply(lua_State* lua, std::string_view& bytes);
// Pushes {err = text}.
void push_error(lua_State* lua, std::string_view text);
// Writes the value at the top of the stack as a reply. Writes nothing and returns false if the
// reply has more than `bytes_max`, or if the time is over.
bool write_value(lua_State* lua, resp::ReplyWriter& reply, size_t bytes_max);

// Compiles `text`, which must not be byte code, and pushes the function. Returns Lua's status; if
// that is not 0, the error is at the top instead. Ends with an error when the time of the run is
// over.
int load_text(lua_State* lua, std::string_view text, const char* name);

// --- the globals --------------------------------------------------------------------------------

// Pushes a table with all globals of scripts (sandbox.cc).
void push_globals(lua_State* lua);
// Replaces the table at the top of the stack by a read-only view of it. Tables within that table
// can still be changed.
void protect(lua_State* lua);
// Makes it an error to read a field that the table at the top does not have.
void miss_loudly(lua_State* lua);
// Raises Redis's error for an attempt to change a protected table.
int refuse_change(lua_State* lua);

// Pushes the globals of a library of functions while its code runs (library_api.cc).
void push_library_globals(lua_State* lua);
// Pushes the globals of its functions when they are called: a copy of the table at `globals`, but
// with a `redis` table for functions.
void push_function_globals(lua_State* lua, int globals);

// Each of these pushes the table of a library.
int open_redis(lua_State* lua);
int open_cjson(lua_State* lua);
int open_cmsgpack(lua_State* lua);
int open_struct(lua_State* lua);

}  // namespace raftkv::lua
