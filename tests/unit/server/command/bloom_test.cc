// Bloom filters. The bytes and the false positives in here are those that RedisBloom 8.8 has given.
#include "storage/data/type/bloom.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <functional>

#include "server/command/args/portable_math.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/support/run_local.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

using data::Bloom;
using testing::HasSubstr;

std::string bytes_of_hex(std::string_view hex) {
  std::string bytes;
  for (; !hex.empty(); hex.remove_prefix(2)) {
    bytes += static_cast<char>(std::stoi(std::string(hex.substr(0, 2)), nullptr, 16));
  }
  return bytes;
}

// What RedisBloom had after create_fruit(): its DUMP, and the first reply of BF.SCANDUMP.
const std::string kFruitDump = bytes_of_hex(
    "07813016e5a289bef80402030202020502020202047b14ae47e17a743f020804e9862fb2350e264002404002000508"
    "0213820a4206022202020204047b14ae47e17a643f0209044af7d49edef0284002404002000508000214a000050840"
    "0201000e00e880a55f6dcac82e");
const std::string kFruitHeader = bytes_of_hex(
    "03000000000000000200000005000000020000000800000000000000400000000000000002000000000000007b14ae"
    "47e17a743fe9862fb2350e264008000000020000000000000000080000000000000040000000000000000100000000"
    "0000007b14ae47e17a643f4af7d49edef0284009000000040000000000000000");
constexpr char kLongFruit[] = "a longer item than eight bytes";

std::string without_footer(const std::string& dump) {
  return dump.substr(0, dump.size() - storage::kFooterBytes);
}

class BloomFilters : public testing::Test, public DataWorld {
 protected:
  void create_fruit() {
    ASSERT_EQ(call({"BF.INSERT", "k", "CAPACITY", "2", "ITEMS", "apple", "banana", kLongFruit}),
              "[1, 1, 1]");
  }
  void add_numbers(int count) {
    for (int i = 0; i < count; ++i) call({"BF.ADD", "k", std::to_string(i)});
  }
  std::string dump(const std::string& key) {
    const std::string quoted = call({"DUMP", key});
    return quoted.substr(1, quoted.size() - 2);
  }
  std::string restore(std::string body) {
    storage::append_footer(body);
    return call({"RESTORE", "k", "0", body});
  }
  // Gives BF.LOADCHUNK the header of create_fruit() after a change.
  std::string load_header(const std::function<void(Bloom::Header&)>& change) {
    Bloom::Header header = Bloom::Header::parse(kFruitHeader).value();
    change(header);
    return call({"BF.LOADCHUNK", "k", "1", header.serialize()});
  }
};

TEST_F(BloomFilters, TheBytesAreThoseOfRedisBloom) {
  create_fruit();
  EXPECT_EQ(without_footer(dump("k")), without_footer(kFruitDump));
  EXPECT_EQ(call({"BF.SCANDUMP", "k", "0"}), "[1, '" + kFruitHeader + "']");
  EXPECT_EQ(run("BF.DEBUG k"),
            "['size:3', 'bytes:8 bits:64 hashes:8 hashwidth:64 capacity:2 size:2 ratio:0.005', "
            "'bytes:8 bits:64 hashes:9 hashwidth:64 capacity:4 size:1 ratio:0.0025']");
  EXPECT_EQ(run("TYPE k"), "MBbloom--");
  EXPECT_EQ(run("OBJECT ENCODING k"), "'raw'");
  EXPECT_EQ(run("SCAN 0 TYPE MBbloom--"), "['0', ['k']]");
}

TEST_F(BloomFilters, ADumpOfRedisBloomGivesItsAnswersAndItsDigest) {
  ASSERT_EQ(call({"RESTORE", "k", "0", kFruitDump}), "OK");
  EXPECT_EQ(call({"BF.MEXISTS", "k", "apple", "cherry", "banana", kLongFruit}), "[1, 0, 1, 1]");
  const auto restored = digest();
  run("DEL k");
  create_fruit();
  EXPECT_EQ(digest(), restored);
}

TEST_F(BloomFilters, AGrownChainHasTheFalsePositivesOfRedisBloom) {
  add_numbers(1000);
  EXPECT_EQ(run("BF.INFO k"),
            "[Capacity, 1500, Size, 2976, Number of filters, 4, Number of items inserted, 993, "
            "Expansion rate, 2]");
  std::vector<int> wrong;
  for (int i = 0; i < 2000; ++i) {
    if (call({"BF.EXISTS", "k", std::to_string(i)}) != (i < 1000 ? "1" : "0")) wrong.push_back(i);
  }
  EXPECT_EQ(wrong, (std::vector{1004, 1084, 1412, 1433, 1475, 1491, 1535, 1676, 1798, 1999}));
}

TEST_F(BloomFilters, Resp3HasBooleansAndMaps) {
  protocol = resp::Protocol::kResp3;
  EXPECT_EQ(run("BF.INSERT k NONSCALING ITEMS a a"), "[true, false]");
  EXPECT_EQ(run("BF.ADD k b"), "true");
  EXPECT_EQ(run("BF.MEXISTS k a c"), "[true, false]");
  EXPECT_EQ(run("BF.INFO k expansion"), "{Expansion rate: nil}");
  protocol = resp::Protocol::kResp2;
  EXPECT_EQ(run("BF.INFO k ITEMS"), "[2]");
}

TEST_F(BloomFilters, AFullFilterThatDoesNotScaleEndsTheCall) {
  ASSERT_EQ(run("BF.RESERVE k 0.0001 2 NONSCALING"), "OK");
  EXPECT_EQ(run("BF.MADD k a b a c a"), "[1, 1, 0, -ERR non scaling filter is full]");
  EXPECT_EQ(run("BF.CARD k"), "2");
}

TEST_F(BloomFilters, AChainStopsGrowingAtItsLimits) {
  ASSERT_EQ(run("BF.RESERVE tiny 1e-323 1"), "OK");  // its error rate can't be halved again
  EXPECT_EQ(run("BF.MADD tiny a b a"), "[1, -ERR problem inserting into filter, 0]");
  ASSERT_EQ(load_header([](Bloom::Header& header) {
              header.chain.items = 2 + (header.filters[1].items = 4);
              header.chain.expansion = UINT32_MAX;
            }),
            "OK");
  EXPECT_EQ(run("BF.ADD k a"), "-ERR problem inserting into filter");
  EXPECT_EQ(run("BF.INFO k FILTERS"), "[2]");
}

TEST_F(BloomFilters, AnImportFailsInsteadOfLosingItems) {
  run("BF.RESERVE k 1e-323 1");
  const std::string_view args[] = {"BF.MADD", "k", "a", "b"};
  resp::ReplyBuffer bytes;
  resp::ReplyWriter reply(bytes);
  server::DataContext context{databases, 0, {.imported = true}, args, reply};
  server::CommandTable::instance().resolve(args)->data(context);
  EXPECT_EQ(bytes.str(), "-ERR problem inserting into filter\r\n");
}

TEST_F(BloomFilters, WrongCallsCreateNothing) {
  run("SET text x");
  const std::pair<const char*, const char*> kCalls[] = {
      {"BF.RESERVE k x 1", "-ERR bad error rate"},
      {"BF.RESERVE k 1 1", "-ERR error rate must be in the range (0.000000, 1.000000)"},
      {"BF.RESERVE k 0.1 1.5", "-ERR bad capacity"},
      {"BF.RESERVE k 0.1 0", "-ERR capacity must be in the range [1, 1073741824]"},
      {"BF.RESERVE k 0.1 1 EXPANSION", "-ERR no expansion"},
      {"BF.RESERVE k 0.1 1 EXPANSION 32769", "-ERR expansion must be in the range [0, 32768]"},
      {"BF.RESERVE k 0.1 1 EXPANSION 2 NONSCALING", "-Nonscaling filters cannot expand"},
      {"BF.RESERVE k 5e-324 1", "-ERR could not create filter"},
      {"BF.RESERVE k 0.01 1073741824", "-ERR a Bloom filter cannot exceed 512 MiB"},
      {"BF.RESERVE text 0.1 1", "-WRONGTYPE"},
      {"BF.INSERT k CAPACITY 0 ITEMS a", "-Bad capacity"},
      {"BF.INSERT k ERROR nan ITEMS a", "-Bad error rate"},
      {"BF.INSERT k EXPANSION -1 ITEMS a", "-Bad expansion"},
      {"BF.INSERT k SEED 1 ITEMS a", "-Unknown argument received"},
      {"BF.INSERT k NONSCALING ITEMS", "-ERR wrong number of arguments"},
      {"BF.INSERT k NOCREATE ITEMS a", "-ERR not found"},
      {"BF.LOADCHUNK k 2 x", "-ERR not found"},
      {"BF.INFO k", "-ERR not found"},
      {"BF.CARD k", "0"},
      {"BF.CARD text", "-WRONGTYPE"},
      {"BF.EXISTS text a", "0"}};
  for (const auto& [line, reply] : kCalls)
    EXPECT_THAT(run(line), testing::StartsWith(reply)) << line;
  EXPECT_EQ(run("EXISTS k"), "0");
}

TEST_F(BloomFilters, ChunksOfAnySizeRebuildAFilter) {
  add_numbers(1000);
  data::Clock clock;
  const data::ValueRef value = data::share(*keyspace.find("k", clock));
  const auto bloom = data::view_of<Bloom>(value);
  const Bloom::Header header = bloom.header();
  for (const uint64_t chunk_bytes : {1, 100, 127, 5000}) {
    run("DEL copy");
    ASSERT_EQ(call({"BF.LOADCHUNK", "copy", "1", header.serialize()}), "OK");
    for (uint64_t offset = 0; offset < header.bytes();) {
      const std::string chunk =
          bloom.read(offset, std::min(chunk_bytes, header.bytes_from(offset)));
      offset += chunk.size();
      ASSERT_EQ(call({"BF.LOADCHUNK", "copy", std::to_string(offset + 1), chunk}), "OK");
    }
    EXPECT_EQ(dump("copy"), dump("k")) << chunk_bytes;
  }
}

TEST_F(BloomFilters, AChunkStaysWithinOneFilter) {
  create_fruit();
  EXPECT_EQ(call({"BF.SCANDUMP", "k", "7"}), "[9, '\x02\x22']");
  EXPECT_EQ(run("BF.SCANDUMP k 17"), "[0, '']");
  EXPECT_EQ(run("BF.SCANDUMP k -1"), "[0, '']");
  EXPECT_EQ(run("BF.LOADCHUNK k 10 ab"), "-ERR invalid chunk - Too big for current filter");
  EXPECT_EQ(run("BF.LOADCHUNK k 19 ab"), "-ERR invalid offset - no link found");
  EXPECT_EQ(run("BF.LOADCHUNK k 2 ab"), "-ERR invalid offset - no link found");
  EXPECT_EQ(run("BF.LOADCHUNK k 1 ab"), "-ERR received bad data");
  EXPECT_EQ(without_footer(dump("k")), without_footer(kFruitDump));
}

TEST_F(BloomFilters, HostileHeadersAreRefused) {
  using Header = Bloom::Header;
  const std::function<void(Header&)> kDamages[] = {
      [](Header& h) { h.chain.filters = 3; },
      [](Header& h) { h = {}; },
      [](Header& h) { h.chain.items = 4; },
      [](Header& h) { h.chain.options |= 16; },
      [](Header& h) { h.filters[1].bits = h.filters[1].bytes = 0; },
      [](Header& h) { h.filters[1].bits = 72; },
      [](Header& h) { h.filters[1].bytes += uint64_t{1} << 61; },  // times 8 it wraps around
      [](Header& h) { h.filters[1].error = NAN; },
      [](Header& h) { h.filters[1].bits_per_item = NAN; },
      [](Header& h) { h.filters[1].bits_per_item = h.filters[1].hashes = 0; },
      [](Header& h) { h.filters[1].hashes = 693'147'181, h.filters[1].bits_per_item = 1e9; },
      [](Header& h) { h.filters[1].capacity = UINT64_MAX; },
      [](Header& h) { h.filters[0].capacity = 1; },
      [](Header& h) { h.filters[1].power_of_two = 6; }};
  for (const auto& damage : kDamages) {
    EXPECT_EQ(load_header(damage), "-ERR received bad data") << &damage - kDamages;
  }
  EXPECT_THAT(load_header([](Header& h) { h.chain.options = 0; }), HasSubstr("before 2.2"));
  EXPECT_THAT(load_header([](Header& h) {
                h.filters[1].bits = 8 * (h.filters[1].bytes = Bloom::kBytesMax);
              }),
              HasSubstr("cannot exceed 512 MiB"));
  EXPECT_EQ(run("EXISTS k"), "0");
}

TEST_F(BloomFilters, ADamagedPayloadIsRefusedOrWorks) {
  const std::string body = without_footer(kFruitDump);
  for (size_t size = 0; size < body.size(); ++size) {
    EXPECT_THAT(restore(body.substr(0, size)), testing::StartsWith("-ERR")) << size;
  }
  size_t accepted = 0;
  for (size_t bit = 0; bit < 8 * body.size(); ++bit) {
    std::string damaged = body;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ 1 << bit % 8);
    if (restore(damaged) != "OK") continue;
    ++accepted;
    if (!run("BF.ADD k cherry").starts_with('-')) {
      EXPECT_EQ(run("BF.EXISTS k cherry"), "1") << bit;
    }
    EXPECT_EQ(call({"RESTORE", "k", "0", dump("k"), "REPLACE"}), "OK") << bit;
    run("DEL k");
  }
  EXPECT_GE(accepted, 128u) << "the bits of the two bitmaps";
}

TEST_F(BloomFilters, AFilterThatRaftKVCannotHoldIsNamed) {
  const auto error_with = [](size_t at, char byte) {
    std::string body = without_footer(kFruitDump);
    body[at] = byte;
    storage::append_footer(body);
    const auto value = storage::restore_value(body);
    const bool named = !value && value.error().kind == storage::PayloadError::Kind::kUnsupported;
    return named ? value.error().text : "";
  };
  EXPECT_EQ(error_with(9, 3), "from module MBbloom-- with encoding version 3");
  EXPECT_EQ(error_with(15, 4),
            "with a Bloom filter created by a RedisBloom version older than 2.2");
}

TEST(BloomModule, ItIsShownAsInRedis) {
  LocalWorld world;
  const auto run = [&](std::vector<std::string_view> words) { return readable(world.run(words)); };
  EXPECT_THAT(run({"MODULE", "LIST"}),
              HasSubstr("['name', 'bf', 'ver', 80800, 'path', '', 'args', []]"));
  EXPECT_THAT(world.run({"INFO", "modules"}), HasSubstr("module:name=bf,ver=80800,"));
  EXPECT_THAT(run({"COMMAND", "INFO", "bf.add"}),
              HasSubstr("[write, denyoom, module], 1, 1, 1, [@write, @bloom]"));
  EXPECT_THAT(run({"COMMAND", "INFO", "bf.card"}), HasSubstr("[@read, @fast, @bloom]"));
  EXPECT_THAT(run({"COMMAND", "DOCS", "bf.card"}),
              HasSubstr("'group', 'module', 'complexity', 'O(1)', 'module', 'bf'"));
  EXPECT_THAT(world.run({"COMMAND", "LIST", "FILTERBY", "MODULE", "bf"}),
              testing::StartsWith("*11\r\n"));
  EXPECT_THAT(world.run({"ACL", "CAT", "bloom"}), testing::StartsWith("*11\r\n"));
}

// The C library gets the last bit of the first one wrong.
TEST(Logarithm, IsRoundedCorrectly) {
  EXPECT_EQ(server::logarithm(2.34375e-09), -0x1.3df1b845a96efp+4);
  EXPECT_EQ(server::logarithm(0.005), -0x1.5317a1b949c53p+2);
  EXPECT_EQ(server::logarithm(5e-324), -0x1.74385446d71c3p+9);
  EXPECT_EQ(server::logarithm(1), 0);
}

}  // namespace
}  // namespace raftkv::test
