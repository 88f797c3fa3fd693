// Published messages. Each node has a subscriber from its start to its end, which subscribes again
// when it is disconnected. A transaction or script that publishes also sets a bit, so the data show
// in the end whether a message was sent for a command that was never committed. It also deletes
// a key of its own, and the same holds for that keyspace notification.
#pragma once

#include <cstdint>
#include <map>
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
  void heard_of_deletion(const std::string& key);
  // The subscriber of `node` must get all messages that are published from now on.
  void subscribed(uint64_t node) { first_expected_[node] = messages_.size(); }
  // The earlier messages are not expected anywhere: a crash may lose those that were not sent.
  void excuse_all() { first_expected_anywhere_ = messages_.size(); }
  std::string check_final(uint64_t node, const FinalRead& read) const;
  uint64_t deliveries() const;
  uint64_t key_events() const { return key_events_; }

 private:
  struct Message {
    bool writes = false;
    bool acknowledged = false;
    bool refused = false;
    bool notified = false;  // a subscriber has heard of the deletion of its key
    std::set<uint64_t> heard_by{};
  };

  std::vector<Message> messages_;              // by number
  std::map<uint64_t, size_t> first_expected_;  // by node
  size_t first_expected_anywhere_ = 0;
  uint64_t key_events_ = 0;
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
  bool disconnected() const { return session_->finished(); }
  void output_ready() override {}
  void may_resume() override {}

 private:
  const uint64_t node_;
  MessageHistory& history_;
  server::Session* const session_;
};

}  // namespace raftkv::sim
