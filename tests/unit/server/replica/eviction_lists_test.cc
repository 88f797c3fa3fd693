// maxmemory-evict-only and maxmemory-no-evict: which keys they protect, and how the leader finds
// the others.
#include "server/command/config/eviction_lists.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

using server::EvictionList;
using testing::HasSubstr;

server::EvictionLists lists_of(std::string_view evict_only, std::string_view no_evict) {
  return {std::make_shared<EvictionList>(*EvictionList::parse(evict_only)),
          std::make_shared<EvictionList>(*EvictionList::parse(no_evict))};
}

TEST(EvictionLists, AKeyIsEvictableIfItMatchesTheFirstListAndNotTheSecond) {
  const auto lists = lists_of("1/*  0/cache:* ", "*/cache:session:*");
  EXPECT_FALSE(lists.protects(0, "cache:page"));
  EXPECT_FALSE(lists.protects(1, "lock"));
  EXPECT_TRUE(lists.protects(0, "lock"));
  EXPECT_TRUE(lists.protects(0, "Cache:page"));
  EXPECT_TRUE(lists.protects(2, "cache:page"));
  EXPECT_TRUE(lists.protects(1, "cache:session:7"));
  EXPECT_TRUE(lists.protects_all_of(2));
  EXPECT_FALSE(lists.protects_all_of(0));
  EXPECT_EQ(lists.evict_only->text(), "1/* 0/cache:*");
  EXPECT_FALSE(lists_of("", "").protects(0, "lock"));
}

TEST(EvictionLists, AStarAlsoProtectsTheEmptyNameAndAPatternMayHaveSlashes) {
  EXPECT_TRUE(lists_of("", "0/*").protects(0, ""));
  EXPECT_TRUE(lists_of("", "0//jobs/*").protects(0, "/jobs/1"));
  EXPECT_TRUE(lists_of("", "0/a,b").protects(0, "a,b"));
}

TEST(EvictionLists, AnInvalidListIsRejectedWithTheReason) {
  std::string many;
  for (size_t i = 0; i <= EvictionList::kItemsMax; ++i) many += "0/a ";
  const std::pair<std::string, const char*> cases[] = {
      {"lock:*", "expected DATABASE/PATTERN"},
      {"0/", "expected DATABASE/PATTERN"},
      {"/a", "database number"},
      {"-1/a", "database number"},
      {"1024/a", "database number"},
      {"\"0/a\"", "omit the quotes"},
      {"0/a,1/b", "separate items with spaces"},
      {"0/a, 1/b", "separate items with spaces"},
      {"0/a\n1/b", "control characters"},
      {std::string("0/a\0", 4), "control characters"},
      {"0/*" + std::string(300, '?') + "*", "too complex"},
      {many, "limited to 64 items"},
      {"0/" + std::string(EvictionList::kBytesMax, 'a'), "4096 bytes"}};
  for (const auto& [text, reason] : cases) {
    const auto list = EvictionList::parse(text);
    ASSERT_FALSE(list) << text;
    EXPECT_THAT(list.error().text, HasSubstr(reason));
  }
}

TEST(EvictionLists, ASnapshotTellsAnEmptyListFromOneThatWasNeverSet) {
  const auto never = server::SharedSettings::decode("");
  const auto empty = server::SharedSettings::decode("maxmemory-no-evict \n");
  EXPECT_EQ(never->eviction.lists.no_evict, nullptr);
  EXPECT_NE(empty->eviction.lists.no_evict, nullptr);
  EXPECT_EQ(never->text(server::kNoEvictSetting), "");
  EXPECT_EQ(never->digest(), data::Keyspace::Digest());
  EXPECT_NE(empty->digest(), never->digest());
}

TEST(EvictionLists, AreRefusedBeforeClusterVersion5) {
  server::ReplicaOptions options;
  options.cluster_version_max = 4;
  test::OneNode node(options);
  test::Client client(node);
  for (const char* list : {"maxmemory-evict-only 0/a", "maxmemory-no-evict (unset)"}) {
    EXPECT_THAT(client.call(std::string("CONFIG SET maxmemory-policy allkeys-lru ") + list),
                HasSubstr("upgrade finish"));
    EXPECT_EQ(node.replica().state().settings().digest(), data::Keyspace::Digest());
  }
}

class ProtectedKeys : public testing::Test {
 protected:
  static constexpr char kOk[] = "+OK\r\n";

  void configure(const std::string& policy, const std::string& list) {
    ASSERT_EQ(client.call(fmt::format("CONFIG SET maxmemory-policy {} {}", policy, list)), kOk);
  }
  // Sends `command` for each number below `count`, which replaces its {}. Returns how many got OOM.
  int repeat(int count, const std::string& command) {
    std::string replies;
    for (int i = 0; i < count; ++i) {
      while (!client.send(fmt::format(fmt::runtime(command), i))) node.settle();
      if (i % 1000 == 0) replies += client.take();
    }
    node.settle();
    return static_cast<int>(std::ranges::count(replies + client.take(), '-'));
  }
  size_t count_keys(std::string_view prefix) {
    size_t count = 0;
    node.replica().state().databases().for_each([&](uint32_t, const data::Keyspace& keyspace) {
      keyspace.for_each([&](const data::Entry& entry) {
        count += data::key_of(entry).starts_with(prefix) ? 1 : 0;
      });
    });
    return count;
  }
  size_t used() { return node.replica().memory().used(); }
  void set_limit(size_t bytes) { node.replica().memory().limits().set_own(bytes); }
  // Leaves the data just above the limit, with nothing to evict.
  void fill_with_protected_keys() {
    repeat(30'000, "SET lock{} owner");
    client.call("SETRANGE large 400000 x");
    set_limit(used() - 1);
    node.settle();
    ASSERT_EQ(client.call("SET one more"), test::kOutOfMemory);
  }
  void finish_survey() {
    for (int i = 0; i < 20; ++i) {
      node.pass_ms(100);
      node.settle();
    }
  }

  test::OneNode node;
  test::Client client{node};
};

TEST_F(ProtectedKeys, SurviveUnderEveryPolicyWithEitherList) {
  for (const char* policy : {"allkeys-lru", "allkeys-lfu", "allkeys-lrm", "allkeys-random",
                             "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"}) {
    for (const char* lists : {"maxmemory-evict-only 0/page* maxmemory-no-evict 1/*",
                              "maxmemory-evict-only */* maxmemory-no-evict */lock*"}) {
      client.call("FLUSHALL");
      set_limit(1'000'000);
      configure(policy, lists);
      repeat(300, "SET lock{} owner EX 100");
      node.pass_ms(2000);
      EXPECT_EQ(repeat(1000, "SET page{} " + std::string(3000, 'p') + " EX 3600"), 0) << policy;
      EXPECT_LE(used(), 1'000'000u) << policy;
      set_limit(10'000);
      node.settle();
      EXPECT_EQ(count_keys("page"), 0u) << policy;
      EXPECT_EQ(count_keys("lock"), 300u) << policy << ' ' << lists;
    }
  }
}

TEST_F(ProtectedKeys, StillExpire) {
  configure("allkeys-lru", "maxmemory-no-evict */*");
  client.call("SET lock owner PX 100");
  finish_survey();
  EXPECT_EQ(count_keys("lock"), 0u);
}

TEST_F(ProtectedKeys, IncludeThoseThatWereCandidatesBeforeTheListChanged) {
  configure("allkeys-lru", "maxmemory-samples 64");
  set_limit(1'000'000);
  repeat(100, "SETRANGE old{} 20000 x");
  const size_t kept = count_keys("old");
  configure("allkeys-lru", "maxmemory-no-evict 0/old*");
  set_limit(1'100'000);
  EXPECT_EQ(repeat(100, "SETRANGE new{} 20000 x"), 0);
  EXPECT_EQ(count_keys("old"), kept);
}

TEST_F(ProtectedKeys, DoNotHideOneEvictableKeyInTenThousand) {
  configure("allkeys-lru", "maxmemory-evict-only 0/page*");
  repeat(200'000, "SET lock{} owner");
  repeat(20, "SETRANGE page{} 50000 x");
  const size_t limit = used();
  set_limit(limit);
  EXPECT_EQ(repeat(1000, "SET job{} " + std::string(300, 'j')), 0);
  EXPECT_LE(used(), limit);
  EXPECT_GE(count_keys("page"), 10u);
  EXPECT_EQ(count_keys("lock"), 200'000u);
}

TEST_F(ProtectedKeys, DoNotFailASmallWriteFarAboveALoweredLimit) {
  configure("allkeys-lru", "maxmemory-evict-only 0/page*");
  repeat(20, "SETRANGE page{} 500000 x");
  client.call("SELECT 1");
  configure("allkeys-lru", "maxmemory-evict-only */page*");
  repeat(300'000, "SET lock{} owner");
  set_limit(used() * 6 / 10);
  EXPECT_EQ(repeat(3, "SET job{} payload"), 0);
}

TEST_F(ProtectedKeys, DoNotMakeEvictionTakeTheHotKeysOfASmallCache) {
  configure("allkeys-lru", "maxmemory-evict-only 0/page*");
  repeat(100'000, "SET lock{} owner");
  const std::string page(1000, 'p');
  repeat(900, "SET page:cold{} " + page);
  node.pass_ms(5000);
  repeat(100, "SET page:hot{} " + page);
  set_limit(used());
  repeat(400, "SET page:new{} " + page);
  EXPECT_GE(count_keys("page:hot"), 98u);
}

TEST_F(ProtectedKeys, AreSearchedInSlicesBetweenWhichWritesWait) {
  configure("allkeys-lru", "maxmemory-evict-only 0/page*");
  repeat(200'000, "SET lock{} owner");
  set_limit(used());
  int written = 0;
  while (client.send(fmt::format("SET job{} payload", written))) ASSERT_LT(++written, 50);
  test::Client reader(node);
  EXPECT_TRUE(reader.send("GET lock1"));
  node.settle();
  client.take();
  EXPECT_EQ(client.call("SET one more"), test::kOutOfMemory);
}

TEST_F(ProtectedKeys, StayNearTheLimitWhileCacheWritesContinue) {
  configure("allkeys-lru", "maxmemory-evict-only 0/page*");
  repeat(50'000, "SET lock{} owner");
  const size_t limit = used() + 100'000;
  set_limit(limit);
  const std::string value(300, 'v');
  for (int i = 0; i < 3000; ++i) {
    client.send(fmt::format("SET {}{} {}", i % 2 == 0 ? "page" : "job", i, value));
    node.turn();
    node.finish_writes();
  }
  EXPECT_LE(used(), limit + limit / 25);
}

TEST_F(ProtectedKeys, BecomeRoomAsSoonAsTheyAreEvictable) {
  for (const char* command : {"RENAME large page", "MOVE large 1", "SWAPDB 0 1",
                              "CONFIG SET maxmemory-no-evict 0/lock* maxmemory-evict-only */*"}) {
    set_limit(0);
    client.call("FLUSHALL");
    configure("allkeys-lru", "maxmemory-evict-only */* maxmemory-no-evict 0/l*");
    fill_with_protected_keys();
    ASSERT_TRUE(client.send(command));
    EXPECT_EQ(repeat(1, "SET one more"), 0) << command;
  }
}

TEST_F(ProtectedKeys, DoNotKeepANewCacheFromBeingEvicted) {
  configure("allkeys-lru", "maxmemory-evict-only 0/page*");
  fill_with_protected_keys();
  ASSERT_TRUE(client.send("DEL large"));
  EXPECT_EQ(repeat(1000, "SET page{} " + std::string(1000, 'p')), 0);
}

TEST_F(ProtectedKeys, AreMeasuredEvenIfTheyAreFew) {
  const server::ProtectionSurvey& survey = node.replica().memory().protection();
  repeat(50'000, "SET page{} v");
  client.call("SETRANGE queue 5000000 x");
  finish_survey();
  EXPECT_EQ(survey.bytes(), 0u);
  configure("allkeys-lru", "maxmemory-evict-only 0/pages* maxmemory-no-evict 0/queue");
  finish_survey();
  EXPECT_NEAR(survey.bytes(), used(), used() / 50);
  EXPECT_EQ(survey.unmatched_items(), "0/pages*");
  configure("allkeys-lru", "maxmemory-evict-only 0/page*");
  finish_survey();
  EXPECT_NEAR(survey.bytes(), 5'000'000, 1'500'000);
  EXPECT_EQ(survey.unmatched_items(), "");
}

TEST_F(ProtectedKeys, IncludeThoseWithoutATtlUnderAVolatilePolicy) {
  configure("volatile-lru", "");
  client.call("SETRANGE queue 5000000 x");
  finish_survey();
  EXPECT_GE(node.replica().memory().protection().bytes(), 5'000'000u);
}

TEST_F(ProtectedKeys, AreAllKeysWhileEvictionIsSuspended) {
  configure("allkeys-lru", "");
  node.replica().executor().evictions().suspend(true);
  set_limit(1'000'000);
  const int refused = repeat(100, "SETRANGE key{} 20000 x");
  EXPECT_GT(refused, 0);
  EXPECT_EQ(count_keys("key") + refused, 100u);
}

TEST_F(ProtectedKeys, TheIdleTimeOfEvictedKeysIsCounted) {
  for (const char* policy : {"allkeys-lru", "allkeys-lfu"}) {
    set_limit(0);
    client.call("FLUSHALL");
    configure(policy, "");
    repeat(10, "SETRANGE page{} 20000 x");
    node.pass_ms(600'000);
    node.replica().stats().reset();
    set_limit(used() - 30'000);
    node.settle();
    EXPECT_EQ(node.replica().stats().evicted_idle_seconds, 2 * 600u) << policy;
  }
}

}  // namespace
}  // namespace raftkv
