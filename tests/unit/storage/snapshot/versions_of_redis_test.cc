// Values in the forms that other versions than Redis 7.0 write.
// tests/integration/storage/newer_servers_test.py has files that Redis 8 and Valkey 9 wrote.

#include <gtest/gtest.h>

#include <tuple>

#include "storage/data/type/hash.h"
#include "storage/data/type/list.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"

namespace raftkv::test {
namespace {

class VersionsOfRedis : public testing::Test {
 protected:
  // Also checks that each beginning of `body` is refused.
  static data::ValueRef read(const std::string& body, char version) {
    const auto restore = [&](size_t size) {
      return storage::restore_value(with_checksum(body.substr(0, size) + version + '\0'));
    };
    for (size_t size = 0; size < body.size(); ++size) EXPECT_FALSE(restore(size)) << size;
    return restore(body.size()).value();
  }

  static std::string list_text(const data::ValueRef& value) {
    std::string text;
    const auto list = data::view_of<data::List>(value);
    for (data::Cursor at = list.at(0); at; at.next()) text += std::string(at.key()) + " ";
    return text;
  }

  static std::string sorted_set_text(const data::ValueRef& value) {
    std::string text;
    const auto set = data::view_of<data::SortedSet>(value);
    for (auto at = set.at(0); at; at.next()) {
      text += std::string(at.member()) + "=" + testing::PrintToString(at.score()) + " ";
    }
    return text;
  }

  // A string with the ziplist of x, 1, y, 2.5.
  const std::string ziplist_ =
      "\x18\x18\0\0\0\x12\0\0\0\x04\0\0\x01x\x03\xf2\x02\x01y\x03\x03\x32.5\xff"s;
};

TEST_F(VersionsOfRedis, ListsOfRedis2AreRead) {
  EXPECT_EQ(list_text(read("\x01\x02\x01x\xc0\xf9", 6)), "x -7 ");
  EXPECT_EQ(list_text(read("\x0a" + ziplist_, 6)), "x 1 y 2.5 ");
}

TEST_F(VersionsOfRedis, QuicklistsOfZiplistsAreRead) {
  EXPECT_EQ(list_text(read("\x0e\x02" + ziplist_ + ziplist_, 7)), "x 1 y 2.5 x 1 y 2.5 ");
}

TEST_F(VersionsOfRedis, SortedSetsWithScoresAsTextAreRead) {
  EXPECT_EQ(sorted_set_text(read("\x03\x03\x01x\xfe\x01y\x04-1.5\x01z\xff", 6)),
            "z=-inf y=-1.5 x=inf ");
  EXPECT_EQ(sorted_set_text(read("\x0c" + ziplist_, 9)), "x=1 y=2.5 ");
}

TEST_F(VersionsOfRedis, SetsInListpacksAreRead) {
  const data::ValueRef value = read("\x14\x0c\x0c\0\0\0\x02\0\x81x\x02\x07\x01\xff"s, 11);
  const auto set = data::view_of<data::Set>(value);
  EXPECT_EQ(set.size(), 2u);
  EXPECT_TRUE(set.has("x"));
  EXPECT_TRUE(set.has("7"));
}

TEST_F(VersionsOfRedis, HashesInTheFormsForTtlsAreReadIfNoFieldHasOne) {
  const std::string earliest(8, '\x01');
  // The value is 30 bytes in LZF.
  const std::string field = "\x01x\xc3\x05\x1e\0a\xe0\x14\0"s;
  const std::string listpack = "\xc3\x10\x0f\x0e\x0f\0\0\0\x03\0\x81x\x02\x81y\x02\0\x01\xff"s;
  const std::tuple<std::string, char, size_t> kForms[] = {
      {"\x16\x02\x01y\x01v" + std::string(8, '\xff') + field + std::string(8, '\xff'), 80, 2},
      {"\x18" + earliest + "\x02\0\x01y\x01v\0"s + field, 12, 2},
      {"\x19" + earliest + listpack, 12, 1}};
  for (const auto& [body, version, fields] : kForms) {
    const data::ValueRef value = read(body, version);
    EXPECT_EQ(data::view_of<data::Hash>(value).size(), fields);
  }
}

}  // namespace
}  // namespace raftkv::test
