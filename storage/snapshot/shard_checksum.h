// The AUX field that follows the record of a snapshot's shard. With it a reader can trust the
// record without reading on to the checksum at the end of the file.
#pragma once

#include <string>
#include <string_view>

#include "storage/snapshot/format/crc64.h"

namespace raftkv::storage {

inline constexpr std::string_view kShardChecksumField = "raftkv-shard-crc";

inline std::string shard_checksum(std::string_view record) {
  return std::to_string(crc64(0, record));
}

}  // namespace raftkv::storage
