#include "server/session/blocked_command.h"

#include <algorithm>
#include <utility>

#include "base/memory_ceiling.h"
#include "server/command/args/args.h"
#include "server/command/args/number_args.h"
#include "server/command/stream/read_call.h"
#include "server/command/stream/waiting.h"
#include "server/replica/replica.h"

namespace raftkv::server {

namespace {

data::Type type_of_keys(const CommandSpec& spec) {
  const std::string_view group = spec.group;
  if (group == "stream") return data::Type::kStream;
  return group == "list" ? data::Type::kList : data::Type::kZset;
}

bool reads_streams(const CommandSpec& spec) {
  return type_of_keys(spec) == data::Type::kStream;
}

// Returns the timeout of a blocking command; 0: forever. `args` must be valid.
uint64_t timeout_us(const CommandSpec& spec, Args args) {
  if (reads_streams(spec)) return stream::timeout_us(args);
  return *parse_timeout(spec.keys.specs().front().counted ? args[1] : args.back());
}

// Returns the keys on which the command blocks: its sources, and not the destination of BLMOVE.
std::vector<DatabaseKey> awaited_keys(const CommandSpec& spec, Args args, uint32_t database) {
  std::vector<DatabaseKey> keys;
  for_each_key_index(spec, args, [&](size_t index, uint32_t access) {
    if (reads_streams(spec) || (access & kKeyDelete) != 0) keys.emplace_back(database, args[index]);
  });
  return keys;
}

}  // namespace

bool BlockedCommand::found_nothing(Item& item) {
  const std::string& text = item.reply().text();
  return text == "*-1\r\n" || text == "$-1\r\n" || text == "_\r\n";
}

bool BlockedCommand::must_block(const CommandSpec& spec, Args args, Item& item) {
  return (spec.flags & kBlocking) != 0 && found_nothing(item) &&
         (!reads_streams(spec) || stream::blocks(spec, args));
}

BlockedCommand::BlockedCommand(Replica& replica, ReplyQueue& replies, const Item& item,
                               const CommandSpec& spec, Args args, bool tracked,
                               std::function<void()> on_answered)
    : replica_(replica),
      replies_(replies),
      requester_(item.requester()),
      spec_(spec),
      tracked_(tracked),
      has_claim_option_(reads_streams(spec) && stream::has_claim(args)),
      slot_(command_slot(spec, args)),
      on_answered_(std::move(on_answered)) {
  const HeapMeter meter;
  const uint32_t database = requester_.client.database;
  KeyWaits::Queue queue{.type = type_of_keys(spec),
                        .competes = spec.is_write() && !has_claim_option_};
  if (spec.is_write()) {
    owned_args_.assign(args.begin(), args.end());
    if (reads_streams(spec)) queue.group = stream::group_of(args);
  } else {
    owned_args_ = stream::with_last_ids(replica.state().keyspace(database), item.clock().now, args);
  }
  args_.assign(owned_args_.begin(), owned_args_.end());
  const uint64_t timeout = timeout_us(spec, args);
  if (timeout != 0) timeout_at_us_ = replica.monotonic_us() + timeout;
  ticket_ = replica.observers().key_waits().add(*this, next_deadline_us(), std::move(queue),
                                                awaited_keys(spec, args, database));
  bytes_ = meter.growth() + replica.observers().key_waits().shared_bytes(ticket_);
  // The first attempt does not count in the command statistics; the call is counted when answered.
  replica.counter().uncount_call(spec);
}

BlockedCommand::~BlockedCommand() {
  if (waiting()) replica_.observers().key_waits().remove(ticket_);
}

void BlockedCommand::shorten_timeout(uint64_t ms) {
  if (ms == 0 || timeout_at_us_ == UINT64_MAX) return;
  timeout_at_us_ -= std::min(ms, timeout_us(spec_, args_) / 1000) * 1000;
  replica_.observers().key_waits().set_deadline(ticket_, next_deadline_us());
}

void BlockedCommand::finish() {
  replica_.observers().key_waits().remove(std::exchange(ticket_, 0));
  on_answered_();
}

bool BlockedCommand::may_find_data_in(const DatabaseKeyView& key, data::TimeMs now) const {
  const data::Keyspace& keyspace = replica_.state().keyspace(key.database);
  if (reads_streams(spec_)) return stream::has_entries(keyspace, now, args_);
  data::Clock clock = data::Clock::at(now);
  const data::Entry* entry = keyspace.find(key.key, clock);
  return entry != nullptr && data::type_of(*entry) == type_of_keys(spec_);
}

// Runs the blocked command again if `key` may satisfy it. A follower needs no further ReadIndex:
// the first attempt had one, and a follower applies only committed data.
bool BlockedCommand::serve(const DatabaseKeyView& key) {
  // A client whose connection is closing is not served, or the popped element would be lost.
  if (requester_.client.close_after_reply) {
    finish();
    return true;
  }
  // A read of streams looks at all its keys, so once is enough, however many of them are ready.
  const uint64_t pass = replica_.observers().key_waits().pass();
  if (reads_streams(spec_) && std::exchange(tried_in_pass_, pass) == pass) return false;
  const StateMachine& state = replica_.state();
  const data::TimeMs now =
      has_claim_option_ ? replica_.consensus().log_now_ms() : state.replay_inputs().time_ms();
  if (!may_find_data_in(key, std::max(now, state.log_time_ms()))) return false;
  const bool executes = replica_.executor().is_ready_leader() || !replica_.batches().empty();
  const View view{executes ? View::Kind::kExecuted : View::Kind::kCommitted,
                  data::Clock::at(state.log_time_ms())};
  replica_.executor().execute(
      requester_, view, [this](Item& item) { run(item); },
      [this](Item& item, const Outcome& outcome) {
        // The key may have expired since the write.
        if (found_nothing(item)) return replica_.counter().uncount_call(spec_);
        replies_.add_item(item, outcome, slot_);
        finish();
      });
  return !waiting();
}

uint64_t BlockedCommand::next_deadline_us() const {
  if (!has_claim_option_) return timeout_at_us_;
  const data::Keyspace& keyspace = replica_.state().keyspace(requester_.client.database);
  const data::TimeMs now = replica_.consensus().log_now_ms();
  return std::min(timeout_at_us_,
                  replica_.monotonic_us() + stream::claim_delay_us(keyspace, now, args_));
}

void BlockedCommand::time_out() {
  const uint64_t now_us = replica_.monotonic_us();
  if (now_us >= timeout_at_us_) return unblock(false);
  const bool may_write = replica_.executor().may_write() && !replica_.pause().holds_writes(now_us);
  // Retries XREADGROUP CLAIM. The key's name is left empty, because it checks all its streams
  // anyway.
  tried_in_pass_ = 0;
  if (may_write && serve({requester_.client.database, ""})) return;
  replica_.observers().key_waits().set_deadline(ticket_, next_deadline_us());
}

void BlockedCommand::run(Item& item) {
  const ClientState& client = requester_.client;
  if (const acl::Denial denial = item.check_permission(spec_, args_, "toplevel")) {
    ++replica_.counter().of(spec_).rejected;
    return item.stop(acl::denial_error(denial, client.login.user));
  }
  resp::ReplyWriter reply(item.reply(), client.protocol);
  item.run(spec_, args_, client.database, reply, &client);
  if (tracked_ && (spec_.flags & kReadonly) != 0) item.track_read_keys(spec_, args_);
}

// Replies null, or the UNBLOCKED error. "Nothing found" is a read, too, so the reply waits until
// earlier writes are committed and leadership is confirmed.
void BlockedCommand::unblock(bool with_error) {
  const Outcome outcome{both(requester_.last_gate, replica_.executor().linearizable_read_gate())};
  replica_.counter().count_call(spec_, with_error ? "-" : "*");
  if (with_error) {
    replies_.add_error(kUnblockedError, outcome, slot_);
  } else {
    resp::ReplyBuffer reply;
    resp::ReplyWriter(reply, requester_.client.protocol).null_array();
    replies_.add(reply, outcome, slot_);
  }
  finish();
}

void BlockedCommand::redirect() {
  ++replica_.counter().of(spec_).rejected;
  const ShardState& shard = replica_.state().shard();
  std::string error;
  for_each_key(spec_, args_, [&](std::string_view key) {
    if (error.empty() && !shard.serves(key_slot(key))) error = shard.redirect(key_slot(key));
  });
  replies_.add_error(error.empty() ? replica_.leadership().redirect(slot_) : error);
  finish();
}

}  // namespace raftkv::server
