// Shared by the tests of the check that replicas have the same data.
#pragma once

#include <cstdint>
#include <string>

#include "server/replica/format/digest_codec.h"
#include "tests/support/one_node.h"

namespace raftkv::test {

constexpr uint64_t kDigestIntervalMs = 600'000;

inline server::ReplicaOptions digest_options(uint64_t slice_us = 500) {
  server::ReplicaOptions options;
  options.digest_interval_us = kDigestIntervalMs * 1000;
  options.digest_slice_us = slice_us;
  return options;
}

// In short steps, so that the leader hears from its followers in between.
inline void pass_digest_interval(OneNode& node) {
  for (uint64_t ms = 0; ms <= kDigestIntervalMs; ms += 300) {
    node.pass_ms(300);
    node.settle();
  }
}

// A report of another member arrives at the leader.
inline void report_digest(OneNode& leader, raft::NodeId from, const server::DigestReport& report) {
  leader.replica().step({.from = from,
                         .to = 1,
                         .term = leader.replica().consensus().term(),
                         .body = raft::SideMessage{.bytes = server::encode_digest_report(report)}});
}

}  // namespace raftkv::test
