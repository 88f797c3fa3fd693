// For tests that look at what a leader has logged, or replay it on a follower.
#pragma once

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/replica/format/payload.h"
#include "tests/support/one_node.h"

namespace raftkv::test {

// The applied entries after the index `after`.
inline std::vector<raft::Entry> entries_after(OneNode& node, raft::Index after) {
  std::vector<raft::Entry> entries;
  const raft::Index applied = node.replica().state().applied_index();
  if (after < applied) node.log_store().read(after + 1, applied, SIZE_MAX, entries);
  return entries;
}

// The names of their commands.
inline std::vector<std::string> commands_after(OneNode& node, raft::Index after) {
  std::vector<std::string> names;
  for (const raft::Entry& entry : entries_after(node, after)) {
    if (entry.kind != raft::EntryKind::kCommands) continue;
    server::for_each_command(*entry.payload, [&](const server::CommandSpec& spec, server::Args,
                                                 uint32_t) { names.emplace_back(spec.name); });
  }
  return names;
}

// In short steps, so that a leader hears from its followers in between.
inline void run_for_ms(OneNode& node, int ms) {
  for (; ms > 0; ms -= 50) {
    node.pass_ms(50);
    node.settle();
  }
}

// A node that replays the entries of another one.
class Follower {
 public:
  explicit Follower(server::ReplicaOptions options = {}) : node(options, 3) {
    node.depose();
    node.settle();
  }

  // Replays what `leader` has applied since the last call. Of other entries than commands it gets
  // only the time.
  void catch_up(OneNode& leader) {
    for (const raft::Entry& entry : entries_after(leader, copied_)) {
      const bool commands = entry.kind == raft::EntryKind::kCommands;
      node.follow_entry(std::max(entry.time_us, state().log_time_us()),
                        commands ? *entry.payload : "");
      node.settle();
      copied_ = entry.index;
    }
  }
  // The leader must have no write in flight.
  bool agrees_with(OneNode& leader) {
    catch_up(leader);
    const server::StateMachine& other = leader.replica().state();
    return state().digest() == other.digest() &&
           state().databases().size() == other.databases().size();
  }
  server::StateMachine& state() { return node.replica().state(); }
  raft::Index copied() const { return copied_; }

  OneNode node;

 private:
  raft::Index copied_ = 0;
};

}  // namespace raftkv::test
