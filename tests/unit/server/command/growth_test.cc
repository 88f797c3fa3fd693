// The memory that the leader counts for a command before it enters the log, compared with what the
// command really takes.
#include <gtest/gtest.h>

#include "server/command/growth.h"
#include "storage/snapshot/crc64.h"
#include "storage/snapshot/rdb_encoder.h"
#include "storage/snapshot/type/listpack.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

// Many small numbers, in the shortest form that an RDB file can have.
std::string packed_numbers(uint8_t code) {
  constexpr int kNumbers = 20'000;
  constexpr uint8_t kIntegers = 11;
  if (code == kIntegers) {
    const uint32_t header[] = {sizeof(int16_t), kNumbers};
    std::string bytes(reinterpret_cast<const char*>(header), sizeof(header));
    for (int16_t i = 0; i < kNumbers; ++i) {
      const int16_t number = static_cast<int16_t>(i - kNumbers);
      bytes.append(reinterpret_cast<const char*>(&number), sizeof(number));
    }
    return bytes;
  }
  const bool has_values = code == 16 || code == 17;
  storage::ListpackWriter packed;
  for (int i = 0; i < kNumbers; ++i) {
    packed.append(std::to_string(i - 4000));
    if (has_values) packed.append("1");
  }
  return packed.finish();
}

std::string payload_of(uint8_t code) {
  const std::string packed = packed_numbers(code);
  std::string body(1, static_cast<char>(code));
  constexpr uint8_t kListpacks = 18;
  if (code == kListpacks) body += "\x01\x02";
  storage::append_rdb_length(body, packed.size());
  body += packed;
  body.append("\x0a\0", 2);
  const uint64_t sum = storage::crc64(0, body);
  return body.append(reinterpret_cast<const char*>(&sum), sizeof(sum));
}

TEST(Growth, OfAPackedContainerIsWhatItTakesUnpacked) {
  for (const uint8_t code : {11, 16, 17, 18, 20}) {
    DataWorld world;
    const std::string payload = payload_of(code);
    const std::vector<std::string_view> args = {"RESTORE", "k", "0", payload};
    const server::Growth counted = server::growth::of_restore({.databases = world.databases}, args);
    const size_t before = world.keyspace.live_memory();
    ASSERT_EQ(world.call({"RESTORE", "k", "0", payload}), "OK") << int{code};
    const size_t taken = world.keyspace.live_memory() - before;
    EXPECT_LE(taken, counted.bytes + payload.size()) << int{code};
    EXPECT_GE(3 * taken, counted.bytes) << int{code} << ": no more than need be";
  }
}

// The result has longer scores than its source, or a second tree.
TEST(Growth, OfAStoredSortedSetIsWhatItTakes) {
  constexpr int kMembers = 30'000;
  const std::string scaled = "ZUNIONSTORE to 1 k WEIGHTS 0.12345";
  const std::string distances = "GEOSEARCHSTORE to k FROMLONLAT 0 0 BYRADIUS 30000 km STOREDIST";
  const std::string old_distances = "GEORADIUS k 0 0 30000 km STOREDIST to";
  const std::vector<std::pair<std::string, std::string>> cases = {{"SADD k", scaled},
                                                                  {"ZADD k 1", scaled},
                                                                  {"ZADD k 1", distances},
                                                                  {"ZADD k 1", old_distances}};
  for (const auto& [add, store] : cases) {
    for (const size_t length : {5, 100}) {
      SCOPED_TRACE(add + ", members of " + std::to_string(length) + " bytes, " + store);
      DataWorld world;
      for (int i = 0; i < kMembers; ++i) {
        std::string member = std::to_string(10'000 + i);
        member.resize(length, 'm');
        world.run(add + " " + member);
      }
      const std::vector<std::string> words = split_words(store);
      const std::vector<std::string_view> args(words.begin(), words.end());
      const server::CommandSpec* spec = server::CommandTable::instance().resolve(args);
      const server::Growth counted = spec->growth({.databases = world.databases}, args);
      const size_t before = world.keyspace.live_memory();
      ASSERT_EQ(world.call(words), std::to_string(kMembers));
      EXPECT_LE(world.keyspace.live_memory() - before, counted.bytes);
    }
  }
}

// Groups and pending entries take more memory than they take in a file.
TEST(Growth, OfAStreamCountsItsGroups) {
  DataWorld world;
  for (int i = 0; i < 20'000; ++i) world.call({"XADD", "s", "*", "a", "1"});
  for (int i = 0; i < 20'000; ++i) {
    world.call({"XGROUP", "CREATE", "s", std::to_string(i), i < 5 ? "0" : "$"});
  }
  for (int i = 0; i < 5; ++i) {
    world.call({"XREADGROUP", "GROUP", std::to_string(i), "c", "STREAMS", "s", ">"});
  }
  const std::string reply = world.run_bytes({"DUMP", "s"});
  const size_t begin = reply.find('\n') + 1;
  const std::string payload = reply.substr(begin, reply.size() - begin - 2);
  const std::vector<std::string_view> args = {"RESTORE", "k", "0", payload};
  const server::Growth counted = server::growth::of_restore({.databases = world.databases}, args);
  const size_t before = world.keyspace.live_memory();
  ASSERT_EQ(world.call({"RESTORE", "k", "0", payload}), "OK");
  EXPECT_LE(world.keyspace.live_memory() - before, counted.bytes + payload.size());
}

}  // namespace
}  // namespace raftkv::test
