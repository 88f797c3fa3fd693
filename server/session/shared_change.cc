#include "server/session/shared_change.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/command/acl/changes.h"
#include "server/replica/replica.h"
#include "server/session/session.h"

namespace raftkv::server {
namespace {

// The leader holds a change for this long. Whatever its settings, the sender waits no less.
constexpr uint64_t kHeldChangeTimeoutUs = 2'000'000;
constexpr uint64_t kSharedChangeRetryUs = 50'000;
// After this long, a ticket or the request for one counts as lost.
constexpr uint64_t kTicketRoundTripMaxUs = 500'000;
constexpr size_t kForwardedChangesMax = 256;
// No client is charged for a forwarded change. One of any size is accepted below this limit.
constexpr size_t kForwardedBytesMax = size_t{16} << 20;

// A long election timeout indicates slow disks or links, which also delay every step of a change.
uint64_t change_timeout_us(const Replica& replica) {
  return std::max(kHeldChangeTimeoutUs, 2 * replica.options().raft.election_timeout_us);
}

std::string error_of(const SharedChanges::Reply& reply) {
  return reply.bytes.substr(1, reply.bytes.find('\r') - 1);
}

bool is_full(const auto& changes) {
  size_t bytes = 0;
  for (const auto& change : changes) {
    for (const std::string& argument : change.request.args) bytes += argument.size();
  }
  return changes.size() >= kForwardedChangesMax || bytes >= kForwardedBytesMax;
}

}  // namespace

SharedChange::SharedChange(Replica& replica, const ClientState& client, Args args)
    : changes_(replica.shared_changes()),
      client_(client),
      password_required_(replica.access().password_required()),
      args_(args.begin(), args.end()),
      timeout_us_(replica.monotonic_us() + change_timeout_us(replica)),
      retry_us_(timeout_us_) {}

// Shard 1 gets only the name of the user, so it can't tell whether the password was revoked.
void SharedChange::await_login(Replica& replica) {
  const acl::Access& access = replica.access();
  if (access.is_revoked(client_)) {
    error_ = "NOPERM this connection's credentials are no longer valid";
  } else if (access.is_confirmed(client_.login.number) ||
             client_.login.user_id == acl::kOperatorId) {
    forward({});
    retry_us_ = std::min(replica.monotonic_us() + kTicketRoundTripMaxUs, timeout_us_);
  }
}

void SharedChange::forward(SharedChanges::Ticket ticket) {
  changes_.forget(id_);
  retry_us_.reset();
  id_ = changes_.forward(client_, password_required_,
                         std::vector<std::string_view>(args_.begin(), args_.end()), ticket);
}

bool SharedChange::over(Replica& replica) {
  if (!reply_.empty() || !error_.empty()) return true;
  // The JOIN may be undone, and then this node knows no other shard.
  if (!replica.state().shard().is_connected()) {
    error_ =
        "UNKNOWN this node is no longer connected to the other shards; the change may or may not "
        "take effect";
    return true;
  }
  if (id_ == 0) await_login(replica);
  if (!error_.empty()) return true;
  const uint64_t now_us = replica.monotonic_us();
  const SharedChanges::Reply* reply = changes_.reply_to(id_);
  const bool failed = reply != nullptr && reply->bytes.starts_with('-');
  if (failed && is_redirect(std::string_view(reply->bytes).substr(1))) {
    const uint64_t delay_us = reply->ticket.term != 0 ? 0 : kSharedChangeRetryUs;
    retry_us_ = std::min(now_us + delay_us, retry_us_.value_or(timeout_us_));
  } else if (failed) {
    error_ = error_of(*reply);
    return true;
  } else if (reply != nullptr && replica.gossip().shard_without(reply->shared_version) == 0) {
    reply_ = reply->bytes;
    return true;
  }
  if (now_us >= timeout_us_) {
    error_ = timeout_error(replica);
    return true;
  }
  if (retry_us_ && now_us >= *retry_us_) {
    const SharedChanges::Ticket ticket = reply != nullptr ? reply->ticket : SharedChanges::Ticket{};
    forward(ticket);
    // A request for a ticket changes nothing, so it may be repeated without a reply.
    if (ticket.term == 0) retry_us_ = std::min(now_us + kTicketRoundTripMaxUs, timeout_us_);
  }
  return false;
}

std::string SharedChange::timeout_error(const Replica& replica) const {
  if (retry_us_) {
    return "CLUSTERDOWN shard 1 is unreachable, has no leader or is busy; try again. Changes to "
           "users, functions and cluster-wide settings must go through shard 1";
  }
  const SharedChanges::Reply* reply = changes_.reply_to(id_);
  if (reply == nullptr) {
    return "UNKNOWN shard 1 did not respond; the change may or may not take effect. Changes to "
           "users, functions and cluster-wide settings must go through shard 1";
  }
  return fmt::format(
      "UNKNOWN the change was committed, but shard {} has not confirmed it. The change might not "
      "take effect on that shard until it reconnects to the other shards; run 'raftkv-cli doctor'",
      replica.gossip().shard_without(reply->shared_version));
}

ForwardedWrite::ForwardedWrite(Replica& replica, const ClientState& client, Args args)
    : changes_(replica.shared_changes()),
      id_(changes_.forward_to_leader(client, replica.access().password_required(), args)),
      term_(replica.consensus().term()),
      // The leader gives up first, unless the command has begun.
      timeout_us_(replica.monotonic_us() + 2 * change_timeout_us(replica)) {}

bool ForwardedWrite::over(Replica& replica) {
  const SharedChanges::Reply* reply = changes_.reply_to(id_);
  const bool timed_out = replica.monotonic_us() >= timeout_us_;
  if (reply == nullptr) {
    if (timed_out)
      error_ = "UNKNOWN the leader did not respond; the command may or may not take effect";
    return timed_out;
  }
  if (reply->bytes.starts_with('-')) error_ = error_of(*reply);
  if (!is_redirect(error_) || reply->ticket.term == term_) return true;
  // The refusal may arrive before this node learns of the new term.
  must_restart_ = replica.consensus().term() != term_;
  return must_restart_ || timed_out;
}

// --- at the leader -------------------------------------------------------------------------------

bool ForwardedChanges::advance() {
  if (changes_.empty() && !replica_.shared_changes().has_requests()) [[likely]]
    return false;
  bool progress = replica_.shared_changes().has_requests();
  for (SharedChanges::Request& request : replica_.shared_changes().take_requests()) {
    if (request.is_from_follower() || redeem_ticket(request)) accept(std::move(request));
  }
  for (auto change = changes_.begin(); change != changes_.end();) {
    progress |= change->may_execute;
    const bool answered = advance(*change);
    if (!answered && !change->shared_version) break;  // later ones must not overtake it
    progress |= answered;
    change = answered ? changes_.erase(change) : std::next(change);
  }
  return progress;
}

ForwardedChanges::Change* ForwardedChanges::find_reservation(SharedChanges::Ticket ticket) {
  for (Change& change : changes_) {
    if (change.session == nullptr && change.request.ticket.number == ticket.number) return &change;
  }
  return nullptr;
}

// If the ticket is not valid, this answers with a new one; a follower has none to give.
bool ForwardedChanges::redeem_ticket(const SharedChanges::Request& request) {
  const uint64_t term = replica_.consensus().leading_term();
  const SharedChanges::Ticket ticket = request.ticket;
  const bool issued =
      !request.args.empty() && ticket.term == term && ticket.number <= issued_ticket_;
  if (issued && (ticket.number > accepted_ticket_ || find_reservation(ticket))) {
    accepted_ticket_ = std::max(accepted_ticket_, ticket.number);
    return true;
  }
  const SharedChanges::Ticket next{term, ++issued_ticket_};
  // Without a reservation, the changes of a nearer node could overtake this one again and again.
  if (issued && !is_full(changes_)) {
    Change& reservation = changes_.emplace_back();
    reservation.request.ticket = next;
    reservation.arrived_us = replica_.monotonic_us();
  }
  replica_.shared_changes().answer(
      request, {.bytes = "-CLUSTERDOWN the change needs a new ticket\r\n", .ticket = next});
  return false;
}

void ForwardedChanges::accept(SharedChanges::Request request) {
  const std::vector<std::string_view> args(request.args.begin(), request.args.end());
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  Change* reservation = find_reservation(request.ticket);
  const ShardInfo* sender = replica_.state().shard().topology().find(request.from.shard);
  std::string error;
  const auto may_be_forwarded =
      request.is_from_follower() ? is_write_for_all_nodes : changes_shared_state;
  if (spec == nullptr || !may_be_forwarded(*spec)) {
    error = "ERR this command was forwarded to a node that does not support it; upgrade all nodes";
  } else if (!request.is_from_follower() &&
             replica_.state().shard().phase() != ShardPhase::kServing &&
             replica_.state().shard().checks_slots()) {
    // A restored shard 1 would reuse the versions that the others have.
    error = "CLUSTERDOWN shard 1 is not serving requests";
  } else if (sender != nullptr && sender->left) {
    error = fmt::format("ERR shard {} has left the cluster; send the change to another shard",
                        request.from.shard);
  } else if (replica_.access().password_required() && !request.password_required &&
             request.client.login.user == acl::kDefaultUser) {
    // Each node has its own requirepass and aclfile. One open node must not open the others.
    error =
        "NOPERM this command was forwarded to a node that requires a password, but this node has "
        "no password; configure the same password on this node";
  } else if (acl::loads_acl_file(*spec) && request.from.shard != 1) {
    error = acl::kForwardedLoadError;  // releases up to 1.1 forward it
  } else if (reservation == nullptr && is_full(changes_)) {
    error = "CLUSTERDOWN too many changes are pending";
  }
  if (!error.empty()) return replica_.shared_changes().answer(request, {"-" + error + "\r\n"});
  Change& change = reservation ? *reservation : changes_.emplace_back();
  change.request = std::move(request);
  change.arrived_us = replica_.monotonic_us();
  change.may_execute = true;
  change.session = Session::open(replica_, host_, change, change.request.client);
}

// True once the change is answered, or the reservation has expired.
bool ForwardedChanges::advance(Change& change) {
  const uint64_t waited_us = replica_.monotonic_us() - change.arrived_us;
  if (change.session == nullptr) return waited_us >= kTicketRoundTripMaxUs;
  RequestSink& session = *change.session;
  // Another leader may have executed later changes, or the client has given up.
  const bool outdated = replica_.consensus().leading_term() != change.request.ticket.term ||
                        waited_us >= kHeldChangeTimeoutUs;
  // FUNCTION LOAD may pause after it has begun. Then only its session knows the outcome.
  if (outdated && !change.shared_version && session.state().commands == 0) {
    replica_.shared_changes().answer(
        change.request, {"-CLUSTERDOWN the leader has changed or is busy; try again\r\n"});
    return true;
  }
  if (std::exchange(change.may_execute, false) && !change.shared_version) {
    const std::vector<std::string>& words = change.request.args;
    if (session.execute(std::vector<std::string_view>(words.begin(), words.end())) !=
        Execution::kWait) {
      change.shared_version = replica_.state().shard().record().shared_version;
    }
  }
  if (!change.shared_version || session.state().outstanding != 0) return false;
  std::string bytes = session.output().str();
  // The session of a deleted user ends without a reply.
  if (bytes.empty()) bytes = "-NOPERM this connection's user was deleted\r\n";
  replica_.shared_changes().answer(change.request, {std::move(bytes), *change.shared_version});
  return true;
}

}  // namespace raftkv::server
