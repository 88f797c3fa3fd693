// RocksDB's settings for a Raft log: one writer, sequential keys, every write synced, almost no
// reads. The reason for each setting is in the .cc file.
#pragma once

#include <rocksdb/options.h>
#include <rocksdb/version.h>

#include <memory>

namespace rocksdb {
class DB;
}

namespace raftkv::storage {

// The output parameter of DB::Open(). Moving it into a unique_ptr works with each release.
#if ROCKSDB_MAJOR >= 10
using OpenedDb = std::unique_ptr<rocksdb::DB>;
#else
using OpenedDb = rocksdb::DB*;
#endif

inline constexpr char kLogFamily[] = "log";    // entry_key(index) -> header and payload
inline constexpr char kMetaFamily[] = "meta";  // the keys below -> a metadata record

inline constexpr char kHardStateKey[] = "hard_state";
inline constexpr char kPositionKey[] = "position";
inline constexpr char kSnapshotsKey[] = "snapshots";

// `env` may be null for the default one.
rocksdb::DBOptions log_db_options(rocksdb::Env* env);
rocksdb::ColumnFamilyOptions log_family_options(size_t memtable_bytes);
rocksdb::ColumnFamilyOptions meta_family_options(size_t memtable_bytes);

}  // namespace raftkv::storage
