// DEBUG. DEBUG SLEEP keeps its client waiting.

#include "server/command/inspection/debug_command.h"

#include "server/replica/replica.h"
#include "server/session/session.h"

namespace raftkv::server {

Execution Session::debug(const CommandSpec& spec, Args args) {
  // DEBUG may ask about the effects of earlier commands, so these are answered first.
  if (!replies_.drained()) return wait_for(Wait::kDrained);
  if (begun_ != nullptr) {
    begun_ = nullptr;
    begin_own(spec);
    note_time(spec, args, (replica_.monotonic_us() - slept_since_us_) * 1000);
    return answer_ok();
  }
  if (!replica_.executor().idle()) return wait_for(Wait::kIdle);  // DEBUG OBJECT reads data
  resp::ReplyBuffer out;
  resp::ReplyWriter reply(out, state_.protocol);
  LocalContext context{requester_.host, state_, args, reply};
  if (debug_allowed(context)) {
    if (const auto sleep_us = debug_sleep_us(args)) {
      slept_since_us_ = replica_.monotonic_us();
      replica_.pause().hold_all(slept_since_us_ + *sleep_us);
      begun_ = &spec;
      return *sleep_us == 0 ? debug(spec, args) : wait_for(Wait::kPause);
    }
    server::debug(context);
  }
  begin_own(spec);
  if (out.text().starts_with('-')) {
    ++replica_.counter().of(spec).failed;
    replica_.counter().count_error(out.text());
  }
  replies_.add(out);
  return Execution::kDone;
}

// Within a transaction DEBUG SLEEP does not wait itself, but other clients wait from now on.
void Session::debug_in_exec(Args args, resp::ReplyWriter& reply) {
  LocalContext context{requester_.host, state_, args, reply};
  if (!debug_allowed(context)) return;
  const auto sleep_us = debug_sleep_us(args);
  if (!sleep_us) return server::debug(context);
  replica_.pause().hold_all(replica_.monotonic_us() + *sleep_us);
  reply.ok();
}

}  // namespace raftkv::server
