// A script that takes longer than a turn may last. It runs for a slice of time in each turn, and in
// between the loop does everything that needs no data. Nothing else may use the dataset until the
// script ends, because it contains the script's unfinished changes.
#pragma once

#include <functional>
#include <future>

#include "base/sliced_work.h"
#include "raft/types.h"
#include "server/command/scripting/running_script.h"
#include "server/replica/scripts/rehearsal.h"

namespace raftkv::server {

class LongScript final : private ScriptPace {
 public:
  // Runs the first item of `batch`. All arguments must outlive this object.
  LongScript(const ScriptContext& context, lua::Interpreter& interpreter, const Batch& batch);
  // Ends the script if it still runs.
  ~LongScript();

  // Runs the next slice. True when the script has ended.
  bool resume() { return over_ = work_.resume(); }
  // If the slice has ended at a long command, starts that in another thread. The dataset must be
  // lent.
  void start_command();
  // Waits a moment for that command. True if none runs any more, so that resume() may be called.
  bool command_ended();
  void wait_for_command();
  // The script ends with the next resume(), and has no effect.
  void kill() { killed_ = true; }
  Rehearsed take() { return std::move(result_); }

  const RunningScript& facts() const { return facts_; }
  // The last index of the log when the script began. If the log has grown since, the script must
  // run again.
  raft::Index last_index() const { return last_index_; }

 private:
  // ScriptPace
  bool goes_on() override;
  void run_beside(const std::function<void()>& command) override;

  const raft::Index last_index_;
  const RunningScript facts_;
  Rehearsed result_;
  bool killed_ = false;
  bool over_ = false;
  const std::function<void()>* command_ = nullptr;  // that waits for start_command()
  std::future<void> running_;
  SlicedWork work_;
};

}  // namespace raftkv::server
