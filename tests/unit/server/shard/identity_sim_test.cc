// Seeded runs in which shards are replaced, removed by force and added again, while their old
// groups run on, slots move, users change, and operators stall or give up. The replicas are the
// real ones, and the operator decides by the functions of raftkv-cli. RAFTKV_IDENTITY_SEEDS sets
// how many run, and RAFTKV_IDENTITY_START the first.
#include <cstdlib>
#include <optional>
#include <random>

#include "server/replica/shard/shared_state.h"
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

struct IdentityTotals {
  int replacements = 0;
  int removals = 0;
  int handoffs = 0;
  int refused_grants = 0;
  int stopped_groups = 0;
};

class IdentityWorld final : public Clusters {
 public:
  IdentityWorld(uint64_t seed, IdentityTotals& totals) : random_(seed), totals_(totals) {}

  void TestBody() override {
    create();
    // Until the first change, each node has the users of its own settings.
    ASSERT_EQ(ask(s, "ACL SETUSER admin"), kOk);
    for (int step = 0; step < kSteps && !HasFailure(); ++step) {
      act();
      check_owners();
    }
    if (!HasFailure()) finish();
  }

 private:
  static constexpr int kSteps = 70;
  static constexpr size_t kGroupsMax = 7;
  static constexpr uint16_t kBlock = 4096;  // slots move in blocks of this size

  // A run of raftkv-cli shards replace, add or remove --force.
  struct Operation {
    uint32_t number = 0;
    Shard* candidate = nullptr;  // null: a removal
    Topology granted{};
    std::vector<Shard*> survivors{};
    std::vector<ShardRecord> records{};  // of the survivors that have committed the grant
  };
  struct Import {
    Shard* source = nullptr;
    std::unique_ptr<SlotFeed> feed;
    Words handoff;
  };

  size_t below(size_t limit) { return random_() % limit; }
  Shard& any_group() { return *groups[below(groups.size())]; }
  // Any group at all if none is suitable.
  template <typename Suitable>
  Shard& any_group_that(Suitable is_suitable) {
    std::vector<Shard*> found = groups;
    std::erase_if(found, [&](Shard* group) { return !is_suitable(*group); });
    return found.empty() ? any_group() : *found[below(found.size())];
  }
  static bool is_attached(Shard& group) { return group.state().shard().is_connected(); }

  // The newest entry that any attached group has for each number.
  Topology listing() {
    Topology known{.cluster_id = "one"};
    for (Shard* group : groups) {
      if (is_attached(*group)) known.merge({.shards = group->record().topology.shards});
    }
    return known;
  }
  Shard* holder_of(uint32_t number, const Topology& known) {
    const auto found = std::ranges::find_if(groups, [&](Shard* group) {
      return group->number == number && is_listed(group->record(), known);
    });
    return found == groups.end() ? nullptr : *found;
  }

  // Of the messages that can't be delivered, a few are kept for later, and the others are lost.
  void pass_ms(int ms) {
    constexpr int kStepMs = 100;
    constexpr size_t kLateMessagesMax = 4;
    for (; ms > 0; ms -= kStepMs) {
      run_ms(kStepMs, kStepMs);
      for (Shard* group : groups) {
        auto& late = group->node.to_shards;
        while (late.size() > kLateMessagesMax)
          late.erase(late.begin() + static_cast<ptrdiff_t>(below(late.size())));
      }
    }
  }

  void act() {
    const size_t choice = below(100);
    if (choice < 40) return operate();
    if (choice < 58) return import_.feed ? hand_off() : begin_move();
    if (choice < 68) return pass_ms(static_cast<int>(below(1200)));
    if (choice < 76) {
      const Shard& from = any_group();  // platforms evaluate arguments in different orders
      return delay(from, any_group());
    }
    if (choice < 79) return drop();
    if (choice < 84) return mend();
    if (choice < 86) return fail_over(any_group());
    if (choice < 89) return operation_.reset();
    Shard& group = any_group();
    if (choice < 93) {
      ask(group, fmt::format("ACL SETUSER user{}", below(3)));
    } else {
      call(group.client, {"RAFT.SHARD", "LEARN", any_group().record().topology.encode()});
    }
  }

  // --- the operator

  void operate() {
    if (!operation_) return begin_operation(static_cast<uint32_t>(1 + below(3)), true);
    Operation& run = *operation_;
    if (run.records.size() < run.survivors.size()) return grant_next(run);
    if (run.candidate != nullptr) {
      totals_.replacements += join_as_planned(*run.candidate, run.granted, run.records) == kOk;
    } else if (!run.granted.find(run.number)->left) {
      list_group(run.granted, run.number, {.left = true, .nodes = s.info().nodes}, random_());
      return run.records.clear();
    } else {
      ++totals_.removals;
    }
    operation_.reset();
  }

  void begin_operation(uint32_t number, bool may_remove) {
    const Topology known = listing();
    Operation run{.number = number, .granted = known};
    for (const uint32_t other : known.live_shards()) {
      if (other == number) continue;
      Shard* survivor = holder_of(other, known);
      if (survivor == nullptr || survivor->phase() == ShardPhase::kSingle) return;
      run.survivors.push_back(survivor);
      run.granted.merge(survivor->record().topology);
    }
    if (std::ranges::none_of(run.survivors,
                             [](Shard* one) { return one->record().shared_version != 0; }))
      return;
    Shard* const old = holder_of(number, known);
    if (may_remove && number == 3 && known.is_live(3) && run.granted.slots.slots_of(3).empty() &&
        below(3) == 0) {
      list_group(run.granted, number, {.nodes = known.find(number)->nodes}, random_());
    } else if ((run.candidate = find_candidate(number))) {
      // Random, as in raftkv-cli. The revert check identifies a pair of grants by the XOR of their
      // tokens, which consecutive numbers often share.
      run.granted = offer(*run.candidate, run.granted, random_());
    } else {
      return;
    }
    // The old group is cut off, but goes on serving. Sometimes it is not even that.
    if (old != nullptr && below(8) != 0) {
      isolate(*old);
      pass_ms(5700);
    }
    operation_ = std::move(run);
  }

  // A former holder of the number, or a new copy of one.
  Shard* find_candidate(uint32_t number) {
    std::vector<Shard*> same;
    std::ranges::copy_if(groups, std::back_inserter(same),
                         [number](Shard* one) { return one->number == number; });
    Shard* const chosen = same[below(same.size())];
    if (!is_attached(*chosen)) return chosen;
    return groups.size() < groups_max_ ? &restore(*chosen) : nullptr;
  }

  void grant_next(Operation& run) {
    Shard& survivor = *run.survivors[run.records.size()];
    if (run.candidate != nullptr)
      call(run.candidate->client,
           {"RAFT.SHARD", "OFFER", std::to_string(run.number), run.granted.encode()});
    if (grant(survivor, run.granted) == kOk) return run.records.push_back(survivor.record());
    ++totals_.refused_grants;
    if (below(3) == 0) operation_.reset();
  }

  // --- the mover, which may talk to any group

  void begin_move() {
    const auto first = static_cast<uint16_t>(below(kSlotCount / kBlock) * kBlock);
    Shard& source =
        any_group_that([first](Shard& group) { return group.state().shard().serves(first); });
    Shard& target = any_group_that(
        [&](Shard& group) { return is_attached(group) && group.number != source.number; });
    const SlotSet slots({first, static_cast<uint16_t>(first + kBlock - 1)});
    const std::string epoch = ask(source, "RAFT.SHARD FENCE " + slots.text());
    if (!epoch.starts_with(':')) return;
    call(target.client, {"RAFT.SHARD", "LEARN", source.record().topology.encode()});
    if (call(target.client, {"RAFT.SHARD", "IMPORT", "token" + digits(epoch), slots.text(),
                             digits(epoch)}) != kOk ||
        !SlotFeed::may_begin(source.node.replica())) {
      return;
    }
    import_ = {&source,
               std::make_unique<SlotFeed>(source.node.replica(), source.node.host(), slots),
               split(fmt::format("RAFT.SHARD HANDOFF {} {} {} {}", slots.text(), digits(epoch),
                                 target.number, target.record().self().grant.token))};
  }

  void hand_off() {
    Import import = std::exchange(import_, {});
    exchange();
    if (!import.feed->take()) return;
    import.handoff.insert(import.handoff.end(),
                          {import.feed->replication_id(), std::to_string(import.feed->offset())});
    totals_.handoffs += call(import.source->client, import.handoff) == kOk;
  }

  // --- checks

  // A group whose number has been granted to another one may serve until it hears of that.
  std::vector<Shard*> servers_of(uint16_t slot, const Topology& known) {
    std::vector<Shard*> servers;
    std::ranges::copy_if(groups, std::back_inserter(servers), [&](Shard* group) {
      return group->state().shard().serves(slot) && is_listed(group->record(), known);
    });
    return servers;
  }

  void check_owners() {
    const Topology known = listing();
    for (Shard* group : groups)
      ASSERT_EQ(group->node.replica().gossip().suspension().text.find("reverted"),
                std::string::npos)
          << "no group is reverted\n"
          << states();
    for (uint16_t slot = 0; slot < kSlotCount; slot += kBlock)
      ASSERT_LE(servers_of(slot, known).size(), 1U) << "slot " << slot << "\n" << states();
  }

  // The network heals, and the operator completes what is open.
  void finish() {
    import_ = {};
    groups_max_ = SIZE_MAX;
    mend();
    for (int round = 0; round < 6; ++round) {
      pass_ms(round == 0 ? 1500 : 5700);
      for (int step = 0; operation_ && step < 8; ++step) operate();
      const Topology known = listing();
      const std::vector<uint32_t> live = known.live_shards();
      const auto open = std::ranges::find_if(
          live, [&](uint32_t number) { return holder_of(number, known) == nullptr; });
      if (open == live.end()) break;
      if (!operation_) begin_operation(*open, false);
    }
    pass_ms(7000);
    check_owners();
    check_settled();
  }

  // Old groups that hear each other, and no shard of the present, go on as a cluster of their own.
  static bool lists_only_replaced_groups(Shard& group, const Topology& known) {
    return std::ranges::none_of(group.record().topology.shards, [&known](const auto& entry) {
      return known.is_live(entry.first) && known.find(entry.first)->grant == entry.second.grant;
    });
  }

  void check_settled() {
    const Topology known = listing();
    for (uint16_t slot = 0; slot < kSlotCount; slot += kBlock)
      ASSERT_EQ(servers_of(slot, known).size(), 1U) << "slot " << slot << "\n" << states();
    Shard& first = *holder_of(1, known);
    for (Shard* group : groups) {
      totals_.stopped_groups += group->record().replaced;
      if (!is_listed(group->record(), known)) {
        ASSERT_TRUE(!group->state().shard().down_error().empty() ||
                    lists_only_replaced_groups(*group, known))
            << states();
        continue;
      }
      ASSERT_EQ(group->record().topology.slots, first.record().topology.slots) << states();
      ASSERT_EQ(server::SharedState(group->state()).encode(),
                server::SharedState(first.state()).encode())
          << states();
    }
  }

  std::string states() {
    std::string text;
    for (Shard* group : groups) text += group->record().encode() + "\n";
    return text;
  }

  std::mt19937_64 random_;
  IdentityTotals& totals_;
  size_t groups_max_ = kGroupsMax;
  std::optional<Operation> operation_;
  Import import_;
};

uint64_t from_environment(const char* name, uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text != nullptr ? std::stoull(text) : otherwise;
}

TEST(IdentitySim, AtMostOneListedGroupServesASlotAndAllOthersStop) {
  const uint64_t start = from_environment("RAFTKV_IDENTITY_START", 1);
  const uint64_t end = start + from_environment("RAFTKV_IDENTITY_SEEDS", 60);
  IdentityTotals totals;
  for (uint64_t seed = start; seed < end && !HasFailure(); ++seed) {
    SCOPED_TRACE(fmt::format("seed {}", seed));
    std::make_unique<IdentityWorld>(seed, totals)->TestBody();
  }
  fmt::print("{} replacements, {} removals, {} handoffs, {} refused grants, {} groups stopped\n",
             totals.replacements, totals.removals, totals.handoffs, totals.refused_grants,
             totals.stopped_groups);
  // All this must really have happened, or the test proves nothing.
  for (const int count : {totals.replacements, totals.removals, totals.handoffs,
                          totals.refused_grants, totals.stopped_groups})
    EXPECT_GT(count, 0);
}

}  // namespace
}  // namespace raftkv::test
