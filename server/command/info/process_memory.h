// What the allocator and the system report about this process's memory.
#pragma once

#include <cstdint>
#include <string>

namespace raftkv::server {

struct ProcessMemory {
  uint64_t at_start = 0;   // allocated before main()
  uint64_t allocated = 0;  // allocated now
  uint64_t active = 0;     // in pages that contain allocated bytes
  uint64_t mapped = 0;     // in all pages that the allocator holds, free ones included
  uint64_t resident = 0;   // of the whole process, code included
  uint64_t resident_peak = 0;
};
// The figures may be 10 ms old.
ProcessMemory process_memory();
// Only the resident set size, and always current.
uint64_t resident_bytes();

// "jemalloc" or "libc".
const char* allocator_name();
// The allocator's own report, empty if it has none.
std::string allocator_report();
// Returns free pages to the system. This takes about 100 ms per gigabyte, so the main thread must
// not call it.
void release_free_memory();

}  // namespace raftkv::server
