// A version is a held value. It stays the same when its key is written to.
#include <gtest/gtest.h>

#include <string>
#include <thread>
#include <utility>

#include "storage/data/keyspace.h"

namespace raftkv::data {
namespace {

constexpr size_t kLong = 100'000;

const Entry& entry_of(const Keyspace& keyspace, std::string_view key) {
  Clock clock = Clock::at(0);
  return *keyspace.find(key, clock);
}

std::string_view value_of(const Keyspace& keyspace, std::string_view key) {
  static IntBuffer buffer;
  return data::string_of(entry_of(keyspace, key), buffer);
}

ValueRef hold(const Keyspace& keyspace, std::string_view key) {
  return data::share(entry_of(keyspace, key));
}

TEST(ValueRef, ALongValueIsSharedWithoutACopy) {
  Keyspace keyspace(1);
  keyspace.set_string("k", std::string(kLong, 'a'));
  const ValueRef version = hold(keyspace, "k");
  EXPECT_EQ(version.string().data(), value_of(keyspace, "k").data());
  const ValueRef second = version;
  EXPECT_EQ(second.string().data(), version.string().data());
}

TEST(ValueRef, OfAShortValueIsTheSameText) {
  Keyspace keyspace(1);
  for (const std::string value : {"", "text", "-17", "18446744073709551616"}) {
    keyspace.set_string("k", value);
    const ValueRef version = hold(keyspace, "k");
    keyspace.set_string("k", "else");
    EXPECT_TRUE(version);
    EXPECT_EQ(version.string(), value);
  }
  EXPECT_FALSE(ValueRef());
  EXPECT_EQ(ValueRef().string(), "");
}

TEST(ValueRef, StaysAsItIsWhateverIsWrittenToTheKey) {
  struct Change {
    const char* name;
    void (*make)(Keyspace&);
  };
  const Change changes[] = {
      {"overwrite by as much", [](Keyspace& k) { k.set_string("k", std::string(kLong, 'n')); }},
      {"overwrite by less", [](Keyspace& k) { k.set_string("k", std::string(kLong - 9, 'n')); }},
      {"overwrite by a short one", [](Keyspace& k) { k.set_string("k", "n"); }},
      {"overwrite by a number", [](Keyspace& k) { k.set_integer("k", 7); }},
      {"write within", [](Keyspace& k) { k.write_range("k", 10, "n"); }},
      {"append a little", [](Keyspace& k) { k.write_range("k", kLong, "n"); }},
      {"append much", [](Keyspace& k) { k.write_range("k", kLong, std::string(kLong, 'n')); }},
      {"erase", [](Keyspace& k) { k.erase("k"); }},
      {"expire",
       [](Keyspace& k) {
         k.set_expiry("k", 5);
         k.expire_due(5, 10);
       }},
      {"rename, then write",
       [](Keyspace& k) {
         k.rename("k", "other");
         k.write_range("other", 0, "n");
       }},
      {"clear",
       [](Keyspace& k) {
         k.clear();
         while (k.work_slice(100)) {
         }
       }},
  };
  for (const Change& change : changes) {
    SCOPED_TRACE(change.name);
    Keyspace keyspace(1);
    const std::string value(kLong, 'a');
    keyspace.set_string("k", value);
    const ValueRef version = hold(keyspace, "k");
    change.make(keyspace);
    EXPECT_TRUE(version.string() == value);
  }
}

TEST(ValueRef, AWriteWhileOneIsHeldTakesEffect) {
  Keyspace keyspace(1);
  keyspace.set_string("k", std::string(kLong, 'a'));
  const ValueRef version = hold(keyspace, "k");
  keyspace.write_range("k", 1, "b");
  keyspace.write_range("k", kLong + 1, "c");
  EXPECT_TRUE(value_of(keyspace, "k") ==
              "ab" + std::string(kLong - 2, 'a') + std::string(1, '\0') + "c");
}

// Otherwise each later write to a large value would copy it.
TEST(ValueRef, OnceItIsReleasedTheValueIsWrittenToInPlace) {
  Keyspace keyspace(1);
  keyspace.set_string("k", std::string(kLong, 'a'));
  const char* const place = value_of(keyspace, "k").data();
  {
    const ValueRef version = hold(keyspace, "k");
    ValueRef moved = version;
    moved = ValueRef();
  }
  keyspace.write_range("k", 1, "b");
  EXPECT_EQ(value_of(keyspace, "k").data(), place);

  const ValueRef version = hold(keyspace, "k");
  keyspace.write_range("k", 1, "c");
  const char* const copy = value_of(keyspace, "k").data();
  EXPECT_NE(copy, place);
  keyspace.write_range("k", 2, "d");
  EXPECT_EQ(value_of(keyspace, "k").data(), copy);
}

TEST(ValueRef, ACopiedKeySharesItsValueAndCountsItsOwnBytes) {
  Keyspace keyspace(1);
  const std::string value(kLong, 'a');
  keyspace.set_string("k", value);
  const size_t before = keyspace.memory_used();
  keyspace.copy("k", "copy");
  EXPECT_EQ(value_of(keyspace, "copy").data(), value_of(keyspace, "k").data());
  EXPECT_GE(keyspace.memory_used(), before + kLong);

  keyspace.write_range("copy", 0, "b");
  EXPECT_TRUE(value_of(keyspace, "k") == value);
  EXPECT_TRUE(value_of(keyspace, "copy") == "b" + value.substr(1));
  keyspace.copy("k", "copy");
  keyspace.erase("k");
  EXPECT_TRUE(value_of(keyspace, "copy") == value);
  keyspace.erase("copy");
  keyspace.set_string("k", value);
  EXPECT_EQ(keyspace.memory_used(), before);
}

TEST(ValueRef, IsReadAndReleasedByAnotherThreadWhileTheKeyIsWrittenTo) {
  Keyspace keyspace(1);
  keyspace.set_string("k", std::string(kLong, 'a'));
  for (int i = 0; i < 100; ++i) {
    const std::string expected(value_of(keyspace, "k"));
    std::thread reader([&expected, version = hold(keyspace, "k")] {
      const ValueRef copy = version;
      EXPECT_TRUE(copy.string() == expected);
    });
    const size_t place = static_cast<size_t>(i) * 997 % kLong;
    for (size_t j = 0; j < 20; ++j) keyspace.write_range("k", place, std::string(1 + j, 'b'));
    reader.join();
  }
}

}  // namespace
}  // namespace raftkv::data
