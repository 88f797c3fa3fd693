// What other servers need in order to read our values. The dump, exports and the feed for external
// replicas all use these checks and conversions.
#pragma once

#include <cstdint>
#include <set>
#include <string_view>

#include "storage/data/value_ref.h"
#include "storage/snapshot/rdb/rdb_encoder.h"

namespace raftkv::storage {

// Data that Redis 7.0, Redis 8 and Valkey 9 do not all read in the form that our snapshots have.
enum class Feature : uint8_t {
  kFieldTtls,        // Redis 7.4 and Valkey 9 each have a form that the other does not read
  kIdempotency,      // a stream's state for XADD IDMP, since Redis 8.6
  kReleasedEntries,  // pending entries that XNACK has released, since Redis 8.8
  kBoundaryText,     // a stream field for which is_portable() is false
  kJson,
  kBloom,
};

// Reads all entries of a stream.
std::set<Feature> features_of(const data::ValueRef& value);

// The server that is to load a file.
struct RdbTarget {
  unsigned version = 0;             // of its own files; 0: unknown
  bool has_short_backlens = false;  // it is known to; see with_short_backlens()

  bool is_valkey() const { return version >= rdb::kVersionOfValkey; }
  // False if the server may refuse or misread the feature, or if write_for() omits it.
  bool supports(Feature feature) const;
};

// What a file needs or lacks if its target does not support the feature. Completes "key K ...".
std::string_view caveat_of(Feature feature);

// Writes a container with its key and expiry in the form of `target`. Idempotency state is omitted
// if the target is known to lack it. Other data that the target lacks is written nevertheless.
void write_for(RdbTarget target, std::string_view key, const data::ValueRef& value,
               data::TimeMs expiry_ms, RdbEncoder& out);

}  // namespace raftkv::storage
