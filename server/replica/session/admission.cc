#include "server/replica/session/admission.h"

#include <fmt/format.h>

#include "server/command/pubsub/handlers.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/replica/payload.h"
#include "server/replica/replica.h"

namespace raftkv::server {

namespace {

constexpr std::string_view kLoadingError = "LOADING Redis is loading the dataset in memory";

std::string too_large(size_t bytes, size_t limit) {
  return fmt::format(
      "ERR the command has {} bytes, more than --max_entry_bytes={} allows; send smaller values or "
      "raise the limit on every node",
      bytes, limit);
}

// A refusal speaks of one attempt. For RAFT.ONCE, a client could take it for the outcome of all
// attempts, and send the command again with a new number.
std::string refusal_for_now(const CommandSpec& spec, std::string_view error) {
  if (spec.wrapped_at == nullptr) return std::string(error);
  return fmt::format(
      "{} (If an earlier attempt got no reply, it may have been executed: retry with "
      "the same number)",
      error);
}

bool in_transaction(const ClientState& client) {
  return client.multi_queued >= 0;
}

bool is_queued(const ClientState& client, const CommandSpec& spec) {
  return in_transaction(client) && !(spec.flags & kActsInMulti);
}

Needs needs_of(const CommandSpec& spec) {
  const bool may_write = spec.is_write() || spec.runs_script();
  if (spec.is_data()) return kNeedsData | kNeedsLoaded | (may_write ? kNeedsDisk : 0);
  if (spec.session == nullptr) return 0;
  return (spec.flags & kLeaderOnly ? kNeedsLeader : 0) | (spec.flags & kLoading ? 0 : kNeedsLoaded);
}

// Whether the memory that the command takes depends on the dataset, and not only on its arguments.
bool grows_by_dataset(const CommandSpec& command) {
  return command.growth != nullptr && command.growth != growth::of_arguments;
}

// In RESP2 a client that listens to channels can't tell a reply from a message.
bool is_only_listening(const ClientState& client) {
  return client.protocol == resp::Protocol::kResp2 && client.listener != nullptr &&
         client.listener->subscribed_to_any();
}

// What Redis refuses to a client in MONITOR, because it treats that client as a replica.
bool touches_keys(const CommandSpec& spec) {
  return (spec.flags & (kReadonly | kWrite)) != 0 || spec.runs_script() || is_publish(spec);
}

// Whether the command counts on the messages that the members exchange.
bool uses_bus(const CommandSpec& spec) {
  return (spec.flags & kPubsub) != 0 &&
         (is_publish(spec) || spec.local == pubsub::subscribe || spec.local == pubsub::psubscribe ||
          spec.local == pubsub::ssubscribe);
}

// Finds mistakes in the command itself, whatever the node's state is. The result goes into
// `verdict`, because nearly all commands pass, and returning a string would cost time for each.
void judge_command(const ClientState& client, Args args, Verdict& verdict) {
  const CommandTable& table = CommandTable::instance();
  verdict.spec = table.resolve(args);
  if (verdict.spec == nullptr || !arity_fits(*verdict.spec, args.size())) {
    verdict.error = table.lookup_error(args, &verdict.spec);
    return;
  }
  const CommandSpec& spec = *verdict.spec;
  if (!client.authenticated && !(spec.flags & kNoAuth)) {
    verdict.error = "NOAUTH Authentication required.";
  } else if (client.standalone && spec.group == std::string_view("cluster")) {
    verdict.error = "ERR This instance has cluster support disabled";
  } else if (!(spec.flags & kWhileListening) && is_only_listening(client)) {
    verdict.error = fmt::format(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
        "allowed in this context",
        table.full_name(spec));
  } else if (client.monitors && touches_keys(spec)) {
    verdict.error = "ERR Replica can't interact with the keyspace";
  } else if ((spec.flags & kNoMulti) && is_queued(client, spec)) {
    verdict.error = "ERR Command not allowed inside a transaction";
  } else if (spec.refusal != nullptr) {
    verdict.error = spec.refusal(args);
  }
}

}  // namespace

Verdict Admission::judge(const ClientState& client, Args args, size_t queued_bytes) const {
  Verdict verdict;
  judge_command(client, args, verdict);
  if (!verdict.error.empty()) return verdict;
  const CommandSpec& spec = *verdict.spec;
  if (holds_up(spec)) {
    verdict.error = refusal_for_now(spec, busy_error(*replica_.scripts().running_script()));
    return verdict;
  }
  if (uses_bus(spec) && !replica_.members().belongs()) {
    verdict.error = replica_.leadership().redirect(command_slot(spec, args));
    return verdict;
  }
  // RAFT.ONCE needs what the command needs that it carries.
  const WrappedCommand call = unwrap(spec, args);
  const CommandSpec& carried = *call.spec;
  if (carried.runs_script() && &carried != &spec && is_queued(client, spec)) {
    verdict.error = "ERR RAFT.ONCE can't carry a script inside a transaction";
    return verdict;
  }
  verdict.needs = needs_of(carried);
  if (verdict.needs == 0 && !is_queued(client, spec) && !is_publish(spec)) return verdict;
  verdict.route = route(client, verdict.needs);
  const size_t bytes = encoded_size(args);
  const bool queued = is_queued(client, spec);
  if ((verdict.needs & kNeedsDisk) != 0 && !queued && verdict.route == Route::kLeader) {
    verdict.needs_dataset = replica_.state().lent() && grows_by_dataset(carried);
    if (verdict.needs_dataset) return verdict;
    verdict.growth = replica_.memory().growth_of(spec, args, client.database, bytes);
  }
  const PlannedWrite write{carried, call.args, client.database};
  if (redirects(verdict.route)) {
    verdict.error = replica_.leadership().redirect(command_slot(spec, args));
  } else if (lacks_memory(verdict, &write) || (queued && queue_lacks_memory())) {
    verdict.error = refusal_for_now(spec, kOutOfMemoryError);
  } else if (const std::string_view lack = node_error(verdict.route, verdict.needs);
             !lack.empty()) {
    verdict.error = refusal_for_now(spec, lack);
  } else if (queued_bytes + bytes > replica_.options().command_bytes_max) {
    verdict.error = too_large(queued_bytes + bytes, replica_.options().command_bytes_max);
  }
  return verdict;
}

Verdict Admission::judge_queued(const ClientState& client, Needs needs, uint16_t slot,
                                const Growth& growth) const {
  Verdict verdict;
  verdict.needs = needs;
  verdict.growth = growth;
  verdict.route = route(client, needs);
  if (redirects(verdict.route)) {
    verdict.error = replica_.leadership().redirect(slot);
  } else if (lacks_memory(verdict, nullptr)) {
    verdict.error = exec_abort(kOutOfMemoryError);
  } else if (const std::string_view lack = node_error(verdict.route, needs); !lack.empty()) {
    verdict.error = exec_abort(lack);
  }
  return verdict;
}

Route Admission::route(const ClientState& client, Needs needs) const {
  if ((needs & (kNeedsData | kNeedsLeader)) == 0 || replica_.is_leader()) return Route::kLeader;
  if ((needs & (kNeedsLeader | kNeedsDisk)) != 0) return Route::kElsewhere;
  if (!replica_.members().belongs() || replica_.dataset().diverged()) return Route::kElsewhere;
  if (replica_.options().read_mode == ReadMode::kStale) return Route::kStale;
  if (!client.readonly) return Route::kElsewhere;
  switch (replica_.options().follower_reads) {
    case FollowerReads::kOff:
      return Route::kElsewhere;
    case FollowerReads::kStale:
      return Route::kStale;
    case FollowerReads::kLinearizable:
      break;
  }
  // The leader can be asked about single reads only.
  const bool may_ask = !in_transaction(client) && replica_.node().leader() != 0;
  return may_ask ? Route::kAskLeader : Route::kElsewhere;
}

bool Admission::busy() const {
  const RunningScript* script = replica_.scripts().running_script();
  const uint64_t most_us = replica_.options().busy_reply_ms * 1000;
  return script != nullptr && most_us != 0 && replica_.monotonic_us() - script->since_us >= most_us;
}

// Whether the command must be refused because a script runs for too long. Commands that show or
// change the state of the node are still answered, unlike in Redis, so that users can find out what
// is wrong.
bool Admission::holds_up(const CommandSpec& spec) const {
  if (!busy()) return false;
  const bool of_node = spec.local != nullptr && spec.group != std::string_view("connection");
  return !of_node && (spec.flags & kAllowBusy) == 0;
}

// Whether the client is sent to another node. A node that is loading and knows no leader says
// instead that it is loading, because clients wait for that.
bool Admission::redirects(Route route) const {
  return route == Route::kElsewhere &&
         (!replica_.dataset().loading() || replica_.node().leader() != 0);
}

// The error for what this node lacks, in Redis's order; empty if it lacks nothing.
std::string_view Admission::node_error(Route route, Needs needs) const {
  if ((needs & kNeedsDisk) != 0 && replica_.consensus().ports().disk_full()) return kDiskFullError;
  const bool needs_loaded = (needs & kNeedsLoaded) != 0 || route == Route::kElsewhere;
  if (needs_loaded && replica_.dataset().loading()) return kLoadingError;
  return {};
}

bool Admission::lacks_memory(Verdict& verdict, const PlannedWrite* write) const {
  if (replica_.dataset().loading())
    return false;  // the dataset's size is not known yet, and nothing runs
  MemoryBudget::Room room = replica_.memory().room_for(verdict.growth);
  if (room != MemoryBudget::Room::kFits && replica_.evictions().may_evict()) {
    // A pause must not cost keys. The write waits for its end, and is judged again.
    if (replica_.pause().holds_writes(replica_.monotonic_us())) return false;
    verdict.needs_dataset = replica_.state().lent();
    if (!verdict.needs_dataset) room = replica_.evictions().make_room(verdict.growth, write);
  }
  verdict.memory_unclear = room == MemoryBudget::Room::kUnclear;
  return room != MemoryBudget::Room::kFits;
}

// Whatever the command is, it takes memory in the queue of the transaction.
bool Admission::queue_lacks_memory() const {
  return replica_.is_leader() && replica_.memory().exhausted() && !replica_.evictions().may_evict();
}

std::string exec_abort(std::string_view reason) {
  constexpr std::string_view kPlainCode = "ERR ";
  if (reason.starts_with(kPlainCode)) reason.remove_prefix(kPlainCode.size());
  return fmt::format("EXECABORT Transaction discarded because of: {}", reason);
}

}  // namespace raftkv::server
