#include "server/replica/scripts/rehearsal.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>

#include "server/command/args/local_text.h"
#include "server/command/scripting/eval_command.h"
#include "server/command/work.h"
#include "server/lua/shebang.h"
#include "server/replica/apply/keys_ahead.h"
#include "server/replica/payload.h"
#include "server/replica/scripts/library_loader.h"
#include "server/replica/scripts/rehearsal_run.h"
#include "server/replica/session/admission.h"
#include "server/replica/session/session.h"
#include "server/replica/state/library_commands.h"

namespace raftkv::server {

namespace {

constexpr std::string_view kTogether =
    "ERR a transaction can't have both scripts and RAFT.ONCE; send one of them by itself";

constexpr std::string_view kScriptLacksMemory =
    "OOM command not allowed when used memory > 'maxmemory'. The script has changed nothing";

constexpr char kGrowthAfterOnce[] =
    "ERR in a transaction, a command whose memory depends on earlier writes, such as COPY or "
    "SUNIONSTORE, can't follow RAFT.ONCE; send it by itself";

// A command of so many steps (server/command/work.h) takes about as long as a slice.
constexpr uint64_t kLongSteps = 100'000;
// No further script runs for a client that has so many bytes of replies to read.
constexpr size_t kUnreadRepliesMax = size_t{128} << 20;

std::string killed_error(const CommandSpec& spec) {
  return fmt::format("ERR Script killed by user with {} KILL. It has changed nothing",
                     calls_function(spec) ? "FUNCTION" : "SCRIPT");
}

// The page and the alarms take the count of the code OOM for a lack of memory. So an error that a
// script has made up must not count there.
bool imitates_oom(std::string_view error) {
  return (error.starts_with("-OOM ") || error.starts_with("-OOM\r")) &&
         !error.substr(1).starts_with(kOutOfMemoryError);
}

}  // namespace

Rehearsed RehearsalRun::run() {
  const std::string_view bytes = *batch_.sealed;
  PayloadReader reader(bytes);
  KeysAhead ahead(context_.state.databases(), /*key_place=*/3);  // EVAL script count key
  ahead.begin(bytes);
  const uint64_t end_ns = now_ns() + slice_ns();
  for (const BatchItem& item : batch_.items) {
    // At least one item runs. No item runs after a script that was stopped, because the dataset
    // still contains what that script wrote.
    if (stopped_ || (done_.items > 0 && (pace_ != nullptr || now_ns() >= end_ns))) break;
    const auto [payload, outcomes, growth] =
        std::tuple(done_.payload.size(), done_.outcomes.size(), done_.growth);
    ahead.next();
    if (!item.read) run_item(item, reader);
    if (too_long_) {
      done_.payload.resize(payload);
      done_.outcomes.resize(outcomes);
      done_.growth = growth;
      done_.refusal = nullptr;
      break;
    }
    for (const auto& tell : std::exchange(to_tell_, {})) tell();
    ++done_.items;
    done_.bytes = bytes.size() - reader.remaining();
    if (needs_evictions()) break;
  }
  return std::move(done_);
}

// No key is evicted during a rehearsal. So it ends when its scripts have taken much memory beyond
// the limit, and the rest of the batch runs after the evictions.
bool RehearsalRun::needs_evictions() const {
  return context_.memory.is_large(done_.growth) && context_.memory.far_exceeded() &&
         context_.evictions.may_evict();
}

bool RehearsalRun::goes_on() {
  too_long_ = pace_ == nullptr;
  killed_ = pace_ != nullptr && !pace_->goes_on();
  item_pause_ns_ = now_ns() + slice_ns();
  return !too_long_ && !killed_;
}

// Asked between the commands of a transaction. Each of them may be short, but there can be a
// million. False after goes_on() has said so.
bool RehearsalRun::has_time_for(const CommandSpec& spec) {
  if (!killed_ && (now_ns() < item_pause_ns_ || goes_on())) return true;
  stop(killed_error(spec));
  return false;
}

// Leaves the present item out of the entry.
void RehearsalRun::refuse_item(const char* error) {
  stopped_ = true;
  done_.refusal = error;
}

// Ends the present transaction without an effect.
void RehearsalRun::stop(std::string_view error) {
  stopped_ = true;
  resp::ReplyBuffer reply;
  resp::ReplyWriter(reply).error(error);
  done_.outcomes.push_back({.reply = std::move(reply.text())});
}

Growth RehearsalRun::growth_of(const CommandSpec& spec, Args args) const {
  return context_.memory.growth_of(spec, args, database_, encoded_size(args));
}

// For a write outside of scripts. `taken`: the memory after the earlier writes of its transaction;
// the write is added. What a transaction deletes does not count, because it may be freed only
// later.
bool RehearsalRun::has_memory_for(const CommandSpec& spec, Args args, size_t& taken) {
  const MemoryBudget& memory = context_.memory;
  const Growth growth = growth_of(spec, args);
  taken = std::max(taken, memory.used()) + growth.bytes;
  if (memory.overflows(growth, taken, batch_.growth)) return false;
  const size_t counted = std::max(plain_bytes_, batch_.growth);
  plain_bytes_ += growth.bytes;
  if (plain_bytes_ > counted) done_.growth.bytes += plain_bytes_ - counted;
  return true;
}

bool RehearsalRun::takes_long(const CommandSpec& spec, Args args) const {
  return steps_of(spec, args, context_.state.databases(), database_) >= kLongSteps;
}

// Tells others about the running script (MONITOR, redis.log, INFO). If the script turns out to be
// long, it runs again from the beginning. So `what` is called only when a run counts.
void RehearsalRun::tell(std::function<void()> what) {
  if (pace_ != nullptr) return what();
  to_tell_.push_back(std::move(what));
}

void RehearsalRun::run_item(const BatchItem& item, PayloadReader& reader) {
  const PayloadReader::Item shape = reader.next_item();
  origin_ = &item.origin;
  reply_bytes_ = published_bytes_ = 0;
  item_pause_ns_ = now_ns() + slice_ns();
  if (shape.transaction) return run_transaction(item, reader);
  const Args args = reader.next_command();
  database_ = reader.database();
  const bool once = item.spec->wrapped_at != nullptr;
  if (item.spec->runs_script()) {
    done_.outcomes.push_back(run_script(*item.spec, args, item.origin.protocol));
    commands_.move_to(done_.payload);
  } else if (once && unwrap(*item.spec, args).spec->runs_script()) {
    run_once(*item.spec, args);
  } else if (size_t taken = 0; !has_memory_for(*item.spec, args, taken)) {
    refuse_item(kOutOfMemoryError.data());
  } else {
    // Only later items need the trial of a write. After a long one they get an entry of their own.
    stopped_ = once || takes_long(*item.spec, args);
    if (!stopped_) run_plain(*item.spec, args);
    append_command(done_.payload, args, database_);
  }
}

void RehearsalRun::run_plain(const CommandSpec& spec, Args args) {
  if (spec.data != nullptr) {
    auto unread = resp::ReplyBuffer::unread();
    resp::ReplyWriter reply(unread);
    run_command(spec, args, reply, [&] {
      (void)context_.state.try_write(spec, args, database_, time_ms(), writes_, reply);
    });
  } else if (spec.concerns_libraries()) {
    change_libraries(args);
  } else if (spec.scripting == Scripting::kFlushScripts) {
    loaded_.clear();
    flushed_ = true;
  }  // a script can't see the sessions of RAFT.ONCE
  ++writes_;
}

// Runs the script even if the command was executed before: that is checked when the entry is
// applied. This is the last command of its batch. The log has the script's reply, because all nodes
// keep it.
void RehearsalRun::run_once(const CommandSpec& spec, Args args) {
  ++writes_;
  in_once_ = true;
  const WrappedCommand call = unwrap(spec, args);
  ScriptOutcome outcome = run_script(*call.spec, call.args, resp::Protocol::kResp3);
  if (outcome.reply.size() + commands_.bytes().size() >
      context_.consensus.options().command_bytes_max) {
    outcome.reply =
        "-ERR the script's reply and writes exceed --max_entry_bytes; nothing changed\r\n";
    commands_.clear();
  }
  const Args numbers = args.first(args.size() - call.args.size());
  std::vector<std::string_view> logged(numbers.begin(), numbers.end());
  std::ranges::copy(outcome_of_eval(outcome.reply, commands_.bytes()), std::back_inserter(logged));
  append_command(done_.payload, logged, database_);
  commands_.clear();
}

void RehearsalRun::run_transaction(const BatchItem& item, PayloadReader& reader) {
  const size_t first_outcome = done_.outcomes.size();
  const uint64_t writes_before = writes_;
  std::string_view refusal;
  bool scripts = false;
  bool once = false;
  for (const TransactionPlan::Step& step : item.plan->steps) {
    if (step.spec == nullptr) continue;
    scripts = scripts || step.spec->runs_script();
    once = once || step.spec->wrapped_at != nullptr;
  }
  if (scripts && once) refusal = kTogether;
  size_t taken = 0;
  std::optional<Growth> untried;  // of the commands of RAFT.ONCE so far, which may not be executed
  for (const TransactionPlan::Step& step : item.plan->steps) {
    if (step.spec == nullptr) continue;
    const Args args = reader.next_command();
    database_ = reader.database();
    if (!refusal.empty() || stopped_ || !has_time_for(*step.spec)) continue;
    if (step.spec->runs_script()) {
      done_.outcomes.push_back(run_script(*step.spec, args, step.protocol));
    } else if (untried && !growth_of(*step.spec, args).holds_after_writes(untried->moves)) {
      refuse_item(kGrowthAfterOnce);
    } else if (!has_memory_for(*step.spec, args, taken)) {
      refuse_item(kOutOfMemoryError.data());
    } else {
      if (step.spec->wrapped_at != nullptr) {
        untried = untried.value_or(Growth()) += growth_of(*step.spec, args);
      } else if (step.spec->is_write()) {
        run_plain(*step.spec, args);
      }
      commands_.add(args, database_);
    }
  }
  if (too_long_) return;
  if (done_.refusal != nullptr) return done_.outcomes.resize(first_outcome);
  if (!stopped_ && scripts &&
      commands_.bytes().size() > context_.consensus.options().command_bytes_max)
    stop(kBeyondEntry);
  if (refusal.empty() && !stopped_) return commands_.move_to(done_.payload);
  // No command of the transaction takes effect.
  std::string why(refusal);
  if (stopped_) {
    const std::string& reply = done_.outcomes.back().reply;
    why = exec_abort(std::string_view(reply).substr(1, reply.size() - 3));
  }
  done_.outcomes.resize(first_outcome);
  resp::ReplyBuffer reply;
  resp::ReplyWriter(reply).error(why);
  done_.outcomes.push_back({.reply = std::move(reply.text()), .whole = true});
  commands_.clear();
  writes_ = writes_before;
}

// --- scripts ------------------------------------------------------------------------------------

// The commands by which the script writes are added to commands_.
ScriptOutcome RehearsalRun::run_script(const CommandSpec& spec, Args args,
                                       resp::Protocol protocol) {
  const size_t before = commands_.count();
  publications_.clear();
  last_error_.clear();
  script_time_us_ = interpreter_.next_time_us(time_us_);
  resp::ReplyBuffer out;
  resp::ReplyWriter reply(out, protocol);
  const resp::ReplyBuffer::Place begin = out.end();
  const uint64_t began_ns = now_ns();
  if (origin_->session->output().text().size() + reply_bytes_ > kUnreadRepliesMax) {
    reply.error("ERR the script did not run, because 128 MB of earlier replies wait to be read");
  } else if (spec.is_write()) {
    spec.concerns_libraries() ? load_libraries(spec, args, reply) : load_script(args[2], reply);
  } else if (calls_function(spec)) {
    call_function(spec, args, reply);
  } else {
    evaluate(spec, args, reply);
  }
  const bool lacked_memory = std::exchange(lacked_memory_, false);
  // `too_long_` and `killed_` are also set if the compiler was stopped.
  stopped_ = stopped_ || too_long_ || killed_ || lacked_memory;
  if (stopped_) {
    commands_.clear();
    publications_.clear();
  }
  if (too_long_) return {};
  if (killed_ || lacked_memory) {
    out.cut_back(begin);
    last_error_ = killed_ ? "" : "-OOM";  // the refused command has counted this error
    reply.error(killed_ ? killed_error(spec) : std::string(kScriptLacksMemory));
  }
  context_.state.count_script(spec, args, out.text(), now_ns() - began_ns,
                              origin_->session->state());
  // The error of a command is counted already.
  const bool passed_on = !last_error_.empty() && out.text().starts_with(last_error_);
  if (out.text().starts_with('-') && !passed_on) {
    context_.state.counter().count_error(imitates_oom(out.text()) ? "-OTHER"
                                                                  : std::string_view(out.text()));
  }
  reply_bytes_ += out.size();
  ScriptOutcome outcome{.reply = std::move(out.text()),
                        .commands = stopped_ ? 0 : commands_.count() - before,
                        .publications = std::exchange(publications_, {})};
  if (std::exchange(has_read_, false) && origin_->tracked) {
    for_each_key(spec, args, [&](std::string_view key) { outcome.read_keys.emplace_back(key); });
  }
  return outcome;
}

void RehearsalRun::load_script(std::string_view source, resp::ReplyWriter& reply) {
  const auto shebang = lua::read_shebang(source);
  if (!shebang) return reply.error(shebang.error());
  const std::string sha = lua::sha1_hex(source);
  const std::string error = interpreter_.compile(sha, source.substr(shebang->bytes), *this);
  if (!error.empty()) return reply.error(error);
  reply.bulk(sha);
  const std::string_view command[] = {"SCRIPT", "LOAD", source};
  remember(sha, command);
}

// Without free memory EVAL still runs a new script, but EVALSHA will not find it.
bool RehearsalRun::has_room_for(std::string_view source) const {
  const Growth growth{.need = Growth::Need::kMemory, .bytes = 2 * source.size()};
  return context_.memory.room_for(growth) == MemoryBudget::Room::kFits;
}

void RehearsalRun::remember(const std::string& sha, Args command) {
  loaded_[sha] = std::make_shared<const std::string>(command[2]);
  commands_.add(command, 0);
  ++writes_;
}

// The EVALs of a batch often have the same script, and to compare is faster than to hash.
const std::string& RehearsalRun::sha_of(std::string_view source) {
  if (last_sha_.empty() || source != last_source_) last_sha_ = lua::sha1_hex(source);
  last_source_ = source;
  return last_sha_;
}

ScriptTable::Source RehearsalRun::find_script(const std::string& sha) const {
  if (const auto at = loaded_.find(sha); at != loaded_.end()) return at->second;
  return flushed_ ? nullptr : context_.state.scripts().find(sha);
}

void RehearsalRun::evaluate(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  const auto call = read_eval(spec, args);
  if (!call) return reply.error(call.error());
  const std::string sha = call->by_sha ? lower_word(call->script) : sha_of(call->script);
  const ScriptTable::Source known = find_script(sha);
  if (known == nullptr && call->by_sha) {
    return reply.error("NOSCRIPT No matching script. Please use EVAL.");
  }
  const std::string_view source = known != nullptr ? std::string_view(*known) : call->script;
  const auto shebang = lua::read_shebang(source);
  if (!shebang) return reply.error(shebang.error());
  const std::string_view body = source.substr(shebang->bytes);
  const std::string error = interpreter_.compile(sha, body, *this);
  if (!error.empty()) return reply.error(error);
  if (known == nullptr && has_room_for(source)) remember(sha, remembering(source));
  if (shebang->bytes != 0 && !allows(*call, shebang->no_writes, shebang->allow_oom, reply)) return;
  read_only_ = call->read_only || shebang->no_writes;
  may_exceed_memory_ = shebang->bytes != 0 && shebang->allow_oom;
  const lua::Run run{.sha = sha,
                     .source = body,
                     .keys = call->keys,
                     .arguments = call->arguments,
                     .random_seed = script_time_us_};
  stopped_ = !interpreter_.run(run, *this, reply);
}

// A script that declares its flags (no-writes, allow-oom) is checked before it runs. False after an
// error reply.
bool RehearsalRun::allows(const EvalCall& call, bool no_writes, bool allow_oom,
                          resp::ReplyWriter& reply) {
  if (no_writes) return true;
  if (call.read_only) {
    reply.error("ERR Can not execute a script with write flag using *_ro command.");
  } else if (!allow_oom && context_.memory.exhausted() && !context_.evictions.may_evict()) {
    reply.error(kOutOfMemoryError);
  } else {
    return true;
  }
  return false;
}

// --- functions ----------------------------------------------------------------------------------

const LibrarySet& RehearsalRun::libraries() const {
  return changed_libraries_ ? *changed_libraries_ : context_.state.libraries();
}

void RehearsalRun::change_libraries(Args args) {
  if (!changed_libraries_) changed_libraries_ = context_.state.libraries();
  resp::ReplyBuffer unread;
  resp::ReplyWriter reply(unread);
  const Scripting what = CommandTable::instance().resolve(args)->scripting;
  server::change_libraries(*changed_libraries_, what, args, reply);
}

void RehearsalRun::load_libraries(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  LibraryLoader loader(interpreter_, *this);
  const bool restores = spec.scripting == Scripting::kRestoreLibraries;
  const auto commands =
      restores ? loader.restore(libraries(), args) : loader.load(libraries(), args);
  if (!commands) return reply.error(commands.error());
  const auto words = [](const LibraryLoader::Command& command) {
    return std::vector<std::string_view>(command.begin(), command.end());
  };
  LoggedCommands logged = commands_;
  for (const auto& command : *commands) logged.add(words(command), 0);
  if (logged.bytes().size() > context_.consensus.options().command_bytes_max)
    return reply.error(kBeyondEntry);
  commands_ = std::move(logged);
  for (const auto& command : *commands) change_libraries(words(command));
  writes_ += commands->size();
  restores ? reply.ok() : reply.bulk(lua::read_library_head(args.back())->name);
}

void RehearsalRun::call_function(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  const LibrarySet::Callee callee = libraries().find_function(args[1]);
  if (callee.library == nullptr) return reply.error("ERR Function not found");
  const auto call = read_eval(spec, args);
  if (!call) return reply.error(call.error());
  const uint32_t flags = callee.function->flags;
  const bool no_writes = (flags & lua::kNoWrites) != 0;
  may_exceed_memory_ = (flags & lua::kAllowOom) != 0;
  if (!allows(*call, no_writes, may_exceed_memory_, reply)) return;
  read_only_ = no_writes;
  const lua::Run run{.sha = callee.library->sha,
                     .source = callee.library->body(),
                     .function = callee.function->name,
                     .keys = call->keys,
                     .arguments = call->arguments,
                     .random_seed = script_time_us_};
  stopped_ = !interpreter_.run(run, *this, reply);
}

Rehearsed rehearse(const ScriptContext& context, lua::Interpreter& interpreter, const Batch& batch,
                   ScriptPace* pace) {
  return RehearsalRun(context, interpreter, batch, pace).run();
}

}  // namespace raftkv::server
