// One rehearsal of a batch. rehearsal.cc runs its items and scripts, and rehearsal_calls.cc the
// commands that the scripts call. Other files use only rehearsal.h.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>
#include "server/command/scripting/eval_command.h"
#include "server/replica/payload.h"
#include "server/replica/scripts/rehearsal.h"

namespace raftkv::server {

inline constexpr std::string_view kBeyondEntry =
    "ERR the script writes more than --max_entry_bytes allows; raise the limit on every node";

// Collects commands for the log, as one transaction.
class LoggedCommands {
 public:
  size_t count() const { return count_; }
  const std::string& bytes() const { return bytes_; }
  void add(Args args, uint32_t database) {
    append_command(bytes_, args, database);
    ++count_;
  }
  void clear() {
    bytes_.clear();
    count_ = 0;
  }
  void move_to(std::string& payload) {
    if (count_ == 0) return;
    append_transaction(payload, count_);
    payload.append(bytes_);
    clear();
  }

 private:
  std::string bytes_;
  size_t count_ = 0;
};

class RehearsalRun final : public lua::Caller {
 public:
  RehearsalRun(const ScriptContext& context, lua::Interpreter& interpreter, const Batch& batch,
               ScriptPace* pace)
      : context_(context),
        interpreter_(interpreter),
        batch_(batch),
        pace_(pace),
        time_us_(std::max(batch.time_us, context.state.log_time_us())) {
    undo_.set_recording(true);
  }
  ~RehearsalRun() {
    undo_.roll_back(savepoint_);
    undo_.set_recording(false);
  }
  RehearsalRun(const RehearsalRun&) = delete;
  RehearsalRun& operator=(const RehearsalRun&) = delete;

  Rehearsed run();

  // lua::Caller
  void call(Args args, resp::ReplyWriter& reply) override;
  bool knows(Args args) override { return CommandTable::instance().resolve(args) != nullptr; }
  void log(int level, std::string_view text) override {
    tell([this, level, said = std::string(text)] {
      context_.consensus.ports().log_script_message(level, said);
    });
  }
  bool goes_on() override;

 private:
  bool needs_evictions() const;
  bool has_time_for(const CommandSpec& spec);
  void stop(std::string_view error);
  void refuse_item(const char* error);
  Growth growth_of(const CommandSpec& spec, Args args) const;
  bool has_memory_for(const CommandSpec& spec, Args args, size_t& taken);
  bool takes_long(const CommandSpec& spec, Args args) const;
  void run_command(const CommandSpec& spec, Args args, resp::ReplyWriter& reply, const auto& run);
  void tell(std::function<void()> what);
  void run_item(const BatchItem& item, PayloadReader& reader);
  void run_plain(const CommandSpec& spec, Args args);
  void run_once(const CommandSpec& spec, Args args);
  void run_transaction(const BatchItem& item, PayloadReader& reader);
  ScriptOutcome run_script(const CommandSpec& spec, Args args, resp::Protocol protocol);
  void load_script(std::string_view source, resp::ReplyWriter& reply);
  void load_libraries(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);
  const LibrarySet& libraries() const;
  void change_libraries(Args args);
  void evaluate(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);
  void call_function(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);
  bool allows(const EvalCall& call, bool no_writes, bool allow_oom, resp::ReplyWriter& reply);
  const std::string& sha_of(std::string_view source);
  ScriptTable::Source find_script(const std::string& sha) const;
  bool has_room_for(std::string_view source) const;
  void remember(const std::string& sha, Args command);
  void run_called(Args args, resp::ReplyWriter& reply);
  void reject(const CommandSpec* spec, std::string_view error, resp::ReplyWriter& reply);
  void count_call(const CommandSpec& spec, resp::ReplyWriter& reply);
  void show(const CommandSpec& spec, Args args);
  std::string_view write_error(const CommandSpec& spec, Args args, Growth& growth) const;
  void write(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);
  void answer_besides(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);

  // Without a clock, only the time of scripts counts.
  uint64_t now_ns() const {
    const auto clock = context_.consensus.options().precise_clock_ns;
    return clock != nullptr ? clock() : interpreter_.busy_ns();
  }
  uint64_t slice_ns() const { return context_.consensus.options().rehearsal_slice_us * 1000; }
  data::TimeMs time_ms() const { return static_cast<data::TimeMs>(time_us_ / 1000); }

  const ScriptContext& context_;
  lua::Interpreter& interpreter_;
  const Batch& batch_;
  ScriptPace* const pace_;
  const uint64_t time_us_;
  data::UndoLog& undo_ = context_.state.databases().undo();
  const data::UndoLog::Position savepoint_ = undo_.savepoint();
  Rehearsed done_;
  uint64_t writes_ = 0;         // commands that the entry has so far
  size_t plain_bytes_ = 0;      // that the writes outside of scripts may take
  LoggedCommands commands_;     // of the present item
  size_t reply_bytes_ = 0;      // of the present item's scripts
  size_t published_bytes_ = 0;  // by these scripts
  uint32_t database_ = 0;       // where the present command or script runs
  uint64_t item_pause_ns_ = 0;  // when the present item must pause, unless a script has done so
  // The scripts that this batch has loaded so far.
  std::map<std::string, ScriptTable::Source, std::less<>> loaded_;
  bool flushed_ = false;
  std::string_view last_source_;  // of sha_of(); it points into the batch
  std::string last_sha_;
  // The libraries with this batch's changes so far. Empty if it has not changed them.
  std::optional<LibrarySet> changed_libraries_;

  // Of the script that runs now.
  const ReplyTo* origin_ = nullptr;
  uint64_t script_time_us_ = 0;  // what TIME replies, and the seed of its random numbers
  bool read_only_ = false;
  // The script has the flag allow-oom, or has written: an error now would leave its work half done.
  bool may_exceed_memory_ = false;
  bool lacked_memory_ = false;  // even so, so all its changes are discarded
  std::string last_error_;      // of the commands that it has called, without the line end
  bool has_read_ = false;
  bool stopped_ = false;
  std::vector<std::function<void()>> to_tell_;
  bool too_long_ = false;  // it takes longer than a slice, and needs a pace
  bool killed_ = false;
  bool in_once_ = false;
  std::vector<Publication> publications_;
};

// A command can't pause, so a long one must not run in the loop. Without a pace the item is given
// up, and runs again with one. A killed script begins no long command: the interpreter notices the
// kill only after many instructions.
void RehearsalRun::run_command(const CommandSpec& spec, Args args, resp::ReplyWriter& reply,
                               const auto& run) {
  if (!takes_long(spec, args)) return run();
  if (goes_on()) return pace_->run_beside(run);
  reply.error("ERR the script was stopped");
}

}  // namespace raftkv::server
