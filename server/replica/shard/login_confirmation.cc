#include "server/replica/shard/login_confirmation.h"

#include <algorithm>

#include "base/check.h"
#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {
namespace {

// Well below the time for which a change of the shared state waits for its login.
constexpr uint64_t kVersionRequestIntervalUs = 250'000;

}  // namespace

void LoginConfirmation::begin_turn() {
  if (attempt_ && attempt_->complete)
    access_.confirm_logins(std::exchange(attempt_, std::nullopt)->last_login);
  if (access_.is_confirmed(access_.last_login())) return;
  if (!attempt_) attempt_ = {.id = ++last_id_, .last_login = access_.last_login()};
  const raft::MonotonicUs now_us = consensus_.monotonic_us();
  if (attempt_->round != 0 && gates_.is_open({.round = attempt_->round})) return;
  if (now_us < attempt_->round_us) return;
  // On a node that lags, a newer round would never be confirmed before its deadline either. So the
  // oldest one is kept: the grant of a later round counts for it, too.
  const ReadRound round = barrier_.request();
  if (attempt_->round == 0) attempt_->round = round;
  attempt_->round_us = now_us + barrier_.timeout_us();
}

bool LoginConfirmation::end_turn() {
  follow_joins();
  answer_requests();
  // Before its round a node may not even know that it belongs to a shard.
  if (!attempt_ || !gates_.is_open({.round = attempt_->round})) return false;
  RAFTKV_CHECK(attempt_->round != 0, "logins would be confirmed without a ReadIndex round");
  attempt_->complete = has_caught_up(*attempt_);
  if (!attempt_->complete) request_version(*attempt_);
  return attempt_->complete;
}

raft::MonotonicUs LoginConfirmation::next_deadline() const {
  if (!attempt_) return access_.is_confirmed(access_.last_login()) ? UINT64_MAX : 0;
  return attempt_->request_us > consensus_.monotonic_us() ? attempt_->request_us : UINT64_MAX;
}

// True if the users in force are those of the cluster at ShardRecord::shared_version.
bool LoginConfirmation::has_committed_shared_state() const {
  return shard_.down_error().empty() && state_.databases().undo().is_committed(shard_.changed_at());
}

bool LoginConfirmation::has_caught_up(const Attempt& attempt) const {
  if (!shard_.checks_slots()) return true;
  if (!has_committed_shared_state()) return false;
  return shard_.number() == 1 ||
         (attempt.shared_version && shard_.record().shared_version >= *attempt.shared_version);
}

// What this shard has confirmed before it joined says nothing about the users of the cluster.
// The phase can't tell, because a follower may pass `joining` within one turn or snapshot.
void LoginConfirmation::follow_joins() {
  if (std::exchange(shard_revision_, shard_.revision()) == shard_.revision()) return;
  access_.set_shares_users(shard_.checks_slots());
  if (shard_.record().required_version == 0) {
    joined_ = {};
    return;
  }
  const Topology& topology = shard_.topology();
  const std::pair joined(topology.cluster_id, shard_.record().self().grant);
  if (std::exchange(joined_, joined) == joined) return;
  access_.confirm_logins(0);
  attempt_.reset();
}

void LoginConfirmation::request_version(Attempt& attempt) {
  const raft::MonotonicUs now_us = consensus_.monotonic_us();
  if (shard_.number() == 1 || !shard_.is_connected() || now_us < attempt.request_us) return;
  attempt.request_us = now_us + kVersionRequestIntervalUs;
  std::string message(1, static_cast<char>(SideMessageType::kSharedVersionRequest));
  put_varint(message, attempt.id);
  peers_.send(1, shard_.topology().find(1)->leader_node(), message);
}

void LoginConfirmation::on_version(std::string_view bytes) {
  WireReader in(bytes);
  const uint64_t id = in.varint("id");
  const uint64_t version = in.varint("version");
  if (in.failed() || !attempt_ || attempt_->id != id) return;
  // Each reply is from after the logins. A later one is lower if shard 1 was replaced meanwhile.
  attempt_->shared_version = std::min(version, attempt_->shared_version.value_or(version));
}

// --- at shard 1 ----------------------------------------------------------------------------------

// Without the round, a deposed leader would tell an old version.
void LoginConfirmation::on_version_request(ShardPeer from, std::string_view bytes) {
  WireReader in(bytes);
  const Request request{.id = in.varint("id"), .round = barrier_.request()};
  if (in.failed() || shard_.number() != 1) return;
  // A repeated request keeps its first round, which may take longer than the interval.
  Request& kept = requests_.try_emplace(from.id(), request).first->second;
  if (kept.id != request.id) kept = request;
}

void LoginConfirmation::answer_requests() {
  if (requests_.empty() || !has_committed_shared_state()) return;
  std::erase_if(requests_, [this](const auto& entry) {
    const auto& [from, request] = entry;
    if (!gates_.is_open({.round = request.round})) return false;
    std::string message(1, static_cast<char>(SideMessageType::kSharedVersion));
    put_varint(message, request.id);
    put_varint(message, shard_.record().shared_version);
    peers_.send(ShardPeer::of(from), message);
    return true;
  });
}

}  // namespace raftkv::server
