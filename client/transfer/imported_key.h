// A key on its way from an RDB file or a DUMP into the cluster.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>

#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::client {

struct ImportedKey {
  uint32_t database = 0;
  std::string_view name;
  std::optional<int64_t> expiry_ms;
  std::string_view string;
  const data::ValueRef* container = nullptr;  // null: the value is `string`
};

// The key that the reader has just read. Valid until it reads on.
inline ImportedKey current_rdb_key(const storage::RdbReader& reader) {
  ImportedKey key;
  key.database = reader.database();
  key.name = reader.key();
  if (reader.expiry_ms() != storage::RdbReader::kNoExpiry) key.expiry_ms = reader.expiry_ms();
  if (reader.type() == data::Type::kString) {
    key.string = reader.value();
  } else {
    key.container = &reader.container();
  }
  return key;
}

inline int64_t unix_now_ms() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

}  // namespace raftkv::client
