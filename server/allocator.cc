// Settings of jemalloc, with which the server is linked.
//
// Freed memory goes back to the system with one system call for each piece, and each call makes the
// other cores flush their page tables. Many such calls at once have stopped the main thread for
// 50 ms. So a background thread of jemalloc makes them. Freed memory also stays in the process for
// 20 seconds. What a flush of the log or a snapshot has freed is needed again by the next one, and
// a new page costs more than a used one.
//
// All threads share one arena. Otherwise the main thread could not use the holes in the data that
// another thread has loaded.
//
// The environment variable MALLOC_CONF overrides these settings.
#include <pthread.h>
#include <sys/resource.h>

extern "C" {
extern const char* malloc_conf;  // jemalloc looks for a definition of it
const char* malloc_conf = "background_thread:true,dirty_decay_ms:20000,narenas:1";
}

namespace {

constexpr size_t kThreadStackBytes = size_t{1} << 20;

// Under `ulimit -v`, lets jemalloc unmap what it purges, and gives new threads
// small stacks. By default jemalloc never unmaps an arena, which would waste half of the limit, and
// stacks would take 100 MB. The main thread, which alone runs commands, keeps its stack size.
void adapt_to_limit(int, char**, char**) {
  rlimit address_space{};
  if (getrlimit(RLIMIT_AS, &address_space) != 0 || address_space.rlim_cur == RLIM_INFINITY) return;
  malloc_conf = "background_thread:true,dirty_decay_ms:1000,narenas:1,retain:false";
  pthread_attr_t threads;
  pthread_attr_init(&threads);
  pthread_attr_setstacksize(&threads, kThreadStackBytes);
  pthread_setattr_default_np(&threads);
  pthread_attr_destroy(&threads);
}

// Runs before the constructors of shared libraries, and so before the first allocation.
[[gnu::used, gnu::section(".preinit_array")]] void (*const kAdaptToLimit)(int, char**,
                                                                          char**) = adapt_to_limit;

}  // namespace
