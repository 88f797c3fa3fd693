#include "server/session/admission.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/shard/mover_frames.h"
#include "base/text/reply_markers.h"
#include "server/command/cluster/shard_command.h"
#include "server/command/core/local_text.h"
#include "server/command/pubsub/handlers.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/replica/execute/only_reads.h"
#include "server/replica/format/payload.h"
#include "server/replica/replica.h"
#include "server/session/reply_queue.h"

namespace raftkv::server {

namespace {

constexpr std::string_view kFilesLostError =
    "MISCONF writes are refused because files were deleted from this node's data directory. Do not "
    "restart the node; run 'raftkv-cli doctor'. The command did not take effect";
constexpr std::string_view kOutdatedAofError =
    "MISCONF writes are refused because Redis's append-only files could not be marked as outdated; "
    "run 'raftkv-cli doctor'. The command did not take effect";
constexpr std::string_view kImportDiskError =
    "NOSPACE a node in this shard does not have enough free disk space to import slots; add disk "
    "space on that node (run 'raftkv-cli doctor' for details)";

// These entries are tiny, and may be needed to deal with a full disk.
bool may_use_disk_reserve(const CommandSpec& spec) {
  return spec.operation == StateOperation::kChangeUsers ||
         (spec.concerns_shards() && spec.operation != StateOperation::kImportSlots);
}

std::string request_too_large_error(const Replica& replica, size_t bytes) {
  return fmt::format(
      "ERR the command is {} bytes long, which exceeds {}={}; send smaller values, or {}", bytes,
      kEntryTooLargeMarker, replica.options().command_bytes_max,
      replica.memory().advice_for_entry(bytes));
}

bool in_transaction(const ClientState& client) {
  return client.multi_queued >= 0;
}

bool is_queued(const ClientState& client, const CommandSpec& spec) {
  return in_transaction(client) && !(spec.flags & kNotQueuedInMulti);
}

// `script_reads`: the command runs a script, and that counts as a read.
Needs needs_of(const CommandSpec& spec, bool script_reads) {
  const bool may_write = spec.is_write() || (spec.runs_script() && !script_reads);
  if (spec.is_data()) {
    return kNeedsData | kNeedsLoaded | (spec.keys.empty() ? 0 : kNeedsSlot) |
           (may_write ? kNeedsDisk : 0) | (spec.flags & kDenyOom ? kNeedsMemory : 0) |
           (spec.runs_script() ? kNeedsScripts : 0);
  }
  if (spec.session == SessionOperation::kNone) return 0;
  return (may_write ? kNeedsDisk : 0) | (spec.flags & kLeaderOnly ? kNeedsLeader : 0) |
         (spec.flags & kLoading ? 0 : kNeedsLoaded);
}

// True for the commands that Redis refuses to a client in MONITOR, which it treats as a replica.
bool touches_keys(const CommandSpec& spec) {
  return (spec.flags & (kReadonly | kWrite)) != 0 || spec.runs_script() || is_publish(spec);
}

// True for publish and subscribe commands, which need the messages between the members.
bool uses_pubsub_bus(const CommandSpec& spec) {
  return (spec.flags & kPubsub) != 0 && (is_publish(spec) || is_subscribe(spec));
}

// True for the commands that need no data, but get LOADING nevertheless. Probes use PING to find
// out whether a server is still loading. The slot map is a part of the replicated state, and a node
// that has not loaded it would claim all slots or none.
bool is_refused_while_loading(const ClientState& client, const CommandSpec& spec, Args args) {
  // A shard channel may belong to another shard, whose subscribers would miss the messages.
  if (uses_pubsub_bus(spec)) return !client.standalone && first_key_slot(spec, args).has_value();
  constexpr std::string_view kNames[] = {"ping",           "bgsave",          "cluster|info",
                                         "cluster|slots",  "cluster|shards",  "cluster|nodes",
                                         "cluster|slaves", "cluster|replicas"};
  return std::ranges::count(kNames, CommandTable::instance().full_name(spec)) != 0;
}

// Validates the command itself, regardless of the node's state. The result goes into `verdict`,
// because nearly all commands pass, and returning a string would cost time for each.
void validate_command(const acl::Access& access, const ClientState& client, Args args,
                      Verdict& verdict) {
  const CommandTable& table = CommandTable::instance();
  verdict.spec = table.resolve(args);
  if (verdict.spec == nullptr || verdict.spec->disabled ||
      !arity_fits(*verdict.spec, args.size())) {
    verdict.error = table.lookup_error(args, &verdict.spec);
    return;
  }
  const CommandSpec& spec = *verdict.spec;
  if (!client.authenticated && !(spec.flags & kNoAuth)) {
    verdict.error = access.accounts()->locked() ? acl::kUsersLost : kNoAuthError;
  } else if (client.standalone && spec.group == std::string_view("cluster")) {
    verdict.error = "ERR This instance has cluster support disabled";
  } else if (!(spec.flags & kAllowSubscribed) && is_in_subscriber_mode(client)) {
    verdict.error = subscriber_mode_error(table.full_name(spec));
  } else if (client.monitors && touches_keys(spec)) {
    verdict.error = "ERR Replica can't interact with the keyspace";
  } else if ((spec.flags & kNoMulti) && is_queued(client, spec)) {
    verdict.error = "ERR Command not allowed inside a transaction";
  } else if (const acl::Denial denial = access.check(client.login, spec, args)) {
    verdict.denial = denial;
    verdict.error = acl::denial_error(denial, client.login.user);
  } else if (spec.validate != nullptr) {
    verdict.error = spec.validate(args);
  }
}

}  // namespace

Verdict Admission::admit(const ClientState& client, Args args) const {
  Verdict verdict;
  validate_command(replica_.access(), client, args, verdict);
  if (!verdict.error.empty()) return verdict;
  const CommandSpec& spec = *verdict.spec;
  if (blocked_by_script(spec)) {
    verdict.error = transient_error(spec, busy_error(*replica_.executor().scripts().running()));
    return verdict;
  }
  if (replica_.state().shard().checks_slots() ||
      (spec.may_cross_slots && replica_.counter().samples_slots(spec))) {
    check_slots(spec, args, verdict);
    if (!verdict.error.empty() || verdict.awaits_handoff) return verdict;
  }
  if (uses_pubsub_bus(spec) && !replica_.members().belongs()) {
    redirect_to_leader(command_slot(spec, args), verdict);
    return verdict;
  }
  if (replica_.dataset().is_rebuilding() && is_refused_while_loading(client, spec, args)) {
    verdict.error = kLoadingError;
    return verdict;
  }
  // RAFT.ONCE has the needs of the command that it wraps.
  verdict.needs = needs_of(
      *unwrap(spec, args).spec,
      spec.runs_script() && script_is_read(spec, args, replica_.state(), is_queued(client, spec)));
  // Outside of a transaction the script checks that itself, and need not be looked up here.
  if (spec.runs_script() && is_queued(client, spec) &&
      script_needs_memory(spec, args, replica_.state())) {
    verdict.needs |= kNeedsMemory;
  }
  if (verdict.needs == 0 && !is_queued(client, spec) && !is_publish(spec)) return verdict;
  verdict.route = route(client, verdict.needs);
  const size_t bytes = client.multi_bytes + encoded_size(args);
  if (verdict.route == Route::kElsewhere && may_forward(client, spec, bytes)) {
    verdict.route = Route::kForward;
  } else if (redirects(verdict.route)) {
    redirect_to_leader(command_slot(spec, args), verdict);
    verdict.awaits_successor |= awaits_own_election(client);
  } else if ((verdict.needs & kNeedsMemory) != 0 && lacks_memory() && !is_duplicate(spec, args)) {
    verdict.error = transient_error(spec, kOutOfMemoryError);
  } else if (const std::string_view lack =
                 node_error(verdict.route, verdict.needs, may_use_disk_reserve(spec));
             !lack.empty()) {
    verdict.error = transient_error(spec, lack);
  } else if (spec.operation == StateOperation::kApplyImport && lacks_disk_for_import()) {
    verdict.error = kImportDiskError;
  } else if (bytes > replica_.options().command_bytes_max +
                         (spec.operation == StateOperation::kApplyImport ? kImportSlackBytes : 0)) {
    verdict.error = request_too_large_error(replica_, bytes);
    if (spec.operation != StateOperation::kApplyImport)
      replica_.executor().report_refusal_for_size(client, verdict.error);
  }
  return verdict;
}

Verdict Admission::admit_queued(const ClientState& client, Needs needs,
                                std::optional<uint16_t> slot, bool may_be_retry) const {
  Verdict verdict;
  if (slot) check_slot(*slot, may_be_retry, verdict);
  if (!verdict.error.empty() || verdict.awaits_handoff) return verdict;
  verdict.needs = needs;
  verdict.route = route(client, needs);
  if (redirects(verdict.route)) {
    redirect_to_leader(slot.value_or(0), verdict);
    verdict.awaits_successor |= awaits_own_election(client);
  } else if ((needs & kNeedsMemory) != 0 && lacks_memory()) {
    verdict.error = exec_abort(kOutOfMemoryError);
  } else if (const std::string_view lack = node_error(verdict.route, needs); !lack.empty()) {
    verdict.error = exec_abort(lack);
  }
  return verdict;
}

// Redirects early, and on followers, too. The check that counts is that of the item, because a slot
// may leave while the command waits.
void Admission::check_slots(const CommandSpec& spec, Args args, Verdict& verdict) const {
  // A client may end subscriptions of any slots, as in Redis: one may just have moved.
  if ((spec.flags & (kAllowSubscribed | kSubscribesToChannels)) == kAllowSubscribed) return;
  const bool crosses = spec.may_cross_slots && args.size() > 2 && crosses_slots(spec, args);
  if (!replica_.state().shard().checks_slots()) {
    // raftkv-cli warns of these calls before it adds a shard.
    if (crosses || error_with_shards(spec, args) != nullptr) ++replica_.stats().cross_slot_calls;
  } else if (crosses) {
    verdict.error = transient_error(spec, kCrossSlotError);
  } else if (const std::optional<uint16_t> slot = first_key_slot(spec, args)) {
    check_slot(*slot, spec.wrapped_at != nullptr, verdict);
  } else if (uses_pubsub_bus(spec)) {
    // The other shards send no messages here.
    const ShardPhase phase = replica_.state().shard().phase();
    if (phase == ShardPhase::kLeft || phase == ShardPhase::kDetached) check_slot(0, false, verdict);
  }
}

// `may_be_retry`: this shard may have executed the command before the slot left, and has its reply.
void Admission::check_slot(uint16_t slot, bool may_be_retry, Verdict& verdict) const {
  const ShardState& shard = replica_.state().shard();
  if (shard.serves(slot)) return;
  // A node that is behind may not know yet that its shard has joined, or has gained the slot.
  const bool importing = shard.record().importing.contains(slot);
  if (!replica_.is_leader() && (importing || !shard.down_error().empty())) {
    redirect_to_leader(slot, verdict);
  } else if (replica_.is_leader() && replica_.dataset().is_rebuilding()) {
    verdict.error = kLoadingError;
  } else if (importing && expects_handoff()) {
    verdict.awaits_handoff = true;
  } else if (!may_be_retry) {
    verdict.error = shard.redirect(slot);
    if (shard.down_error().empty()) ++replica_.stats().moved_replies;
  }
}

bool Admission::expects_handoff() const {
  constexpr uint64_t kElectionTimeouts = 5;
  const ImportState& import = replica_.state().import();
  const auto idle_ms = static_cast<uint64_t>(import.idle_ms(replica_.consensus().log_now_ms()));
  return replica_.is_leader() && import.progress() == mover_frame::kFinalBatch &&
         idle_ms < kElectionTimeouts * replica_.options().raft.election_timeout_us / 1000;
}

Route Admission::route(const ClientState& client, Needs needs) const {
  if ((needs & (kNeedsData | kNeedsLeader)) == 0 || replica_.is_leader()) return Route::kLeader;
  if ((needs & (kNeedsLeader | kNeedsDisk)) != 0) return Route::kElsewhere;
  if (!replica_.members().belongs() || replica_.dataset().diverged()) return Route::kElsewhere;
  if (replica_.options().read_mode == ReadMode::kStale) return Route::kStale;
  // Cluster clients send a read without keys, such as SCAN, to the node that they mean, and expect
  // no redirect.
  if (!client.readonly && (needs & kNeedsSlot) != 0) return Route::kElsewhere;
  const FollowerReads mode = replica_.options().follower_reads;
  if (mode == FollowerReads::kOff) return Route::kElsewhere;
  if (mode == FollowerReads::kStale && client.readonly) return Route::kStale;
  // A follower uses ReadIndex only for single reads, not within MULTI, and only if it knows a
  // leader.
  const bool may_ask = !in_transaction(client) && replica_.consensus().leader() != 0;
  return may_ask ? Route::kAskLeader : Route::kElsewhere;
}

bool Admission::may_forward(const ClientState& client, const CommandSpec& spec,
                            size_t bytes) const {
  constexpr size_t kForwardedBytesMax = size_t{1} << 20;  // it shares a connection with heartbeats
  const raft::NodeId leader = replica_.consensus().leader();
  return is_write_for_all_nodes(spec) && bytes <= kForwardedBytesMax && !in_transaction(client) &&
         !client.forwarded && leader != 0 && leader != replica_.consensus().id() &&
         replica_.members().belongs() && !replica_.dataset().loading();
}

bool Admission::awaits_own_election(const ClientState& client) const {
  return client.standalone && replica_.consensus().is_sole_voter() && !replica_.is_leader();
}

bool Admission::busy() const {
  const RunningScript* script = replica_.executor().scripts().running();
  const uint64_t max_us = replica_.options().busy_reply_ms * 1000;
  return script != nullptr && max_us != 0 && replica_.monotonic_us() - script->since_us >= max_us;
}

// True if the command must be refused because a script runs for too long. Commands that show or
// change the state of the node are still answered, unlike in Redis, so that users can find out what
// is wrong.
bool Admission::blocked_by_script(const CommandSpec& spec) const {
  if (!busy()) return false;
  const bool of_node = spec.local != nullptr && spec.group != std::string_view("connection");
  return !of_node && (spec.flags & kAllowBusy) == 0;
}

// True if the client is redirected to another node. A node that is loading and knows no leader says
// instead that it is loading, because clients wait for that.
bool Admission::redirects(Route route) const {
  return route == Route::kElsewhere &&
         (!replica_.dataset().loading() || replica_.consensus().leader() != 0);
}

void Admission::redirect_to_leader(uint16_t slot, Verdict& verdict) const {
  verdict.error = replica_.leadership().redirect(slot);
  // Clients send a command without keys to the node that they mean, and follow no redirect.
  const bool keyless = (verdict.needs & (kNeedsData | kNeedsSlot)) == kNeedsData;
  verdict.awaits_successor = replica_.consensus().awaits_successor() &&
                             (keyless || replica_.leadership().other_leader() == nullptr);
}

// The error for what this node lacks, in Redis's order; empty if it lacks nothing.
std::string_view Admission::node_error(Route route, Needs needs, bool may_use_reserve) const {
  const ReplicaPorts& ports = replica_.consensus().ports();
  if ((needs & kNeedsDisk) != 0 && ports.disk_full() &&
      !(may_use_reserve && ports.has_room_for_users())) {
    return ports.files_lost() ? kFilesLostError : kDiskFullError;
  }
  if ((needs & kNeedsDisk) != 0 && !may_use_reserve && ports.has_valid_aof())
    return kOutdatedAofError;
  const bool needs_loaded = (needs & kNeedsLoaded) != 0 || route == Route::kElsewhere;
  if (needs_loaded && replica_.dataset().loading()) return kLoadingError;
  return {};
}

// True if commands that add data get OOM. Only a leader that has applied earlier terms, and has no
// paused script, decides that.
bool Admission::lacks_memory() const {
  const Executor& executor = replica_.executor();
  return executor.evictions().lacks_memory() && executor.is_ready_leader() && executor.idle();
}

// A move stops well before the shard would have to refuse its own clients' writes.
bool Admission::lacks_disk_for_import() const {
  const ShardSummary* own = replica_.gossip().own_summary();
  return replica_.state().shard().imports_slots() && own != nullptr && own->refuses_imports;
}

// A retry of RAFT.ONCE gets its first reply, even if there is no memory to execute it now.
bool Admission::is_duplicate(const CommandSpec& spec, Args args) const {
  if (spec.wrapped_at == nullptr) return false;
  const OnceCall call = parse_once_call(args);
  return replica_.state().once().is_duplicate(call.session, call.sequence);
}

std::string transient_error(const CommandSpec& spec, std::string_view error) {
  if (spec.wrapped_at == nullptr || is_redirect(error)) return std::string(error);
  return fmt::format(
      "{} (an earlier attempt that received no reply may have been executed, so retry with the "
      "same sequence number)",
      error);
}

bool is_write_for_all_nodes(const CommandSpec& spec) {
  return (spec.flags & kHiddenWrite) != 0 && !changes_shared_state(spec) &&
         std::string_view(spec.tips).contains("request_policy:all_nodes");
}

bool inspects_subscriptions(const CommandSpec& spec) {
  return (spec.flags & kPubsub) != 0 && !is_publish(spec) && !changes_subscriptions(spec);
}

bool is_in_subscriber_mode(const ClientState& client) {
  return client.protocol == resp::Protocol::kResp2 && client.subscriber != nullptr &&
         client.subscriber->subscribed_to_any();
}

std::string subscriber_mode_error(std::string_view full_name) {
  return fmt::format(
      "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
      "allowed in this context",
      full_name);
}

bool begins_http_line(std::string_view word) {
  return same_word(word, "post") || same_word(word, "host:");
}

std::string exec_abort(std::string_view reason) {
  constexpr std::string_view kPlainCode = "ERR ";
  if (reason.starts_with(kPlainCode)) reason.remove_prefix(kPlainCode.size());
  return fmt::format("EXECABORT Transaction discarded because of: {}", reason);
}

}  // namespace raftkv::server
