// Checks that no write is missing from RocksDB's write-ahead log, before RocksDB may touch it.
//
// RocksDB skips damaged writes in the write-ahead log. Such a write may be the last one, torn by a
// crash before it was acknowledged. Or it may be one in the middle that was acknowledged long ago.
// Every write carries its number (Position::write_number). So the numbers of the intact writes must
// have no gap, and must follow what was flushed to table files. A missing hard state (a vote that
// was cast) is noticed just like an entry.
//
// No later write reveals that the last writes are missing, so the end of the log is compared with
// the record in last_write.h.
//
// RocksDB also takes a damaged end of the manifest (the list of table files) for a torn write, and
// goes back to older table files. So no existing table file may have a later write than the last
// one found.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/error.h"
#include "storage/log/record.h"

namespace rocksdb {
class Env;
}

namespace raftkv::storage {

struct WalAudit {
  std::optional<Position> flushed;  // the last write that is in table files
  std::optional<Position> last;     // the last write of all
};

// Reads the database at `path` (which must exist) without changing it. The error is one line: what
// is missing, or what RocksDB says.
Result<WalAudit> audit_wal(const std::string& path, rocksdb::Env* env);

// Fails with kCorruption if the database at `path` has no write-ahead log file. RocksDB always
// creates the next file before it deletes the previous one.
Result<> check_has_wal(const std::string& path, rocksdb::Env* env);

// The position in a record of the write-ahead log: each write has one.
Result<Position> position_in(const std::string& record, uint32_t meta_family_id);

// True if `position`, found by searching the WAL after damage, may be of the same store as the last
// write `last` (Position::origin). If not, it is client data that looks like a write.
bool may_be_from_same_store(const Position& position, const std::optional<Position>& last);

// Fails if a table file has a later write than `last_number`, the last one that was found: then the
// manifest does not name all table files. The error is one line.
Result<> check_no_table_file_is_later(const std::string& path, uint64_t last_number,
                                      rocksdb::Env* env);

// For a directory without CURRENT, the file that names all others. RocksDB would make an empty
// database there, and delete what it does not know. Fails, with one line, if a file is there that
// may have a write, because then CURRENT was lost. A crash while a database is made leaves no such
// file.
Result<> check_holds_no_write(const std::string& path, rocksdb::Env* env);

}  // namespace raftkv::storage
