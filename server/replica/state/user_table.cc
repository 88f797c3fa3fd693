#include "server/replica/state/user_table.h"

#include <xxhash.h>

#include <string>

namespace raftkv::server {

data::Keyspace::Digest UserTable::digest() const {
  const std::string bytes = executed().encode();
  if (bytes.empty()) return {};
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.low64, hash.high64};
}

}  // namespace raftkv::server
