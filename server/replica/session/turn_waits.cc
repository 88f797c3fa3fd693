#include "server/replica/session/turn_waits.h"

#include <algorithm>

#include "server/replica/session/session.h"

namespace raftkv::server {
namespace {

bool is_same_for_all(WaitReason reason) {
  switch (reason) {
    case WaitReason::kDataset:
    case WaitReason::kOwnLoan:
    case WaitReason::kReplica:
    case WaitReason::kMemory:
    case WaitReason::kBus:
    case WaitReason::kPause:
    case WaitReason::kWritePause:
      return true;
    default:
      return false;
  }
}

}  // namespace

size_t TurnWaits::blocked_count() const {
  size_t count = 0;
  for (const std::vector<Session*>& sessions : waits_) {
    if (!sessions.empty() && sessions.front()->blocked()) count += sessions.size();
  }
  return count;
}

uint64_t TurnWaits::next_deadline() const {
  uint64_t next = UINT64_MAX;
  for (const Session* session : waits_[static_cast<size_t>(WaitReason::kAdmin)]) {
    next = std::min(next, session->admin_deadline_us());
  }
  return next;
}

std::vector<Session*> TurnWaits::take_ready() {
  std::vector<Session*> ready;
  for (size_t reason = 0; reason < waits_.size(); ++reason) {
    std::vector<Session*>& sessions = waits_[reason];
    auto first = sessions.end();  // of those that can go on
    if (!is_same_for_all(static_cast<WaitReason>(reason))) {
      first = std::stable_partition(sessions.begin(), sessions.end(),
                                    [](Session* session) { return !session->can_resume(); });
    } else if (!sessions.empty() && sessions.front()->can_resume()) {
      first = sessions.begin();
    }
    ready.insert(ready.end(), first, sessions.end());
    sessions.erase(first, sessions.end());
  }
  size_ -= ready.size();
  return ready;
}

}  // namespace raftkv::server
