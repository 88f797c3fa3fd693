#include "server/restore/plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace raftkv::server {
namespace {

// The archive "a2" is of shard 2 of the cluster "a", whose two shards have half of the slots each.
struct Archive : ArchiveFacts {
  explicit Archive(const std::string& name, int64_t end_us = 100) {
    const std::string cluster = name.substr(0, 1);
    ShardRecord record{.number = static_cast<uint32_t>(name[1] - '0')};
    record.topology = {cluster,
                       {{1, {.shard_id = cluster + "1"}}, {2, {.shard_id = cluster + "2"}}}};
    record.topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
    record.topology.slots.assign(*SlotSet::parse("8192-16383"), {.shard = 2, .epoch = 1});
    path = shard_id = name;
    last = {10, end_us, record.number == 0 ? ShardRecord() : record};
    state = *last;
    periods = {{.first = {1, end_us - 90}, .last = {10, end_us}}};
  }

  template <typename Change>
  Archive with(Change change) {
    change(last->record.topology);
    state = *last;
    return *this;
  }
  Archive superseding(const char* id) {
    return with([id](Topology& all) { all.predecessors.nodes.insert({id, {"old", 1}, true}); });
  }
  Archive after_move(const char* slots, uint32_t to) {
    return with([=](Topology& all) { all.slots.assign(*SlotSet::parse(slots), {to, 2, 1}); });
  }
  Archive after_replacement() {
    return with([](Topology& all) { all.shards[2] = {.grant = {1, 1}, .shard_id = "a2new"}; });
  }
  // The switch comes after the requested state if `is_later`.
  Archive switched_to(const char* id, bool is_later = false) {
    last->record.topology.cluster_id = id;
    if (!is_later) state = *last;
    return *this;
  }
  Archive unreadable() {
    last.reset();
    state = std::unexpected("bad checksum");
    return *this;
  }
};

struct Row {
  const char* name;
  std::vector<ArchiveFacts> archives;
  RestoreRequest request;
  const char* outcome;  // a regular expression
};

// The chosen archives with their slots, or the error.
std::string outcome_of(Row row) {
  for (ArchiveFacts& archive : row.archives) {
    const auto& [first, last, epoch_us] = archive.periods.front();
    const int64_t until_us = row.request.until_us.value_or(last.unix_us);
    if (until_us < first.unix_us || until_us > last.unix_us)
      archive.state = std::unexpected("no restore point");
  }
  const auto plan = plan_restore(row.archives, row.request);
  if (!plan) return plan.error().text;
  if (row.request.shard != 0) {
    const auto archive = select_shard(*plan, row.request);
    return archive ? (*archive)->path : archive.error().text;
  }
  if (!plan->completeness) return plan->completeness.error().text;
  std::string text;
  for (const auto& [number, i] : plan->shards)
    text += plan->archives[i].path + "(" + plan->topology.slots.slots_of(number).text() + ")";
  return text;
}

void check(const std::vector<Row>& rows) {
  for (const Row& row : rows)
    EXPECT_THAT(outcome_of(row), testing::ContainsRegex(row.outcome)) << row.name;
}

TEST(RestorePlan, ChoosesAClusterOnlyIfThereIsNoDoubt) {
  const Archive a1("a1"), a2("a2"), b1("b1", 200), b2("b2", 200);
  const Archive successor = Archive(b1).superseding("a");
  check({
      {"one cluster", {a1, a2}, {}, "^a1.0-8191.a2.8192-16383.$"},
      {"no shards", {Archive("a0")}, {}, "^a0"},
      {"unrelated", {a1, a2, b1, b2}, {}, "--cluster_id a.*--cluster_id b"},
      {"unrelated, one shard", {a1, a2, b1, b2}, {.shard = 2}, "--cluster_id a.*--cluster_id b"},
      {"an empty newer cluster", {a1, a2, Archive("b0", 200)}, {}, "_id a.*location to b0"},
      {"by ID", {a1, a2, b1, b2}, {.cluster_id = "a"}, "^a1.*a2"},
      {"a wrong ID", {a1, a2}, {.cluster_id = "a1"}, "not a shard ID"},
      {"by time", {a1, a2, successor, b2}, {.until_us = 50}, "^a1.*a2"},
      {"for a listing", {a1, a2, b1, b2}, {.takes_latest = true}, "^b1.*b2"},
      {"the successor", {a1, a2, successor, b2}, {}, "^b1.*b2"},
      {"the successor, one shard", {a1, a2, successor, b2}, {.shard = 2}, "^b2"},
      {"an incomplete successor", {a1, a2, successor}, {}, "shard 2, .* is missing"},
      {"an index of either", {a1, successor}, {.before_index = 5, .shard = 1}, "2 different"},
      {"superseded, but newer", {a1, Archive("a2", 300), successor, b2}, {}, "2 different"},
      {"an unreadable stranger", {a1, a2, Archive(b2).unreadable()}, {.shard = 2}, "bad checksum"},
  });
}

TEST(RestorePlan, FollowsASwitchBack) {
  const Archive first = Archive("a1", 120).after_replacement();
  const Archive second = Archive("a2new", 200).after_replacement().switched_to("c");
  check({
      {"the newest state",
       {Archive(first).switched_to("c"), Archive("a2"), second},
       {},
       "^a1.*a2new"},
      {"an earlier time",
       {Archive("a1").switched_to("c", true), Archive("a2"), second},
       {.until_us = 50, .cluster_id = "c"},
       "^a1.*a2.8192"},
  });
}

TEST(RestorePlan, IsCompleteOnlyWithEachSlot) {
  const Archive a1("a1"), a2("a2");
  const Archive owns_all = Archive(a1).after_move("0-16383", 1);
  check({
      {"a missing archive", {a1}, {}, "shard 2, which owns 8192 slots, is missing"},
      {"a subdirectory", {a2}, {.location = "a2"}, "Specify the whole backup location"},
      {"a subdirectory with all slots", {owns_all}, {.location = "a1"}, "the whole backup"},
      {"no archive and no slots", {owns_all}, {}, "^a1.0-16383.$"},
      {"unreadable, perhaps with slots", {owns_all, Archive(a2).unreadable()}, {}, "bad checksum"},
      {"the higher epoch", {a1, Archive(a2).after_move("0-99", 2)}, {}, "^a1.100-8191.a2.0-99,"},
      {"a handoff",
       {Archive(a1).after_move("0-99", 2), a2},
       {},
       "--slots 0-99,8192-16383 for shard 2"},
      {"lost at different times", {Archive("a1", 150), a2}, {}, "^a1.*a2"},
      {"the time of the disaster", {Archive("a1", 150), a2}, {.until_us = 160}, "omit --until$"},
      {"an index", {a1, a2}, {.before_index = 5}, "requires --shard"},
  });
}

TEST(RestorePlan, UsesAReplacementInsteadOfTheLostShard) {
  const Archive a1 = Archive("a1").after_replacement();
  const Archive lost("a2"), next = Archive("a2new", 200).after_replacement();
  check({
      {"all shards", {a1, lost, next}, {}, "^a1.*a2new"},
      {"one shard", {a1, next, lost}, {.shard = 2}, "^a2new$"},
      {"before the loss", {a1, lost, next}, {.until_us = 50, .shard = 2}, "^a2$"},
      {"not backed up", {a1, lost}, {}, "shard 2, .* is missing"},
      {"unreadable", {a1, lost, Archive(next).unreadable()}, {.shard = 2}, "to a2\n.*bad checksum"},
      {"an index", {a1, lost, next}, {.before_index = 5, .shard = 2}, "found 2 archives"},
  });
}

}  // namespace
}  // namespace raftkv::server
