// The load of a world of applications: a Bloom filter, containers, a queue, published messages and
// extreme arguments.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/bloom_filter.h"
#include "tests/sim/containers.h"
#include "tests/sim/messages.h"
#include "tests/sim/profile.h"
#include "tests/sim/queues.h"

namespace raftkv::sim {

class Applications {
 public:
  explicit Applications(const ApplicationProfile& profile);

  std::vector<std::unique_ptr<Workload>> workloads_of(uint64_t client);
  void started(SimNode& node) { subscribers_.try_emplace(node.id(), node, messages_); }
  void ends(const SimNode& node);
  // These return what is wrong, empty if nothing is.
  std::string after_turn(SimNode& node);
  std::string check_final(SimNode& node);

  MessageHistory& messages() { return messages_; }
  const QueueHistory& queue() const { return queue_; }
  uint64_t large_reads() const;

 private:
  const size_t writers_;
  BloomHistory bloom_;
  std::vector<ContainerHistory> containers_;
  QueueHistory queue_;
  MessageHistory messages_;
  std::map<uint64_t, Subscriber> subscribers_;  // by node
};

}  // namespace raftkv::sim
