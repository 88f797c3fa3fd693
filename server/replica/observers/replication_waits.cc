#include "server/replica/observers/replication_waits.h"

#include "base/check.h"

namespace raftkv::server {

void ReplicationWaits::add(Waiter* session, size_t followers, raft::Index index,
                           uint64_t deadline_us) {
  const Number number = ++last_ticket_;
  RAFTKV_CHECK(ticket_by_session_.emplace(session, number).second, "a session is in WAIT twice");
  waits_.emplace(number, Wait{session, followers, index, deadline_us});
  by_followers_and_index_.emplace(followers, index, number);
  by_deadline_.emplace(deadline_us, number);
}

void ReplicationWaits::remove(Waiter* session) {
  if (const auto at = ticket_by_session_.find(session); at != ticket_by_session_.end())
    take(at->second);
}

Waiter* ReplicationWaits::take(Number number) {
  const auto at = waits_.find(number);
  const Wait wait = at->second;
  waits_.erase(at);
  ticket_by_session_.erase(wait.session);
  by_followers_and_index_.erase({wait.followers, wait.index, number});
  by_deadline_.erase({wait.deadline_us, number});
  return wait.session;
}

std::vector<Waiter*> ReplicationWaits::take_finished(raft::Index own,
                                                     const std::vector<raft::Index>& matches,
                                                     uint64_t now_us) {
  std::vector<Waiter*> over;
  for (size_t followers = 0; followers <= matches.size(); ++followers) {
    const raft::Index reached = followers == 0 ? own : matches[followers - 1];
    for (;;) {
      const auto first = by_followers_and_index_.lower_bound({followers, 0, 0});
      if (first == by_followers_and_index_.end() || std::get<0>(*first) != followers) break;
      if (std::get<1>(*first) > reached) break;
      over.push_back(take(std::get<2>(*first)));
    }
  }
  while (!by_deadline_.empty() && by_deadline_.begin()->first <= now_us) {
    over.push_back(take(by_deadline_.begin()->second));
  }
  return over;
}

std::vector<Waiter*> ReplicationWaits::take_all() {
  std::vector<Waiter*> all;
  while (!by_deadline_.empty()) all.push_back(take(by_deadline_.begin()->second));
  return all;
}

}  // namespace raftkv::server
