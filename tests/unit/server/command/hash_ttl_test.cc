// TTLs of hash fields. The replies and events are those of Redis 8.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <random>
#include <set>

#include "storage/data/type/hash.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::server {
namespace {

class FieldTtl : public testing::Test, public KeyListener {
 protected:
  FieldTtl() { world.listener = this; }

  // The reply and the events of a call on the hash h {a, b, t}, in which t expires in 5 s.
  std::string outcome(std::string_view call) {
    for (const char* line : {"FLUSHALL", "SET s v", "HSET h a 1 b 2 t 3", "HEXPIRE h 5 FIELDS 1 t"})
      world.run(line);
    return with_events(call);
  }
  std::string with_events(std::string_view call) {
    events_.clear();
    const std::string reply = world.run(call);
    return reply + events_;
  }
  std::string dump(const std::string& key) {
    const std::string quoted = world.call({"DUMP", key});
    return quoted.substr(1, quoted.size() - 2);
  }
  void expire_fields(size_t limit) {
    world.databases.expire_due_fields(world.now, limit, [](uint32_t, const auto&) {});
  }

  test::DataWorld world;

 private:
  void on_key_event(uint32_t, EventClass, std::string_view event, std::string_view) override {
    events_.append(" ").append(event);
  }
  void all_changed(const AffectedDatabases&) override {}

  std::string events_;
};

TEST_F(FieldTtl, RepliesAndEvents) {
  const std::pair<const char*, const char*> kCases[] = {
      {"HEXPIRE h 100 FIELDS 2 a x", "[1, -2] hexpire"},
      {"HEXPIRE n 100 FIELDS 1 a", "[-2]"},
      {"HEXPIRE h 100 NX FIELDS 2 a t", "[1, 0] hexpire"},
      {"HEXPIRE h 100 FIELDS 2 a t XX", "[0, 1] hexpire"},
      {"HEXPIRE h 5 GT FIELDS 2 a t", "[0, 0]"},
      {"HEXPIRE h 5 LT FIELDS 2 a t", "[1, 0] hexpire"},
      {"HEXPIRE h 0 FIELDS 2 a a", "[2, -2] hdel"},
      {"HPEXPIREAT h 1 FIELDS 3 a b t", "[2, 2, 2] hdel del"},
      {"HPEXPIREAT h 70368744177663 FIELDS 1 a", "[1] hexpire"},
      {"HTTL h FIELDS 3 t a x", "[5, -1, -2]"},
      {"HPTTL n FIELDS 1 a", "[-2] keymiss"},
      {"HEXPIRETIME h FIELDS 1 t", "[1700000005]"},
      {"HPERSIST h FIELDS 4 a t t x", "[-1, 1, -1, -2] hpersist"},
      {"HGETDEL h FIELDS 4 a a b t", "['1', nil, '2', '3'] hdel del"},
      {"HGETEX h EX 10 FIELDS 2 a x", "['1', nil] hexpire"},
      {"HGETEX h EX 0 FIELDS 2 a a", "['1', nil] hdel"},
      {"HGETEX h PERSIST FIELDS 1 a", "['1']"},
      {"HGETEX h PERSIST FIELDS 1 t", "['3'] hpersist"},
      {"HSETEX n EX 10 FIELDS 1 a 1", "1 new hset hexpire"},
      {"HSETEX n EX 0 FIELDS 1 a 1", "1 new hset hdel del"},
      {"HSETEX h FNX FIELDS 2 x 1 a 2", "0"},
      {"HSETEX h FXX FIELDS 2 a 1 x 2", "0"},
      {"HSETEX h NX FIELDS 1 x 1", "0"},
      {"HSETEX h XX FNX FIELDS 1 x 1", "1 hset"},
      {"HEXPIRE s x FIELDS 1 a",
       "-WRONGTYPE Operation against a key holding the wrong kind of value"},
      {"HEXPIRE h -1 FIELDS 1 a", "-ERR invalid expire time, must be >= 0"},
      {"HPEXPIREAT h 70368744177664 FIELDS 1 a",
       "-ERR invalid expire time in 'hpexpireat' command"},
      {"HEXPIRE h 1 XX GT FIELDS 1 a", "-ERR Multiple condition flags specified"},
      {"HEXPIRE h 1 FIELDS 1 a b", "-ERR unknown argument: b"},
      {"HSETEX h FIELDS 2 a 1", "-ERR wrong number of arguments"},
      {"HGETEX h FIELDS 1 a EX", "-ERR missing expire time"},
      {"HTTL h FIELDS 2 a", "-ERR The `numfields` parameter must match the number of arguments"},
  };
  for (const auto& [call, expected] : kCases) EXPECT_EQ(outcome(call), expected) << call;
}

TEST_F(FieldTtl, ANewValueClearsItAndAnIncrementKeepsIt) {
  for (const auto& [call, ttl] : {std::pair("HSET h t 9", "[-1]"),
                                  {"HSETEX h FIELDS 1 t 9", "[-1]"},
                                  {"HSETEX h KEEPTTL FIELDS 1 t 9", "[5]"},
                                  {"HINCRBY h t 1", "[5]"},
                                  {"HINCRBYFLOAT h t 1", "[5]"}}) {
    outcome(call);
    EXPECT_EQ(world.run("HTTL h FIELDS 1 t"), ttl) << call;
  }
}

TEST_F(FieldTtl, NoReadShowsADueFieldOrCallsItGoneBeforeTheLogSettlesIt) {
  world.run("HSETEX h PX 5 FIELDS 1 t 3");
  world.run("HSET h a 1");
  world.run("RPUSH l h");
  world.now += 5;
  for (const auto& [call, reply] : {std::pair("HGET h t", "nil"),
                                    {"HMGET h t a", "[nil, '1']"},
                                    {"HEXISTS h t", "0"},
                                    {"HSTRLEN h t", "0"},
                                    {"HLEN h", "1"},
                                    {"HKEYS h", "['a']"},
                                    {"HVALS h", "['1']"},
                                    {"HGETALL h", "['a', '1']"},
                                    {"HSCAN h 0", "['0', ['a', '1']]"},
                                    {"HRANDFIELD h", "'a'"},
                                    {"HRANDFIELD h 2", "['a']"},
                                    {"HRANDFIELD h -3", "['a', 'a', 'a']"},
                                    {"HTTL h FIELDS 1 t", "[-2]"},
                                    {"SORT_RO l BY nosort GET *->t", "[nil]"}}) {
    for (world.unsettled_ms = 0; world.unsettled_ms <= 1; ++world.unsettled_ms) {
      EXPECT_EQ(world.run(call), reply) << call;
      EXPECT_EQ(world.unsettled, world.unsettled_ms == 1) << call;
    }
  }
  EXPECT_EQ(world.run("HGET h a"), "'1'");
  EXPECT_FALSE(world.unsettled);
}

TEST_F(FieldTtl, AWriteFirstDeletesTheDueFieldsThatItNames) {
  for (const auto& [call, expected] : {std::pair("HSET h t 1", "1 hexpired del new hset"),
                                       {"HSETNX h t 1", "1 hexpired del new hset"},
                                       {"HINCRBY h t 1", "1 hexpired del new hincrby"},
                                       {"HINCRBYFLOAT h t 1", "'1' hexpired del new hincrbyfloat"},
                                       {"HDEL h t", "0 hexpired del"},
                                       {"HPERSIST h FIELDS 1 t", "[-2] hexpired del"},
                                       {"HEXPIRE h 9 FIELDS 1 t", "[-2] hexpired del"},
                                       {"HGETEX h PERSIST FIELDS 1 t", "[nil] hexpired del"},
                                       {"HGETDEL h FIELDS 1 t", "[nil] hexpired del"},
                                       {"HSETEX h FXX FIELDS 1 t 1", "0 hexpired del"}}) {
    world.run("HSETEX h PX 5 FIELDS 1 t 3");
    world.now += 5;
    EXPECT_EQ(with_events(call), expected) << call;
  }
}

TEST_F(FieldTtl, FewDrawsAmongManyDueFieldsAreDifferentAndAlive) {
  for (int i = 0; i < 200; ++i)
    world.run(
        fmt::format("HSETEX h PX {} FIELDS 1 {}{} v", i < 30 ? 9 : 1, i < 30 ? "live" : "due", i));
  world.now += 1;
  const std::vector<std::string> drawn = test::split_words(world.run("HRANDFIELD h 10"));
  EXPECT_THAT(drawn,
              testing::AllOf(testing::SizeIs(10), testing::Each(testing::HasSubstr("live"))));
  EXPECT_EQ(std::set(drawn.begin(), drawn.end()).size(), 10u);
}

TEST_F(FieldTtl, ARepeatedLongValueIsRefused) {
  world.call({"HSET", "h", "a", std::string(1 << 20, 'v')});
  std::vector<std::string> call = {"HGETEX", "h", "EX", "5", "FIELDS", "40"};
  call.insert(call.end(), 40, "a");
  EXPECT_THAT(world.call(call), testing::HasSubstr("32 MB"));
  EXPECT_EQ(world.run("HTTL h FIELDS 1 a"), "[-1]");
}

TEST_F(FieldTtl, APayloadHasUnixTimes) {
  outcome("HLEN h");
  const std::string payload = dump("h");
  world.databases.set_unix_epoch(-2000);
  ASSERT_EQ(world.call({"RESTORE", "later", "0", payload}), "OK");
  EXPECT_EQ(world.run("HTTL later FIELDS 2 t a"), "[3, -1]");
  EXPECT_EQ(dump("later"), payload);
}

// Releases must agree on the digest.
TEST_F(FieldTtl, AHashWithoutThemHasItsEarlierDigestAndNoExtraMemory) {
  const std::string long_value(100, 'v');
  world.call({"HSET", "h", "a", long_value});
  const size_t memory = world.keyspace.live_memory();
  const data::Keyspace::Digest digest = world.digest();
  EXPECT_EQ(digest.low, 15108336432566051940u);
  world.run("HEXPIRE h 5 FIELDS 1 a");
  EXPECT_NE(world.digest(), digest);
  world.run("HPERSIST h FIELDS 1 a");
  EXPECT_EQ(world.digest(), digest);
  EXPECT_LE(world.keyspace.live_memory(), memory + 16);  // the entry keeps the room for a pointer
}

// The index of deadlines must follow the hashes through all that can happen to a key.
TEST_F(FieldTtl, ExpiryDeletesWhatAModelExpects) {
  using Deadlines = std::map<std::string, data::TimeMs>;  // of the fields
  std::map<std::string, Deadlines> model;
  std::mt19937 random(1);
  const auto name = [&](size_t kinds) { return std::string(1 + random() % kinds, 'k'); };
  for (int step = 0; step < 5000; ++step) {
    const std::string key = name(9);
    const std::string other = name(9);
    const std::string field = name(20);
    const auto ttl = static_cast<data::TimeMs>(1 + random() % 40);
    const bool exists = model.contains(key);
    switch (random() % 12) {
      case 0:
        world.call({"HSET", key, field, "v"});
        model[key][field] = INT64_MAX;
        break;
      case 1:
        world.call({"RENAME", key, other});
        if (exists) model[other] = model.extract(key).mapped();
        break;
      case 2:
        world.call({"COPY", key, other, "REPLACE"});
        if (exists) model[other] = model[key];
        break;
      case 3:
        if (!exists) break;
        world.call({"RESTORE", other, "0", dump(key), "REPLACE"});
        model[other] = model[key];
        break;
      case 4:
        world.call({"EXPIRE", key, "100000"});
        break;
      case 5:
        world.call({"SET", key, "v"});
        world.call({"DEL", key});
        model.erase(key);
        break;
      default:
        world.call({"HSETEX", key, "PX", std::to_string(ttl), "FIELDS", "1", field, "v"});
        model[key][field] = world.now + ttl;
    }
    world.now += static_cast<data::TimeMs>(random() % 2);
    expire_fields(SIZE_MAX);
    size_t with_ttl = 0;
    for (auto& [hash, fields] : model) {
      std::erase_if(fields, [&](const auto& one) { return one.second <= world.now; });
      data::Clock clock = data::Clock::at(world.now);
      ASSERT_EQ(data::view_of<data::Hash>(world.keyspace.find(hash, clock)).size(), fields.size());
      for (const auto& one : fields) with_ttl += one.second != INT64_MAX ? 1 : 0;
    }
    std::erase_if(model, [](const auto& one) { return one.second.empty(); });
    ASSERT_EQ(world.keyspace.size(), model.size());
    ASSERT_EQ(world.databases.fields_with_expiry(), with_ttl);
  }
}

}  // namespace
}  // namespace raftkv::server
