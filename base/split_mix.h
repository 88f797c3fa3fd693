// SplitMix64 (Steele and others, 2014): a small seeded generator of random numbers. Replicas choose
// elements with these numbers, so the sequence must never change.
#pragma once

#include <cstdint>

namespace raftkv {

// Each bit of the result depends on all bits of `number`.
constexpr uint64_t mix_bits(uint64_t number) {
  number = (number ^ (number >> 30)) * 0xbf58476d1ce4e5b9;
  number = (number ^ (number >> 27)) * 0x94d049bb133111eb;
  return number ^ (number >> 31);
}

constexpr uint64_t next_random(uint64_t& state) {
  return mix_bits(state += 0x9e3779b97f4a7c15);
}

class SplitMix {
 public:
  explicit SplitMix(uint64_t seed) : state_(seed) {}

  uint64_t next() { return next_random(state_); }
  // A number in [0, bound); bound > 0. The bias of the remainder does not matter for small bounds.
  uint64_t below(uint64_t bound) { return next() % bound; }

 private:
  uint64_t state_;
};

}  // namespace raftkv
