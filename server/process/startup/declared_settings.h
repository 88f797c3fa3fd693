// Puts the cluster-wide settings of this node's flags and files into effect. A single node applies
// them at each start. A larger cluster applies them only as its first write, because its nodes may
// disagree, and a failover must not change a setting. Main thread, without the consensus lock.
#pragma once

#include <string>
#include <vector>

#include "server/process/loop/event_reporter.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"

namespace raftkv::server {

class DeclaredSettings {
 public:
  // The references must outlive this object.
  DeclaredSettings(const Config& config, const ReplicaSlot& replica, EventReporter& events)
      : config_(config), replica_(replica), events_(events) {}

  // Call this after each Replica::end_turn(), before the commands that have waited for a new leader
  // are executed. True if the replica needs another turn.
  bool apply();
  // Call this periodically once the node has caught up. Reports each difference once.
  void report_differences();

 private:
  std::vector<std::string> differing_names() const;

  const Config& config_;
  const ReplicaSlot& replica_;
  EventReporter& events_;

  bool starts_alone_ = true;  // until the first attempt, or until another member is seen
  raft::Term attempted_term_ = 0;
  std::string reported_;
};

}  // namespace raftkv::server
