// Checks that the RocksDB library of this process writes the file formats that wal_reader.h,
// table_guard.h and table_scan.h parse. These formats are private to RocksDB. rocks_options.cc pins
// them, but a new release may still change them, and an intact log would then look damaged.
#pragma once

#include <rocksdb/options.h>

#include "base/error.h"

namespace raftkv::storage {

// Writes a small database with these options in memory, and parses its files. Takes a few
// milliseconds. Fails with kUnsupportedFormat, and the text says what to do.
Result<> check_file_formats(rocksdb::Options options);
// The same with the options of the log, once for each process. Any thread.
Result<> check_file_formats();

}  // namespace raftkv::storage
