// The commands that a script calls by redis.call().
#include <algorithm>

#include "server/command/args/local_text.h"
#include "server/command/stream/waiting.h"
#include "server/replica/scripts/rehearsal_run.h"
#include "server/replica/session/admission.h"
#include "server/replica/session/session.h"

namespace raftkv::server {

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
  if (spec->session == &SessionCommands::read_stream && stream::waits(args)) {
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
  run_command(*spec, args, reply, [&] {
    done_.unsettled |= !context_.state.run_read(*spec, args, database_, clock, reply);
  });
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
  if (!context_.memory.fits_script(growth)) return kOutOfMemoryError;
  if (commands_.bytes().size() + bytes > context_.consensus.options().command_bytes_max) {
    return kBeyondEntry;
  }
  return {};
}

void RehearsalRun::write(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  Growth growth;
  if (const std::string_view error = write_error(spec, args, growth); !error.empty()) {
    lacked_memory_ |= may_exceed_memory_ && error == kOutOfMemoryError;
    return reject(&spec, error, reply);
  }
  const data::Databases& databases = context_.state.databases();
  const data::UndoLog::Position before = databases.undo().position();
  run_command(spec, args, reply, [&] {
    done_.unsettled |= !context_.state.try_write(spec, args, database_, time_ms(), writes_, reply);
  });
  // A command that enters the log is counted when it is applied.
  if (databases.undo().position() == before) return count_call(spec, reply);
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
    published_bytes_ += sizeof(Publication) + args[1].size() + args[2].size();
    if (published_bytes_ > context_.consensus.options().command_bytes_max)
      return reply.error(kBeyondEntry);
    const Publication& one =
        publications_.emplace_back(!spec.keys.empty(), std::string(args[1]), std::string(args[2]));
    return reply.integer(static_cast<int64_t>(context_.effects.subscriptions().listeners_of(one)));
  }
  if (spec.flags & kTellsTime) {  // stands still, also if the script runs for long
    const int64_t unix_us =
        static_cast<int64_t>(script_time_us_) - context_.state.unix_epoch() * 1000;
    reply.array(2);
    reply.bulk_integer(unix_us / 1'000'000);
    return reply.bulk_integer(unix_us % 1'000'000);
  }
  if (spec.flags & kSelectsDatabase) {  // for the rest of the script, and not for its client
    const auto number = parse_database(args[1], context_.state.databases().count());
    if (!number) return reply.error(number.error());
    database_ = *number;
    return reply.ok();
  }
  origin_->session->answer_in_script(spec, args, reply);
}

}  // namespace raftkv::server
