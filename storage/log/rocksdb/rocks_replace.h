// Replaces a database whose log is damaged or given up. A damaged database
// can't be repaired in place: RocksDB can't compact a table file that it can't read.
//
// The old database is kept beside the new one. It may have entries that no other node has, and the
// other nodes may never return. It is removed when the new one has all lost entries again.
#pragma once

#include <cstddef>
#include <string>

#include "base/error.h"
#include "storage/log/rocksdb/rocks_database.h"

namespace rocksdb {
class Env;
}

namespace raftkv::storage {

// Makes a database with `metadata` and no entries, and moves it to `path`, where no database may be
// open. The old one is kept as kept_path(). If one is kept there already, the old one is deleted:
// it was damaged during a repair, and has only entries that other nodes have sent again. After a
// crash in between, finish_replacement() finishes or reverts this.
Result<> replace_database(const std::string& path, const LogMetadata& metadata,
                          size_t memtable_bytes, rocksdb::Env* env);

// Moves the finished database at fresh_path() to `path`, and keeps the old one as
// replace_database() does.
Result<> install_fresh_database(const std::string& path, rocksdb::Env* env);

// Completes or reverts a replace_database() that a crash interrupted. Call this before anything
// reads the database at `path`.
Result<> finish_replacement(const std::string& path, rocksdb::Env* env);

std::string fresh_path(const std::string& path);
std::string kept_path(const std::string& path);
// Removes the database that is kept beside `path`, if there is one.
rocksdb::Status remove_kept(const std::string& path, rocksdb::Env* env);

}  // namespace raftkv::storage
