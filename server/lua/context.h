// The state that all functions of a running script share: its limits, its caller, its settings.
// Functions that Lua calls get it with context_of().
//
// Lua reports errors by longjmp(), which runs no destructors, and each call of its API that
// allocates may raise one. So while a script runs, no object with a destructor may be alive during
// such a call.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include <lua.hpp>

#include "server/lua/interpreter.h"
#include "server/lua/json.h"
#include "server/lua/library.h"
#include "server/lua/pattern.h"

namespace raftkv::lua {

// Where the functions go that a library registers while its code runs.
struct Registrations {
  Functions* functions = nullptr;  // FUNCTION LOAD: all functions are added here
  size_t text_bytes = 0;           // of their names and descriptions
  // FCALL: the function that is called. If it is found, Lua's registry has it as kCallback.
  std::string_view wanted{};
  bool found = false;
  static constexpr char kCallback[] = "callback";
};

class Context {
 public:
  Context(const Limits& limits, Dialect dialect) : limits_(limits), dialect_(dialect) {}
  ~Context();
  Context(const Context&) = delete;
  Context& operator=(const Context&) = delete;

  // Begins a run of at most `run_us`. With `may_continue` the caller decides after that time
  // whether the run continues. The run may allocate Limits::memory_bytes more than `lua` has now.
  void begin(ScriptHost& host, uint64_t random_seed, lua_State* lua, uint64_t run_us,
             bool may_continue);
  // Between runs there are no limits, and no code of a script runs: no value has a finalizer.
  void end();
  const Limits& limits() const { return limits_; }
  Dialect dialect() const { return dialect_; }
  bool is_legacy() const { return dialect_ == Dialect::kLegacy; }

  // --- time
  // Charges about `ns` of work to the run, and checks the clock from time to time. False if the run
  // has timed out.
  bool spend_ns(uint64_t ns) {
    spent_ns_ += ns;
    unchecked_ns_ += ns;
    return unchecked_ns_ < kUncheckedNsMax ? !timed_out_ : check_clock();
  }
  // Checks the clock now. False if the run has timed out.
  bool check_clock();
  // Call this for each of many strings that are interned, and keys that are looked up. The hash
  // functions have no secret seed, so a client can force collisions that make each lookup as slow
  // as all earlier ones. False if the run has timed out.
  bool count_lookup();
  uint64_t now_ns() const { return limits_.clock_ns != nullptr ? limits_.clock_ns() : spent_ns_; }
  bool timed_out() const { return timed_out_; }
  // Returns how many instructions may run between two clock checks. Arithmetic converts strings to
  // numbers without calling a function of ours, so one instruction can take as long as reading the
  // longest string. The longer that is, the fewer instructions.
  int instructions_per_check() const;

  // --- memory
  static void* allocate(void* context, void* old, size_t old_bytes, size_t bytes);
  size_t bytes() const { return bytes_; }
  // Returns how many bytes the run may still allocate.
  size_t bytes_available() const { return ceiling_ - std::min(bytes_, ceiling_); }
  // Lua 5.1 can't collect garbage when an allocation fails. So this collects in advance, if `bytes`
  // more would use up half of the room that the last collection has left.
  void make_room(lua_State* lua, size_t bytes) {
    if (bytes_ + bytes > gc_threshold_bytes_) collect_garbage(lua);
  }
  // Collects incrementally, so that it can pause, and stops on timeout.
  void collect_garbage(lua_State* lua);
  // Reserves `slots` stack slots in a suspended coroutine. Lua would exit the process if this
  // allocation failed, because nothing can catch the error there. So the limit is checked before
  // and after it, and the error is raised in `lua`.
  void grow_stack(lua_State* lua, lua_State* coroutine, int slots);
  // The block of StringBuilder. resize_scratch() keeps its content, or returns false at a limit.
  std::span<char> scratch() const { return scratch_; }
  bool resize_scratch(size_t bytes);
  void trim_scratch();

  // --- of the script that runs
  ScriptHost& host() { return *host_; }
  resp::Protocol protocol = resp::Protocol::kResp2;  // for redis.call(): see redis.setresp()
  uint64_t random_state = 0;
  JsonSettings json;                       // of the global cjson
  Registrations* registrations = nullptr;  // not null while the code of a library runs

  // The buffers of redis.call(). They are kept, so that most calls allocate no memory.
  std::vector<std::string_view> args;
  resp::ReplyBuffer reply;

  PatternCache patterns;

 private:
  static constexpr uint64_t kUncheckedNsMax = 20'000;  // estimated work between two clock checks
  static constexpr size_t kNoCeiling = SIZE_MAX;

  const Limits limits_;
  const Dialect dialect_;
  ScriptHost* host_ = nullptr;
  lua_State* lua_ = nullptr;
  size_t largest_block_bytes_ = 0;  // the largest block of memory that the run has allocated
  size_t bytes_ = 0;
  size_t ceiling_ = kNoCeiling;  // for bytes_
  size_t gc_threshold_bytes_ = kNoCeiling;
  std::span<char> scratch_;
  bool timed_out_ = false;
  uint64_t deadline_ns_ = UINT64_MAX;
  uint64_t run_ns_ = 0;
  bool may_continue_ = false;
  uint64_t spent_ns_ = 0;      // estimated
  uint64_t unchecked_ns_ = 0;  // since the last clock check
  uint32_t lookups_ = 0;
};

inline Context& context_of(lua_State* lua) {
  void* context = nullptr;
  lua_getallocf(lua, &context);
  return *static_cast<Context*>(context);
}

// Raises the table {err = text}, as redis.call() does. `text` begins with an error code.
int raise(lua_State* lua, const char* text);
void raise_timeout(lua_State* lua);
void raise_no_memory(lua_State* lua);

// As Context::spend_ns() and count_lookup(), but they raise an error on timeout.
inline void spend(lua_State* lua, uint64_t ns) {
  if (!context_of(lua).spend_ns(ns)) raise_timeout(lua);
}
inline void spend_on_lookup(lua_State* lua) {
  if (!context_of(lua).count_lookup()) raise_timeout(lua);
}
// As lua_next() for the table below the key, but its time is counted.
bool next_pair(lua_State* lua);
// Call this before the pairs of the table at the top are counted and then visited: the collector
// may clear those of a weak table in between. For such a table, pushes a copy that keeps its pairs
// alive, and then the table again. Returns how many values it has pushed. Needs 6 stack slots.
int pin_table_pairs(lua_State* lua);

// Like lua_pushlstring(), but collects garbage first if the script is near its memory limit.
void push_string(lua_State* lua, std::string_view text);
// The string at stack `index`. A number there is converted to a string in place. Empty for other
// types.
inline std::string_view string_at(lua_State* lua, int index) {
  size_t size = 0;
  const char* text = lua_tolstring(lua, index, &size);
  return {text, size};
}
// As string_at(), but raises an error if the argument is neither a string nor a number.
inline std::string_view check_string(lua_State* lua, int argument) {
  size_t size = 0;
  const char* text = luaL_checklstring(lua, argument, &size);
  return {text, size};
}
// Truncates a Lua number to an integer. NaN and values out of range become INT64_MIN, as in Redis
// on x86.
inline int64_t to_integer(lua_Number value) {
  constexpr lua_Number kBound = 9223372036854775808.0;
  return value >= -kBound && value < kBound ? static_cast<int64_t>(value) : INT64_MIN;
}

// --- convert.cc ---------------------------------------------------------------------------------

// Pushes the reply as a Lua value, and clears `reply`. True if it is an error.
bool push_reply(lua_State* lua, resp::ReplyBuffer& reply);
// Pushes {err = text}.
void push_error(lua_State* lua, std::string_view text);
// Writes the value at the top of the stack as a reply. Returns false if that has more than
// `bytes_max`. Then, and after an error, a part of the reply has been written.
bool write_value(lua_State* lua, resp::ReplyWriter& reply, size_t bytes_max);

// Compiles `text`, which must not be byte code, and pushes the function. Returns Lua's status; if
// that is not 0, the error is at the top instead. Fails if the run times out.
int load_text(lua_State* lua, std::string_view text, const char* name);

// --- reachable.cc -------------------------------------------------------------------------------

// The indexes in a record at which the function and its globals are.
inline constexpr int kRecordedFunction = 1;
inline constexpr int kRecordedGlobals = 2;
// Pushes a record of the function at the top, of the present globals, and of all that they can
// reach. Returns about how many bytes that keeps alive. Returns 0 and pushes nothing if there are
// too many values, or one that can't be compared.
size_t push_reachable(lua_State* lua);
// True if all objects of the record at the top are still as they were. Allocates nothing.
bool is_unchanged(lua_State* lua);

// --- the globals --------------------------------------------------------------------------------

// Pushes a table with all globals of scripts (sandbox.cc).
void push_globals(lua_State* lua);
// Replaces the table at the top of the stack by a read-only view of it. Tables within that table
// can still be changed.
void make_table_readonly(lua_State* lua);
// Replaces the table at the top by a metatable, which makes an empty value a read-only view of it.
void make_view_metatable(lua_State* lua);
// Makes it an error to read a field that the table at the top does not have.
void raise_on_missing_field(lua_State* lua);
// Raises Redis's error for an attempt to change a protected table.
int raise_readonly_table_error(lua_State* lua);

// Pushes the globals of a library of functions while its code runs (library_api.cc).
void push_library_globals(lua_State* lua);
// Pushes the globals that a library's functions see in FCALL: a copy of the table at `globals`,
// whose `redis` table lacks the calls that only EVAL scripts have.
void push_function_globals(lua_State* lua, int globals);

// These push the table of a Lua library: `redis`, `cjson`, `cmsgpack` and `struct`.
int open_redis(lua_State* lua);
int open_cjson(lua_State* lua);
int open_cmsgpack(lua_State* lua);
int open_struct(lua_State* lua);
// Protects the table at the top, and moves it into the globals below it: as `redis`, and as
// `server`, which is Valkey's name for it.
void set_redis_global(lua_State* lua);

}  // namespace raftkv::lua
