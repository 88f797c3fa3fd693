// The time budget of one kind of work in a turn. At least one step runs, however long it takes, and
// then more until the time is used up. Later turns do the rest, and clients are served in between.
#pragma once

#include <cstdint>

namespace raftkv::server {

class TurnBudget {
 public:
  explicit TurnBudget(uint64_t max_us) : max_ns_(max_us * 1000) {}

  void begin_turn() {
    spent_ns_ = 0;
    has_run_step_ = false;
  }
  void add_step(uint64_t ns) {
    spent_ns_ += ns;
    has_run_step_ = true;
  }
  bool over() const { return has_run_step_ && spent_ns_ >= max_ns_; }

 private:
  const uint64_t max_ns_;
  uint64_t spent_ns_ = 0;
  bool has_run_step_ = false;
};

}  // namespace raftkv::server
