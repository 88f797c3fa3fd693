// A leader of three nodes whose commits and rounds of ReadIndex the test can hold back.
#pragma once

#include <gtest/gtest.h>

#include <initializer_list>
#include <string>

#include "tests/support/one_node.h"

namespace raftkv::test {

class LeaderFixture : public testing::Test {
 protected:
  explicit LeaderFixture(const server::ReplicaOptions& options = {}) : node(options, 3) {}

  static server::ReplicaOptions with_stale_reads() {
    server::ReplicaOptions options;
    options.read_mode = server::ReadMode::kStale;
    return options;
  }

  // Rounds of ReadIndex still succeed.
  void hold_commits() { node.stop_followers_disks(); }
  void hold_commits_and_rounds() { node.silence_followers(); }
  // The followers answer again, and the leader repeats what they have missed.
  void release() {
    node.wake_followers();
    pass_ms(200);
  }
  // In short steps, so that the node remains the leader.
  void pass_ms(int ms) {
    for (; ms > 0; ms -= 50) {
      node.pass_ms(50);
      node.settle();
    }
  }
  void depose() {
    node.depose();
    node.settle();
  }
  // Executes the commands within the present turn.
  static void send_all(Client& from, std::initializer_list<std::string> commands) {
    for (const std::string& command : commands) ASSERT_TRUE(from.send(command)) << command;
  }
  void subscribe(Client& listener, const char* pattern = "*") {
    node.replica().pub_sub().subscriptions().add(listener.session(), server::ChannelKind::kPattern,
                                                 pattern);
  }
  std::string open_session() {
    const std::string reply = client.call("RAFT.SESSION OPEN");
    return reply.substr(1, reply.size() - 3);
  }
  raft::Index last_index() { return node.replica().consensus().last_index(); }

  OneNode node;
  Client client{node};
  Client other{node};
};

}  // namespace raftkv::test
