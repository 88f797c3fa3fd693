// An incremental iteration over the keys of all databases. Like SCAN, a pass visits every key that
// stays in its database throughout the pass, and may visit a key twice. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

#include "storage/data/databases.h"

namespace raftkv::server {

class KeySweep {
 public:
  // Calls visit(database, entry) for about two dozen keys. A pass covers the databases for which
  // includes(database) was true at its start. Returns true at the end of a pass.
  bool step(const data::Databases& databases, auto includes, auto visit) {
    constexpr size_t kKeysPerStep = 24;
    if (remaining_.empty()) {
      databases.for_each([&](uint32_t number, const data::Keyspace& keyspace) {
        if (keyspace.size() != 0 && includes(number)) remaining_.push_back(number);
      });
      if (remaining_.empty()) return true;
    }
    const uint32_t database = remaining_.back();
    const auto visit_entry = [&](const data::Entry& entry) { visit(database, entry); };
    cursor_ = databases.at(database).scan(cursor_, kKeysPerStep, std::cref(visit_entry));
    if (cursor_ == 0) remaining_.pop_back();
    return remaining_.empty();
  }

 private:
  std::vector<uint32_t> remaining_;  // the databases of this pass; the last one is being scanned
  uint64_t cursor_ = 0;
};

}  // namespace raftkv::server
