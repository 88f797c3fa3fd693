#include "tests/sim/applications.h"

#include "tests/sim/extremes.h"

namespace raftkv::sim {

Applications::Applications(const ApplicationProfile& profile)
    : writers_(profile.writers), queue_(profile.sorted_queue) {
  for (size_t type = 0; type < kContainerTypes; ++type) {
    containers_.emplace_back(static_cast<ContainerType>(type), profile.containers);
  }
}

std::vector<std::unique_ptr<Workload>> Applications::workloads_of(uint64_t client) {
  std::vector<std::unique_ptr<Workload>> workloads;
  if (client >= writers_) {
    workloads.push_back(std::make_unique<Consumer>(queue_));
    return workloads;
  }
  if (client == 0) workloads.push_back(std::make_unique<BloomFilter>(bloom_));
  workloads.push_back(std::make_unique<Containers>(containers_));
  workloads.push_back(std::make_unique<Producer>(queue_));
  workloads.push_back(std::make_unique<Publisher>(messages_));
  if (client == 1) workloads.push_back(std::make_unique<Extremes>());
  return workloads;
}

void Applications::ends(const SimNode& node) {
  subscribers_.erase(node.id());
  messages_.excuse_all();
}

std::string Applications::after_turn(SimNode& node) {
  Subscriber& subscriber = subscribers_.at(node.id());
  std::string wrong = subscriber.read();
  if (subscriber.disconnected()) {
    subscribers_.erase(node.id());
    started(node);
  }
  return wrong;
}

std::string Applications::check_final(SimNode& node) {
  const FinalRead read = [&node](const Words& args) { return node.read(args); };
  if (std::string wrong = bloom_.check_final(read); !wrong.empty()) return wrong;
  for (ContainerHistory& container : containers_) {
    const Step step = container.read();
    if (std::string wrong = step.replied(read(step.args)); !wrong.empty()) return wrong;
  }
  const std::string wrong = queue_.check_final(read);
  return wrong.empty() ? messages_.check_final(node.id(), read) : wrong;
}

uint64_t Applications::large_reads() const {
  uint64_t sum = 0;
  for (const ContainerHistory& container : containers_) sum += container.large_reads();
  return sum;
}

}  // namespace raftkv::sim
