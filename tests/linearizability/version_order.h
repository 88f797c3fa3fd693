// Checks whether one order of a register's versions agrees with everything that clients have seen.
#pragma once

#include <cstdint>
#include <vector>

#include "tests/linearizability/operation.h"

namespace raftkv::linearizability {

class VersionOrder {
 public:
  explicit VersionOrder(uint32_t versions) : versions_(versions), edges_(versions) {}

  struct Observation {
    const Operation* operation = nullptr;
    uint32_t version = 0;
  };

  // Adds the constraints among `observations`, such as those of one client: if A returned before B
  // was called, A's version is not newer than B's.
  void add_real_time_edges(std::vector<Observation> observations);

  // Returns a cycle of observations that contradict each other. Empty if a version order exists.
  [[nodiscard]] std::vector<Observation> contradiction() const;

 private:
  struct Edge {
    uint32_t to = 0;
    Observation seen;  // the reason for this edge; empty between two points in time
  };

  [[nodiscard]] std::vector<uint32_t> components() const;
  [[nodiscard]] std::vector<Observation> path(uint32_t from, uint32_t to) const;

  uint32_t versions_;                     // the first nodes are versions, the others points in time
  std::vector<std::vector<Edge>> edges_;  // by node
};

}  // namespace raftkv::linearizability
