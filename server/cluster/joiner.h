// Automatic enrollment: how a node with --node_name gets its id, or finds that its id is no longer
// valid. It asks all its peers in rounds (join_request.h), and decides after each. No I/O, so that
// the simulator runs it.
//
// An empty node can't know whether it is new, has lost its disk, or only has not mounted it. So it
// founds a cluster only if the operator allows that, if it has heard of no cluster, and if all
// nodes in --peers are empty. Otherwise it waits until a leader adds it (join_handler.h). A leader
// does that only after a round in which the peers have named its cluster and no other.
//
// Why two equal rounds before a founding? The answers of one round are of different moments: one
// node may have founded a cluster since it answered, and another may have been wiped before. A
// directory never becomes empty again, so two rounds prove that all were empty at once.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/cluster/join_request.h"
#include "server/command/cluster/member_context.h"

namespace raftkv::server {

class Joiner {
 public:
  struct Options {
    std::string name;
    Member addresses;             // at which the others reach this node
    std::vector<Address> peers;   // not empty, and none twice
    std::string import_digest{};  // of the --import_rdb file that a new cluster begins with
    bool stays_learner = false;
  };
  // `identity` must be durable.
  Joiner(Options options, storage::Identity identity);

  const NodeDescription& description() const { return own_description_; }
  // A member of a cluster has contacted this node.
  void on_cluster_seen(const std::string& shard_id);

  // Returns the peers to ask. `no_founding`: why this node may not found a cluster now; empty if it
  // may.
  const std::vector<Address>& begin_round(std::string no_founding);

  // The error says why a peer has not answered.
  using Answer = Result<JoinReply>;
  struct Decision {
    enum class Kind : uint8_t {
      kAskAgain,
      kEnroll,    // store `identity`, and start again with it
      kSetAside,  // set the data directory aside, and start again with an empty one
      // This node is a member. If it is removed from now on, an operator wants it gone, so it must
      // not apply again before its next start.
      kDone,
    };
    Kind kind = Kind::kAskAgain;
    std::string what{};    // for the operator, without a full stop; empty for a member that waits
    std::string advice{};  // for kAskAgain
    storage::Identity identity{};
  };
  // `answers`: in the order of begin_round(). `log_is_empty`: this node has no entry or snapshot.
  Decision end_round(const std::vector<Answer>& answers, bool log_is_empty);

 private:
  Decision ask_again(std::string_view why, std::string advice) const;
  Decision decide_as_member(const std::vector<Answer>& answers, bool log_is_empty) const;
  Decision decide_as_empty_node(const std::vector<Answer>& answers);
  Decision enroll(const JoinReply& answer) const;
  Decision try_founding(const std::vector<Answer>& answers);
  std::string validate_cofounder(const Address& asked, const Answer& answer) const;
  Decision found(std::vector<NodeDescription> founders) const;

  const Options options_;
  const storage::Identity identity_;
  NodeDescription own_description_;
  std::string founding_obstacle_;
  std::string known_cluster_;         // the id of a cluster that exists, or has existed
  std::optional<Address> leader_;     // as named in the last round
  std::vector<Address> asked_peers_;  // options_.peers, and then perhaps leader_
  std::vector<NodeDescription>
      last_round_founders_;  // the answers of the last round, if all could found
};

}  // namespace raftkv::server
