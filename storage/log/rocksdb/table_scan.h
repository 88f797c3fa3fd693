// Finds the intact records of entries in a table file that may be damaged anywhere.
//
// RocksDB can't do this. With checksums it gives up a whole block. Without them it trusts the
// lengths and types that it reads: it fails an assertion, or reads outside of the block.
#pragma once

#include <map>
#include <string_view>

#include "raft/types.h"

namespace raftkv::storage {

// `table` is the content of a file whose keys are `first` to `last`. The result points into it.
// One damaged byte costs one record at most.
std::map<raft::Index, std::string_view> scan_table(std::string_view table, raft::Index first,
                                                   raft::Index last);

}  // namespace raftkv::storage
