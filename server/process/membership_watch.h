// Reacts to membership changes: updates the peer connections and reports events. Main thread,
// without the consensus lock.
#pragma once

#include <string>
#include <vector>

#include "server/health/event_watch.h"
#include "server/membership/member.h"
#include "server/node/event_reporter.h"
#include "server/process/enrollment.h"
#include "server/process/graceful_shutdown.h"
#include "server/process/peer_network.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"

namespace raftkv::server {

class MembershipWatch {
 public:
  // The references must outlive this object.
  MembershipWatch(const Config& config, const ReplicaSlot& replica, PeerNetwork& peers,
                  Enrollment& enrollment, const GracefulShutdown& shutdown, EventWatch& watch,
                  EventReporter& events);

  // See ReplicaPorts::membership_changed().
  void on_change(const MembershipStatus& membership, const std::vector<Member>& members);

 private:
  void compare_with_flags();
  void report_own_state(MembershipState now);

  const Config& config_;
  const ReplicaSlot& replica_;
  PeerNetwork& peers_;
  Enrollment& enrollment_;
  const GracefulShutdown& shutdown_;
  EventWatch& watch_;
  EventReporter& events_;

  MembershipState own_state_ = MembershipState::kVoter;  // as last reported
  bool compared_with_flags_ = false;
};

}  // namespace raftkv::server
