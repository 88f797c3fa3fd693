// The follower's side of log replication (Raft paper 5.3). The caller has checked the term and the
// sender.
#pragma once

#include "raft/core.h"

namespace raftkv::raft {

// False if the Append is inconsistent: a gap in its indexes, falling terms or times, a term above
// `term`, or an undecodable membership. Such a message must be ignored.
[[nodiscard]] bool is_well_formed(const Append& append, Term term);

void on_append(Core& core, const Message& message, Append& append);
void on_heartbeat(Core& core, const Message& message, const Heartbeat& heartbeat);

}  // namespace raftkv::raft
