#include "raft/remote_reads.h"

#include <algorithm>
#include <utility>

#include "base/split_mix.h"

namespace raftkv::raft {

// Request ids start at a random value, so that a late reply to an earlier process matches no
// request. The value mixes the seed and the clock, and is halved so that counting can't overflow.
RemoteReads::RemoteReads(Core& core)
    : core_(core),
      last_request_id_(SplitMix(core.options.random_seed ^ (core.now * 0xd1342543de82ef95)).next() /
                       2) {}

void RemoteReads::drop_if_leader_changed() {
  if (role_ == core_.role && leader_ == core_.leader && term_ == core_.term()) return;
  role_ = core_.role;
  leader_ = core_.leader;
  term_ = core_.term();
  unsent_request_ = {};
  outstanding_.clear();
  grants_.clear();
}

void RemoteReads::add(uint64_t number) {
  drop_if_leader_changed();
  if (unsent_request_.first == 0) unsent_request_.first = number;
  unsent_request_.last = number;
}

void RemoteReads::send_request() {
  if (outstanding_.size() == kOutstandingMax) outstanding_.pop_front();
  unsent_request_.request_id = ++last_request_id_;
  outstanding_.push_back(unsent_request_);
  core_.reply(leader_, ReadRequest{.number = unsent_request_.request_id});
  unsent_request_ = {};
}

void RemoteReads::on_reply(const Message& message, const ReadReply& reply) {
  drop_if_leader_changed();
  if (message.from != leader_ || message.term != term_) return;
  const auto answered =
      std::find_if(outstanding_.begin(), outstanding_.end(),
                   [&](const Request& request) { return request.request_id == reply.number; });
  if (answered == outstanding_.end()) return;
  const auto end = std::next(answered);
  for (auto request = outstanding_.begin(); request != end && !reply.refused; ++request) {
    grants_.push_back({request->first, request->last, reply.index});
  }
  outstanding_.erase(outstanding_.begin(), end);
  // The read index is committed, and this follower may get no heartbeat that says so for a while.
  // Its log is the leader's up to any entry of the leader's term (Raft paper 5.3).
  const Index index = std::min(reply.index, core_.log.last_index());
  if (!reply.refused && index > core_.commit() && core_.log.matches(index, term_))
    core_.commit_to(index);
}

void RemoteReads::take_grants(std::vector<ReadGrant>& grants) {
  for (const ReadGrant& grant : std::exchange(grants_, {})) grants.push_back(grant);
}

}  // namespace raftkv::raft
