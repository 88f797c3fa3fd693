// A client of a simulated cluster. It follows redirects as real clients do, loses its connections,
// and gives each reply to the workload that sent the command.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/session/session.h"
#include "tests/sim/profile.h"
#include "tests/sim/safety.h"
#include "tests/sim/sim_node.h"
#include "tests/sim/trace.h"
#include "tests/sim/workload.h"
#include "tests/sim/world.h"

namespace raftkv::sim {

class SimClient final : public server::SessionOwner {
 public:
  struct Totals {
    uint64_t acknowledged = 0;
    uint64_t confirmed = 0;  // of these, by a leader that a majority follows
    uint64_t unknown = 0;
    uint64_t stalled = 0;    // of these, because a commit took too long
    uint64_t timed_out = 0;  // of the refused, at the time limit of a command
    uint64_t refused = 0;
    uint64_t full_streams = 0;  // of these, by a change stream with KEEP
  };

  struct Character {
    // Reads from any node, and does not follow redirects.
    bool stays_anywhere = false;
    bool only_reads = false;
    bool only_watches = false;    // watched transfers
    bool only_deadlines = false;  // sets and reads keys that expire
    // Chance, before each pipeline, that the client changes to another node. A client that always
    // stays with the leader it knows learns late of a new one, and sees few of the errors that are
    // possible then.
    double wanders = 0;
    uint64_t think_us_max = 20'000;    // between two pipelines
    uint64_t patience_us = 1'500'000;  // for the replies to a pipeline; then the client disconnects

    static Character draw(Random& random, const Profile& profile);
  };

  // `nodes`: of all shards. `safety`: of each shard, in their order.
  SimClient(World& world, const Trace& trace, uint64_t number, std::vector<SimNode*> nodes,
            std::vector<std::unique_ptr<Workload>> workloads, Character character,
            std::vector<const Safety*> safety, std::function<void(std::string)> fail);
  ~SimClient() override;

  void start() { think(); }
  // From now on the client stays with its node, and waits longer for replies.
  void calm_down() {
    character_.wanders = 0;
    character_.think_us_max = Character().think_us_max;
    // With the slowest disks and links a commit takes seconds.
    character_.patience_us = 4 * Character().patience_us;
  }
  // The client begins nothing new, and ends once nothing that it began is open.
  void stop();
  bool finished() const { return stopped_ && pending_.empty() && unfinished() == nullptr; }
  // `node` has crashed: disconnects the client if it talks to that node.
  void connection_lost(SimNode& node);
  const Totals& totals() const { return totals_; }

  void output_ready() override { output_ready_ = true; }
  void may_resume() override;
  // Called after each turn of each node. Reads the replies that have come.
  void node_turned(const SimNode& node);

 private:
  struct Request {
    Words args;
    decltype(Step::waits) waits;
    decltype(Step::before) before;
  };

  Workload* unfinished() const;
  void think();
  void act();
  void choose_node_of(uint32_t shard);
  void follow(const Reply& error);
  void connect();
  void issue_pipeline();
  void in_next_turn(std::function<void()> input);
  void receive(const std::vector<Request>& requests);
  void execute_input();
  void set_asleep(bool asleep);
  void read_replies();
  void on_reply(const Reply& reply);
  void lose(const Step& step, bool maybe);
  void disconnect();

  struct Pending {
    Step step;
    raft::Index committed = 0;      // the last committed entry when the command was sent
    uint64_t number = 0;            // among the commands of its connection, from 1
    raft::MonotonicUs sent_us = 0;  // on the node's clock
  };
  bool has_timed_out(const Pending& command, const Reply& reply) const;
  // Compares places in the log, not values. So a stale read is found even if nobody has written to
  // its key.
  std::string stale(const Pending& command, const Reply& reply) const;

  World& world_;
  const Trace& trace_;
  const uint64_t number_;
  std::vector<SimNode*> nodes_;
  std::vector<std::unique_ptr<Workload>> workloads_;
  Workload* playing_ = nullptr;
  Character character_;
  std::vector<const Safety*> safety_;
  std::function<void(std::string)> fail_;
  Totals totals_;
  bool stopped_ = false;

  SimNode* node_ = nullptr;
  server::Session* session_ = nullptr;
  // Counts the connections. (A new session may have the same address as an earlier one.)
  uint64_t connection_ = 0;
  uint64_t commands_sent_ = 0;
  size_t preferred_ = 0;
  std::map<uint32_t, size_t> last_preferred_;  // by shard
  uint64_t patience_ = 0;  // changes when a pipeline ends, so that its timeout does nothing
  std::deque<Pending> pending_;

  // The server's side of the connection.
  std::deque<Request> input_;
  bool counts_input_ = false;  // then the reads of a pipeline share a round on a follower
  bool blocked_ = false;       // the first request has returned kWait
  bool asleep_ = false;        // because it waits for an element
  bool resume_ = false;
  bool output_ready_ = false;
};

}  // namespace raftkv::sim
