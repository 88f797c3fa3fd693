// What the RDB reader accepts, and the errors for everything else.
#include "storage/snapshot/rdb/rdb_reader.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>

#include "base/printable_key.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"

namespace raftkv::test {
namespace {

using storage::ByteSource;
using testing::HasSubstr;

// A letter after "\xfa" would belong to the escape, so such strings are written in two parts.
std::string text(const std::string& bytes) {
  return static_cast<char>(bytes.size()) + bytes;
}
std::string string_key(const std::string& key, const std::string& value_field) {
  return "\0"s + text(key) + value_field;
}

std::string value_of(const std::string& value_field) {
  const RdbContents contents = read_rdb(rdb_file(string_key("k", value_field)));
  return contents.error.empty() ? contents.keys.at("k").first : "-" + contents.error;
}

std::string error_of(const std::string& records) {
  return read_rdb(rdb_file(records)).error;
}

// --- what it accepts ---------------------------------------------------------------------------

TEST(RdbReader, ReadsAFileThatRedisWrote) {
  // The file of redis-server 7.0.15 after SET a 1, SET b hello PXAT 4102444800000, SET c aaa...
  const std::string file =
      "REDIS0010\xfa\x09redis-ver\x06"s + "7.0.15\xfa\x0aredis-bits\xc0@\xfa\x05" +
      "ctime\xc2\xbc(\x06k\xfa\x08used-mem\xc2xv\x0f\x00\xfa\x08"s + "aof-base\xc0\x00\xfe\x00"s +
      "\xfb\x03\x01\xfc\x00\xd8\xc3,\xbb\x03\x00\x00\x00\x01"s + "b\x05hello\x00\x01"s +
      "c\xc3\x09\x1e\x01" + "aa\xe0\x11\x00\x01"s + "aa\x00\x01"s +
      "a\xc0\x01\xff\xb6\xcd\xf9P\x9f.t\x0e";
  const RdbContents contents = read_rdb(file);
  EXPECT_EQ(contents.error, "");
  EXPECT_EQ(contents.aux.at("redis-ver"), "7.0.15");
  EXPECT_EQ(contents.aux.at("redis-bits"), "64");
  EXPECT_EQ(contents.keys.at("a"), std::make_pair("1"s, int64_t{-1}));
  EXPECT_EQ(contents.keys.at("b"), std::make_pair("hello"s, int64_t{4102444800000}));
  EXPECT_EQ(contents.keys.at("c"), std::make_pair(std::string(30, 'a'), int64_t{-1}));
}

TEST(RdbReader, KnowsEveryFormOfAString) {
  EXPECT_EQ(value_of("\x00"s), "");
  EXPECT_EQ(value_of("\x03"s + "a\0b"s), "a\0b"s);
  EXPECT_EQ(value_of("\x40\x03"s + "abc"), "abc");
  EXPECT_EQ(value_of("\x41\x00"s + std::string(256, 'x')), std::string(256, 'x'));
  EXPECT_EQ(value_of("\x80\x00\x00\x00\x03"s + "abc"), "abc");
  EXPECT_EQ(value_of("\x81\x00\x00\x00\x00\x00\x00\x00\x03"s + "abc"), "abc");
  EXPECT_EQ(value_of("\xc0\x7f"s), "127");
  EXPECT_EQ(value_of("\xc0\x80"s), "-128");
  EXPECT_EQ(value_of("\xc1\x00\x80"s), "-32768");
  EXPECT_EQ(value_of("\xc1\xe8\x03"s), "1000");
  EXPECT_EQ(value_of("\xc2\xff\xff\xff\x7f"s), "2147483647");
  EXPECT_EQ(value_of("\xc2\x00\x00\x00\x80"s), "-2147483648");
  // LZF: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaa" as one literal and one back reference.
  EXPECT_EQ(value_of("\xc3\x05\x1e\x00"s + "a\xe0\x14\x00"s), std::string(30, 'a'));
}

TEST(RdbReader, KeysHaveTheSameForms) {
  const RdbContents contents =
      read_rdb(rdb_file("\0\xc0\x05\x01v\0\xc3\x05\x1e\x00"s + "a\xe0\x14\x00\x01w"s));
  EXPECT_EQ(contents.error, "");
  EXPECT_EQ(contents.keys.at("5").first, "v");
  EXPECT_EQ(contents.keys.at(std::string(30, 'a')).first, "w");
}

TEST(RdbReader, StringsLongerThanItsBufferComeWhole) {
  for (const size_t size : {size_t{1} << 18, (size_t{1} << 18) + 1, size_t{9} << 20}) {
    std::string value(size, '\0');
    std::mt19937_64 random(size);
    for (char& c : value) c = static_cast<char>(random());
    std::string field = "\x80"s;
    for (int i = 3; i >= 0; --i) field += static_cast<char>(size >> (8 * i));
    EXPECT_TRUE(value_of(field + value) == value) << size;
    const RdbContents contents = read_rdb(rdb_file("\0"s + field + value + "\x01v"));
    EXPECT_EQ(contents.error, "");
    EXPECT_TRUE(contents.keys.contains(value)) << size;
  }
}

TEST(RdbReader, TtlAndUsageRecordsApplyOnlyToTheNextKey) {
  const RdbContents contents = read_rdb(rdb_file(
      "\xfd\xe8\x03\x00\x00"s + string_key("s", "\x01v") + "\xfc\xd0\x07\x00\x00\x00\x00\x00\x00"s +
      "\xf9\x05" + string_key("lfu", "\x01v") + "\xf8\x41\x00"s + string_key("lru", "\x01v")));
  EXPECT_EQ(contents.error, "");
  EXPECT_EQ(contents.keys.at("s").second, 1'000'000);
  EXPECT_EQ(contents.keys.at("lfu").second, 2000);
  EXPECT_EQ(contents.keys.at("lru").second, -1);
}

TEST(RdbReader, SkipsEmptyContainersOfOthersAsRedisDoes) {
  for (const char type : {'\x01', '\x02', '\x04', '\x05', '\x12'}) {
    const std::string deadline = "\xfc" + std::string(8, '\x01');
    const std::string file =
        rdb_file(deadline + type + text("empty") + '\0' + string_key("k", text("v")));
    const RdbContents contents = read_rdb(file);
    EXPECT_EQ(contents.error, "");
    ASSERT_EQ(contents.keys.size(), 1u);
    EXPECT_EQ(contents.keys.at("k").second, storage::RdbReader::kNoExpiry);
    EXPECT_NE(read_rdb(file, {.own = true}).error, "");
  }
}

TEST(RdbReader, ReadsKnownRecordsInAFileOfAnyVersion) {
  for (int version = 1; version <= 20; ++version) {
    char digits[5];
    std::snprintf(digits, sizeof(digits), "%04d", version);
    std::string file = rdb_file("\xfe\x00"s + string_key("k", "\x01v"), digits);
    if (version < 5) file.resize(file.size() - 8);
    EXPECT_EQ(read_rdb(file).error, "") << version;
  }
  EXPECT_EQ(read_rdb(with_checksum("VALKEY081" + string_key("k", "\x01v") + "\xff")).keys.size(),
            1u);
  for (const char* header : {"REDIS0000", "REDIS00x9", "VALKEY011"}) {
    EXPECT_THAT(read_rdb(with_checksum(header + "\xff"s)).error,
                HasSubstr("is not a valid RDB version"));
  }
}

TEST(RdbReader, ReportsTheDatabaseOfEachKey) {
  const std::string file =
      rdb_file(string_key("a", "\x01v") + "\xfe\x05\xfb\x01\x00"s + string_key("b", "\x01v") +
               "\xfe\x00"s + string_key("c", "\x01v") + "\xfe\x43\xff"s + string_key("d", "\x01v"));
  storage::ViewSource source(file);
  storage::RdbReader reader(source);
  std::map<std::string, uint32_t> databases;
  for (auto item = reader.next(); item != storage::RdbReader::Item::kEnd; item = reader.next()) {
    ASSERT_TRUE(item.has_value()) << item.error();
    if (*item == storage::RdbReader::Item::kKey) {
      databases[std::string(reader.key())] = reader.database();
    }
  }
  EXPECT_EQ(databases,
            (std::map<std::string, uint32_t>{{"a", 0}, {"b", 5}, {"c", 0}, {"d", 1023}}));
}

TEST(RdbReader, ReportsHowManyKeysAreAnnounced) {
  const std::string file = rdb_file("\xfe\x00\xfb\x41\x00\x07"s);
  storage::ViewSource source(file);
  storage::RdbReader reader(source);
  ASSERT_EQ(reader.next(), storage::RdbReader::Item::kResize);
  EXPECT_EQ(reader.keys_announced(), 256u);
  EXPECT_EQ(reader.keys_with_expiry_announced(), 7u);
  ASSERT_EQ(reader.next(), storage::RdbReader::Item::kEnd);
  ASSERT_EQ(reader.next(), storage::RdbReader::Item::kEnd);
}

// --- what it refuses ---------------------------------------------------------------------------

TEST(RdbReader, AKeyOfATypeThatDoesNotExistHereIsNamed) {
  EXPECT_EQ(error_of("\x07\x01q\x01\0"s),
            "at byte 9: key 'q': RaftKV cannot store keys from module AAAAAAAAA");
  EXPECT_EQ(error_of("\x08\x01q"s),
            "at byte 9: key 'q': unknown value type 0x08 in RDB version 10");
  EXPECT_THAT(error_of("\xf2\x01q"s), HasSubstr("unknown opcode 0xf2 in RDB version 10"));
}

TEST(RdbReader, RedisAndValkeyNumberTheirNewTypesAndRecordsIndependently) {
  const auto in_valkey = [](const std::string& records) {
    return read_rdb(with_checksum("VALKEY080" + records + "\xff")).error;
  };
  const std::string hash_of_valkey = "\x16\x01q\x01\x01x\x01y" + std::string(8, '\xff');
  EXPECT_EQ(in_valkey(hash_of_valkey), "");
  EXPECT_NE(read_rdb(rdb_file(hash_of_valkey, "0012")).error, "");
  const std::string hash_of_redis = "\x18\x01q" + std::string(8, '\0') + "\x01\0\x01x\x01y"s;
  EXPECT_EQ(error_of(hash_of_redis), "");
  EXPECT_THAT(in_valkey(hash_of_redis), HasSubstr("unknown value type 0x18"));
  const std::string with_metadata = "\xf3\x01name\x02\x05\0"s + string_key("q", "\x01v");
  EXPECT_THAT(error_of(with_metadata),
              HasSubstr("'q': RaftKV cannot store keys with module metadata"));
  EXPECT_THAT(in_valkey(with_metadata), HasSubstr("while slots were being imported"));
}

TEST(RdbReader, TheKeyOfADamagedContainerIsNamed) {
  EXPECT_THAT(error_of("\x02\x01q\x02\x01x\x01x"s), testing::EndsWith(" (in key 'q')"));
}

TEST(RdbReader, ADatabaseThatCannotBeHereIsNamed) {
  EXPECT_THAT(error_of("\xfe\x44\x00"s + string_key("k", "\x01v")),
              HasSubstr("at byte 9: the file contains database 1024, "
                        "but the highest supported database number is 1023"));
}

TEST(RdbReader, LibrariesOfFunctionsAreItems) {
  const std::string file =
      test::rdb_file("\xf5\x14#!lua name=lib\nx = 1"s + string_key("k", "\x01v"));
  storage::ViewSource source(file);
  storage::RdbReader reader(source);
  ASSERT_EQ(reader.next(), storage::RdbReader::Item::kLibrary);
  EXPECT_EQ(reader.value(), "#!lua name=lib\nx = 1");
  EXPECT_EQ(reader.next(), storage::RdbReader::Item::kKey);
}

TEST(RdbReader, OldLibrariesAndDataOfModulesAreNamed) {
  EXPECT_THAT(error_of("\xf6\x03lib\x03LUA\x00\x01x"s),
              HasSubstr("function library 'lib' was saved"));
  // The id of "ReJSON-RL", as Redis packs it.
  EXPECT_THAT(error_of("\xf7\x81\x45\xe2\x49\x38\xdf\x91\x22\xe5\x02\x02\0"s),
              HasSubstr("data from the unsupported module"));
}

TEST(RdbReader, ANonRdbFileIsReportedAsSuch) {
  EXPECT_THAT(read_rdb("").error, HasSubstr("unexpected end of file while reading the header"));
  EXPECT_THAT(read_rdb("REDIS").error,
              HasSubstr("unexpected end of file while reading the header"));
  EXPECT_THAT(read_rdb("*3\r\n$3\r\nSET\r\n").error, HasSubstr("not an RDB file"));
}

TEST(RdbReader, LengthsAreCheckedAgainstWhatIsThere) {
  EXPECT_THAT(error_of(string_key("k", "\x80\x10\x00\x00\x00"s)),
              HasSubstr("exceeds the number of bytes left in the file"));
  EXPECT_THAT(error_of(string_key("k", "\x81\xff\xff\xff\xff\xff\xff\xff\xff"s)),
              HasSubstr("string limit of 536870912"));
  EXPECT_THAT(error_of(string_key("k", "\x82"s)), HasSubstr("invalid length prefix 0x82"));
  EXPECT_THAT(error_of(string_key("k", "\xc4"s)), HasSubstr("invalid string encoding 0xc4"));
  // A number is encoded where a length is expected.
  EXPECT_THAT(error_of("\xfe\xc0\x01"s), HasSubstr("invalid length prefix 0xc0"));
}

TEST(RdbReader, BadCompressionIsNoticed) {
  // The announced length is more than any compressed bytes can unpack to, so nothing is allocated.
  EXPECT_THAT(error_of(string_key("k", "\xc3\x05\x80\x20\x00\x00\x00"s + "\0a\xe0\x14\0"s)),
              HasSubstr("invalid lengths"));
  EXPECT_THAT(error_of(string_key("k", "\xc3\x05\x1f"s + "\0a\xe0\x14\0"s)),
              HasSubstr("could not decompress"));
  // A back reference to a place before the beginning of the text.
  EXPECT_THAT(error_of(string_key("k", "\xc3\x05\x1e"s + "\0a\xe0\x14\x09"s)),
              HasSubstr("could not decompress"));
  EXPECT_THAT(error_of(string_key("k", "\xc3\x00\x00"s)), HasSubstr("invalid lengths"));
}

TEST(RdbReader, TheChecksumIsOfEveryByte) {
  std::string file = rdb_file(string_key("k", "\x01v"));
  file[file.size() - 1] = static_cast<char>(file.back() ^ 1);
  EXPECT_THAT(read_rdb(file).error, HasSubstr("the file is damaged"));
}

TEST(RdbReader, AMissingChecksumIsFineUnlessOneIsRequired) {
  std::string file = rdb_file(string_key("k", "\x01v"));
  std::fill(file.end() - 8, file.end(), '\0');
  EXPECT_EQ(read_rdb(file).error, "");
  EXPECT_THAT(read_rdb(file, {.own = true}).error, HasSubstr("checksum is missing"));
  std::string old = rdb_file(string_key("k", "\x01v"), "0004");
  old.resize(old.size() - 8);
  EXPECT_EQ(read_rdb(old).error, "");
  EXPECT_THAT(read_rdb(old, {.own = true}).error, HasSubstr("checksum is missing"));
}

TEST(RdbReader, NothingMayFollowBehindTheEnd) {
  EXPECT_THAT(read_rdb(rdb_file("") + "x").error,
              HasSubstr("unexpected data after the EOF marker"));
}

// A file with all kinds of records, so that cuts and flipped bits reach each field.
std::string varied_file() {
  return rdb_file("\xfa\x09redis-ver\x06"s + "7.0.15\xfa\x01" + "n\xc0\x40\xfe\x00\xfb\x05\x02"s +
                  string_key("a", "\xc1\xe8\x03"s) + "\xfd\xe8\x03\x00\x00"s +
                  string_key("bb", "\x40\x05hello"s) + "\xfc\xd0\x07\x00\x00\x00\x00\x00\x00"s +
                  "\xf9\x05" + string_key("ccc", "\xc3\x05\x1e\x00"s + "a\xe0\x14\x00"s) +
                  "\xf8\x41\x00"s + string_key("d", "\x80\x00\x00\x00\x04"s + "long") +
                  string_key("e", "\xc2\x00\x00\x00\x80"s));
}

TEST(RdbReader, AFileThatEndsAtAnyByteIsRefused) {
  const std::string file = varied_file();
  ASSERT_EQ(read_rdb(file).error, "");
  ASSERT_EQ(read_rdb(file).keys.size(), 5u);
  for (size_t size = 0; size < file.size(); ++size) {
    const RdbContents contents = read_rdb(file.substr(0, size));
    EXPECT_THAT(contents.error, HasSubstr("at byte ")) << size;
  }
}

TEST(RdbReader, AFileWithAnyBitFlippedIsRefused) {
  const std::string file = varied_file();
  for (size_t byte = 0; byte < file.size(); ++byte) {
    for (int bit = 0; bit < 8; ++bit) {
      std::string damaged = file;
      damaged[byte] = static_cast<char>(damaged[byte] ^ (1 << bit));
      EXPECT_THAT(read_rdb(damaged).error, HasSubstr("at byte ")) << byte << "." << bit;
    }
  }
}

// Returns its bytes in pieces, does not know the total size, and may fail.
class PieceSource : public ByteSource {
 public:
  PieceSource(std::string_view bytes, size_t piece, size_t breaks_at = SIZE_MAX)
      : bytes_(bytes), piece_(piece), breaks_at_(breaks_at) {}
  Result<size_t> read(char* to, size_t size) override {
    if (given_ >= breaks_at_) return make_error(ErrorCode::kIo, "the disk is broken");
    const size_t count = std::min({size, piece_, bytes_.size() - given_});
    bytes_.copy(to, count, given_);
    given_ += count;
    return count;
  }
  std::optional<uint64_t> remaining() const override { return std::nullopt; }

 private:
  std::string_view bytes_;
  size_t piece_;
  size_t breaks_at_;
  size_t given_ = 0;
};

TEST(RdbReader, DistinguishesAFailedReadFromDamage) {
  PieceSource broken("REDIS0011", 1, /*breaks_at=*/3);
  EXPECT_EQ(storage::RdbReader(broken).next().error().code, ErrorCode::kIo);
  PieceSource cut_off("RED", 1);
  EXPECT_EQ(storage::RdbReader(cut_off).next().error().code, ErrorCode::kCorruption);
}

TEST(RdbReader, HowTheStreamIsSplitMakesNoDifference) {
  const std::string file = varied_file();
  const RdbContents whole = read_rdb(file);
  for (const size_t piece : {1, 2, 3, 7, 64}) {
    PieceSource source(file, piece);
    const RdbContents cut = read_rdb(source);
    EXPECT_EQ(cut.error, "");
    EXPECT_EQ(cut.keys, whole.keys);
    EXPECT_EQ(cut.aux, whole.aux);
  }
}

TEST(RdbReader, AStreamOfUnknownLengthThatEndsInALongStringIsRefused) {
  const std::string file =
      "REDIS0010"s + string_key("k", "\x80\x1f\x00\x00\x00"s) + std::string(1 << 20, 'x');
  PieceSource source(file, 4096);
  EXPECT_THAT(read_rdb(source).error, HasSubstr("unexpected end of file while reading a value"));
}

TEST(RdbReader, AReadThatFailsIsReportedWithItsReason) {
  const std::string file = varied_file();
  for (size_t at = 1; at < file.size(); ++at) {
    PieceSource source(file, 1, at);
    EXPECT_THAT(read_rdb(source).error, HasSubstr("the disk is broken")) << at;
  }
}

TEST(PrintableKey, EscapesAndShortens) {
  EXPECT_EQ(printable_key("a'b\n"), "'a\\x27b\\x0a'");
  EXPECT_EQ(printable_key(std::string(100, 'x')), "'" + std::string(64, 'x') + "'... (100 bytes)");
}

}  // namespace
}  // namespace raftkv::test
