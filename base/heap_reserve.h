// Reserved address space that is released when malloc fails, as under `ulimit -v`. It lasts until a
// memory ceiling's next check point and the rollback, or until clients are evicted. It is never
// touched, so it takes no physical memory. Any thread may call these functions.
#pragma once

#include <cstddef>

namespace raftkv::heap_reserve {

// The size of the reserve: enough, on a small machine, for the copies of one large write that are
// made in one turn.
constexpr size_t kBytes = size_t{48} << 20;

// Takes the reserve, or as much of it as there is room for. Cheap if it is complete.
void fill();
void release();

// Reports that clients must give up memory, as when an allocation has failed outside of any
// ceiling, or the process is near its limit.
void report_shortage();
// True once after report_shortage().
bool take_shortage();

}  // namespace raftkv::heap_reserve
