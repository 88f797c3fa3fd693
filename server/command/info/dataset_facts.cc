#include "server/command/info/dataset_facts.h"

namespace raftkv::server {

DatasetFacts facts_of(const data::Databases& databases, data::TimeMs now) {
  DatasetFacts facts;
  facts.memory_used = databases.memory_used();
  databases.for_each([&](uint32_t number, const data::Keyspace& keyspace) {
    if (keyspace.size() == 0) return;
    facts.databases.push_back({.number = number,
                               .keys = keyspace.size(),
                               .keys_with_expiry = keyspace.size_with_expiry(),
                               .average_ttl_ms = static_cast<uint64_t>(keyspace.average_ttl(now))});
  });
  return facts;
}

DatasetFacts facts_of(const Host& host) {
  if (const auto* lending = dynamic_cast<const LendingHost*>(&host)) {
    return lending->dataset_facts();
  }
  return facts_of(host.databases(), static_cast<data::TimeMs>(host.wall_us() / 1000));
}

}  // namespace raftkv::server
