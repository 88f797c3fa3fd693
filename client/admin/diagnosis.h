// Finds out what is wrong with a cluster. Most findings come from the nodes themselves
// (server/health/findings.h). This file adds those for which a client must ask all nodes and
// compare the answers.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "client/admin/cluster_probe.h"
#include "client/admin/finding.h"

namespace raftkv::client {

struct Diagnosis {
  std::string summary;            // "All is well: ...", empty unless is_healthy()
  std::vector<Finding> findings;  // the most severe first

  // True if there are no findings, or only notes.
  bool is_healthy() const { return findings.empty() || findings.front().severity == "note"; }
};

// Returns the best-informed node: the leader, else a follower of the newest leader. Null if no node
// has sent findings.
const NodeStatus* best_informed_node(const ClusterStatus& status);

// Nothing if no node has sent findings.
std::optional<Diagnosis> diagnose(const ClusterStatus& status);
// For several shards. A finding that some of them share comes once.
Diagnosis diagnose_shards(const std::vector<ProbedShard>& shards);
// Its sentence, after the shards that it is about.
std::string finding_text(const Finding& finding);

}  // namespace raftkv::client
