#include "server/replica/observers/turn_waits.h"

#include <algorithm>

namespace raftkv::server {
namespace {

bool is_same_for_all(WaitReason reason) {
  switch (reason) {
    case WaitReason::kIdle:
    case WaitReason::kReadable:
    case WaitReason::kWritable:
    case WaitReason::kBus:
    case WaitReason::kSubscribers:
    case WaitReason::kHandoff:
    case WaitReason::kSuccessor:
    case WaitReason::kPause:
    case WaitReason::kWritePause:
      return true;
    default:
      return false;
  }
}

}  // namespace

size_t TurnWaits::blocked_count() const {
  using enum WaitReason;
  return of(kAdmin).size() + of(kSaved).size() + of(kPause).size() + of(kWritePause).size();
}

size_t TurnWaits::awaited_bytes() const {
  return of(WaitReason::kMemory).empty() ? 0 : of(WaitReason::kMemory).front()->awaited_bytes();
}

uint64_t TurnWaits::next_deadline() const {
  uint64_t next =
      of(WaitReason::kMemory).empty() ? UINT64_MAX : of(WaitReason::kMemory).front()->deadline_us();
  for (const WaitReason reason : {WaitReason::kAdmin, WaitReason::kReadIndex}) {
    for (const Waiter* waiter : of(reason)) next = std::min(next, waiter->deadline_us());
  }
  return next;
}

std::vector<Waiter*> TurnWaits::take_ready() {
  std::vector<Waiter*> ready;
  for (size_t reason = 0; reason < waits_.size(); ++reason) {
    std::vector<Waiter*>& sessions = waits_[reason];
    if (static_cast<WaitReason>(reason) == WaitReason::kMemory) {
      if (sessions.empty() || !sessions.front()->can_resume()) continue;
      ready.push_back(sessions.front());
      sessions.erase(sessions.begin());
      continue;
    }
    auto first = sessions.end();  // of those that can go on
    if (!is_same_for_all(static_cast<WaitReason>(reason))) {
      first = std::stable_partition(sessions.begin(), sessions.end(),
                                    [](Waiter* session) { return !session->can_resume(); });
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
