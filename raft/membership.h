// The members of the group. Joint consensus (thesis 4.3) and learners (4.2.1) are handled here and
// in quorum.h. The rest of the core only queries a Configuration.
#pragma once

#include <expected>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "raft/node.h"
#include "raft/types.h"

namespace raftkv::raft {

Result<> validate_membership(const Membership& membership);
// Sorts the sets, and gives an empty context to each member without one. For input from the host.
Membership normalized(Membership membership);

// Applies `changes` to `now`, one after the other. If the voters change, the result is the joint
// membership, with the voters of `now` as the outgoing ones.
std::expected<Membership, ChangeError> changed(const Membership& now,
                                               const std::vector<MemberChange>& changes);
// The membership that ends the joint phase.
Membership without_outgoing(const Membership& joint);

class Configuration {
 public:
  // More voters make every commit slower and are surely a mistake.
  static constexpr size_t kVotersMax = 31;  // in each of the two sets
  static constexpr size_t kLearnersMax = 64;

  // The configuration of a node that knows no members yet. It has no quorum.
  Configuration() = default;
  // `membership` must be valid.
  explicit Configuration(const Membership& membership);

  bool known() const { return !voters_.empty(); }
  bool joint() const { return !outgoing_voters_.empty(); }
  bool is_member(NodeId id) const;
  // True if this node's vote counts, in either set.
  bool is_voter(NodeId id) const;
  // True if this node is still a voter after the joint phase.
  bool stays_voter(NodeId id) const;
  // True if this node is the only voter, so that it needs no other votes.
  bool is_sole_voter(NodeId id) const;

  // These four return node ids in ascending order.
  std::span<const NodeId> voters() const { return voters_; }
  std::span<const NodeId> outgoing_voters() const { return outgoing_voters_; }
  std::span<const NodeId> all_voters() const { return all_voters_; }  // of both sets, each once
  std::span<const NodeId> members() const { return members_; }        // all voters and learners

 private:
  std::vector<NodeId> voters_;
  std::vector<NodeId> outgoing_voters_;
  std::vector<NodeId> all_voters_;
  std::vector<NodeId> members_;
};

}  // namespace raftkv::raft
