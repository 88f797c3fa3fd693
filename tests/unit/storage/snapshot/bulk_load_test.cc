// A dataset that is loaded in bulk behaves like one that the writes have produced.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <bit>
#include <random>
#include <string>
#include <vector>

#include "storage/data/type/hash.h"
#include "storage/data/type/list.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"
#include "storage/data/type/stream.h"
#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/rdb/rdb_valkey.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"

namespace raftkv::test {
namespace {

class BulkLoad : public testing::Test {
 protected:
  // Saves the written keys, and loads them without finishing the load.
  void begin_load(uint64_t announced_keys) {
    storage::RdbBlock block;
    storage::RdbEncoder encoder(block);
    encoder.header(storage::rdb::kVersionWithFieldTtls);
    encoder.database(0, announced_keys, 0);
    written_.for_each([&](const data::Entry& entry) { encoder.entry(entry); });
    encoder.end_mark();
    const std::string file = with_checksum(packed(block));

    using Item = storage::RdbReader::Item;
    storage::ViewSource source(file);
    storage::RdbReader reader(source, {.own = true});
    ASSERT_EQ(reader.next().value(), Item::kResize);
    uint64_t table_bytes = file.size();
    storage::reserve_keys(reader, databases_, table_bytes);
    EXPECT_LE(databases_.live_memory(), file.size() + 8192);
    while (reader.next().value() == Item::kKey) ASSERT_TRUE(storage::store_key(reader, databases_));
  }
  void load(uint64_t announced_keys) {
    begin_load(announced_keys);
    while (databases_.finish_load_slice()) continue;
  }
  void write_expiring_keys(int count) {
    for (int i = 0; i < count; ++i) written_.set_integer(std::to_string(i), i, 1000 + i % 7);
  }
  // Changes containers of all types and of very different sizes, partly by rank.
  static void write_containers(data::Keyspace& keyspace, uint64_t round) {
    std::mt19937_64 random(round);
    for (uint64_t step = 1; step <= 8000; ++step) {
      const std::string key = std::to_string(std::countr_zero(step));
      const std::string name =
          std::string(step % 2 * (random() % 300), 'n') + std::to_string(random() % 9999);
      auto hash = keyspace.edit<data::Hash>("hash" + key);
      auto set = keyspace.edit<data::Set>("set" + key);
      auto sorted = keyspace.edit<data::SortedSet>("sorted" + key);
      auto list = keyspace.edit<data::List>("list" + key);
      auto stream = keyspace.edit<data::Stream>("stream" + key);
      hash->set(name, key);
      if (step % 6 == 1) hash->set_expiry(name, static_cast<data::TimeMs>(1000 + random() % 50));
      set->add(name);
      sorted->set(name, static_cast<double>(random() % 100) / 4 - 5);
      list->insert(random() % (list->size() + 1), name);
      data::NewEntry entry(*stream);
      entry.add({step % 5 == 0 ? "rare" : "usual", name});
      stream->add({round, step}, entry);
      stream->set_head({{round, step}, {}, step});
      if (random() % 4 != 0) continue;
      hash->erase(std::string(hash->at(random() % hash->size()).key()));
      set->erase(set->at(random() % set->size()));
      sorted->erase(random() % sorted->size(), 1);
      list->erase(random() % list->size(), 1);
      stream->erase_oldest(1);
    }
  }

  data::Keyspace written_{1};
  data::Databases databases_{1};
  data::Keyspace& loaded_ = databases_.at(0);
};

TEST_F(BulkLoad, ContainersStayEqualUnderFurtherWrites) {
  write_containers(written_, 1);
  load(written_.size());
  EXPECT_TRUE(loaded_.digest(1) == written_.digest(1));
  for (data::Keyspace* keyspace : {&written_, &loaded_}) {
    EXPECT_EQ(keyspace->expire_due_fields(1025, 100, [](const auto&) {}), 100u);
    write_containers(*keyspace, 2);
  }
  EXPECT_TRUE(loaded_.digest(1) == written_.digest(1));
}

TEST_F(BulkLoad, ADumpHasTheSameDataAsItsSnapshot) {
  write_containers(written_, 1);
  write_expiring_keys(10);
  written_.set_expiry("list0", 5000);
  {
    auto stream = written_.edit<data::Stream>("stream3");
    auto groups = stream->groups();
    const uint64_t group = groups.create("group", {}, 0);
    for (const char* name : {"a", "b", "c", "d"})
      groups.set_active(group, groups.touch_consumer(group, name, 20), 10);
  }
  storage::RdbBlock block;
  storage::RdbEncoder encoder(block);
  encoder.header(storage::rdb::kVersionWithFieldTtls);
  encoder.aux("raftkv-index", "1");
  written_.for_each([&](const data::Entry& entry) {
    const auto database = static_cast<uint32_t>(data::key_of(entry).back() % 2);
    encoder.database(database);
    encoder.entry(entry);
    databases_.at(database).set_value(data::key_of(entry), data::share(entry),
                                      data::expiry_of(entry));
  });
  encoder.end_mark();
  const std::string snapshot = with_checksum(packed(block, /*compress=*/false));

  for (const unsigned version : {storage::rdb::kVersionWritten, storage::rdb::kVersionOfValkey}) {
    std::string dump;
    const auto rewrite = [&](std::string_view bytes) {
      storage::ViewSource source(bytes);
      dump.clear();
      return storage::rewrite_as_dump(source, {.version = version}, [&](std::string_view piece) {
        dump += piece;
        return Result<>();
      });
    };
    std::string damaged = snapshot;
    damaged[damaged.find("nnnn", damaged.find("list0"))] = 'x';
    EXPECT_FALSE(rewrite(damaged).has_value());
    ASSERT_TRUE(rewrite(snapshot).has_value());
    // Encoding the list again would have compressed it.
    EXPECT_TRUE(dump.contains(snapshot.substr(snapshot.find("list0"), 300'000)));

    storage::ViewSource source(dump);
    storage::RdbReader reader(source, {.own = true});
    data::Databases dumped(1);
    while (reader.next().value() == storage::RdbReader::Item::kKey)
      ASSERT_TRUE(storage::store_key(reader, dumped));
    EXPECT_TRUE(dumped.digest(1) == databases_.digest(1));
  }
}

TEST_F(BulkLoad, KeysExpireInTheSameOrder) {
  write_expiring_keys(70'000);
  loaded_.set_string("from an earlier file", "", 1003);
  load(written_.size());
  written_.set_string("from an earlier file", "", 1003);
  EXPECT_EQ(loaded_.average_ttl(0), written_.average_ttl(0));
  const auto expire_all = [](data::Keyspace& keyspace) {
    std::vector<std::string> keys;
    keyspace.set_expiry("77", 1005);
    keyspace.expire_due(2000, SIZE_MAX, [&](std::string_view key) { keys.emplace_back(key); });
    return keys;
  };
  EXPECT_TRUE(expire_all(loaded_) == expire_all(written_));
  EXPECT_EQ(loaded_.size(), 0u);
}

TEST_F(BulkLoad, IndexingTakesNoMoreMemoryThanTheWritesDid) {
  write_expiring_keys(70'000);
  begin_load(written_.size());
  do {
    EXPECT_LE(databases_.live_memory(), written_.live_memory());
  } while (databases_.finish_load_slice());
}

TEST_F(BulkLoad, AnUnfinishedLoadCanBeDiscarded) {
  write_expiring_keys(40'000);
  const size_t empty = databases_.memory_used();
  begin_load(written_.size());
  databases_.clear();
  while (databases_.work_slice(1000)) continue;
  EXPECT_FALSE(databases_.finish_load_slice());
  EXPECT_EQ(databases_.memory_used(), empty);
}

TEST_F(BulkLoad, AWrongKeyCountDoesNotAffectTheTable) {
  for (int i = 0; i < 1000; ++i) written_.set_string(std::to_string(i), std::string(20, 'v'));
  for (const uint64_t announced : {uint64_t{0}, uint64_t{1000}, UINT64_MAX}) {
    databases_.clear();
    load(announced);
    EXPECT_EQ(loaded_.live_memory(), written_.live_memory());
    const auto ignore = [](const data::Entry&) {};
    EXPECT_EQ(loaded_.scan(0, 500, ignore), written_.scan(0, 500, ignore));
  }
}

TEST_F(BulkLoad, DuplicatesAndInvalidScoresAreRefused) {
  const auto error_of = [](char type, const std::string& value) {
    return read_rdb(rdb_file(type + "\1k"s + value, "0011")).error;
  };
  const auto listpack = [](std::initializer_list<std::string_view> elements) {
    storage::ListpackWriter writer;
    for (const std::string_view element : elements) writer.append(element);
    const std::string bytes = writer.finish();
    return static_cast<char>(bytes.size()) + bytes;
  };
  using testing::HasSubstr;
  EXPECT_THAT(error_of(2, "\3\1m\1n\1m"), HasSubstr("duplicate set member"));
  EXPECT_THAT(error_of(11, "\14\2\0\0\0\2\0\0\0\7\0\7\0"s), HasSubstr("duplicate set member"));
  EXPECT_THAT(error_of(20, listpack({"m", "n", "m"})), HasSubstr("duplicate set member"));
  EXPECT_THAT(error_of(4, "\2\1m\1v\1m\1w"), HasSubstr("duplicate hash field"));
  EXPECT_THAT(error_of(16, listpack({"m", "v", "m", "w"})), HasSubstr("duplicate hash field"));
  EXPECT_THAT(error_of(5, "\2\1mAAAAAAAA\1mBBBBBBBB"), HasSubstr("duplicate sorted set member"));
  EXPECT_THAT(error_of(17, listpack({"m", "1", "m", "2"})),
              HasSubstr("duplicate sorted set member"));
  EXPECT_THAT(error_of(5, "\1\1m" + std::string(8, '\xff')), HasSubstr("not a number"));
  EXPECT_THAT(error_of(17, listpack({"m", "nan"})), HasSubstr("invalid packed sorted set"));
}

}  // namespace
}  // namespace raftkv::test
