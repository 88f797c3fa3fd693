// Which arguments are keys, and their slots.

#include <gtest/gtest.h>

#include "server/command/core/command.h"

namespace raftkv::server {
namespace {

std::vector<std::string> keys_of(const std::vector<std::string_view>& words) {
  const CommandSpec* spec = CommandTable::instance().resolve(words);
  std::vector<std::string> keys;
  if (spec) for_each_key(*spec, words, [&](std::string_view key) { keys.emplace_back(key); });
  return keys;
}

using Keys = std::vector<std::string>;

TEST(Slots, AreTheCrc16OfTheKey) {
  EXPECT_EQ(key_slot("123456789"), 0x31C3 % 16384);
  EXPECT_EQ(key_slot("123456789"), 12739);
  EXPECT_EQ(key_slot("x"), 16287);
  EXPECT_EQ(key_slot("foo"), 12182);
  EXPECT_EQ(key_slot(""), 0);
  EXPECT_EQ(key_slot(std::string_view("\0\xff", 2)), 7920);
}

TEST(Slots, OfAKeyWithAHashTagAreThoseOfTheTag) {
  EXPECT_EQ(key_slot("{user}.x"), key_slot("user"));
  EXPECT_EQ(key_slot("a{user}b"), key_slot("user"));
  EXPECT_EQ(key_slot("{user}{other}"), key_slot("user"));
  EXPECT_EQ(key_slot("{{user}}"), key_slot("{user"));
}

TEST(Slots, OfAKeyWithAnEmptyOrOpenHashTagAreThoseOfTheWholeKey) {
  EXPECT_NE(key_slot("{}x"), key_slot("{}y"));
  EXPECT_NE(key_slot("{}{user}"), key_slot("user"));
  EXPECT_NE(key_slot("{user"), key_slot("user"));
  EXPECT_NE(key_slot("user}"), key_slot("user"));
}

TEST(Keys, AreFoundByFirstLastAndStep) {
  EXPECT_EQ(keys_of({"get", "k"}), Keys({"k"}));
  EXPECT_EQ(keys_of({"mset", "a", "1", "b", "2"}), Keys({"a", "b"}));
  EXPECT_EQ(keys_of({"mset", "a", "1", "b"}), Keys({"a", "b"}));
  EXPECT_EQ(keys_of({"del", "a", "b", "c"}), Keys({"a", "b", "c"}));
  EXPECT_EQ(keys_of({"lcs", "a", "b", "IDX"}), Keys({"a", "b"}));
  EXPECT_EQ(keys_of({"object", "encoding", "k"}), Keys({"k"}));
  EXPECT_EQ(keys_of({"keys", "*"}), Keys());
}

TEST(Keys, OfACallThatIsTooShortAreThoseThatAreThere) {
  EXPECT_EQ(keys_of({"get"}), Keys());
  EXPECT_EQ(keys_of({"del"}), Keys());
  EXPECT_EQ(keys_of({"lcs", "a"}), Keys({"a"}));
  EXPECT_EQ(keys_of({"rename", "a"}), Keys({"a"}));
}

// For rules about keys that no single command shows.
Keys keys_by(const KeySpecs& keys, const std::vector<std::string_view>& words) {
  const CommandSpec spec{.name = "any", .arity = -1, .flags = 0, .keys = keys};
  Keys found;
  for_each_key(spec, words, [&](std::string_view key) { found.emplace_back(key); });
  return found;
}

TEST(Keys, FollowTheirCount) {
  const KeySpecs keys(key_at(1, kKeyOw), counted_keys(2, kKeyRo));
  EXPECT_EQ(keys_by(keys, {"any", "to", "2", "a", "b", "WEIGHTS"}), Keys({"to", "a", "b"}));
  EXPECT_EQ(keys_by(keys, {"any", "to", "0", "a"}), Keys({"to"}));
  EXPECT_EQ(keys_by(keys, {"any", "to", "1"}), Keys({"to"}));
  for (const std::string_view number : {"3", "-1", "x", "", "2x", "18446744073709551615"}) {
    EXPECT_EQ(keys_by(keys, {"any", "to", number, "a", "b"}), Keys({"to"})) << number;
  }
}

TEST(Keys, FollowAKeyword) {
  const KeySpecs streams(
      KeySpec{.access = kKeyRo, .first = 1, .keyword = "STREAMS", .last = -1, .limit = 2});
  EXPECT_EQ(keys_by(streams, {"any", "COUNT", "2", "streams", "a", "b", "0", "0"}),
            Keys({"a", "b"}));
  EXPECT_EQ(keys_by(streams, {"any", "streams", "a"}), Keys());
  EXPECT_EQ(keys_by(streams, {"any", "a", "0"}), Keys());
  const KeySpecs store(key_at(1, kKeyRo), key_after_keyword("STORE", 3, kKeyOw));
  EXPECT_EQ(keys_by(store, {"any", "STORE", "x", "STORE", "to"}), Keys({"STORE", "to"}));
  EXPECT_EQ(keys_by(store, {"any", "a", "x", "STORE"}), Keys({"a"}));
}

TEST(Keys, GiveOldClientsThreeNumbers) {
  const auto triple = [](const KeySpecs& keys) {
    const KeyTriple numbers = key_triple(keys);
    return std::vector<int>{numbers.first, numbers.last, numbers.step};
  };
  EXPECT_EQ(triple({}), std::vector<int>({0, 0, 0}));
  EXPECT_EQ(triple(keys_from(1, kKeyOw, 2)), std::vector<int>({1, -1, 2}));
  EXPECT_EQ(triple({key_at(1, kKeyOw), keys_from(2, kKeyRo)}), std::vector<int>({1, -1, 1}));
  EXPECT_EQ(triple({key_at(1, kKeyOw), key_at(2, kKeyRo)}), std::vector<int>({1, 2, 1}));
  EXPECT_EQ(triple({key_at(1, kKeyOw), counted_keys(2, kKeyRo)}), std::vector<int>({1, 1, 1}));
}

TEST(Keys, GiveTheSlotOfTheFirst) {
  const auto slot = [](const std::vector<std::string_view>& words) {
    return command_slot(*CommandTable::instance().resolve(words), words);
  };
  EXPECT_EQ(slot({"set", "x", "1"}), 16287);
  EXPECT_EQ(slot({"mget", "x", "foo"}), 16287);
  EXPECT_EQ(slot({"object", "freq", "foo"}), 12182);
  EXPECT_EQ(slot({"dbsize"}), 0);
}

}  // namespace
}  // namespace raftkv::server
