// A queue whose clients wait for elements: a list or a sorted set. No element is served twice, an
// element vanishes only with a pop of unknown outcome, and clients are served in the order of
// waiting.
#pragma once

#include <cstdint>
#include <list>
#include <string>
#include <vector>

#include "tests/sim/workload.h"

namespace raftkv::sim {

class QueueHistory {
 public:
  explicit QueueHistory(bool sorted) : sorted_(sorted) {}

  Step push(Random& random);
  Step pop(Random& random);
  // Call this only when no command is open.
  std::string check_final(const FinalRead& read) const;
  size_t waiting() const { return waiters_.size(); }
  uint64_t served_after_waiting() const { return served_after_waiting_; }

 private:
  struct Element {
    bool acknowledged = false;
    bool refused = false;
    bool served = false;
  };
  struct Waiter {
    uint64_t pop = 0;
    uint64_t node = 0;
    bool asleep = true;
    bool overtakes = false;  // its wait has ended before that of an earlier client
  };

  Words pop_command(Random& random) const;
  void waits(uint64_t pop, uint64_t node, bool asleep);
  std::string served(uint64_t pop, const Reply& reply);
  void forget(uint64_t pop);

  const bool sorted_;
  std::vector<Element> elements_;  // by number
  std::list<Waiter> waiters_;      // in the order in which they began to wait
  uint64_t pops_ = 0;
  uint64_t unknown_pops_ = 0;
  uint64_t served_after_waiting_ = 0;
};

class Producer final : public Workload {
 public:
  explicit Producer(QueueHistory& history) : history_(history) {}
  Pipeline next(Random& random) override;

 private:
  QueueHistory& history_;
};

class Consumer final : public Workload {
 public:
  explicit Consumer(QueueHistory& history) : history_(history) {}
  Pipeline next(Random& random) override { return {history_.pop(random)}; }

 private:
  QueueHistory& history_;
};

}  // namespace raftkv::sim
