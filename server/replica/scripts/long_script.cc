#include "server/replica/scripts/long_script.h"

#include <chrono>
#include <utility>

#include "server/command/scripting/eval_command.h"

namespace raftkv::server {
namespace {

// For a transaction, these are the facts of its first script.
RunningScript facts_of(const Batch& batch, uint64_t now_us) {
  RunningScript facts{.function = false, .command = {}, .since_us = now_us};
  PayloadReader reader(*batch.sealed);
  size_t left = reader.next_item().commands;
  while (left-- > 0) {
    const Args args = reader.next_command();
    const CommandSpec* spec = CommandTable::instance().resolve(args);
    const WrappedCommand call = unwrap(*spec, args);
    if (!call.spec->runs_script()) continue;
    facts.function = calls_function(*call.spec);
    facts.command.assign(call.args.begin(), call.args.end());
    break;
  }
  return facts;
}

}  // namespace

LongScript::LongScript(const ScriptContext& context, lua::Interpreter& interpreter,
                       const Batch& batch)
    : last_index_(context.consensus.node().last_index()),
      facts_(facts_of(batch, context.consensus.monotonic_us())),
      work_([this, &context, &interpreter, &batch](SlicedWork&) {
        result_ = rehearse(context, interpreter, batch, this);
      }) {}

LongScript::~LongScript() {
  kill();
  while (!over_) resume();
}

void LongScript::run_beside(const std::function<void()>& command) {
  command_ = &command;
  work_.pause();
}

void LongScript::start_command() {
  if (command_ != nullptr)
    running_ = std::async(std::launch::async, *std::exchange(command_, nullptr));
}

bool LongScript::command_ended() {
  return !running_.valid() ||
         running_.wait_for(std::chrono::milliseconds(1)) == std::future_status::ready;
}

void LongScript::wait_for_command() {
  if (running_.valid()) running_.get();
}

bool LongScript::goes_on() {
  if (!killed_) work_.pause();
  return !killed_;
}

}  // namespace raftkv::server
