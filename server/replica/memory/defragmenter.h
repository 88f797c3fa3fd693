// Gets back the memory that deleted values leave as holes in the allocator's slabs, by passes over
// the dataset that move values out of sparse slabs. Each node does that for itself. Main thread
// only.
//
// A pass is background work. Only when the holes exceed MemoryBudget::fragmented_max() is it paced
// like an incremental garbage collector: each byte that is freed then owes a part of the pass, and
// no write is executed or replayed until that part is done. So the pass ends before the holes have
// doubled.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/replica/core/background_budget.h"
#include "server/replica/core/replica_ports.h"
#include "server/replica/memory/memory_budget.h"
#include "storage/data/databases.h"

namespace raftkv::server {

class Defragmenter {
 public:
  // The references must outlive this object.
  Defragmenter(data::Databases& databases, MemoryBudget& memory, ReplicaPorts& ports)
      : databases_(databases), memory_(memory), ports_(ports) {}

  // Call this when values may have been freed. Cheap unless a megabyte was.
  void observe();
  // A pass cannot reach garbage that is being freed, or a snapshot that is being loaded. While
  // there is such data, the holes that a pass leaves are not blamed on clients.
  void set_unreachable_data(bool exists);
  // Does a slice of the pass. True if there is more to do at once.
  bool advance(raft::MonotonicUs now);
  bool running() const { return running_; }
  bool holds_writes() const { return owed_bytes_ != 0; }
  uint64_t moved_bytes() const { return moved_bytes_; }  // since the process started

 private:
  void measure();
  void end_pass();

  static constexpr uint64_t kSliceUsMax = 1000;

  data::Databases& databases_;
  MemoryBudget& memory_;
  ReplicaPorts& ports_;
  BackgroundBudget budget_{kSliceUsMax};
  int64_t freed_at_measurement_ = 0;
  raft::MonotonicUs measured_us_ = 0;
  size_t fragmented_bytes_ = 0;
  size_t unmovable_bytes_ = 0;  // of these, what the last pass could not get back
  bool has_unreachable_data_ = false;
  bool running_ = false;
  size_t owed_bytes_ = 0;  // of the dataset, to be visited before the next write
  uint64_t moved_bytes_ = 0;
  uint64_t moved_before_pass_ = 0;
};

}  // namespace raftkv::server
