// The program must run on each x86-64, so the compiler vectorizes loops for 16 bytes. Nearly all
// processors can do twice as much.
#pragma once

namespace raftkv::server::bitmap {

#ifdef __x86_64__
template <typename Run>
[[gnu::target("avx2"), gnu::flatten]] auto run_with_avx2(Run run) {
  return run();
}
#endif

// Calls run(), which is compiled a second time for AVX2, with all that it calls.
template <typename Run>
auto with_wide_vectors(Run run) {
#ifdef __x86_64__
  if (__builtin_cpu_supports("avx2")) return run_with_avx2(run);
#endif
  return run();
}

}  // namespace raftkv::server::bitmap
