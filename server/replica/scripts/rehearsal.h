// Scripts run before their batch enters the log. The leader runs them, and the log gets the write
// commands that they called. So the other nodes run no scripts, an entry can't contain an endless
// script, and a script that is stopped has no effect.
//
// If a batch holds scripts, all its writes are run in their order, as they will be when the entry
// is applied, and are then undone. Before that, all entries of the log must have been applied, so
// that nothing comes between this run and the entry.
//
// A batch is also rehearsed to find out how much memory its writes need (Batch::trial).
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "server/command/growth.h"
#include "server/command/inspection/monitors.h"
#include "server/lua/interpreter.h"
#include "server/replica/batch.h"
#include "server/replica/effects/effects.h"
#include "server/replica/memory/evictions.h"

namespace raftkv::server {

// The parts of the replica that scripts use.
struct ScriptContext {
  Consensus& consensus;
  StateMachine& state;
  MemoryBudget& memory;
  const Evictions& evictions;
  Effects& effects;
  Monitors& monitors;
};

// Asked when a script has run for a slice of time. False ends the script, which then has no effect.
class ScriptPace {
 public:
  virtual bool goes_on() = 0;
  // Runs a long command while the loop goes on. `command` may use only what a lent dataset allows.
  virtual void run_beside(const std::function<void()>& command) = 0;

 protected:
  ~ScriptPace() = default;
};

struct Rehearsed {
  std::string payload;  // for the entry
  std::vector<ScriptOutcome> outcomes;
  Growth growth;  // beyond what was counted when the writes were accepted
  // A script treated a key as gone, but the log has not settled that key's deadline yet. So an
  // entry is needed, even if the scripts wrote nothing.
  bool unsettled = false;
  // How much of the batch has run in the time of a turn: its items, and the bytes of its payload.
  size_t items = 0;  // 0: the first item has a script that exceeds its slice (long_script.h)
  size_t bytes = 0;
  const char* refusal = nullptr;  // of the last of these items: see BatchItem::refusal
};

// Without `pace`, each script may run for one slice of time. With it, only the first item runs.
Rehearsed rehearse(const ScriptContext& context, lua::Interpreter& interpreter, const Batch& batch,
                   ScriptPace* pace = nullptr);

}  // namespace raftkv::server
