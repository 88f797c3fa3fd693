// Hints to the processor that memory will be read soon.
#pragma once

#include <cstddef>

namespace raftkv {

// Fetches the cache line of `address`, which need not be valid.
inline void prefetch(const void* address) {
  __builtin_prefetch(address);
  // g++ 12 takes a function that does nothing else for one without effects, and drops its calls.
  // This line counts as an effect, but is no instruction.
  asm volatile("" : : "r"(address));
}

// Fetches all cache lines of `object` in parallel. Code that uses the object would otherwise wait
// for them one after the other.
template <typename Object>
void prefetch_object(const Object& object) {
  constexpr size_t kLineBytes = 64;
  const char* const bytes = reinterpret_cast<const char*>(&object);
  for (size_t at = 0; at < sizeof(Object); at += kLineBytes) prefetch(bytes + at);
  prefetch(bytes + sizeof(Object) - 1);
}

}  // namespace raftkv
