// How much of a turn one kind of work may take. At least one step runs, however long it takes, and
// then more until the time is used up. Later turns do the rest, and clients are served in between.
#pragma once

#include <cstdint>

namespace raftkv::server {

class TurnShare {
 public:
  explicit TurnShare(uint64_t most_us) : most_ns_(most_us * 1000) {}

  void begin_turn() {
    spent_ns_ = 0;
    any_ = false;
  }
  void add_step(uint64_t ns) {
    spent_ns_ += ns;
    any_ = true;
  }
  bool over() const { return any_ && spent_ns_ >= most_ns_; }

 private:
  const uint64_t most_ns_;
  uint64_t spent_ns_ = 0;
  bool any_ = false;
};

}  // namespace raftkv::server
