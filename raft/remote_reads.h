// Follower reads: a follower asks its leader for a read index (thesis 6.4). The reads of one turn
// share a request. A reply also answers all requests before, because a later read index is valid
// for them, too.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "raft/core.h"

namespace raftkv::raft {

class RemoteReads {
 public:
  // The most requests without a reply. When there are more, the oldest is dropped: its reply was
  // lost, or is so late that the host has given up these reads.
  static constexpr size_t kOutstandingMax = 64;

  explicit RemoteReads(Core& core);

  // Adds a read to the next ReadRequest. `number` must be greater than that of earlier reads.
  void add(uint64_t number);
  bool wants_request() const { return unsent_request_.first != 0; }
  // Sends the reads that were added since the last request.
  void send_request();
  void on_reply(const Message& message, const ReadReply& reply);

  bool has_grants() const { return !grants_.empty(); }
  void take_grants(std::vector<ReadGrant>& grants);
  // Drops all reads that were requested from an earlier leader or in an earlier term.
  void drop_if_leader_changed();

 private:
  struct Request {
    uint64_t first = 0;  // 0: none
    uint64_t last = 0;
    uint64_t request_id = 0;  // ReadRequest::number
  };

  Core& core_;
  uint64_t last_request_id_;
  Request unsent_request_;
  std::deque<Request> outstanding_;  // oldest first
  std::vector<ReadGrant> grants_;
  Role role_ = Role::kFollower;
  NodeId leader_ = 0;
  Term term_ = 0;
};

}  // namespace raftkv::raft
