// Compares a key of the source with the same key in the cluster.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace raftkv::client {

// A key as DUMP and PEXPIRETIME give it.
struct KeyDump {
  std::string payload;  // empty: there is no such key
  std::optional<int64_t> expiry_ms;
};

struct Mismatch {
  enum class Kind : uint8_t {
    kValue,
    kLateTtl,      // the key only expires later in the cluster
    kGroupState,   // only consumers, pending entries or counters of consumer groups differ
    kUnsupported,  // RaftKV can't hold the source's value
  };
  Kind kind;
  std::string text;  // "is missing in RaftKV", "has a different value" ...
};

// For Redis 6, which sends relative TTLs, and has no counters in streams.
struct Tolerance {
  int64_t expiry_slack_ms = 0;
  bool ignores_stream_counters = false;
};

// Nothing if the keys are equal. Encodings, the cached count of a HyperLogLog, and the times in
// consumer groups are ignored. Keys and fields count as absent if their expire time is `now_ms` or
// earlier.
std::optional<Mismatch> mismatch_of(const KeyDump& theirs, const KeyDump& ours, int64_t now_ms,
                                    const Tolerance& tolerance = {});

}  // namespace raftkv::client
