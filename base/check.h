// Assertions that are always on. After a bug, or if the disk or the log contradicts itself, the
// process prints what is wrong and aborts. Going on would spread the damage to the other replicas.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <string_view>

namespace raftkv {

// Writes `message` to stderr and aborts. Any thread may call this.
[[noreturn, gnu::cold, gnu::noinline]] inline void die(std::string_view message,
                                                       const char* expected = "",
                                                       const char* file = __builtin_FILE(),
                                                       int line = __builtin_LINE()) {
  (void)std::fprintf(stderr, "raftkv: fatal: %.*s (%s:%d%s)\n", static_cast<int>(message.size()),
                     message.data(), file, line, expected);
  std::abort();
}

}  // namespace raftkv

// `message` describes the failure, not the expectation. It is evaluated only if the check fails.
#define RAFTKV_CHECK(condition, message)               \
  do {                                                 \
    if (!(condition)) [[unlikely]]                     \
      ::raftkv::die(message, " expected " #condition); \
  } while (false)
