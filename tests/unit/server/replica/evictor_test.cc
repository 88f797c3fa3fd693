// The quality of eviction with the default number of samples, when keys and databases are unequal.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

// Many small sessions and few large pages. Every policy but the random ones prefers the pages.
class SessionsAndPages : public testing::Test {
 protected:
  static constexpr int kPages = 100;

  SessionsAndPages() { node.host().databases_field.set_count(data::Databases::kMax); }

  static server::ReplicaOptions with_all_databases() {
    server::ReplicaOptions options;
    options.databases = data::Databases::kMax;
    return options;
  }

  void start(const std::string& policy) {
    node.replica().memory().limits().set_own(1'000'000'000);
    client.call("FLUSHALL");
    ASSERT_EQ(client.call("CONFIG SET maxmemory-policy " + policy), "+OK\r\n");
  }
  // Sends `command` for each number below `count`, which replaces its {}.
  void repeat(int database, int count, const std::string& command) {
    ASSERT_EQ(client.call(fmt::format("SELECT {}", database)), "+OK\r\n");
    for (int i = 0; i < count; ++i) {
      while (!client.send(fmt::format(fmt::runtime(command), i))) node.settle();
    }
    node.settle();
    client.take();
  }
  void add_pages(int database) {
    repeat(database, kPages, "SET page{} " + std::string(20'000, 'p') + " EX 3600");
    node.pass_ms(2000);
  }
  void add_sessions(int database, int count) {
    repeat(database, count, "SET session{} user EX 90000");
    repeat(database, count, "GET session{}");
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
  // Lowers the limit by the size of about 50 pages, and returns how many sessions that evicts.
  size_t evict() {
    const size_t sessions = count_keys("session");
    const size_t limit = node.replica().memory().used() - 1'000'000;
    node.replica().memory().limits().set_own(limit);
    node.pass_ms(100);
    node.settle();
    EXPECT_LE(node.replica().memory().used(), limit);
    return sessions - count_keys("session");
  }

  test::OneNode node{with_all_databases()};
  test::Client client{node};
};

TEST_F(SessionsAndPages, ADatabaseWithFewKeysIsNotOverlooked) {
  for (const char* policy : {"allkeys-lru", "allkeys-lfu", "allkeys-lrm", "volatile-lru",
                             "volatile-lfu", "volatile-lrm", "volatile-ttl"}) {
    for (const int databases : {1, 15, 300}) {
      start(policy);
      add_pages(databases);
      for (int database = 0; database < databases; ++database)
        add_sessions(database, 3000 / databases);
      EXPECT_EQ(evict(), 0u) << policy << " with " << databases;
    }
  }
}

TEST_F(SessionsAndPages, DatabasesTakeTurnsUnderARandomPolicy) {
  for (const char* policy : {"allkeys-random", "volatile-random"}) {
    start(policy);
    add_pages(1);
    add_sessions(0, 3000);
    const size_t sessions = evict();
    EXPECT_NEAR(sessions, kPages - count_keys("page"), 1) << policy;
  }
}

TEST_F(SessionsAndPages, TheShortestTtlIsFoundWithinOneDatabase) {
  start("volatile-ttl");
  add_pages(0);
  add_sessions(0, 3000);
  EXPECT_EQ(evict(), 0u);
}

TEST_F(SessionsAndPages, RareKeysWithATtlAreSampledRegardlessOfTheirExpiry) {
  start("volatile-lru");
  repeat(0, 30'000, "SET permanent{} v");
  add_pages(0);
  repeat(0, 50, "SET session{0} user EX 10{0:02}");
  EXPECT_EQ(evict(), 0u);
}

}  // namespace
}  // namespace raftkv
