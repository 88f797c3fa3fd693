// Facts about the dataset, for INFO and its relatives. They are a copy, because nobody may read the
// dataset while another thread runs a long command on it. The facts from before that command are
// shown then.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/command/table/host.h"

namespace raftkv::server {

struct DatabaseFacts {
  uint32_t number = 0;
  size_t keys = 0;
  size_t keys_with_expiry = 0;
  uint64_t average_ttl_ms = 0;  // of the keys with expiry
};

struct DatasetFacts {
  size_t memory_used = 0;
  std::vector<DatabaseFacts> databases;  // those that hold keys, in order
};

DatasetFacts facts_of(const data::Databases& databases, data::TimeMs now);

// A host that lends its dataset to another thread at times. Meanwhile, Host::databases() must not
// be called.
class LendingHost : public Host {
 public:
  virtual DatasetFacts dataset_facts() const = 0;
};

// The facts of any host, also of a LendingHost.
DatasetFacts facts_of(const Host& host);

}  // namespace raftkv::server
