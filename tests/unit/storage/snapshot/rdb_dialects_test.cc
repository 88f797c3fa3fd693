// What KeyDB, Dragonfly and some releases of Redis add to the RDB format. The files are built here,
// field by field.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/wire.h"
#include "storage/data/type/hash.h"
#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"

namespace raftkv::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

std::string counted(std::initializer_list<std::string_view> texts) {
  std::string bytes;
  for (const std::string_view text : texts) (bytes += static_cast<char>(text.size())) += text;
  return bytes;
}

std::string listpack_of(std::initializer_list<std::string_view> texts) {
  storage::ListpackWriter writer;
  for (const std::string_view text : texts) writer.append(text);
  return counted({writer.finish()});
}

std::string expires_at(uint64_t unix_ms) {
  std::string bytes = "\xfc";
  put_little_endian(bytes, unix_ms, 8);
  return bytes;
}

std::string aux_record(std::string_view name, std::string_view value) {
  return "\xfa" + counted({name, value});
}

std::string member_ttl(std::string_view member, std::string_view unix_ms) {
  return aux_record("keydb-subexpire-key", member) + aux_record("keydb-subexpire-when", unix_ms);
}

std::string record_of(int type, std::string_view key, const std::string& value) {
  return static_cast<char>(type) + counted({key}) + value;
}

const std::string kLastKey = record_of(0, "last", counted({"v"}));

// "f=v g=w@5000" for a hash whose field g has a TTL.
std::string hash_text(const data::ValueRef& value) {
  std::vector<std::string> fields;
  const auto hash = data::view_of<data::Hash>(value);
  for (data::Cursor at = hash.first(); at; at.next()) {
    fields.push_back(fmt::format("{}={}", at.key(), at.value()));
    if (hash.expiry(at.key()) != data::kNoExpiry)
      fields.back() += fmt::format("@{}", hash.expiry(at.key()));
  }
  std::ranges::sort(fields);
  return fmt::format("{}", fmt::join(fields, " "));
}

// A line for each key of the file, and for the error.
std::vector<std::string> keys_in(const std::string& file) {
  using Item = storage::RdbReader::Item;
  storage::ViewSource source(file);
  storage::RdbReader reader(source, {.report_unsupported = true});
  std::vector<std::string> lines;
  for (auto item = reader.next(); item != Item::kEnd; item = reader.next()) {
    if (!item) return {item.error().text};
    if (item != Item::kKey && item != Item::kUnsupportedKey) continue;
    std::string& line = lines.emplace_back(reader.key());
    if (reader.expiry_ms() != storage::RdbReader::kNoExpiry)
      line += fmt::format("@{}", reader.expiry_ms());
    if (item == Item::kUnsupportedKey) {
      line += fmt::format(" {}", reader.value());
    } else if (reader.type() == data::Type::kHash) {
      line += " " + hash_text(reader.container());
    }
  }
  return lines;
}

std::vector<std::string> keys_in(const std::string& records, const std::string& version) {
  return keys_in(rdb_file(records, version));
}

TEST(RdbDialects, ATtlBelongsToTheNextKeyWhateverRecordsStandBetween) {
  for (const std::string& between :
       {aux_record("mvcc-tstamp", "1"), "\xf5" + counted({"code"}), "\xfb\x01\x01"s, "\xf7\x01\0"s,
        "\xdc\x01\0\0\0"s, "\xdc\x03\0\0\0flag"s}) {
    EXPECT_THAT(
        keys_in(expires_at(5000) + between + record_of(0, "k", counted({"v"})) + between + kLastKey,
                "0009"),
        ElementsAre("k@5000", "last"));
  }
}

TEST(RdbDialects, MemberTtlsOfKeyDbBecomeFieldTtlsOrAreNamed) {
  const std::string file = record_of(4, "h", "\x02" + counted({"f", "v", "g", "w"})) +
                           member_ttl("g", "7000") + member_ttl("gone", "1") +
                           record_of(2, "s", "\x01" + counted({"m"})) + member_ttl("m", "7000") +
                           record_of(5, "z", "\x01" + counted({"m"}) + std::string(8, '\0')) +
                           member_ttl("m", "7000") +
                           record_of(64, "job",
                                     counted({"return 1"}) + std::string(16, '1') + "\x01" +
                                         counted({"key"}) + "\x02" + counted({"a", "b"}));
  EXPECT_THAT(keys_in(file + kLastKey, "0009"),
              ElementsAre("h f=v g=w@7000", "s with per-member TTLs", "z with per-member TTLs",
                          "job of type cron job", "last"));
  EXPECT_THAT(
      keys_in(record_of(4, "h", "\x01" + counted({"f", "v"})) + member_ttl("f", "soon"), "0009"),
      ElementsAre(HasSubstr("invalid member TTL")));
}

TEST(RdbDialects, APayloadOfKeyDbEndsWithATimestamp) {
  const std::string body = "\0"s + counted({"v"}) + aux_record("mvcc-tstamp", "12345");
  EXPECT_EQ(storage::restore_value(with_checksum(body + "\x09\0"s))->string(), "v");
  EXPECT_FALSE(storage::restore_value(with_checksum(body + "x\x09\0"s)));
}

TEST(RdbDialects, MemberTtlsOfDragonflyBecomeFieldTtlsOrAreNamed) {
  const std::string file =
      record_of(31, "h", "\x02" + counted({"f", "v", "-1", "g", "w"}) + "\xc0\x64") +
      record_of(22, "newer", "\x01" + counted({"f", "v"}) + expires_at(7000).substr(1)) +
      record_of(32, "plain", "\x01" + counted({"m"}) + "\xc0\xff") +
      record_of(32, "s", "\x02" + counted({"m", "100", "n", "-1"}));
  EXPECT_THAT(keys_in(file + kLastKey, "0009"),
              ElementsAre("h f=v g=w@1675209700000", "newer f=v@7000", "plain",
                          "s with per-member TTLs", "last"));
}

TEST(RdbDialects, TheTypesOfDragonflyAreNamedAndSkipped) {
  const std::string eight(8, 'x');
  const std::string bloom = "\0"s + eight + eight + "\x01\x02\x03\x01\x07";
  const std::string pieces = "\x05" + counted({"abc", "de"});
  const std::string file =
      record_of(30, "j", counted({"{}"})) + record_of(33, "b", bloom + counted({"bits"})) +
      record_of(34, "c", bloom + pieces) + record_of(35, "m", "\x02\x01\x09" + eight + eight) +
      record_of(36, "t",
                "\0\x01\x02\x01"s + eight + "\x01" + counted({"item"}) + "\x03\x08" + eight) +
      record_of(37, "k", "\x02\x14\x01\x04\x01\0\x02"s + pieces + pieces);
  EXPECT_THAT(keys_in(file + kLastKey, "0009"),
              ElementsAre("j of type JSON", "b of type Bloom filter", "c of type Bloom filter",
                          "m of type count-min sketch", "t of type top-k",
                          "k of type cuckoo filter", "last"));
  for (size_t size = 0; size < file.size(); ++size) {
    EXPECT_THAT(keys_in("REDIS0009" + file.substr(0, size)), ElementsAre(HasSubstr("at byte")));
  }
}

TEST(RdbDialects, AFileOfDragonflyMayBePaddedToAWholePage) {
  std::string file = "REDIS0009" + kLastKey + "\xff" + std::string(8, '\0');
  for (const size_t size : {4095U, 4097U, 8192U}) {
    EXPECT_THAT(keys_in(file + std::string(size - file.size(), 'x')),
                ElementsAre(HasSubstr("unexpected data after")));
  }
  file.resize(4096, 'x');
  EXPECT_THAT(keys_in(file), ElementsAre("last"));
}

TEST(RdbDialects, APartOfASnapshotOfDragonflyIsRefused) {
  for (const char* name : {"shard-id", "shard-count"}) {
    EXPECT_THAT(keys_in(aux_record(name, "1") + kLastKey, "0009"),
                ElementsAre(HasSubstr("SAVE RDB")));
  }
}

TEST(RdbDialects, TheReleaseCandidatesOfRedisHaveFieldTtlsWithoutTheEarliest) {
  const std::string file =
      record_of(22, "h", "\x02\0"s + counted({"f", "v"}) + "\x32" + counted({"g", "w"})) +
      record_of(23, "p", listpack_of({"f", "v", "60", "g", "w", "0"}));
  EXPECT_THAT(keys_in(file, "0012"), ElementsAre("h f=v g=w@50", "p f=v@60 g=w"));
}

TEST(RdbDialects, HashesTakeTheirFieldNamesFromTemplates) {
  const std::string templates = "\xf2\x07\x02" + counted({"f", "g"});
  EXPECT_THAT(keys_in(templates + record_of(30, "p", listpack_of({"7", "v", "1"})) +
                          record_of(32, "a", "\x07" + counted({"x", "y"})),
                      "0015"),
              ElementsAre("p f=v g=1", "a f=x g=y"));
  const auto error_with = [&](const std::string& more) {
    return keys_in(templates + more, "0015").at(0);
  };
  EXPECT_THAT(error_with(record_of(32, "a", "\x08")), HasSubstr("missing hash template"));
  EXPECT_THAT(error_with(record_of(30, "p", listpack_of({"7", "v"}))), HasSubstr("does not match"));
  EXPECT_THAT(error_with(record_of(30, "p", listpack_of({}))), HasSubstr("invalid packed hash"));
  EXPECT_THAT(error_with(templates), HasSubstr("duplicate hash template"));
}

TEST(RdbDialects, APayloadContainsItsTemplate) {
  const auto restore = [](const std::string& body) {
    return storage::restore_value(with_checksum(body + "\x0f\0"s));
  };
  for (const std::string& names :
       {"\0"s + listpack_of({"f", "g"}), "\x01\x02" + counted({"f", "g"})}) {
    EXPECT_EQ(hash_text(restore("\x1d" + names + listpack_of({"3", "v", "w"})).value()), "f=v g=w");
    EXPECT_EQ(hash_text(restore("\x1f" + names + counted({"v", "w"})).value()), "f=v g=w");
  }
  EXPECT_FALSE(restore("\x1e" + listpack_of({"3", "v"})));
}

}  // namespace
}  // namespace raftkv::test
