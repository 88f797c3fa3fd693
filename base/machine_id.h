#pragma once

#include <fstream>
#include <string>

namespace raftkv {

// The same for all processes on one machine, also in containers, until it reboots. Empty if it
// can't be read.
inline const std::string& machine_id() {
  static const std::string id = [] {
    std::string text;
    std::ifstream("/proc/sys/kernel/random/boot_id") >> text;
    return text;
  }();
  return id;
}

}  // namespace raftkv
