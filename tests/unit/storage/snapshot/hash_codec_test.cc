// Hashes in RDB files: in our own form, and in the older forms of Redis.

#include <gtest/gtest.h>

#include "storage/data/type/hash.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"

namespace raftkv::test {
namespace {

using namespace std::string_literals;  // NOLINT(google-build-using-namespace): bytes with zeros
using data::Hash;

using Fields = std::vector<std::pair<std::string, std::string>>;

Fields fields_of(const data::ValueRef& value) {
  Fields fields;
  const auto hash = data::view_of<Hash>(value);
  for (data::Cursor at = hash.first(); at; at.next()) fields.emplace_back(at.key(), at.value());
  return fields;
}

data::ValueRef restored(const std::string& body) {
  const auto value = storage::restore_value(with_checksum(body + "\x0a\0"s));
  EXPECT_TRUE(value.has_value()) << value.error().text;
  return value ? *value : data::ValueRef();
}

std::string hash_error(const std::string& body) {
  const auto value = storage::restore_value(with_checksum(body + "\x0a\0"s));
  return value ? "" : value.error().text;
}

TEST(HashCodec, ReadsZipmaps) {
  const std::string zipmap = "\x02\x01\x61\x01\x00\x31\x02\x62\x62\x02\x01\x32\x32\x3f\xff"s;
  EXPECT_EQ(fields_of(restored("\x09\x0f"s + zipmap)), (Fields{{"a", "1"}, {"bb", "22"}}));
  for (size_t size = 0; size < zipmap.size(); ++size) {
    const std::string cut = zipmap.substr(0, size);
    EXPECT_NE(hash_error("\x09"s + static_cast<char>(size) + cut), "") << size;
  }
}

TEST(HashCodec, ReadsZiplists) {
  const std::string ziplist =
      "\x82\x00\x00\x00\x3e\x00\x00\x00\x0e\x00\x00\x01\x61\x03\xf2\x02\x02\x62\x62\x04\xc0\x2c\x01"
      "\x04\x01\x63\x03\xfe\x9c\x03\x01\x64\x03\xf0\x00\x00\x80\x05\x01\x65\x03\xd0\x00\x00\x00\x80"
      "\x06\x01\x66\x03\xe0\x00\x00\x00\x00\x00\x00\x00\x80\x0a\x01\x67\x03\x40\x40"s +
      std::string(64, 'v') + "\xff";
  const Fields expected = {{"a", "1"},
                           {"bb", "300"},
                           {"c", "-100"},
                           {"d", "-8388608"},
                           {"e", "-2147483648"},
                           {"f", "-9223372036854775808"},
                           {"g", std::string(64, 'v')}};
  EXPECT_EQ(fields_of(restored("\x0d\x40\x82"s + ziplist)), expected);
  for (size_t size = 0; size < ziplist.size(); ++size) {
    const std::string cut = ziplist.substr(0, size);
    EXPECT_NE(hash_error("\x0d\x40"s + static_cast<char>(size) + cut), "") << size;
  }
}

TEST(HashCodec, DamagedOnesAreRefused) {
  // Listpacks with one field, with the same field twice, with an odd number of elements, and with
  // none.
  const auto listpack = [](const std::string& elements, char count) {
    const auto size = static_cast<char>(elements.size() + 7);
    return "\x10"s + size + size + "\0\0\0"s + count + "\0"s + elements + "\xff";
  };
  EXPECT_EQ(fields_of(restored(listpack("\x81k\x02\x07\x01"s, 2))), (Fields{{"k", "7"}}));
  EXPECT_NE(hash_error(listpack("\x81k\x02\x07\x01\x81k\x02\x07\x01"s, 4)), "");
  EXPECT_NE(hash_error(listpack("\x81k\x02"s, 1)), "");
  EXPECT_NE(hash_error(listpack("", 0)), "");
  EXPECT_NE(hash_error(listpack("\x81k\x02\x07\x01"s, 3)), "");
  EXPECT_NE(hash_error(listpack("\x89k\x02\x07\x01"s, 2)), "");
  EXPECT_NE(hash_error("\x04\x00"s), "");
  EXPECT_NE(hash_error("\x04\x02\x01k\x01v\x01k\x01w"s), "");
  EXPECT_NE(hash_error("\x04\x02\x01k\x01v"s), "");
}

// A large hash stays large, even if it has only a few fields left.
TEST(HashCodec, AFileOfOurOwnReportsWhetherAHashIsLarge) {
  data::Keyspace keyspace(1);
  for (const char* key : {"small", "large"}) {
    auto hash = keyspace.edit<Hash>(key);
    hash->set("a", "1");
    hash->set("b", "2");
    if (key == "large"s) hash->make_large();
  }
  storage::RdbBlock block;
  storage::RdbEncoder encoder(block);
  encoder.header();
  keyspace.for_each([&](const data::Entry& entry) { encoder.entry(entry); });
  encoder.end_mark();
  const std::string file = with_checksum(packed(block));
  for (const bool own : {true, false}) {
    storage::ViewSource source(file);
    storage::RdbReader reader(source, {.own = own});
    data::Databases databases(2);
    const data::Keyspace& loaded = databases.at(0);
    while (true) {
      const auto item = reader.next();
      ASSERT_TRUE(item.has_value()) << item.error();
      if (*item == storage::RdbReader::Item::kEnd) break;
      ASSERT_TRUE(storage::store_key(reader, databases));
    }
    EXPECT_EQ(loaded.digest(1) == keyspace.digest(1), own);
    data::Clock clock;
    EXPECT_STREQ(data::encoding_of(*loaded.find("small", clock)), "listpack");
    EXPECT_STREQ(data::encoding_of(*loaded.find("large", clock)), own ? "hashtable" : "listpack");
  }
}

// The snapshot holds a large hash and writes it in pieces.
TEST(HashCodec, ALargeHashIsWrittenAsItWas) {
  data::Keyspace keyspace(1);
  const auto fill = [&](const std::string& value) {
    auto hash = keyspace.edit<Hash>("h");
    for (int i = 0; i < 50'000; ++i) hash->set("field" + std::to_string(i), value);
  };
  fill(std::string(30, 'o'));
  const data::Keyspace::Digest before = keyspace.digest(1);
  storage::RdbBlock block;
  storage::RdbEncoder encoder(block);
  encoder.header();
  data::Clock clock;
  encoder.entry(*keyspace.find("h", clock));
  encoder.end_mark();
  EXPECT_LT(block.bytes.size(), 100u);
  EXPECT_GT(block.size(), 50'000u * 30);
  fill("new");
  std::string file;
  size_t pieces = 0;
  size_t counted = 0;
  std::string out;
  storage::RdbPacker(true).pack(block, out, [&](size_t bytes) {
    file += std::exchange(out, {});
    counted += bytes;
    ++pieces;
  });
  file += out;
  EXPECT_GE(pieces, 10u);
  EXPECT_GT(counted, 50'000u * 40);
  const std::string whole = with_checksum(file);
  storage::ViewSource source(whole);
  storage::RdbReader reader(source, {.own = true});
  ASSERT_EQ(reader.next(), storage::RdbReader::Item::kKey);
  data::Databases loaded(2);
  ASSERT_TRUE(storage::store_key(reader, loaded));
  EXPECT_EQ(reader.next(), storage::RdbReader::Item::kEnd);
  EXPECT_EQ(loaded.digest(1), before);
}

}  // namespace
}  // namespace raftkv::test
