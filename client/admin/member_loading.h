// Finds out whether a member has loaded its data. The member list does not tell, because a node
// stores log entries and votes while it is still loading.
#pragma once

#include <string>

#include "client/admin/members_view.h"
#include "client/progress_deadline.h"

namespace raftkv::client {

// Returns what the member is still doing, such as "node 4 is loading its data (25%)", and records
// its progress in `deadline`. Returns an empty string once it has applied the log up to the
// membership in `view`, which must come from the leader, or if the member is down.
std::string poll_loading(const MembersView& view, const MemberView& member,
                         ProgressDeadline& deadline);

}  // namespace raftkv::client
