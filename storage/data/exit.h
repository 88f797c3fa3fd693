// Freeing millions of keys takes seconds, which is wasted time in a process that is about to exit.
#pragma once

#include <atomic>

namespace raftkv::data {

// Once this is set, a Keyspace that is destroyed, in any thread, leaves its memory to the kernel.
inline std::atomic<bool> process_is_exiting = false;

}  // namespace raftkv::data
