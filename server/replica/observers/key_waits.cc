#include "server/replica/observers/key_waits.h"

#include <algorithm>

#include "base/memory_ceiling.h"

namespace raftkv::server {

KeyWaits::Ticket KeyWaits::add(KeyWaiter& waiter, uint64_t deadline_us, Queue queue,
                               std::vector<DatabaseKey> keys) {
  const Ticket ticket = ++last_ticket_;
  all_ready_ = false;
  Wait* wait = nullptr;
  {
    const MemoryCeiling::UninterruptibleScope uninterruptible;
    deadlines_.emplace(deadline_us, ticket);
    wait = &(waits_[ticket] = Wait{&waiter, deadline_us, std::move(queue), std::move(keys)});
  }
  try {
    for (const DatabaseKey& key : wait->keys) {
      const MemoryCeiling::UninterruptibleScope uninterruptible(key.key.size());
      const HeapMeter meter;
      Key& awaited = keys_[key];
      awaited.queues[wait->queue].insert(ticket);
      wait->shared_bytes += awaited.bytes;
      if (awaited.bytes == 0) awaited.bytes = meter.growth();
    }
  } catch (...) {
    remove(ticket);
    throw;
  }
  return ticket;
}

void KeyWaits::remove(Ticket ticket) {
  const Wait wait = std::move(waits_.extract(ticket).mapped());
  deadlines_.erase({wait.deadline_us, ticket});
  for (const DatabaseKey& key : wait.keys) {
    const auto at = keys_.find(key);
    if (at == keys_.end()) continue;  // the key is named twice, or add() was stopped
    auto& queues = at->second.queues;
    const auto tickets = queues.find(wait.queue);
    if (tickets == queues.end()) continue;
    tickets->second.erase(ticket);
    if (tickets->second.empty()) queues.erase(tickets);
    if (queues.empty()) keys_.erase(at);
  }
}

void KeyWaits::set_deadline(Ticket ticket, uint64_t deadline_us) {
  deadlines_.erase({std::exchange(waits_.at(ticket).deadline_us, deadline_us), ticket});
  deadlines_.emplace(deadline_us, ticket);
}

size_t KeyWaits::group_key_count() const {
  const auto of_group = [](const auto& queue) { return queue.first.group.has_value(); };
  return static_cast<size_t>(std::ranges::count_if(
      keys_, [&](const auto& key) { return std::ranges::any_of(key.second.queues, of_group); }));
}

void KeyWaits::mark_ready(const DatabaseKeyView& key) {
  const auto at = keys_.find(key);
  if (at != keys_.end() && !std::exchange(at->second.ready, true)) ready_.push_back(at->first);
}

void KeyWaits::mark_ready(const AffectedDatabases& databases) {
  if (all_ready_) return;
  all_ready_ = databases.all && !serving_;
  for (const auto& [key, clients] : keys_) {
    if (databases.covers(key.database)) mark_ready(key);
  }
}

bool KeyWaits::advance(bool may_serve) {
  if (!ready_.empty() && !may_serve) return false;
  spent_us_ = 0;
  serve_ready();
  return !ready_.empty();
}

void KeyWaits::serve_all_ready() {
  serving_ = true;
  all_ready_ = false;
  ++pass_;
  for (; !ready_.empty() && has_time(); ready_.pop_front()) {
    const DatabaseKey& key = ready_.front();
    const auto at = keys_.find(key);
    if (at == keys_.end()) continue;
    at->second.ready = false;
    std::vector<Queue> queues;
    for (const auto& [queue, tickets] : at->second.queues) queues.push_back(queue);
    for (const Queue& queue : queues) serve_queue(key, queue);
    // The rest of its clients wait behind those of the other keys.
    if (!has_time()) mark_ready(key);
  }
  serving_ = false;
}

// A client that is served removes itself, so the queue is looked up anew for each.
void KeyWaits::serve_queue(const DatabaseKey& key, const Queue& queue) {
  for (Ticket ticket = 0; has_time();) {
    const auto at = keys_.find(key);
    if (at == keys_.end()) return;
    const auto tickets = at->second.queues.find(queue);
    if (tickets == at->second.queues.end()) return;
    const auto next = tickets->second.upper_bound(ticket);
    if (next == tickets->second.end()) return;
    ticket = *next;
    const uint64_t began_us = clock_us_();
    // Only a client that has ended uses up time, so that each turn makes progress.
    if (waits_.at(ticket).waiter->serve(key)) {
      spent_us_ += clock_us_() - began_us;
    } else if (queue.competes) {
      return;
    }
  }
}

// XREADGROUP CLAIM is served at its deadline, so this has a budget, too.
void KeyWaits::time_out_due(uint64_t now_us) {
  if (empty() || next_deadline() > now_us) return;
  const uint64_t end_us = clock_us_() + kTurnBudgetUs;
  do {
    const Ticket ticket = deadlines_.begin()->second;
    const Wait& wait = waits_.at(ticket);
    // Its element may have arrived in time, in a turn whose budget was used up.
    const auto is_ready = [this](const DatabaseKey& key) { return keys_.at(key).ready; };
    if (!ready_.empty() && std::ranges::any_of(wait.keys, is_ready)) {
      constexpr uint64_t kPostponedUs = 10'000;
      set_deadline(ticket, now_us + kPostponedUs);
    } else {
      wait.waiter->time_out();
    }
  } while (!empty() && next_deadline() <= now_us && clock_us_() < end_us);
}

void KeyWaits::redirect_if(const std::function<bool(std::string_view)>& lost) {
  for (auto next = waits_.begin(); next != waits_.end();) {
    const Wait& wait = (next++)->second;
    if (std::ranges::any_of(wait.keys, lost, &DatabaseKey::key)) wait.waiter->redirect();
  }
}

void KeyWaits::redirect_all() {
  while (!empty()) waits_.begin()->second.waiter->redirect();
}

}  // namespace raftkv::server
