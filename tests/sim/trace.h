// Prints what happens in a simulation, one line for each event, with the simulated time. It is off
// at first, and then costs nothing.
#pragma once

#include <fmt/format.h>

#include <string>
#include <utility>

#include "tests/sim/world.h"

namespace raftkv::sim {

class Trace {
 public:
  // Each line begins with `prefix`, after the time.
  explicit Trace(const World& world, std::string prefix = "")
      : world_(world), prefix_(std::move(prefix)) {}

  void turn_on() { on_ = true; }
  bool on() const { return on_; }

  template <typename... Args>
  void say(fmt::format_string<Args...> text, Args&&... args) const {
    if (!on_) return;
    fmt::print("{:>10.6f} s  {}{}\n", static_cast<double>(world_.now_us()) / 1e6, prefix_,
               fmt::format(text, std::forward<Args>(args)...));
  }

 private:
  const World& world_;
  const std::string prefix_;
  bool on_ = false;
};

}  // namespace raftkv::sim
