#include "tests/sim/queues.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace raftkv::sim {

namespace {

constexpr char kQueue[] = "queue";
constexpr char kOvertaken[] = "a client waits for an element, and one that came later was served";

// The replies of all pops end with the element or with its score, which is the same number.
size_t popped_number(const Reply& reply) {
  const Reply* last = &reply;
  while (!last->items.empty()) last = &last->items.back();
  return static_cast<size_t>(last->integer);
}

}  // namespace

Step QueueHistory::push(Random& random) {
  const size_t number = elements_.size();
  elements_.emplace_back();
  const std::string name = std::to_string(number);
  const Words args = sorted_ ? Words{"ZADD", kQueue, name, name} : Words{"RPUSH", kQueue, name};
  return {.args = random.chance(0.2) ? in_script(args) : args,
          .replied =
              [this, number](const Reply&) {
                elements_[number].acknowledged = true;
                return std::string();
              },
          .lost = [this, number](bool maybe) { elements_[number].refused = !maybe; }};
}

Words QueueHistory::pop_command(Random& random) const {
  const char* timeout = random.chance(0.2) ? "0.02" : "1";
  switch (random.below(3)) {
    case 0:
      return {sorted_ ? "BZPOPMIN" : "BLPOP", kQueue, timeout};
    case 1:
      return {sorted_ ? "BZPOPMAX" : "BRPOP", "nothing", kQueue, timeout};
    default:
      return {sorted_ ? "BZMPOP" : "BLMPOP", timeout, "1", kQueue, sorted_ ? "MIN" : "LEFT"};
  }
}

Step QueueHistory::pop(Random& random) {
  const uint64_t id = ++pops_;
  return {.args = pop_command(random),
          .replied =
              [this, id](const Reply& reply) {
                std::string wrong = reply.is_nil() ? "" : served(id, reply);
                forget(id);
                return wrong;
              },
          .lost =
              [this, id](bool maybe) {
                const auto waiter = std::ranges::find(waiters_, id, &Waiter::pop);
                if (maybe && (waiter == waiters_.end() || !waiter->asleep)) ++unknown_pops_;
                forget(id);
              },
          .waits = [this, id](uint64_t node, bool asleep) { waits(id, node, asleep); }};
}

void QueueHistory::forget(uint64_t pop) {
  waiters_.remove_if([pop](const Waiter& waiter) { return waiter.pop == pop; });
}

void QueueHistory::waits(uint64_t pop, uint64_t node, bool asleep) {
  if (asleep) return waiters_.push_back({.pop = pop, .node = node});
  const auto own = std::ranges::find(waiters_, pop, &Waiter::pop);
  own->asleep = false;
  own->overtakes = std::any_of(waiters_.begin(), own, [node](const Waiter& earlier) {
    return earlier.node == node && earlier.asleep;
  });
}

std::string QueueHistory::served(uint64_t pop, const Reply& reply) {
  const size_t number = popped_number(reply);
  if (number >= elements_.size()) return "a pop gave what no client pushed: " + to_text(reply);
  if (std::exchange(elements_[number].served, true)) {
    return fmt::format("element {} of the queue was served twice", number);
  }
  const auto own = std::ranges::find(waiters_, pop, &Waiter::pop);
  if (own == waiters_.end()) return {};
  ++served_after_waiting_;
  return own->overtakes ? kOvertaken : "";
}

std::string QueueHistory::check_final(const FinalRead& read) const {
  std::vector<size_t> copies(elements_.size());
  const Reply left = read({sorted_ ? "ZRANGE" : "LRANGE", kQueue, "0", "-1"});
  for (const Reply& item : left.items) ++copies.at(static_cast<size_t>(item.integer));
  uint64_t vanished = 0;
  for (size_t number = 0; number < elements_.size(); ++number) {
    const Element& element = elements_[number];
    const size_t found = copies[number] + (element.served ? 1 : 0);
    if (found > (element.refused ? 0 : 1)) {
      return fmt::format("element {} was in the queue more often than it was pushed", number);
    }
    if (found == 0 && element.acknowledged) ++vanished;
  }
  if (vanished <= unknown_pops_) return {};
  return fmt::format("{} elements of the queue are gone, but only {} pops have an unknown outcome",
                     vanished, unknown_pops_);
}

// Pushes mostly while several clients wait, or else the queue would never be empty.
Pipeline Producer::next(Random& random) {
  if (history_.waiting() < 2 && !random.chance(0.1)) return {plain({"EXISTS", kQueue})};
  Pipeline pipeline;
  for (size_t count = random.between(1, 2); count > 0; --count) {
    pipeline.push_back(history_.push(random));
  }
  return pipeline;
}

}  // namespace raftkv::sim
