#include "server/command/info/dataset_stats.h"

#include <algorithm>

#include "server/command/info/process_memory.h"

namespace raftkv::server {

DatasetStats dataset_stats(const Host& host) {
  const data::Databases& databases = host.dataset.databases();
  const data::TimeMs now =
      static_cast<data::TimeMs>(host.node.wall_us() / 1000) + databases.unix_epoch();
  DatasetStats sizes;
  sizes.memory_used = databases.memory_used();
  databases.for_each([&](uint32_t number, const data::Keyspace& keyspace) {
    if (keyspace.size() == 0) return;
    sizes.databases.push_back({.number = number,
                               .keys = keyspace.size(),
                               .keys_with_expiry = keyspace.size_with_expiry(),
                               .average_ttl_ms = static_cast<uint64_t>(keyspace.average_ttl(now)),
                               .hashes_with_expiry = keyspace.hashes_with_expiry()});
  });
  return sizes;
}

uint64_t used_memory(const Host& host) {
  const MemoryStats memory = host.dataset.memory();
  const uint64_t data =
      std::max<uint64_t>(memory.counted + memory.receipts, dataset_stats(host).memory_used);
  return process_memory().at_start + data + host.clients.buffers().total;
}

}  // namespace raftkv::server
