// Three shards, each a leader of three nodes. The test delivers, delays or drops the messages
// between them, and plays the mover step by step.
//
//   shard  slots        keys
//   s, 1   0-8191       {b}... in slot 3300, which the tests move; {c}... in slot 7365
//   t, 2   8192-16383   {a}... in slot 15495
//   u, 3   none
//
// The frozen samples of tests/formats contain these IDs, tokens and addresses.
#pragma once

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <iterator>
#include <list>
#include <optional>
#include <set>
#include <span>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "base/shard/replacement.h"
#include "server/session/shared_change.h"
#include "server/stats/shard_status.h"
#include "tests/support/slot_feed.h"
#include "tests/unit/server/replica/log_kit.h"

namespace raftkv::test {

using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;
using Words = std::vector<std::string>;

inline constexpr char kOk[] = "+OK\r\n";
inline constexpr char kNil[] = "$-1\r\n";
inline constexpr char kMovedToS[] = "-MOVED 3300 127.0.0.1:7001\r\n";
inline constexpr char kMovedToT[] = "-MOVED 3300 127.0.0.1:7101\r\n";
inline constexpr char kMoving[] = "3000-3999";
inline constexpr int kAbandonedMs = 10'000;

inline std::string bulk(const std::string& text) {
  return fmt::format("${}\r\n{}\r\n", text.size(), text);
}
// The digits of an integer reply.
inline std::string digits(const std::string& reply) {
  EXPECT_THAT(reply, StartsWith(":"));
  return reply.size() < 3 ? "" : reply.substr(1, reply.size() - 3);
}

struct Shard {
  Shard(uint32_t its_number, uint64_t maxmemory, const raft::Options& raft = {})
      : number(its_number), node(options_of(its_number, maxmemory, raft), 3) {}

  static server::ReplicaOptions options_of(uint32_t shard, uint64_t maxmemory = 0,
                                           const raft::Options& raft = {}) {
    server::ReplicaOptions options;
    options.raft = raft;
    options.shard = shard;
    options.snapshots.shard_id = fmt::format("cluster-{}", shard);
    options.abandoned_import_us = kAbandonedMs * uint64_t{1000};
    options.maxmemory = maxmemory;
    return options;
  }
  ShardInfo info() {
    ShardInfo info{.shard_id = node.options().snapshots.shard_id, .leader = 1};
    for (const server::Member& member : node.replica().members().all())
      info.nodes.push_back(server::shard_node_of(node.reached(member)));
    return info;
  }
  void settle() {
    do {
      node.settle();
    } while (forwarded.advance());
  }
  server::StateMachine& state() { return node.replica().state(); }
  const ShardRecord& record() { return state().shard().record(); }
  ShardPhase phase() { return state().shard().phase(); }
  bool serves_b() { return state().shard().serves(key_slot("b")); }
  size_t keys() { return state().databases().size(); }  // also hidden and due ones

  const uint32_t number;
  OneNode node;
  server::ForwardedChanges forwarded{node.replica(), node.host()};
  Client client{node};
};

class Clusters : public testing::Test {
 protected:
  explicit Clusters(uint64_t maxmemory = 0, const raft::Options& raft = {})
      : s(1, maxmemory, raft), t(2, maxmemory, raft), u(3, maxmemory, raft) {}

  Topology topology(const std::string& cluster_id = "one") {
    Topology all{.cluster_id = cluster_id};
    for (Shard* shard : shards) list_group(all, shard->number, shard->info(), 100 + shard->number);
    all.slots.assign(SlotSet({0, 8191}), {.shard = 1, .epoch = 1});
    all.slots.assign(SlotSet({8192, 16383}), {.shard = 2, .epoch = 1});
    return all;
  }
  std::string join(Shard& shard, const Topology& all) {
    return call(shard.client, {"RAFT.SHARD", "JOIN", std::to_string(shard.number), all.encode(),
                               shard.number == 1 ? "0" : "1"});
  }
  void create() {
    for (Shard* shard : shards) ASSERT_EQ(join(*shard, topology()), kOk);
    run_ms(600);
    for (Shard* shard : shards) ASSERT_EQ(shard->phase(), ShardPhase::kServing);
  }

  // --- the network and the time

  // Messages wait from now on. mend() delivers them, unless drop() comes first.
  void delay(const Shard& from, const Shard& to) { delayed_.insert({&from, &to}); }
  void isolate(const Shard& shard) {
    for (const Shard* other : groups) {
      delay(shard, *other);
      delay(*other, shard);
    }
  }
  void drop() {
    for (Shard* shard : groups) shard->node.to_shards.clear();
  }
  void mend() {
    delayed_.clear();
    exchange();
  }
  void exchange() {
    const size_t delivered_max = delivered.size() + 10'000;
    for (bool more = true; more;) {
      if (delivered.size() > delivered_max) {
        ADD_FAILURE() << "the shards answer each other endlessly";
        return drop();
      }
      more = false;
      for (Shard* from : groups) from->settle();
      for (Shard* from : groups) {
        for (auto& message : std::exchange(from->node.to_shards, {})) {
          if (deliver(*from, message.first, message.second)) {
            more = true;
          } else {
            from->node.to_shards.push_back(std::move(message));
          }
        }
      }
    }
  }
  // All groups with one number have the same addresses, and each that the sender reaches gets the
  // message. False if it reaches none.
  bool deliver(const Shard& from, const ShardNode& to, const std::string& envelope) {
    bool reached = false;
    for (Shard* group : groups) {
      // A notice for a predecessor has only a peer address, which is the same in all shards.
      const bool matches =
          to.client_port == 0 || group->number == (to.client_port - 7000U) / 100 + 1;
      if (!matches || delayed_.contains({&from, group})) continue;
      group->node.replica().on_shard_message(envelope);
      reached = true;
    }
    if (reached) delivered.push_back(envelope);
    return reached;
  }
  void run_ms(int ms, int step_ms = 10) {
    for (; ms > 0; ms -= step_ms) {
      for (Shard* shard : groups) shard->node.pass_ms(step_ms);
      exchange();
    }
  }
  // Its followers acknowledge again what they have missed.
  void commit(Shard& shard) {
    shard.node.wake_followers();
    run_ms(200);
  }
  // The same node leads again, in a later term. What it has not proposed is lost.
  void fail_over(Shard& shard) {
    shard.node.depose();
    exchange();
    while (!shard.node.replica().executor().is_ready_leader()) run_ms(10);
  }

  // --- clients

  static Words split(const std::string& command) {
    std::istringstream words(command);
    return {std::istream_iterator<std::string>(words), {}};
  }
  // False if the command waits.
  static bool send(Client& client, const Words& words) {
    client.may_resume_called();
    const std::vector<std::string_view> args(words.begin(), words.end());
    return client.session().execute(args) == server::Execution::kDone;
  }
  // Completes a command that waits. Time passes only if that is needed.
  std::string resume(Client& client, const Words& words) {
    for (int ms = 0; ms < 5000;) {
      exchange();
      if (!client.may_resume_called()) {
        run_ms(10);
        ms += 10;
      } else if (send(client, words)) {
        exchange();
        return client.take();
      }
    }
    return "no reply";
  }
  std::string call(Client& client, const Words& words) {
    if (!send(client, words)) return resume(client, words);
    exchange();
    return client.take();
  }
  std::string ask(Client& client, const std::string& command) {
    return call(client, split(command));
  }
  std::string ask(Shard& shard, const std::string& command) { return ask(shard.client, command); }

  // --- the mover

  class Move {
   public:
    // Steps 1 and 2, and the feed of step 3.
    Move(Clusters& test, Shard& from, Shard& to, std::string slots = kMoving)
        : test_(test), from_(from), to_(to), slots_(std::move(slots)) {
      epoch = digits(test.ask(from, "RAFT.SHARD FENCE " + slots_));
      token = "mover-" + epoch;
      EXPECT_EQ(test.call(target_, {"RAFT.SHARD", "LEARN", from.record().topology.encode()}), kOk);
      EXPECT_EQ(test.call(target_, with_rules({"RAFT.SHARD", "IMPORT", token, slots_, epoch})),
                kOk);
      feed.emplace(from.node.replica(), from.node.host(), *SlotSet::parse(slots_));
    }

    Words batch(const std::string& commands, const std::string& progress = "copying") const {
      return {"RAFT.IMPORT", "APPLY", token, std::to_string(sequence + 1), progress, commands};
    }
    std::string apply(const std::string& commands, const std::string& progress = "copying") {
      const std::string reply = test_.call(target_, batch(commands, progress));
      if (reply == kOk) ++sequence;
      return reply;
    }
    void copy(const std::string& progress = "copying") {
      test_.exchange();
      EXPECT_EQ(apply(feed->take().value(), progress), kOk);
    }
    Words handoff() const {
      return with_rules(
          split(fmt::format("RAFT.SHARD HANDOFF {} {} {} {} {} {}", slots_, epoch, to_.number,
                            grant_.token, feed->replication_id(), feed->offset())));
    }
    std::string hand_off() { return test_.call(source, handoff()); }
    // Steps 5 and 6.
    void finish() {
      copy("final");
      const SlotSet slots = *SlotSet::parse(slots_);
      const auto now = static_cast<data::TimeMs>(from_.node.now_ms());
      EXPECT_EQ(digest_of_slots(to_.state(), slots, now),
                digest_of_slots(from_.state(), slots, now));
      EXPECT_EQ(hand_off(), kOk);
    }

   private:
    Words with_rules(Words words) const {
      if (!rules_.empty()) words.push_back(rules_);
      return words;
    }

    Clusters& test_;
    Shard& from_;
    Shard& to_;
    const std::string slots_;
    const std::string rules_ =
        encode_change_rules(from_.state().change_rules().within(*SlotSet::parse(slots_)));
    const ShardGrant grant_ = to_.record().self().grant;
    Client target_{to_.node};

   public:
    Client source{from_.node};
    std::string epoch;
    std::string token;
    uint64_t sequence = 0;  // of the last batch
    std::optional<SlotFeed> feed;
  };
  void move(Shard& from, Shard& to, const std::string& slots = kMoving) {
    Move(*this, from, to, slots).finish();
  }

  // --- replacements

  // Another Raft group with the number, the cluster id and the addresses of `original`, and with
  // its record, but not its keys.
  Shard& restore(Shard& original) {
    Shard& copy = copies_.emplace_back(original.number, 0);
    ShardRecord record = original.record();
    record.detached = true;
    record.replaced = record.cleaning = false;
    record.suspension.clear();
    record.importing = {};
    record.import_epoch = 0;
    copy.state().shard().restore(std::move(record));
    if (const auto behind_ms = static_cast<int>(original.node.now_ms() - copy.node.now_ms());
        behind_ms > 0)
      copy.node.pass_ms(behind_ms);
    copy.node.become_leader();
    groups.push_back(&copy);
    return copy;
  }
  // It is down until it is put into `groups` again.
  void stop(Shard& shard) { std::erase(groups, &shard); }
  // Lists `candidate` with a new grant, and has it send its offer.
  Topology offer(Shard& candidate, Topology known, std::optional<uint64_t> token = {}) {
    list_group(known, candidate.number, candidate.info(), token.value_or(++last_token_));
    call(candidate.client,
         {"RAFT.SHARD", "OFFER", std::to_string(candidate.number), known.encode()});
    return known;
  }
  std::string grant(Shard& grantor, const Topology& proposed) {
    return call(grantor.client, {"RAFT.SHARD", "GRANT", proposed.encode()});
  }
  // The last step of raftkv-cli shards replace.
  std::string join_as_planned(Shard& candidate, const Topology& granted,
                              std::span<const ShardRecord> survivors) {
    const ReplacementPlan plan =
        plan_replacement(granted, survivors, {{candidate.number, candidate.record()}});
    return call(candidate.client, {"RAFT.SHARD", "JOIN", std::to_string(candidate.number),
                                   plan.topology.encode(), std::to_string(plan.shared_version)});
  }

  Shard s;
  Shard t;
  Shard u;
  const std::array<Shard*, 3> shards{&s, &t, &u};
  std::vector<Shard*> groups{&s, &t, &u};  // all that run
  std::vector<std::string> delivered;      // the envelopes, in order

 private:
  std::list<Shard> copies_;
  std::set<std::pair<const Shard*, const Shard*>> delayed_;
  uint64_t last_token_ = 1000;
};

// The Raft groups have joined one cluster.
class Shards : public Clusters {
 protected:
  using Clusters::Clusters;
  void SetUp() override { create(); }
};

}  // namespace raftkv::test
