// The clocks of the operating system. Any thread.
#pragma once

#include <time.h>

#include <cstdint>

namespace raftkv::server {

inline uint64_t read_clock_ns(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000'000 + static_cast<uint64_t>(time.tv_nsec);
}

// This clock includes the time while the machine was suspended, because leases and election
// timeouts must end then, too.
inline uint64_t monotonic_clock_us() {
  return read_clock_ns(CLOCK_BOOTTIME) / 1000;
}

// Unix time.
inline uint64_t wall_clock_us() {
  return read_clock_ns(CLOCK_REALTIME) / 1000;
}

// For the durations of commands.
inline uint64_t precise_clock_ns() {
  return read_clock_ns(CLOCK_MONOTONIC);
}

// The processor time of the calling thread. Unlike the other clocks, it takes a system call.
inline uint64_t thread_cpu_clock_us() {
  return read_clock_ns(CLOCK_THREAD_CPUTIME_ID) / 1000;
}

}  // namespace raftkv::server
