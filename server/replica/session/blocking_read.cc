// XREAD and XREADGROUP with BLOCK. If a try finds nothing, the client waits until a command writes
// to one of the streams. Then the command is tried again.
//
// XREAD changes nothing, so each try is a read like others, without an entry. XREADGROUP enters the
// log in a form that does not wait.

#include "server/command/stream/waiting.h"
#include "server/replica/payload.h"
#include "server/replica/replica.h"
#include "server/replica/session/session.h"

namespace raftkv::server {

Execution Session::read_stream(const CommandSpec& spec, Args args) {
  if (issued_ != completed_) return wait_for(Wait::kDrained);
  if (replica_.state().lent()) return wait_for_dataset(spec);
  const data::Keyspace& keyspace = replica_.state().keyspace(state_.database);
  const data::TimeMs now = replica_.state().log_time_ms();
  const PopStep done = std::exchange(pop_step_, PopStep::kNone);
  if (done != PopStep::kNone) begun_ = nullptr;
  if (done == PopStep::kPopped) {
    if (!found_nothing()) return answer_stream(spec, args);
    replica_.counter().take_back_call(spec);
    // execute() checks again whether the client may wait here.
    return execute(args);
  }
  const bool looked = done == PopStep::kRead;
  if (looked && !is_sure()) return execute(args);
  popped_.clear();
  const bool first = !pop_wait_ || looked;
  if (!pop_wait_) begin_element_wait(stream::timeout_us(args));
  // The first try of XREAD also proves that this node knows the last IDs, for which "$" stands.
  if (!spec.is_write() && !pop_wait_->ids_fixed) {
    pop_wait_->words.assign(args.begin(), args.end());
    return try_stream(spec, args);
  }
  const std::vector<std::string_view> fixed(pop_wait_->words.begin(), pop_wait_->words.end());
  if (!fixed.empty()) args = fixed;
  const char* end = first || !spec.is_write() ? nullptr : stream::end_of_wait(keyspace, now, args);
  if (end != nullptr) {
    resp::ReplyWriter(popped_, state_.protocol).error(end);
    return fail_pop(spec);
  }
  if (stream::finds(keyspace, now, args)) return try_stream(spec, args);
  pop_wait_->sure |= looked;
  if (spec.is_write() && !pop_wait_->sure) return make_sure(spec, args);
  std::vector<PlacedKey> names;
  const std::string_view group = stream::group_of(args);
  for_each_key(spec, args, [&](std::string_view key) {
    names.emplace_back(state_.database,
                       spec.is_write() ? KeyWaits::name_of(key, group) : std::string(key));
  });
  return wait_for_element(spec, std::move(names));
}

Execution Session::try_stream(const CommandSpec& spec, Args args) {
  if (!pop_wait_->refusal.empty()) return refuse(std::exchange(pop_wait_->refusal, {}), &spec);
  const bool awaited = spec.is_write() && replica_.memory().awaited();
  if (awaited || !replica_.accepts_commands()) return wait_for(Wait::kReplica);
  const ReplyTo origin = begin_pop_step(spec, PopStep::kPopped);
  if (spec.is_write()) {
    const Growth growth =
        replica_.memory().growth_of(spec, args, state_.database, encoded_size(args));
    replica_.batches().add_write(origin, spec, args, growth);
  } else {
    pop_wait_->applied = replica_.state().applied_index();
    replica_.reads().add(origin, spec, args);
  }
  return wait_for(Wait::kDrained);
}

// Called when a try has just run, before any later entry is applied. An entry that is added after
// it must count as new.
void Session::fix_stream_ids() {
  if (pop_wait_->ids_fixed || pop_wait_->words.empty() || !found_nothing()) return;
  if (replica_.state().lent()) return;
  const std::vector<std::string_view> args(pop_wait_->words.begin(), pop_wait_->words.end());
  pop_wait_->words = stream::with_last_ids(replica_.state().keyspace(state_.database),
                                           replica_.state().log_time_ms(), args);
  pop_wait_->ids_fixed = true;
}

Execution Session::answer_stream(const CommandSpec& spec, Args args) {
  const raft::Index applied = pop_wait_->applied;
  const Execution done = answer_pop(spec);
  if (tracked_ && !spec.is_write()) {
    replica_.effects().remember_earlier_read(*this, spec, args, applied);
  }
  return done;
}

}  // namespace raftkv::server
