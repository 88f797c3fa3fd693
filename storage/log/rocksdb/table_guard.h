// When RocksDB opens a table file, it trusts the sizes in the footer, and parses the block of
// properties before it compares that block's checksum. Damage there can crash the process.
#pragma once

#include <rocksdb/env.h>

#include <cstdint>
#include <memory>

namespace raftkv::storage {

// The version of RocksDB's table files that is written, and that the guard understands.
inline constexpr uint32_t kTableFormatVersion = 5;

// Like `base`, but opening a table file with such damage fails with the status Corruption.
std::unique_ptr<rocksdb::Env> make_table_checking_env(const rocksdb::Env& base);

}  // namespace raftkv::storage
