#include "client/migrate/replay_rule.h"

#include <gtest/gtest.h>

#include <utility>

#include "base/ascii.h"
#include "base/text/split.h"

namespace raftkv::client {
namespace {

Arguments replicated(std::string_view line) {
  const auto words = split_words(line, " ");
  return {words.begin(), words.end()};
}

TEST(ReplayRule, AWriteIsCopiedOnlyIfItsResultMayDiffer) {
  // Each row has a write that is replayed, and a similar one that is not.
  const std::pair<const char*, const char*> cases[] = {
      {"SET SORT v", "SORT k STORE d"},
      {"GEOADD k 1 2 m", "GEORADIUS k 1 2 3 km STORE d"},
      {"ZRANGESTORE d k 0 1", "GEORADIUSBYMEMBER k m 3 km STORE d"},
      {"ZDIFFSTORE d 3 a b c", "GEOSEARCHSTORE d k FROMMEMBER m BYRADIUS 3 km"},
      {"ZUNIONSTORE d 2 a b", "ZUNIONSTORE d 3 a b c"},
      {"ZINTERSTORE d 2 a b", "ZINTERSTORE d 2 a b WEIGHTS 0 1"},
      {"XADD k MINID = 5 6-0 f v", "XADD k DELREF MINID = 5 6-0 f v"},
      {"XTRIM k MAXLEN = 5 ACKED", "XTRIM k MINID = 5 ACKED"},
      {"JSON.DEL k", "JSON.CLEAR k"},
      {"JSON.DEL k $", "JSON.DEL k $.a"},
      {"JSON.FORGET k .", "JSON.FORGET k .a"},
      {"JSON.ARRAPPEND k $ 1", "JSON.ARRTRIM k $ 0 1"},
      {"JSON.NUMINCRBY k $ 2", "JSON.NUMMULTBY k $ 2"},
      {"JSON.ARRPOP k FORMAT EXPAND $.a", "JSON.ARRPOP k FORMAT EXPAND $.*"},
      {"JSON.MSET a $ 1 b $ 2", "JSON.MSET a $ 1 a $ 2"},
      {"JSON.MSET a $ 1 b $.x 2", "JSON.MSET a $ 1 b $..x 2"},
      {"JSON.SET k $[1] 1", "JSON.SET k $[-1] 1"},
      {"JSON.SET k $.a:b 1", "JSON.SET k $[0:2] 1"},
      {"JSON.SET k $[0][1] 1", "JSON.SET k $[0,1] 1"},
      {"JSON.SET k $.a 1", "JSON.SET k $[?(@.a)] 1"},
      {"JSON.SET k $.a.b 1", "JSON.SET k $.a/b 1"},
  };
  const auto action = [](std::string_view line) {
    return replay_rule(replicated(line), {}).action;
  };
  for (const auto& [replayed, copied] : cases) {
    EXPECT_EQ(action(replayed), ReplayRule::Action::kReplay) << replayed;
    EXPECT_EQ(action(copied), ReplayRule::Action::kCopyKeys) << copied;
    EXPECT_EQ(action(lower_word(copied)), ReplayRule::Action::kCopyKeys) << copied;
  }
}

TEST(ReplayRule, EachTraitOfTheSourceAffectsOnlyItsOwnCommands) {
  const ReplayRule copied{.action = ReplayRule::Action::kCopyKeys};
  const auto hll = &SourceTraits::has_other_hll_limit;
  const auto bloom = &SourceTraits::has_other_bloom_defaults;
  const auto json = &SourceTraits::has_valkey_json;
  const struct {
    const char* line;
    bool SourceTraits::* trait;
    ReplayRule rule;
  } cases[] = {
      {"PFADD k a", hll, copied},
      {"PFMERGE d k", hll, copied},
      {"BF.ADD k a", bloom, copied},
      {"BF.MADD k a b", bloom, copied},
      {"BF.INSERT k ITEMS a", bloom, copied},
      {"BF.RESERVE k 0.1 10", bloom, copied},
      {"JSON.SET k $ 1 XX", json, {.keys_to_persist = {"k"}}},
      {"JSON.MSET a $ 1 b $.x 2 c . 3", json, {.keys_to_persist = replicated("a c")}},
  };
  for (const auto trait : {hll, bloom, json}) {
    SourceTraits source;
    source.*trait = true;
    for (const auto& one : cases) {
      EXPECT_EQ(replay_rule(replicated(one.line), source),
                one.trait == trait ? one.rule : ReplayRule())
          << one.line;
    }
  }
}

TEST(ReplayRule, EffectsBeyondTheValuesOfKeysAreReported) {
  using enum ReplayRule::Action;
  using enum ReplayRule::Groups;
  const char* const flush = "FLUSHALL or FLUSHDB was run on one of the source's primaries";
  const char* const slots = "the source is moving slots";
  const std::pair<const char*, ReplayRule> cases[] = {
      {"SELECT 3", {.action = kSkip, .selected_database = 3}},
      {"MULTI", {.action = kSkip, .in_transaction = true}},
      {"EXEC", {.action = kSkip, .in_transaction = false}},
      {"PING", {.action = kSkip}},
      {"REPLCONF GETACK *", {.action = kSkip}},
      {"PUBLISH c m", {.action = kSkip}},
      {"SPUBLISH c m", {.action = kSkip}},
      {"SCRIPT FLUSH", {.action = kSkip}},
      {"FUNCTION FLUSH", {.action = kSkip}},
      {"RENAME a b", {.groups = kMoves}},
      {"RENAMENX a b", {.groups = kMoves}},
      {"COPY a b", {.groups = kMoves}},
      {"MOVE a 1", {.groups = kMoves}},
      {"SWAPDB 0 1", {.action = kSwapDatabases, .groups = kMoves}},
      {"FLUSHALL", {.action = kFlushAll, .cross_shard_change = flush}},
      {"FLUSHDB ASYNC", {.action = kFlushDatabase, .cross_shard_change = flush}},
      {"TRIMSLOTS RANGES 1 0 5", {.cross_shard_change = slots}},
      {"CLUSTER SETSLOT 1 STABLE", {.cross_shard_change = slots}},
      {"RESTORE-ASKING k 0 v", {.groups = kCreates, .cross_shard_change = slots}},
      {"RESTORE k 0 v", {.groups = kCreates}},
      {"XGROUP CREATE k g 0", {.groups = kCreates}},
      {"XGROUP DESTROY k g", {}},
      {"BITFIELD k OVERFLOW FAIL SET u1 0 1", {.has_unreplicated_effects = true}},
      {"BITFIELD k OVERFLOW SAT SET u1 0 1", {}},
  };
  for (const auto& [line, rule] : cases) EXPECT_EQ(replay_rule(replicated(line), {}), rule) << line;
}

TEST(ReplayRule, AWriteThatIsNotReplayedNamesWhatToCopy) {
  const struct {
    const char* line;
    const char* usual_name;
    bool may_name_database;
    RecopyRule rule;
  } cases[] = {
      {"SET k v", "set", false, {}},
      {"DEL k", "del", false, {.only_deletes = true}},
      {"RENAMED k", "unlink", false, {.only_deletes = true}},
      {"EVAL s 1 k", "eval", false, {.may_write_other_keys = true}},
      {"EVALSHA s 1 k", "evalsha", false, {.may_write_other_keys = true}},
      {"RENAMED k 2", "renamed", true, {.may_write_other_keys = true}},
      {"RENAMED k 2", "move", true, {.destination_database = 2}},
      {"COPY a DB REPLACE", "copy", true, {}},
      {"COPY a b DB 1 DB 4", "copy", true, {.destination_database = 4}},
  };
  for (const auto& one : cases) {
    EXPECT_EQ(recopy_rule(replicated(one.line), one.usual_name, one.may_name_database), one.rule)
        << one.line;
  }
}

TEST(ReplayRule, KeysFollowTheirDatabase) {
  constexpr uint32_t kSelected = 1;
  const struct {
    const char* line;
    uint32_t before;
    std::optional<uint32_t> after;
  } cases[] = {
      {"FLUSHALL", 2, std::nullopt},
      {"FLUSHDB", kSelected, std::nullopt},
      {"FLUSHDB", 2, 2},
      {"SWAPDB 2 3", 2, 3},
      {"SWAPDB 2 3", 3, 2},
      {"SWAPDB 2 3", 1, 1},
  };
  for (const auto& [line, before, after] : cases) {
    EXPECT_EQ(database_after(replicated(line), kSelected, before), after) << line;
  }
}

}  // namespace
}  // namespace raftkv::client
