// The digest of a dataset, entry by entry. The order of the entries does not matter, so they may
// come from for_each() or from a snapshot scan.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>

#include "storage/data/keyspace.h"

namespace raftkv::data {

class DigestSum {
 public:
  // Only entries that are live at `now` count. `now` is the same for all entries.
  explicit DigestSum(TimeMs now);
  ~DigestSum();
  DigestSum(DigestSum&&) noexcept;
  DigestSum& operator=(DigestSum&&) noexcept;

  // `database`: the number of the entry's database. A large value is shared, and hashed by work().
  void add(const Entry& entry, uint32_t database);
  // Hashes about `elements` more elements of large containers, or pieces of 2 KiB of long strings.
  // True if there is more to do.
  bool work(uint64_t elements);
  // Only after all work is done.
  const Keyspace::Digest& sum() const;

 private:
  // What the hash of an entry covers. The parts have fixed sizes, so their borders are clear.
  struct HashInput {
    uint32_t type;
    uint32_t database;
    uint64_t expiry;
    uint64_t key_hash[2];
    uint64_t value_hash[2];
  };
  class Value;
  struct Pending {
    HashInput input;
    std::unique_ptr<Value> value;
  };
  void add(const HashInput& input);

  TimeMs now_;
  Keyspace::Digest sum_;
  std::deque<Pending> pending_;
};

}  // namespace raftkv::data
