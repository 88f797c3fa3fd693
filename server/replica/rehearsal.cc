#include "server/replica/rehearsal.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <tuple>
#include <utility>

#include "server/command/local_text.h"
#include "server/command/scripting/eval_command.h"
#include "server/replica/admission.h"
#include "server/replica/keys_ahead.h"
#include "server/replica/library_commands.h"
#include "server/replica/library_loader.h"
#include "server/replica/payload.h"
#include "server/replica/session.h"
#include "server/script/shebang.h"

namespace raftkv::server {

namespace {

constexpr std::string_view kTogether =
    "ERR a transaction can't have both scripts and RAFT.ONCE; send one of them by itself";

constexpr std::string_view kBeyondEntry =
    "ERR the script writes more than --max_entry_bytes allows; raise the limit on every node";

// Whether XREAD or XREADGROUP is called with BLOCK.
bool asks_to_wait(Args args) {
  const auto is = [](const char* word) {
    return [word](std::string_view argument) { return same_word(argument, word); };
  };
  return std::any_of(args.begin(), std::ranges::find_if(args, is("STREAMS")), is("BLOCK"));
}

std::string killed_error(const CommandSpec& spec) {
  return fmt::format("ERR Script killed by user with {} KILL. It has changed nothing",
                     calls_function(spec) ? "FUNCTION" : "SCRIPT");
}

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

class RehearsalRun final : public script::Caller {
 public:
  RehearsalRun(const ScriptContext& context, script::Interpreter& interpreter, const Batch& batch,
               ScriptPace* pace)
      : context_(context),
        interpreter_(interpreter),
        batch_(batch),
        pace_(pace),
        time_us_(std::max(batch.time_us, context.state.log_time_us())) {
    context_.state.databases().begin_trial();
  }
  ~RehearsalRun() { context_.state.databases().undo_trial(); }
  RehearsalRun(const RehearsalRun&) = delete;
  RehearsalRun& operator=(const RehearsalRun&) = delete;

  Rehearsed run();

  // script::Caller
  void call(Args args, resp::ReplyWriter& reply) override;
  bool knows(Args args) override { return CommandTable::instance().resolve(args) != nullptr; }
  void log(int level, std::string_view text) override {
    tell([this, level, said = std::string(text)] {
      context_.consensus.ports().tell_script(level, said);
    });
  }
  bool goes_on() override;

 private:
  bool has_time_for(const CommandSpec& spec);
  void tell(std::function<void()> what);
  void run_item(const BatchItem& item, PayloadReader& reader);
  void run_plain(const CommandSpec& spec, Args args);
  void run_once(const CommandSpec& spec, Args args);
  void run_transaction(const BatchItem& item, PayloadReader& reader);
  ScriptOutcome run_script(const CommandSpec& spec, Args args, resp::Protocol protocol);
  void load_script(std::string_view source, resp::ReplyWriter& reply);
  void load_libraries(Args args, resp::ReplyWriter& reply);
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
  script::Interpreter& interpreter_;
  const Batch& batch_;
  ScriptPace* const pace_;
  const uint64_t time_us_;
  Rehearsed done_;
  uint64_t writes_ = 0;         // commands that the entry has so far
  LoggedCommands commands_;     // of the present item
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
  bool read_only_ = false;
  // The script has the flag allow-oom, or has written: an error now would leave its work half done.
  bool may_exceed_memory_ = false;
  std::string last_error_;  // of the commands that it has called, without the line end
  bool has_read_ = false;
  bool stopped_ = false;
  std::vector<std::function<void()>> to_tell_;
  bool too_long_ = false;  // it takes longer than a slice, and needs a pace
  bool killed_ = false;
  bool in_once_ = false;
  std::vector<Publication> publications_;
};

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
      break;
    }
    for (const auto& tell : std::exchange(to_tell_, {})) tell();
    ++done_.items;
    done_.bytes = bytes.size() - reader.remaining();
  }
  return std::move(done_);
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
  if (now_ns() < item_pause_ns_ || goes_on()) return true;
  stopped_ = true;
  resp::ReplyBuffer reply;
  resp::ReplyWriter(reply).error(killed_error(spec));
  done_.outcomes.push_back({.reply = std::move(reply.text())});
  return false;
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
  item_pause_ns_ = now_ns() + slice_ns();
  if (shape.transaction) return run_transaction(item, reader);
  const Args args = reader.next_command();
  database_ = reader.database();
  if (item.spec->runs_script()) {
    done_.outcomes.push_back(run_script(*item.spec, args, item.origin.protocol));
    commands_.move_to(done_.payload);
  } else if (item.spec->wrapped_at != nullptr) {
    run_once(*item.spec, args);
  } else {
    run_plain(*item.spec, args);
    append_command(done_.payload, args, database_);
  }
}

void RehearsalRun::run_plain(const CommandSpec& spec, Args args) {
  if (spec.data != nullptr) {
    resp::ReplyBuffer unread;
    resp::ReplyWriter reply(unread);
    context_.state.try_write(spec, args, database_, time_ms(), writes_, reply);
  } else if (concerns_libraries(args)) {
    change_libraries(args);
  } else if (same_word(args[0], "script")) {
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
  const ScriptOutcome outcome = run_script(*call.spec, call.args, resp::Protocol::kResp3);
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
  for (const TransactionPlan::Step& step : item.plan->steps) {
    if (step.spec == nullptr) continue;
    const Args args = reader.next_command();
    database_ = reader.database();
    if (!refusal.empty() || stopped_ || !has_time_for(*step.spec)) continue;
    if (step.spec->runs_script()) {
      done_.outcomes.push_back(run_script(*step.spec, args, step.protocol));
    } else {
      if (step.spec->is_write()) run_plain(*step.spec, args);
      commands_.add(args, database_);
    }
  }
  if (too_long_) return;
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
  resp::ReplyBuffer out;
  resp::ReplyWriter reply(out, protocol);
  const resp::ReplyBuffer::Place begin = out.end();
  const uint64_t began_ns = now_ns();
  if (spec.is_write()) {
    concerns_libraries(args) ? load_libraries(args, reply) : load_script(args[2], reply);
  } else if (calls_function(spec)) {
    call_function(spec, args, reply);
  } else {
    evaluate(spec, args, reply);
  }
  stopped_ = stopped_ || too_long_ || killed_;  // also if the compiler was stopped
  if (stopped_) {
    commands_.clear();
    publications_.clear();
  }
  if (too_long_) return {};
  if (killed_) {
    out.cut_back(begin);
    reply.error(killed_error(spec));
  }
  context_.state.count_script(spec, args, out.text(), now_ns() - began_ns,
                              origin_->session->state());
  // The error of a command is counted already.
  const bool passed_on = !last_error_.empty() && out.text().starts_with(last_error_);
  if (out.text().starts_with('-') && !passed_on) context_.state.counter().count_error(out.text());
  ScriptOutcome outcome{.reply = std::move(out.text()),
                        .commands = stopped_ ? 0 : commands_.count() - before,
                        .publications = std::exchange(publications_, {})};
  if (std::exchange(has_read_, false) && origin_->tracked) {
    for_each_key(spec, args, [&](std::string_view key) { outcome.read_keys.emplace_back(key); });
  }
  return outcome;
}

void RehearsalRun::load_script(std::string_view source, resp::ReplyWriter& reply) {
  const auto shebang = script::read_shebang(source);
  if (!shebang) return reply.error(shebang.error());
  const std::string sha = script::sha1_hex(source);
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
  if (last_sha_.empty() || source != last_source_) last_sha_ = script::sha1_hex(source);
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
  const auto shebang = script::read_shebang(source);
  if (!shebang) return reply.error(shebang.error());
  const std::string_view body = source.substr(shebang->bytes);
  const std::string error = interpreter_.compile(sha, body, *this);
  if (!error.empty()) return reply.error(error);
  if (known == nullptr && has_room_for(source)) remember(sha, remembering(source));
  if (shebang->bytes != 0 && !allows(*call, shebang->no_writes, shebang->allow_oom, reply)) return;
  read_only_ = call->read_only || shebang->no_writes;
  may_exceed_memory_ = shebang->bytes != 0 && shebang->allow_oom;
  const script::Run run{.sha = sha,
                        .source = body,
                        .keys = call->keys,
                        .arguments = call->arguments,
                        .random_seed = time_us_ + writes_};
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
  server::change_libraries(*changed_libraries_, args, reply);
}

void RehearsalRun::load_libraries(Args args, resp::ReplyWriter& reply) {
  LibraryLoader loader(interpreter_, *this);
  const bool restores = same_word(args[1], "restore");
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
  restores ? reply.ok() : reply.bulk(script::read_library_head(args.back())->name);
}

void RehearsalRun::call_function(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  const LibrarySet::Callee callee = libraries().find_function(args[1]);
  if (callee.library == nullptr) return reply.error("ERR Function not found");
  const auto call = read_eval(spec, args);
  if (!call) return reply.error(call.error());
  const uint32_t flags = callee.function->flags;
  const bool no_writes = (flags & script::kNoWrites) != 0;
  may_exceed_memory_ = (flags & script::kAllowOom) != 0;
  if (!allows(*call, no_writes, may_exceed_memory_, reply)) return;
  read_only_ = no_writes;
  const script::Run run{.sha = callee.library->sha,
                        .source = callee.library->body(),
                        .function = callee.function->name,
                        .keys = call->keys,
                        .arguments = call->arguments,
                        .random_seed = time_us_ + writes_};
  stopped_ = !interpreter_.run(run, *this, reply);
}

// --- redis.call() -------------------------------------------------------------------------------

void RehearsalRun::call(Args args, resp::ReplyWriter& reply) {
  run_called(args, reply);
  const std::string& text = reply.buffer().text();
  if (text.starts_with('-')) last_error_.assign(text, 0, text.find('\r'));
}

void RehearsalRun::reject(const CommandSpec* spec, std::string_view error,
                          resp::ReplyWriter& reply) {
  reply.error(error);
  tell([this, spec, text = reply.buffer().text()] {
    if (spec != nullptr) ++context_.state.counter().of(*spec).rejected;
    context_.state.counter().count_error(text);
  });
}

void RehearsalRun::count_call(const CommandSpec& spec, resp::ReplyWriter& reply) {
  const std::string& text = reply.buffer().text();
  CommandCounter& counter = context_.state.counter();
  if (!text.starts_with('-')) return tell([&counter, &spec] { ++counter.of(spec).calls; });
  tell([&counter, &spec, text] {
    counter.count_call(spec, text);
    counter.count_error(text);
  });
}

void RehearsalRun::run_called(Args args, resp::ReplyWriter& reply) {
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  if (spec == nullptr) return reject(spec, "ERR Unknown Redis command called from script", reply);
  if (!arity_fits(*spec, args.size())) {
    return reject(spec, "ERR Wrong number of args calling Redis command from script", reply);
  }
  if ((spec->flags & (kNoScript | kStateMachine)) != 0 || !spec->subcommands.empty()) {
    return reject(spec, "ERR This Redis command is not allowed from script", reply);
  }
  if (spec->flags & kBlocking && asks_to_wait(args)) {
    return reject(
        spec,
        "ERR " + lower_word(args[0]) + " command is not allowed with BLOCK option from scripts",
        reply);
  }
  if (context_.monitors.any()) [[unlikely]]
    show(*spec, args);
  if (spec->refusal != nullptr) {
    const std::string error = spec->refusal(args);
    if (!error.empty()) return reject(spec, error, reply);
  }
  if (spec->is_write()) return write(*spec, args, reply);
  if (spec->data == nullptr) {
    answer_besides(*spec, args, reply);
    return count_call(*spec, reply);
  }
  has_read_ = true;
  const data::Clock clock{context_.state.log_time_ms(), time_ms()};
  if (!context_.state.run_read(*spec, args, database_, clock, reply)) done_.unsettled = true;
}

// Shows a command to clients in MONITOR. SELECT is shown with the database that it selects.
void RehearsalRun::show(const CommandSpec& spec, Args args) {
  const auto chosen = spec.flags & kSelectsDatabase
                          ? parse_database(args[1], context_.state.databases().count())
                          : std::expected<uint32_t, std::string>(database_);
  tell([this, &spec, words = std::vector<std::string>(args.begin(), args.end()),
        database = chosen.value_or(database_)] {
    context_.monitors.show(spec, std::vector<std::string_view>(words.begin(), words.end()),
                           database, "lua");
  });
}

std::string_view RehearsalRun::write_error(const CommandSpec& spec, Args args,
                                           Growth& growth) const {
  if (read_only_) return "ERR Write commands are not allowed from read-only scripts.";
  const size_t bytes = encoded_size(args);
  growth = context_.memory.growth_of(spec, args, database_, bytes);
  // No key is evicted while a script runs. As in Redis, the script may exceed the memory limit, and
  // the next turn makes room.
  if (context_.evictions.may_evict() || may_exceed_memory_) {
    growth.need = std::min(growth.need, Growth::Need::kLittle);
  }
  if (context_.memory.room_for(growth) != MemoryBudget::Room::kFits) return kOutOfMemoryError;
  if (commands_.bytes().size() + bytes > context_.consensus.options().command_bytes_max) {
    return kBeyondEntry;
  }
  return {};
}

void RehearsalRun::write(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  Growth growth;
  if (const std::string_view error = write_error(spec, args, growth); !error.empty()) {
    return reject(&spec, error, reply);
  }
  const data::Databases& databases = context_.state.databases();
  const size_t before = databases.trial_changes();
  context_.state.try_write(spec, args, database_, time_ms(), writes_, reply);
  // A command that enters the log is counted when it is applied.
  if (databases.trial_changes() == before) return count_call(spec, reply);
  may_exceed_memory_ = true;
  ++writes_;
  commands_.add(args, database_);
  done_.growth += growth;
  context_.effects.write_accepted(spec, args, database_);
}

// Answers commands that need no data.
void RehearsalRun::answer_besides(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  if (spec.flags & kPubsub && spec.session != nullptr) {  // PUBLISH, SPUBLISH
    if (read_only_) {
      return reply.error("ERR Write commands are not allowed from read-only scripts.");
    }
    if (in_once_) return reply.error("ERR RAFT.ONCE can't tell whether a message was sent");
    const Publication& one =
        publications_.emplace_back(!spec.keys.empty(), std::string(args[1]), std::string(args[2]));
    return reply.integer(static_cast<int64_t>(context_.effects.subscriptions().listeners_of(one)));
  }
  if (same_word(args[0], "time")) {  // the time of the entry, also if the script runs for long
    reply.array(2);
    reply.bulk_integer(static_cast<int64_t>(time_us_ / 1'000'000));
    return reply.bulk_integer(static_cast<int64_t>(time_us_ % 1'000'000));
  }
  if (spec.flags & kSelectsDatabase) {  // for the rest of the script, and not for its client
    const auto number = parse_database(args[1], context_.state.databases().count());
    if (!number) return reply.error(number.error());
    database_ = *number;
    return reply.ok();
  }
  origin_->session->answer_in_script(spec, args, reply);
}

}  // namespace

Rehearsed rehearse(const ScriptContext& context, script::Interpreter& interpreter,
                   const Batch& batch, ScriptPace* pace) {
  return RehearsalRun(context, interpreter, batch, pace).run();
}

}  // namespace raftkv::server
