// Checks that are always on. If the code has a mistake, or the disk or the log contradicts itself,
// the process ends and says what is wrong. Going on would spread the damage to the other replicas.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <string_view>

namespace raftkv {

// Writes the facts to stderr and aborts. Any thread may call this.
[[noreturn, gnu::cold, gnu::noinline]] inline void die(std::string_view facts,
                                                       const char* expected = "",
                                                       const char* file = __builtin_FILE(),
                                                       int line = __builtin_LINE()) {
  (void)std::fprintf(stderr, "raftkv: fatal: %.*s (%s:%d%s)\n", static_cast<int>(facts.size()),
                     facts.data(), file, line, expected);
  std::abort();
}

}  // namespace raftkv

// `facts` is a text. It is evaluated only if the check fails.
#define RAFTKV_CHECK(condition, facts)               \
  do {                                               \
    if (!(condition)) [[unlikely]]                   \
      ::raftkv::die(facts, " expected " #condition); \
  } while (false)
