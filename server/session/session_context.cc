#include "server/session/session_context.h"

#include <algorithm>
#include <string>

#include "server/command/core/local_text.h"
#include "server/command/pubsub/handlers.h"
#include "server/replica/replica.h"

namespace raftkv::server {

namespace {

// CLIENT CACHING counts for the next command that is not a CLIENT, or for the next transaction.
bool keeps_client_caching_flag(const CommandSpec* spec) {
  return spec != nullptr && (spec->flags & kKeepsClientCaching);
}

}  // namespace

void SessionContext::begin_command(const CommandSpec* spec) {
  wait.end();
  switch (client.reply_mode) {
    case ReplyMode::kOn:
    case ReplyMode::kOff:
      break;
    case ReplyMode::kSkipNext:
      client.reply_mode = ReplyMode::kSkipThis;
      break;
    case ReplyMode::kSkipThis:
      client.reply_mode = ReplyMode::kOn;
      break;
  }
  replies.set_silent(client.reply_mode != ReplyMode::kOn);
  tracked = tracks_next_command();
  if (client.caching_requested) [[unlikely]]
    client.caching_requested = multi.active() || keeps_client_caching_flag(spec);
  login_waits = shown_to_monitors = false;
  ++client.commands;
  ++replica.stats().commands_processed;
  client.last_command_us = replica.monotonic_us();
  if (spec != nullptr) client.last_command = spec;
}

void SessionContext::begin_session_command(const CommandSpec& spec) {
  begin_command(&spec);
  ++replica.counter().of(spec).calls;
}

bool SessionContext::tracks_next_command() const {
  if (client.tracker == nullptr) [[likely]]
    return false;
  const TrackingOptions& options = client.tracker->options;
  if (options.broadcast || (options.opt_in && !client.caching_requested)) return false;
  return !options.opt_out || !client.caching_requested;
}

bool SessionContext::yields_memory() const {
  return replica.memory().reserved() != 0 && !wait.has_waited_for_memory();
}

bool SessionContext::await_memory(const Item& item, const CommandSpec& spec) {
  if (item.exceeded_allowance() == 0 || replies.closed() || !replies.owner().enforces_deadlines())
    return false;
  if (!wait.begin_for_memory(client.commands - 1, item)) {
    if ((spec.flags & kReadonly) == 0 && !item.is_import_batch())
      replica.executor().report_refusal_for_size(client, item.error());
    return false;
  }
  // Reverts begin_command().
  if (client.reply_mode == ReplyMode::kSkipThis) client.reply_mode = ReplyMode::kSkipNext;
  if (client.tracker != nullptr && !multi.active()) {
    const TrackingOptions& options = client.tracker->options;
    client.caching_requested = tracked ? options.opt_in : options.opt_out;
  }
  shown_to_monitors = true;
  --client.commands;
  uint64_t& processed = replica.stats().commands_processed;
  if (processed > 0) --processed;  // CONFIG RESETSTAT may have come while a script was paused
  replica.counter().uncount_failed_call(spec);
  ++replica.stats().memory_waits;
  return true;
}

Execution SessionContext::refuse(std::string_view error, const CommandSpec* spec) {
  if (client.standalone && is_redirect(error)) return close_unanswered();
  begin_command(spec);
  if (spec != nullptr) ++replica.counter().of(*spec).rejected;
  if (multi.active()) multi.set_failed();
  replies.add_error(error);
  return Execution::kDone;
}

Execution SessionContext::fail(const CommandSpec& spec, std::string_view error) {
  ++replica.counter().of(spec).failed;
  replies.add_error(error);
  return Execution::kDone;
}

Execution SessionContext::answer_ok() {
  replies.add_text("+OK\r\n");
  return Execution::kDone;
}

Execution SessionContext::close_unanswered() {
  client.close_after_reply = true;
  return Execution::kDone;
}

bool SessionContext::run_local_handler(const CommandSpec& spec, Args args, resp::ReplyBuffer& out) {
  CommandStats& stats = replica.counter().of(spec);
  const std::string& text = out.text();
  const size_t before = text.size();
  resp::ReplyWriter reply(out, client.protocol);
  LocalContext context{requester.host, client, args, reply};
  ++stats.calls;
  const auto clock_ns = replica.options().precise_clock_ns;
  const uint64_t began_ns = clock_ns != nullptr ? clock_ns() : 0;
  // Logins and administrative commands change the node in several steps, so they are not stopped.
  if (spec.audited || (spec.flags & (kAdmin | kNoAuth)) != 0) {
    spec.local(context);
  } else if (!within_memory_limit([&] { spec.local(context); })) {
    ++stats.failed;
    // The client can't know which of its names are registered. They are removed at once, because
    // the connection stays open until the client has read its replies.
    if (changes_subscriptions(spec)) {
      client.subscriber->disconnect();
      stop_push_messages();
    }
    return false;
  }
  if (clock_ns != nullptr) record_duration(spec, args, clock_ns() - began_ns);
  if (text.size() > before && text[before] == '-') {
    ++stats.failed;
    replica.counter().count_error(std::string_view(text).substr(before));
  } else if (spec.audited) {
    replica.access().audit().command(acl::Audit::describe(client, spec, args));
  }
  return true;
}

void SessionContext::record_duration(const CommandSpec& spec, Args args, uint64_t ns) {
  replica.counter().of(spec).add_time(ns);
  replica.state().timing().record_command(spec, args, ns, &client);
}

// Shows SELECT with the database that it selects. EXEC is not shown here, but after its commands.
void SessionContext::show_to_monitors(const CommandSpec& spec, Args args) {
  if (spec.flags & kEndsMulti) return;
  const uint32_t database = spec.flags & kSelectsDatabase
                                ? parse_database(args[1], requester.host.dataset.database_count())
                                      .value_or(client.database)
                                : client.database;
  replica.monitors().show(spec, args, database, client.address);
}

void SessionContext::stop_push_messages() {
  replica.pub_sub().subscriptions().remove_all(*client.subscriber);
  replica.observers().tracking().on_disconnect(client.id);
  client.tracker = nullptr;
  replica.monitors().remove(*client.subscriber);
}

}  // namespace raftkv::server
