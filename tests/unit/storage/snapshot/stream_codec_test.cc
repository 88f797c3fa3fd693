// Streams in RDB files: in our own form, in those of Redis 5, 7.0 and 7.2, and damaged ones.

#include <gtest/gtest.h>

#include "storage/data/type/stream.h"
#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/rdb/rdb_encoder.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"

namespace raftkv::test {
namespace {

using data::Stream;
using data::StreamId;

// Written by Redis 7.0: four entries, of which one is deleted, and a group with one consumer that
// has read two of them.
const std::string kId = "\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01"s;  // 1-1
const std::string kId2 = "\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\0"s;   // 2-0
const std::string kListpack =
    "\x4c\0\0\0\x1f\0\x03\x01\x01\x01\x02\x01\x81"
    "a\x02\x81"
    "b\x02\0\x01\x02\x01\0\x01\0\x01\x01\x01\x02\x01\x05\x01\x03\x01\0\x01\x01\x01\x03\x01\x81x\x02"
    "\x05\x01\0\x01\x01\x01\xdf\xff\x02\x01\x01\x81"
    "c\x02\x09\x01\x06\x01\x02\x01\x02\x01\xdf\xff\x02\x03\x01\x81x\x02\x05\x01\xff"s;
const std::string kNodes = "\x01\x10"s + kId + "\x40\x4c" + kListpack;
const std::string kTime = "\xbd\xba\xc4\x83\xa2\x01\0\0"s;

enum Form : char { kRedis5 = 15, kRedis70 = 19, kRedis72 = 21 };

std::string stream_of(Form form) {
  const std::string unknown = "\x81"s + std::string(8, '\xff');
  std::string body = std::string(1, form) + kNodes + "\x03\x03\0"s;
  if (form != kRedis5) body += "\x01\x01\x01\x02\x04"s;
  body += "\x01\x01g\x02\0"s + (form == kRedis5 ? ""s : unknown);
  body += "\x02"s + kId + kTime + "\x01"s + kId2 + kTime + "\x01"s;
  body +=
      "\x01\x01"
      "c"s +
      kTime + (form == kRedis72 ? "\xbc" + kTime.substr(1) : ""s);
  return body + "\x02"s + kId + kId2;
}

std::expected<data::ValueRef, storage::PayloadError> restore(const std::string& body) {
  // This string on the heap has exactly the right size, so a sanitizer notices each byte that is
  // read after its end.
  return storage::restore_value(with_checksum(body + "\x0b\0"s));
}

// Going through all names for each deleted entry would keep all replicas busy for minutes.
TEST(StreamCodec, PassesOverDeletedEntriesHoweverManyNamesThereAre) {
  constexpr int kNames = 30'000;
  constexpr int kDeleted = 1'000'000;
  storage::ListpackWriter node;
  for (const int number : {0, kDeleted, kNames}) node.append(std::to_string(number));
  for (int i = 0; i < kNames; ++i) node.append("1");
  node.append("0");
  for (int i = 0; i < kDeleted; ++i) {
    for (const char* element : {"1", "0", "0", "0", "4"}) node.append(element);
  }
  const std::string listpack = node.finish();
  std::string body = std::string(1, kRedis70) + "\x01\x10"s + kId;
  storage::append_rdb_length(body, listpack.size());
  const auto value = restore(body + listpack + std::string(9, '\0'));
  ASSERT_TRUE(value.has_value()) << value.error().text;
  EXPECT_EQ(data::view_of<Stream>(*value).size(), 0u);
}

std::string text_of(const Stream& stream) {
  std::string text;
  for (Stream::Iterator entry = stream.at(0); entry; entry.next()) {
    text += std::to_string(entry.id().ms) + "-" + std::to_string(entry.id().seq) + ":";
    for (Stream::Fields fields = entry.fields(); fields.left() != 0;) {
      const Stream::Field field = fields.next();
      text.append(field.name).append("=").append(field.value).append(",");
    }
  }
  return text;
}

TEST(StreamCodec, ReadsTheThreeFormsOfRedis) {
  for (const Form form : {kRedis5, kRedis70, kRedis72}) {
    const auto value = restore(stream_of(form));
    ASSERT_TRUE(value.has_value()) << value.error().text;
    const auto stream = data::view_of<Stream>(*value);
    EXPECT_EQ(text_of(stream), "1-1:a=1,b=2,2-0:c=9,3-0:a=3,b=x,");
    EXPECT_EQ(stream.head().last_id, (StreamId{3, 0}));
    EXPECT_EQ(stream.head().max_deleted_id, form == kRedis5 ? StreamId{} : (StreamId{1, 2}));
    EXPECT_EQ(stream.head().entries_added, form == kRedis5 ? 3u : 4u);
    const auto group = stream.groups().find("g");
    ASSERT_TRUE(group);
    EXPECT_EQ(group->last_id, (StreamId{2, 0}));
    EXPECT_EQ(group->entries_read, -1);
    const auto consumer = stream.groups().find_consumer(group->number, "c");
    ASSERT_TRUE(consumer);
    EXPECT_EQ(consumer->seen_ms, 1797507037885);
    EXPECT_EQ(consumer->active_ms, form == kRedis72 ? 1797507037884 : 1797507037885);
    EXPECT_EQ(stream.groups().pending_count(group->number, consumer->number), 2u);
    EXPECT_EQ(stream.groups().delivery(group->number, {2, 0})->count, 1u);
  }
}

TEST(StreamCodec, CountsTheEntriesIfRedisHasStoredAWrongLength) {
  for (const Form form : {kRedis5, kRedis70}) {
    std::string body = stream_of(form);
    body[1 + kNodes.size()] = 5;
    const auto value = restore(body);
    ASSERT_TRUE(value.has_value()) << value.error().text;
    const auto stream = data::view_of<Stream>(*value);
    EXPECT_EQ(stream.size(), 3u);
    EXPECT_EQ(stream.head().entries_added, form == kRedis5 ? 3u : 4u);
  }
}

TEST(StreamCodec, ADumpHasActiveTimesAfterAValueOfRedis70) {
  const auto dumped = [](Form form) {
    const std::string payload = storage::dump_value(*restore(stream_of(form))).str();
    return payload.substr(0, payload.size() - storage::kFooterBytes);
  };
  const std::string field = dumped(kRedis70) + "\xfa\x0draftkv-active";
  const std::string time = "\xbc" + kTime.substr(1);
  EXPECT_EQ(dumped(kRedis72), field + "\x08" + time);
  EXPECT_EQ(storage::dump_value(*restore(dumped(kRedis72))).str(),
            with_checksum(dumped(kRedis72) + "\x0a\0"s));
  for (const std::string& times : {""s, "\0"s, "\x09" + time + "x", "\x10" + time + time}) {
    EXPECT_FALSE(restore(field + times).has_value()) << times.size();
  }
}

// Whatever the bytes are, the result must be an error or a valid stream.
TEST(StreamCodec, SurvivesEveryChangedByte) {
  size_t accepted = 0;
  const std::string whole = stream_of(kRedis70);
  for (size_t at = 1; at < whole.size(); ++at) {
    EXPECT_FALSE(restore(whole.substr(0, at)).has_value()) << at;
    for (int byte = 0; byte < 256; ++byte) {
      std::string changed = whole;
      changed[at] = static_cast<char>(byte);
      const auto value = restore(changed);
      if (!value) continue;
      ++accepted;
      for (const data::BTree& tree : value->trees()) ASSERT_EQ(tree.check_invariants(), "");
      const auto again = storage::restore_value(storage::dump_value(*value).str());
      ASSERT_TRUE(again.has_value()) << at << ": " << again.error().text;
      ASSERT_EQ(text_of(data::view_of<Stream>(*again)), text_of(data::view_of<Stream>(*value)));
    }
  }
  EXPECT_GT(accepted, 1000u);  // changed values and times are accepted
}

// A replica that was restored from a snapshot must agree with the others.
TEST(StreamCodec, ASnapshotHoldsAllThatCanBeSeen) {
  data::Keyspace keyspace(1);
  {
    auto stream = keyspace.edit<Stream>("s");
    for (uint64_t i = 0; i < 1000; ++i) {
      data::NewEntry entry(*stream);
      entry.add({i < 500 ? "name" : "other", std::to_string(i)});
      if (i % 7 == 0) entry.add({"more", std::string(i, 'x')});
      stream->add({1'700'000'000'000 + i / 3, i % 3}, entry);
    }
    stream->erase_oldest(10);
    stream->erase(StreamId{1'700'000'000'010, 1});
    stream->set_head({{1'700'000'001'000, 0}, {1'700'000'000'010, 1}, 1005});
    auto groups = stream->groups();
    for (const char* name : {"1", "b", "a"}) {
      const uint64_t group = groups.create(name, {1'700'000'000'100, 0}, 7);
      for (uint64_t i = 0; i < 300; ++i) {
        const uint64_t consumer = groups.touch_consumer(group, std::to_string(i % 3), 5);
        groups.deliver(group, {1'700'000'000'000 + i, 0}, {consumer, 1'700'000'000'000, i});
      }
      // More than fit into one field of active times. The first three were never active.
      for (int i = 3; i < 500; ++i) {
        groups.set_active(group, groups.touch_consumer(group, std::to_string(i), 1000), i);
      }
    }
    keyspace.edit<Stream>("empty")->set_head({{5, 0}, {}, 1});
    // Only the first of these names is stored separately from the entries.
    auto long_names = keyspace.edit<Stream>("long names");
    for (uint64_t i = 1; i < 4; ++i) {
      data::NewEntry entry(*long_names);
      for (const char name : {'a', 'b'}) entry.add({std::string(200, name), "value"});
      long_names->add({i, 0}, entry);
    }
    long_names->set_head({{3, 0}, {}, 3});
  }
  storage::RdbBlock block;
  storage::RdbEncoder encoder(block);
  encoder.header();
  keyspace.for_each([&](const data::Entry& entry) { encoder.entry(entry); });
  encoder.end_mark();
  const std::string file = with_checksum(packed(block));
  storage::ViewSource source(file);
  storage::RdbReader reader(source, {.own = true});
  data::Databases loaded(2);
  while (true) {
    const auto item = reader.next();
    ASSERT_TRUE(item.has_value()) << item.error();
    if (*item == storage::RdbReader::Item::kEnd) break;
    ASSERT_TRUE(storage::store_key(reader, loaded));
  }
  EXPECT_EQ(loaded.size(), 3u);
  EXPECT_EQ(loaded.digest(1), keyspace.digest(1));
}

}  // namespace
}  // namespace raftkv::test
