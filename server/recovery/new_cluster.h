// Disaster recovery after a permanent loss of quorum, like etcd's --force-new-cluster: one node's
// data become a single-node cluster. This breaks Raft's safety guarantee: acknowledged writes that
// only the lost nodes had are gone.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/error.h"
#include "server/stats/member.h"

namespace raftkv::server {

struct NewClusterOptions {
  std::string data_dir;
  uint64_t node_id = 0;
  // Where the node will be reached. Nothing: at the address that the log has.
  std::optional<Member> addresses;
  // If false, nothing is changed, and the report says what would be done.
  bool write = false;
  std::string node_name{};  // empty: none. Needs `addresses`
};

// The directory must not be in use. It is refused if its log is empty or lacks an intact snapshot,
// or if its data were found to differ from the other nodes'. From a damaged log, everything is kept
// that can be read (salvage.h). The report is for the operator, in several lines; the error is one
// line.
//
// It makes these changes, in this order. The peers that the node had met are forgotten. The
// directory gets a new shard ID and incarnation, so that no node of the old cluster talks to it
// any more. A new last entry in the log makes the node the only voter. After a crash in between,
// call it again.
Result<std::string> force_new_cluster(const NewClusterOptions& options);

}  // namespace raftkv::server
