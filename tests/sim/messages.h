// Published messages. Each node has a subscriber from its start to its end. A transaction or script
// that publishes also sets a bit, so the data show in the end whether a message was sent for a
// command that was never committed.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/sim_node.h"
#include "tests/sim/workload.h"

namespace raftkv::sim {

class MessageHistory {
 public:
  Pipeline publish(Random& random);
  std::string heard(uint64_t node, size_t number);
  // The network loses nothing from now on, so each new message must reach so many nodes.
  void expect_listeners(size_t nodes) { listeners_min_ = nodes; }
  std::string check_final(const FinalRead& read) const;
  uint64_t deliveries() const;

 private:
  struct Message {
    bool writes = false;
    size_t listeners_min = 0;  // if it is acknowledged
    bool acknowledged = false;
    bool refused = false;
    std::set<uint64_t> heard_by{};
  };

  std::vector<Message> messages_;  // by number
  size_t listeners_min_ = 1;       // the publisher's own node
};

class Publisher final : public Workload {
 public:
  explicit Publisher(MessageHistory& history) : history_(history) {}
  Pipeline next(Random& random) override { return history_.publish(random); }

 private:
  MessageHistory& history_;
};

// Must be destroyed before the process of its node ends.
class Subscriber final : public server::SessionOwner {
 public:
  Subscriber(SimNode& node, MessageHistory& history);
  ~Subscriber() override;
  Subscriber(const Subscriber&) = delete;
  Subscriber& operator=(const Subscriber&) = delete;

  // Reads the messages that have come. Returns what is wrong, empty if nothing is.
  std::string read();
  void output_ready() override {}
  void may_resume() override {}

 private:
  const uint64_t node_;
  MessageHistory& history_;
  server::Session* const session_;
};

}  // namespace raftkv::sim
