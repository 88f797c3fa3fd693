#include "server/replica/execute/script_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "server/command/core/local_text.h"
#include "server/lua/shebang.h"
#include "server/replica/execute/library_loader.h"

namespace raftkv::server {

namespace {

// The time that the code of a library may take to register its functions, as in Redis.
constexpr uint64_t kLibraryLoadTimeoutUs = 500'000;

bool is_oom_error(std::string_view reply) {
  return reply.starts_with("-OOM ") || reply.starts_with("-OOM\r");
}

}  // namespace

ScriptRunner::ScriptRunner(const Consensus& consensus, StateMachine& state,
                           const Evictions& evictions, Monitors& monitors, Item& item)
    : consensus_(consensus),
      state_(state),
      evictions_(evictions),
      monitors_(monitors),
      item_(item),
      interpreter_({.run_us = consensus.options().script_slice_us,
                    .load_us = kLibraryLoadTimeoutUs,
                    .memory_bytes = consensus.options().script_memory_bytes,
                    .clock_ns = consensus.options().precise_clock_ns}) {}

// --- slices -------------------------------------------------------------------------------------

void ScriptRunner::start(std::function<void()> work) {
  began_us_ = consensus_.monotonic_us();
  oom_at_start_ = evictions_.lacks_memory();
  slice_ns_ = 0;
  fiber_.start(std::move(work));
}

void ScriptRunner::resume() {
  fiber_.resume();
  if (!paused()) running_.reset();
}

bool ScriptRunner::should_continue() {
  item_.check_ceiling();
  if (item_.stopped()) return false;
  if (!running_) {
    running_ = RunningScript{.function = calls_function(*script_.spec),
                             .command = {script_.args.begin(), script_.args.end()},
                             .since_us = began_us_};
  }
  item_.pause();
  fiber_.yield();
  item_.resume();
  slice_ns_ = 0;
  return !item_.stopped();
}

void ScriptRunner::kill() {
  if (!running_) return;
  item_.stop(fmt::format("ERR Script killed by user with {} KILL. No changes were made",
                         running_->function ? "FUNCTION" : "SCRIPT"));
}

// --- commands -----------------------------------------------------------------------------------

void ScriptRunner::run(const CommandSpec& spec, Args args, bool tracked, resp::ReplyWriter& reply) {
  item_.check_ceiling();
  if (item_.stopped() || !item_.admits(spec, args, reply)) return;
  item_.depend_on(state_.scripts_changed_at());
  if (spec.wrapped_at == nullptr) {
    return run_script({.spec = &spec, .args = args, .tracked = tracked}, reply);
  }
  if (item_.rejects_foreign_session(spec, args, reply)) return;
  // All replicas keep the reply for retries, so the log gets it after the script's writes.
  const OnceCall once = parse_once_call(args);
  resp::ReplyBuffer outcome;
  resp::ReplyWriter writer(outcome, resp::Protocol::kResp3);
  const uint64_t writes = state_.replay_inputs().writes;
  if (!state_.has_foreign_key(once.command) && state_.would_execute_once(once)) {
    run_script({.spec = once.command.spec, .args = once.command.args, .inside_raft_once = true},
               writer);
  } else if (state_.shard().record().number != 0) {
    // This counts only if the number is new or was refused before; a retry gets its first reply.
    outcome.text() = StateMachine::kRefusalMark + state_.wrong_shard_reply(once.command);
  }
  const std::string text = outcome.str();
  // An OOM error is not cached as the RAFT.ONCE reply, or each retry would get it again.
  if (is_oom_error(text) && script_.got_oom_error && state_.replay_inputs().writes == writes) {
    item_.depend_on_all();
    return reply.error(kOutOfMemoryError);
  }
  const Args numbers = args.first(args.size() - once.command.args.size());
  std::vector<std::string_view> logged(numbers.begin(), numbers.end());
  std::ranges::copy(outcome_of_eval(text), std::back_inserter(logged));
  item_.run(spec, logged, item_.requester().client.database, reply, nullptr);
}

void ScriptRunner::run_script(Script script, resp::ReplyWriter& reply) {
  script_ = std::move(script);
  script_.database = item_.requester().client.database;
  script_.time_us = interpreter_.next_time_us(item_.time_us());
  const CommandSpec& spec = *script_.spec;
  // Yields between the scripts of a transaction, too: each may be short, but there can be a
  // million.
  if (slice_ns_ > consensus_.options().script_slice_us * 1000 && !should_continue()) return;
  const auto clock_ns = consensus_.options().precise_clock_ns;
  const auto now_ns = [&] { return clock_ns != nullptr ? clock_ns() : interpreter_.busy_ns(); };
  const uint64_t began_ns = now_ns();
  resp::ReplyWriter own(script_reply_, reply.protocol());
  if (spec.is_write()) {
    spec.concerns_libraries() ? load_libraries(own) : load_script(script_.args[2], own);
  } else {
    calls_function(spec) ? call_function(own) : evaluate(own);
  }
  const uint64_t took_ns = now_ns() - began_ns;
  slice_ns_ += took_ns;
  running_.reset();
  count_script(script_reply_.text(), took_ns);
  reply.buffer().append(script_reply_);
}

void ScriptRunner::count_script(std::string_view reply, uint64_t took_ns) {
  CommandCounter& counter = state_.counter();
  counter.count_call(*script_.spec, item_.stopped() ? "-" : reply);
  counter.of(*script_.spec).add_time(took_ns);
  state_.timing().record_command(*script_.spec, script_.args, took_ns, &item_.requester().client);
  // The error of a command that the script has called is counted already.
  const bool passed_on = !script_.last_error.empty() && reply.starts_with(script_.last_error);
  if (reply.starts_with('-') && !passed_on && !item_.stopped()) {
    // Alerts take the count of OOM errors for memory pressure, so a script must not make them up.
    counter.count_error(is_oom_error(reply) && !script_.got_oom_error ? "-OTHER" : reply);
  }
}

void ScriptRunner::run_write_without_reply(Args args) {
  auto unread = resp::ReplyBuffer::unread();
  resp::ReplyWriter reply(unread);
  const CommandSpec& spec = *CommandTable::instance().resolve(args);
  item_.run(spec, args, 0, reply, nullptr);
  if (!item_.stopped()) state_.counter().uncount_call(spec);
}

// --- scripts ------------------------------------------------------------------------------------

void ScriptRunner::load_script(std::string_view source, resp::ReplyWriter& reply) {
  const auto shebang = lua::read_shebang(source);
  if (!shebang) return reply.error(shebang.error().text);
  const std::string sha = lua::sha1_hex(source);
  const std::string error = interpreter_.compile(sha, source.substr(shebang->bytes), *this);
  if (!error.empty()) return reply.error(error);
  const std::string_view command[] = {"SCRIPT", "LOAD", source};
  run_write_without_reply(command);
  reply.bulk(sha);
}

// Successive EVALs often have the same script, and comparing is faster than hashing.
const std::string& ScriptRunner::sha_of(std::string_view source) {
  constexpr size_t kKeptBytesMax = size_t{64} << 10;
  if (source.empty() || source != last_source_) {
    last_sha_ = lua::sha1_hex(source);
    last_source_ = source.size() <= kKeptBytesMax ? source : "";
  }
  return last_sha_;
}

void ScriptRunner::evaluate(resp::ReplyWriter& reply) {
  const auto call = parse_eval_call(*script_.spec, script_.args);
  if (!call) return reply.error(call.error().text);
  const std::string sha = call->by_sha ? lower_word(call->script) : sha_of(call->script);
  const ScriptTable::Source known = state_.scripts().find(sha);
  if (known == nullptr && call->by_sha) {
    return reply.error("NOSCRIPT No matching script. Please use EVAL.");
  }
  const std::string_view source = known != nullptr ? std::string_view(*known) : call->script;
  const auto shebang = lua::read_shebang(source);
  if (!shebang) return reply.error(shebang.error().text);
  const std::string_view body = source.substr(shebang->bytes);
  const std::string error = interpreter_.compile(sha, body, *this);
  if (!error.empty()) return reply.error(error);
  script_.read_only = call->read_only;
  // Without free memory EVAL still runs a new script, but EVALSHA will not find it.
  if (known == nullptr && !oom_at_start_ && evictions_.has_room_for_script()) {
    if (item_.may_write()) {
      cache(source);
    } else if (!std::ranges::contains(uncached_, source)) {
      uncached_.emplace_back(source);
    }
  }
  if (shebang->bytes != 0 &&
      (!apply_cluster_flags(shebang->no_cluster, shebang->allow_cross_slot_keys, reply) ||
       !apply_flags(*call, shebang->no_writes, shebang->allow_oom, reply))) {
    return;
  }
  interpret({.sha = sha,
             .source = body,
             .keys = call->keys,
             .arguments = call->arguments,
             .random_seed = script_.time_us},
            reply);
}

// A script that declares its flags is checked before it runs. False after an error reply.
bool ScriptRunner::apply_flags(const EvalCall& call, bool no_writes, bool allow_oom,
                               resp::ReplyWriter& reply) {
  script_.read_only = no_writes;
  script_.may_exceed_memory = true;
  if (allow_oom) item_.raise_memory_class(MemoryClass::kAllowOom);
  if (no_writes) return true;
  if (call.read_only) {
    reply.error("ERR Can not execute a script with write flag using *_ro command.");
  } else if (!allow_oom && oom_at_start_) {
    script_.got_oom_error = true;
    reply.error(kOutOfMemoryError);
  } else {
    return true;
  }
  return false;
}

// These flags count only if there are several shards. False after an error reply.
bool ScriptRunner::apply_cluster_flags(bool no_cluster, bool cross_slot, resp::ReplyWriter& reply) {
  if (!item_.checks_slots()) {
    state_.counter().stats().cross_slot_calls += no_cluster ? 1 : 0;
    return true;
  }
  if (no_cluster) reply.error("ERR Can not run script on cluster, 'no-cluster' flag is set.");
  script_.one_slot = !cross_slot;
  script_.slot = first_key_slot(*script_.spec, script_.args);
  return !no_cluster;
}

void ScriptRunner::interpret(const lua::Run& run, resp::ReplyWriter& reply) {
  if (item_.stopped() || interpreter_.run(run, *this, reply)) return;
  // The reply names the limit at which the interpreter has stopped the script.
  const std::string_view error = reply.buffer().text();
  item_.stop_for_size(error.substr(1, error.find('\r') - 1));
}

// --- functions ----------------------------------------------------------------------------------

void ScriptRunner::load_libraries(resp::ReplyWriter& reply) {
  LibraryLoader loader(interpreter_, *this);
  const bool restores = script_.spec->scripting == Scripting::kRestoreLibraries;
  const auto commands = restores ? loader.restore(state_.libraries(), script_.args)
                                 : loader.load(state_.libraries(), script_.args);
  if (!commands) return reply.error(commands.error().text);
  for (const LibraryLoader::Command& command : *commands) {
    run_write_without_reply(std::vector<std::string_view>(command.begin(), command.end()));
  }
  restores ? reply.ok() : reply.bulk(lua::read_library_head(script_.args.back())->name);
}

void ScriptRunner::call_function(resp::ReplyWriter& reply) {
  const LibrarySet::Callee callee = state_.libraries().find_function(script_.args[1]);
  if (callee.library == nullptr) return reply.error("ERR Function not found");
  const auto call = parse_eval_call(*script_.spec, script_.args);
  if (!call) return reply.error(call.error().text);
  const uint32_t flags = callee.function->flags;
  if (!apply_cluster_flags((flags & lua::kNoCluster) != 0, (flags & lua::kAllowCrossSlotKeys) != 0,
                           reply) ||
      !apply_flags(*call, (flags & lua::kNoWrites) != 0, (flags & lua::kAllowOom) != 0, reply)) {
    return;
  }
  interpret({.sha = callee.library->sha,
             .source = callee.library->body(),
             .function = callee.function->name,
             .keys = call->keys,
             .arguments = call->arguments,
             .random_seed = script_.time_us},
            reply);
}

lua::Dialect ScriptRunner::dialect() const {
  return lua::dialect_of(state_.cluster_version());
}

}  // namespace raftkv::server
