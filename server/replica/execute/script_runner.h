// Runs Lua scripts and functions. Only the leader runs those that may write. The log gets the
// commands by which a script has changed something, and not the script (Redis calls this effects
// replication). So a replay runs no Lua, an entry can't contain an endless loop, and a script that
// is stopped has no effect.
//
// Scripts run on a fiber. One that takes long yields to the loop after each slice of time, so that
// clients get BUSY and can send SCRIPT KILL. No other item may run until it has ended. Main thread
// only.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/fiber.h"
#include "server/command/inspection/monitors.h"
#include "server/command/scripting/eval_command.h"
#include "server/command/scripting/running_script.h"
#include "server/lua/interpreter.h"
#include "server/replica/execute/evictions.h"
#include "server/replica/execute/item.h"

namespace raftkv::server {

class ScriptRunner final : private lua::ScriptHost {
 public:
  ScriptRunner(const Consensus& consensus, StateMachine& state, const Evictions& evictions,
               Monitors& monitors, Item& item);

  // Runs `work`, which may call run(), until it ends or pauses.
  void start(std::function<void()> work);
  bool paused() const { return fiber_.paused(); }
  // Runs the next slice of the work that is paused.
  void resume();
  // The script that has paused at least once, and has not ended; null if there is none.
  const RunningScript* running() const { return running_ ? &*running_ : nullptr; }
  // Aborts the running() script in its next time slice, and undoes its writes (SCRIPT KILL).
  void kill();
  // Returns the new scripts that the last item has run, if it could not cache them because it was a
  // read. cache() does that in an item that may write.
  std::vector<std::string> take_uncached() { return std::exchange(uncached_, {}); }
  void cache(std::string_view source) { run_write_without_reply(script_load_for_eval(source)); }

  // Runs a command with runs_script() in the item, or a RAFT.ONCE that carries one. `tracked`: the
  // client may cache what it reads.
  void run(const CommandSpec& spec, Args args, bool tracked, resp::ReplyWriter& reply);

 private:
  // The script that runs now.
  struct Script {
    const CommandSpec* spec = nullptr;
    Args args{};
    uint32_t database = 0;  // SELECT changes it for the rest of the script
    uint64_t time_us = 0;   // what TIME replies, and the seed of its random numbers
    bool inside_raft_once = false;
    bool read_only = false;
    // True if the script's commands get no OOM error: it has declared flags, which were checked
    // before it ran, or it has written, and an error would leave its work half done.
    bool may_exceed_memory = false;
    bool got_oom_error = false;  // the script, or one of its commands, was refused for memory
    // With several shards: true if all its keys must have one slot, and the slot of the first.
    bool one_slot = false;
    std::optional<uint16_t> slot{};
    bool tracked = false;      // its client may cache the keys that it reads
    std::string last_error{};  // of the commands that it has called, without the line end
  };

  // script_runner.cc
  void run_script(Script script, resp::ReplyWriter& reply);
  void count_script(std::string_view reply, uint64_t took_ns);
  void evaluate(resp::ReplyWriter& reply);
  void call_function(resp::ReplyWriter& reply);
  void load_script(std::string_view source, resp::ReplyWriter& reply);
  void load_libraries(resp::ReplyWriter& reply);
  bool apply_flags(const EvalCall& call, bool no_writes, bool allow_oom, resp::ReplyWriter& reply);
  bool apply_cluster_flags(bool no_cluster, bool cross_slot, resp::ReplyWriter& reply);
  void interpret(const lua::Run& run, resp::ReplyWriter& reply);
  void run_write_without_reply(Args args);
  const std::string& sha_of(std::string_view source);
  bool should_continue() override;

  // script_calls.cc: the commands that a script calls by redis.call()
  void call(Args args, resp::ReplyWriter& reply) override;
  bool knows(Args args) override { return CommandTable::instance().resolve(args) != nullptr; }
  bool permits(Args args) override;
  lua::Dialect dialect() const override;
  void log(int level, std::string_view text) override {
    consensus_.events().log_script_message(level, text);
  }
  std::string validate_call(const CommandSpec* spec, Args args);
  void count_if_shards_would_break(const CommandSpec& spec, Args args);
  std::string validate_slots(const CommandSpec& spec, Args args);
  void show(const CommandSpec& spec, Args args);
  void call_on_data(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);
  void call_without_data(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);

  const Consensus& consensus_;
  StateMachine& state_;
  const Evictions& evictions_;
  Monitors& monitors_;
  Item& item_;
  lua::Interpreter interpreter_;
  Fiber fiber_;
  Script script_;
  resp::ReplyBuffer script_reply_;
  // When the script or its transaction began, and whether memory was full then. As in Redis, that
  // decides the OOM check for all of its commands.
  raft::MonotonicUs began_us_ = 0;
  bool oom_at_start_ = false;
  uint64_t slice_ns_ = 0;  // run time of the scripts that have finished since the last pause
  std::optional<RunningScript> running_;
  std::vector<std::string> uncached_;
  std::string last_source_;  // sha_of() caches its last argument and result
  std::string last_sha_;
};

}  // namespace raftkv::server
