// Deletes RocksDB's large files step by step: the name is removed at once, and the blocks are freed
// incrementally. Most of them are table files of the compacted prefix of the log.
// disk/file_remover.h says why.
//
// RocksDB's own SstFileManager renames such a file first, in the same directory, and deletes it
// later. After a crash in between the renamed file would stay there.
#pragma once

#include <rocksdb/file_system.h>

#include <memory>
#include <string>

#include "storage/disk/file_remover.h"

namespace raftkv::storage {

class SlowUnlink : public rocksdb::FileSystemWrapper {
 public:
  explicit SlowUnlink(const std::shared_ptr<rocksdb::FileSystem>& base) : FileSystemWrapper(base) {}

  const char* Name() const override { return "raftkv.SlowUnlink"; }
  // `base` removes the name. It also frees the blocks of small files, and of files that are not in
  // a local file system.
  rocksdb::IOStatus DeleteFile(const std::string& name, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;

 private:
  FileRemover remover_;
};

}  // namespace raftkv::storage
