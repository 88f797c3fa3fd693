// Runs every data command with random arguments. No command may end the process, and reads may
// change nothing. Two replicas with different hash tables must get the same replies and the same
// data.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <random>
#include <set>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

using server::CommandSpec;

struct Callable {
  const CommandSpec* spec;
  std::vector<std::string> name;  // one word or two
};

std::vector<Callable> data_commands() {
  std::vector<Callable> result;
  for (const CommandSpec* spec : server::CommandTable::instance().all()) {
    if (spec->data != nullptr) result.push_back({spec, {spec->name}});
    for (const CommandSpec& subcommand : spec->subcommands) {
      if (subcommand.data != nullptr) {
        result.push_back({&subcommand, {spec->name, subcommand.name}});
      }
    }
  }
  return result;
}

class Generator {
 public:
  explicit Generator(uint64_t seed) : random_(seed) {}

  // Flushing is rare, so that there are keys to change.
  Callable command(const std::vector<Callable>& commands) {
    for (;;) {
      const Callable& drawn = commands[below(commands.size())];
      if (!drawn.name[0].starts_with("flush") || below(50) == 0) return drawn;
    }
  }

  uint64_t below(uint64_t bound) { return random_() % bound; }

  std::string word() {
    static const std::vector<std::string> kWords = {"a",
                                                    "b",
                                                    "c",
                                                    "d",
                                                    "",
                                                    "{t}x",
                                                    "0",
                                                    "1",
                                                    "-1",
                                                    "2",
                                                    "100",
                                                    "1000000",
                                                    "2000000000000",
                                                    "9223372036854775807",
                                                    "-9223372036854775808",
                                                    "0.1",
                                                    "-2.5e3",
                                                    "inf",
                                                    "nan",
                                                    "1e4930",
                                                    "EX",
                                                    "PX",
                                                    "EXAT",
                                                    "PXAT",
                                                    "KEEPTTL",
                                                    "PERSIST",
                                                    "NX",
                                                    "XX",
                                                    "GT",
                                                    "LT",
                                                    "GET",
                                                    "LEN",
                                                    "IDX",
                                                    "MINMATCHLEN",
                                                    "WITHMATCHLEN",
                                                    "REPLACE",
                                                    "DB",
                                                    "ASYNC",
                                                    "MATCH",
                                                    "COUNT",
                                                    "TYPE",
                                                    "*",
                                                    "[a-",
                                                    "string",
                                                    "AND",
                                                    "ITEMS",
                                                    "CAPACITY",
                                                    "NONSCALING",
                                                    "u8",
                                                    "#3",
                                                    "BIT",
                                                    "BY",
                                                    "STORE",
                                                    "km",
                                                    "FROMLONLAT",
                                                    "BYRADIUS",
                                                    "$",
                                                    "$..*",
                                                    R"({"a":[1,true,"b"]})",
                                                    std::string("\0\xff\r\n", 4),
                                                    std::string(100, 'x')};
    return kWords[below(kWords.size())];
  }

  // There are few keys, so that commands find what other commands have written.
  std::string key() { return std::string(1, static_cast<char>('a' + below(4))); }

  std::vector<std::string> call(const Callable& command) {
    std::vector<std::string> words = command.name;
    const auto least = static_cast<size_t>(std::abs(command.spec->arity));
    const size_t size = least + (command.spec->arity < 0 ? below(5) : 0);
    while (words.size() < size) words.push_back(word());
    const std::vector<std::string_view> args(words.begin(), words.end());
    std::vector<size_t> places;
    server::for_each_key_index(*command.spec, args,
                               [&](size_t place, uint32_t) { places.push_back(place); });
    for (const size_t place : places) words[place] = key();
    if (below(20) == 0) words.pop_back();
    if (below(20) == 0) words.push_back(word());
    // Short strings are enough for this test, and the time of LCS grows with the product of the
    // lengths.
    if (words.size() > 2 && words[0] == "setrange") words[2] = std::to_string(below(300));
    return words;
  }

 private:
  std::mt19937_64 random_;
};

TEST(EveryDataCommand, AnswersForAMissingKey) {
  for (const Callable& command : data_commands()) {
    DataWorld world;
    std::vector<std::string> words = command.name;
    while (words.size() < static_cast<size_t>(std::abs(command.spec->arity)))
      words.emplace_back("1");
    EXPECT_NE(world.call(words), "malformed") << words[0];
    EXPECT_NE(world.call(words), "") << words[0];
  }
}

TEST(EveryDataCommand, RefusesAWrongArity) {
  for (const Callable& command : data_commands()) {
    DataWorld world;
    std::vector<std::string> words = command.name;
    const auto least = static_cast<size_t>(std::abs(command.spec->arity));
    words.resize(least, "1");
    if (command.spec->arity > 0) {
      words.emplace_back("1");
    } else if (words.size() > command.name.size()) {
      words.pop_back();
    } else {
      continue;  // the command accepts any number of arguments
    }
    EXPECT_THAT(world.call(words), testing::StartsWith("-ERR wrong number of arguments for '"));
  }
}

TEST(EveryDataCommand, GivesOneWellFormedReplyWhateverItsArguments) {
  const std::vector<Callable> commands = data_commands();
  Generator generator(1);
  DataWorld world;
  for (int i = 0; i < 60'000; ++i) {
    const std::vector<std::string> words = generator.call(generator.command(commands));
    world.protocol = i % 2 ? resp::Protocol::kResp3 : resp::Protocol::kResp2;
    world.now += static_cast<data::TimeMs>(generator.below(2));
    const std::string reply = world.call(words);
    ASSERT_TRUE(reply != "malformed" && !reply.empty()) << testing::PrintToString(words);
  }
}

TEST(EveryRead, ChangesNothing) {
  const std::vector<Callable> commands = data_commands();
  Generator generator(2);
  DataWorld world;
  for (int i = 0; i < 30'000; ++i) {
    const Callable command = generator.command(commands);
    const data::Keyspace::Digest before = world.digest();
    const size_t size_before = world.keyspace.size();
    const std::vector<std::string> words = generator.call(command);
    world.call(words);
    if (!command.spec->is_write()) {
      ASSERT_EQ(world.digest(), before) << testing::PrintToString(words);
      ASSERT_EQ(world.keyspace.size(), size_before) << testing::PrintToString(words);
    }
  }
}

TEST(EveryWrite, ThatFailsChangesNothing) {
  const std::vector<Callable> commands = data_commands();
  Generator generator(3);
  DataWorld world;
  for (int i = 0; i < 30'000; ++i) {
    const data::Keyspace::Digest before = world.digest();
    const std::vector<std::string> words = generator.call(generator.command(commands));
    if (world.run_bytes(words).starts_with("-")) {
      ASSERT_EQ(world.digest(), before) << testing::PrintToString(words);
    }
  }
}

TEST(EveryWrite, HasTheSameEffectAndReplyOnEveryReplica) {
  const std::vector<Callable> commands = data_commands();
  for (const uint64_t seed : {4, 5, 6}) {
    Generator generator(seed);
    DataWorld one(0x1234);
    DataWorld two(0xdeadbeefcafe);
    for (int i = 0; i < 20'000; ++i) {
      const Callable command = generator.command(commands);
      const std::vector<std::string> words = generator.call(command);
      one.now = two.now += static_cast<data::TimeMs>(generator.below(3));
      const std::string reply = one.run_bytes(words);
      const std::string other = two.run_bytes(words);
      if (command.spec->is_write()) {
        ASSERT_EQ(reply, other) << testing::PrintToString(words);
      }
      // One replica deletes keys that are due earlier than the other. That must not change the
      // effect of any write.
      if (generator.below(10) == 0) one.keyspace.expire_due(one.now, 1);
      if (i % 50 == 0) {
        ASSERT_EQ(one.digest(), two.digest()) << i;
      }
    }
    ASSERT_EQ(one.digest(), two.digest());
  }
}

class ToldKeys final : public server::KeyListener {
 public:
  void on_key_event(uint32_t, server::EventClass event_class, std::string_view,
                    std::string_view key) override {
    if (event_class != server::EventClass::kMiss) keys.emplace(key);
  }
  void all_changed(const server::AffectedDatabases&) override {}
  std::set<std::string, std::less<>> keys;
};

// All keys with their values and deadlines.
std::map<std::string, std::string> contents(DataWorld& world) {
  std::map<std::string, std::string> all;
  world.keyspace.for_each([&](const data::Entry& entry) {
    const std::string key(data::key_of(entry));
    const std::string deadline = std::to_string(data::expiry_of(entry)) + " ";
    const bool is_string = data::type_of(entry) == data::Type::kString;
    data::IntBuffer buffer;
    all[key] = deadline + (is_string ? std::string(data::string_of(entry, buffer))
                                     : world.run_bytes({"DUMP", key}));
  });
  return all;
}

// Notifications and client-side caches depend on this.
TEST(EveryWrite, ReportsEachKeyThatItChanges) {
  const std::vector<Callable> commands = data_commands();
  // As in Redis, these do not count as changes of a key: what consumer groups remember, another
  // form of a HyperLogLog, and a BITFIELD that makes a string longer but writes nothing.
  const std::set<std::string> quiet = {"flushall",   "flushdb",    "swapdb",  "xack",    "xclaim",
                                       "xautoclaim", "xreadgroup", "pfdebug", "bitfield"};
  Generator generator(7);
  DataWorld world;
  ToldKeys told;
  world.listener = &told;
  auto before = contents(world);
  for (int i = 0; i < 20'000; ++i) {
    const Callable command = generator.command(commands);
    if (!command.spec->is_write()) continue;
    const std::vector<std::string> words = generator.call(command);
    told.keys.clear();
    world.call(words);
    auto after = contents(world);
    for (const auto& [key, value] : after) {
      const bool changed = !before.contains(key) || before[key] != value;
      if (changed && !quiet.contains(command.name[0])) {
        ASSERT_TRUE(told.keys.contains(key)) << key << " by " << testing::PrintToString(words);
      }
      before.erase(key);
    }
    for (const auto& [key, value] : before) {
      if (quiet.contains(command.name[0])) continue;
      ASSERT_TRUE(told.keys.contains(key)) << key << " by " << testing::PrintToString(words);
    }
    before = std::move(after);
  }
}

// Runs the command, and returns the keys of its events that its key specification does not find.
std::set<std::string, std::less<>> unnamed_keys(DataWorld& world,
                                                const std::vector<std::string>& words) {
  ToldKeys told;
  world.listener = &told;
  world.call(words);
  world.listener = nullptr;
  if (told.keys.empty()) return {};
  const std::vector<std::string_view> args(words.begin(), words.end());
  server::for_each_key(*server::CommandTable::instance().resolve(args), args,
                       [&](std::string_view key) { told.keys.erase(std::string(key)); });
  return told.keys;
}

// WATCH, and clients that wait for a key, depend on this.
TEST(EveryDataCommand, NamesEachKeyThatItReports) {
  const std::vector<Callable> commands = data_commands();
  Generator generator(8);
  DataWorld world;
  for (int i = 0; i < 60'000; ++i) {
    const std::vector<std::string> words = generator.call(generator.command(commands));
    ASSERT_THAT(unnamed_keys(world, words), testing::IsEmpty()) << testing::PrintToString(words);
  }
}

// Random words seldom make a valid call of the commands whose keys come after a keyword.
TEST(EveryDataCommand, NamesItsKeysIfOptionsRepeatOrNamesLookLikeOptions) {
  struct Form {
    std::string begin;
    std::vector<std::string> options;
    std::string end;
  };
  const std::vector<std::string> stores = {"STORE a",     "STORE b",         "STOREDIST c",
                                           "STOREDIST d", "STORE storedist", "STOREDIST store"};
  const Form forms[] = {
      {"GEORADIUS g 13 38 1 km", stores, ""},
      {"GEORADIUSBYMEMBER g store 1 km", stores, ""},
      {"SORT g ALPHA", {"STORE a", "STORE b", "STORE by", "BY store", "GET store"}, ""},
      {"XREADGROUP",
       {"COUNT 1", "NOACK", "GROUP streams group", "GROUP streams streams"},
       " STREAMS s >"}};
  Generator generator(9);
  for (const Form& form : forms) {
    for (int i = 0; i < 100; ++i) {
      DataWorld world;
      for (const char* line : {"GEOADD g 13 38 store", "XADD s 1 f v", "XGROUP CREATE s streams 0"})
        world.run(line);
      std::string line = form.begin;
      for (uint64_t left = 1 + generator.below(3); left > 0; --left)
        line += " " + form.options[generator.below(form.options.size())];
      line += form.end;
      ASSERT_THAT(unnamed_keys(world, split_words(line)), testing::IsEmpty()) << line;
    }
  }
}

}  // namespace
}  // namespace raftkv::test
