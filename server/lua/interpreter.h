// A sandboxed Lua 5.1 interpreter that runs one script at a time, as Redis does. Not thread-safe.
// It has no dataset: a ScriptHost executes the commands that a script calls with redis.call().
//
// No script can affect a later one: libraries are read-only, each run has its own globals, and byte
// code is refused. A run that needs too much memory is stopped. If a run takes long, its caller
// decides whether it continues.
#pragma once

#include <cstddef>
#include <cstdint>
#include <future>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/error.h"
#include "resp/reply_writer.h"
#include "server/lua/library.h"

namespace raftkv::lua {

// During a rolling upgrade, a script must behave the same on each node that may become the leader.
// So additions and corrections to Lua's libraries wait for the cluster version.
enum class Dialect : uint8_t {
  kLegacy,  // as in releases 1.0 and 1.1
  kCurrent,
};
constexpr Dialect dialect_of(uint32_t cluster_version) {
  return cluster_version < 3 ? Dialect::kLegacy : Dialect::kCurrent;
}

// The callbacks through which a script uses the server.
class ScriptHost {
 public:
  // Executes the command and writes one reply, which is an error if the command is refused.
  virtual void call(std::span<const std::string_view> args, resp::ReplyWriter& reply) = 0;
  // True if the command exists.
  virtual bool knows(std::span<const std::string_view> args) = 0;
  // True if the ACL of the script's user permits this call of an existing command.
  virtual bool permits(std::span<const std::string_view>) { return true; }
  virtual void log(int level, std::string_view text) = 0;
  // Called whenever a run has lasted for another Limits::run_us. False stops the run.
  virtual bool should_continue() { return false; }
  virtual Dialect dialect() const { return Dialect::kCurrent; }

 protected:
  ~ScriptHost() = default;
};

inline constexpr size_t kMemoryBytesMin = size_t{1} << 20;
// Lua 5.1 counts the bytes of some strings in an int, and overruns its buffers from 2 GiB on.
inline constexpr size_t kMemoryBytesMax = size_t{1} << 30;

struct Limits {
  uint64_t run_us = 100'000;  // after this time the caller decides whether the run continues
  uint64_t load_us = 25'000;  // load() stops after this time
  // For all values of a run, with its arguments. Each reply that it gets or gives may have that
  // size, too. From kMemoryBytesMin to kMemoryBytesMax.
  size_t memory_bytes = size_t{64} << 20;
  // The clock that measures these times. Null: they are estimated, with 10 ns for an instruction.
  uint64_t (*clock_ns)() = nullptr;
};

// One call of a script, or of a function in a library.
struct Run {
  std::string_view sha;
  std::string_view source;
  // If `source` is a library: the function to call, by its registered name. Each call finds
  // the variables of the library as its code has set them, because the next call might run on
  // another node.
  std::string_view function = {};
  std::span<const std::string_view> keys;
  std::span<const std::string_view> arguments;
  uint64_t random_seed = 0;  // neighboring seeds give unrelated numbers
};

class Interpreter {
 public:
  explicit Interpreter(const Limits& limits);
  ~Interpreter();
  Interpreter(const Interpreter&) = delete;
  Interpreter& operator=(const Interpreter&) = delete;

  // Compiles a script. Returns an empty string, or the error for the client. If it takes long,
  // `host` decides whether it continues, here and in load() and run().
  std::string compile(std::string_view sha, std::string_view source, ScriptHost& host);
  // Runs the code of a library to find out which functions it registers. `source` is the library
  // without its first line.
  Result<Functions> load(std::string_view sha, std::string_view source, ScriptHost& host);
  // Runs a script or function and writes one reply. False if it was stopped at a limit: then the
  // reply names the limit, and the caller must discard all that the script has written.
  bool run(const Run& run, ScriptHost& host, resp::ReplyWriter& reply);
  // Returns the value of TIME for the next script. Many scripts run for one reading of the clock,
  // but applications build unique names from TIME. So each script gets a later microsecond than the
  // one before, unless the clock was set back.
  uint64_t next_time_us(uint64_t clock_us);
  // How long all calls of run() and load() have taken together.
  uint64_t busy_ns() const;
  const Limits& limits() const { return limits_; }

 private:
  class LuaVm;
  std::string compile(std::string_view sha, std::string_view source, ScriptHost& host,
                      bool library);
  void count_run(uint64_t began_ns, bool done);
  void drop_machine();

  const Limits limits_;
  std::unique_ptr<LuaVm> machine_;
  std::future<void> lazy_free_done_;  // the lazy free of the last large Lua state
  uint64_t busy_ns_ = 0;
  uint64_t clock_us_ = 0;      // of the last call of next_time_us()
  uint64_t next_time_us_ = 0;  // the least that the next call returns
};

// 40 hexadecimal digits in lower case.
std::string sha1_hex(std::string_view bytes);

}  // namespace raftkv::lua
