// Writes a snapshot file on a thread of its own.
#pragma once

#include <memory>

#include "storage/snapshot/snapshot_output.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::storage {

std::unique_ptr<SnapshotWriter> start_snapshot_thread(std::unique_ptr<SnapshotOutput> sink,
                                                      SnapshotWriterOptions options);

}  // namespace raftkv::storage
