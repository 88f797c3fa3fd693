// A Folder as the files of an archive or a spool, and a writer for it, with the faults of a
// Process.
#pragma once

#include <memory>
#include <string>

#include "tests/sim/backup/process.h"

namespace raftkv::sim::backup {

inline std::string name_in(const std::string& path) {
  return path.substr(path.rfind('/') + 1);
}

Process::Files memory_files(Process& process, const storage::Location& location, Folder& folder);
// Behaves like storage::ArchiveWriter::open().
Result<std::unique_ptr<storage::ArchiveOutput>> open_memory_writer(Process& process,
                                                                   const std::string& directory,
                                                                   Folder& folder);

}  // namespace raftkv::sim::backup
