// Compares streams and their groups with simple containers of the standard library, for different
// sizes.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "storage/data/type/stream.h"

namespace raftkv::data {
namespace {

using FieldList = std::vector<std::pair<std::string, std::string>>;

class StreamWorld {
 public:
  explicit StreamWorld(uint64_t seed) : random_(seed), editor(trees, lazy_free) {}

  uint64_t below(uint64_t limit) { return random_() % limit; }

  // Often the same names, sometimes only the first of them, seldom other ones.
  FieldList fields() {
    FieldList fields;
    const uint64_t kind = below(10);
    const uint64_t count = kind < 6 ? 2 : 1 + below(4);
    for (uint64_t i = 0; i < count; ++i) {
      std::string name = "name" + std::to_string(kind == 9 ? below(4) : i);
      fields.emplace_back(std::move(name), std::string(below(200) == 0 ? 900 : below(12), 'v'));
    }
    return fields;
  }

  void add(StreamId id, const FieldList& fields) {
    NewEntry entry(editor);
    for (const auto& [name, value] : fields) entry.add({name, value});
    editor.add(id, entry);
  }

  void expect_in_order() const {
    for (const BTree& tree : trees) ASSERT_EQ(tree.check_invariants(), "");
  }

 private:
  std::mt19937_64 random_;
  Trees trees;
  LazyFreeQueue lazy_free;

 public:
  Stream::Editor editor;
};

FieldList fields_of(const Stream::Iterator& entry) {
  FieldList list;
  for (Stream::Fields fields = entry.fields(); fields.left() != 0;) {
    const Stream::Field field = fields.next();
    list.emplace_back(field.name, field.value);
  }
  return list;
}

using StreamModel = std::map<StreamId, FieldList>;

void expect_same(const Stream& stream, const StreamModel& model) {
  ASSERT_EQ(stream.size(), model.size());
  Stream::Iterator at = stream.at(0);
  for (const auto& [id, fields] : model) {
    ASSERT_EQ(at.id(), id);
    ASSERT_EQ(fields_of(at), fields);
    at.next();
  }
  ASSERT_FALSE(at);
}

TEST(StreamType, DoesWhatAMapDoes) {
  StreamWorld world(1);
  StreamModel model;
  StreamId last;
  for (int step = 0; step < 30'000; ++step) {
    const uint64_t kind = world.below(100);
    if (kind < 80) {
      last = world.below(3) == 0 ? StreamId{last.ms + 1 + world.below(1 << 20), world.below(300)}
                                 : StreamId{last.ms, last.seq + 1 + world.below(3)};
      const FieldList fields = world.fields();
      world.add(last, fields);
      model.emplace(last, fields);
    } else if (kind < 99) {
      const StreamId id = model.empty() ? StreamId{} : [&] {
        const uint64_t rank = world.below(model.size() + 1);
        return rank == model.size() ? last : world.editor.at(rank).id();
      }();
      ASSERT_EQ(world.editor.erase(id), model.erase(id) == 1);
    } else {
      const uint64_t number =
          world.below(50) == 0 ? model.size() : world.below(model.size() + 1) / 2;
      model.erase(model.begin(), std::next(model.begin(), static_cast<std::ptrdiff_t>(number)));
      world.editor.erase_oldest(number);
    }
    const StreamId id{last.ms - std::min(last.ms, world.below(1 << 22)), world.below(300)};
    const auto behind = model.lower_bound(id);
    const auto before = static_cast<uint64_t>(std::distance(model.begin(), behind));
    ASSERT_EQ(world.editor.count_before(id), before);
    ASSERT_EQ(world.editor.count_after(id),
              model.size() - before - (behind != model.end() && behind->first == id ? 1 : 0));
    if (step % 1000 == 0) {
      expect_same(world.editor, model);
      world.expect_in_order();
    }
  }
  expect_same(world.editor, model);
}

// Otherwise a replica that was restored from a snapshot could differ from the others.
TEST(StreamType, KeepsTheNamesOfTheFirstEntryUntilNoneIsLeft) {
  StreamWorld world(1);
  EXPECT_EQ(world.editor.names(), "");
  world.add({1, 0}, {{"a", "1"}, {"b", "2"}});
  EXPECT_EQ(world.editor.names(),
            "\x01"
            "a\x01"
            "b");
  world.add({2, 0}, {{"c", "3"}});
  world.editor.erase(StreamId{1, 0});
  EXPECT_EQ(world.editor.names(),
            "\x01"
            "a\x01"
            "b");
  world.editor.erase_oldest(1);
  EXPECT_EQ(world.editor.names(), "");
  world.add({3, 0}, {{"c", "3"}});
  EXPECT_EQ(world.editor.names(),
            "\x01"
            "c");
}

// If all entries have the same names, the names take no memory.
TEST(StreamType, TakesLittleMemory) {
  constexpr size_t kEntries = 100'000;
  Trees trees;
  LazyFreeQueue lazy_free;
  Stream::Editor stream(trees, lazy_free);
  for (uint64_t i = 0; i < kEntries; ++i) {
    NewEntry entry(stream);
    entry.add({"temperature", std::to_string(10'000 + i % 1000)});
    entry.add({"pressure", std::to_string(20'000 + i % 1000)});
    stream.add({1'700'000'000'000 + i, 0}, entry);
  }
  EXPECT_LT(trees[0].memory() / kEntries, 31u);
}

// --- groups ------------------------------------------------------------------------------------

struct GroupModel {
  std::map<StreamId, std::pair<std::string, uint64_t>> pending;  // consumer, number of deliveries
  std::map<std::string, int64_t> consumers;                      // when they were seen
};

void expect_same(const StreamGroups& groups, const std::map<std::string, GroupModel>& model) {
  const auto all = groups.all();
  ASSERT_EQ(all.size(), model.size());
  ASSERT_EQ(groups.size(), model.size());
  auto at = all.begin();
  for (const auto& [name, expected] : model) {
    ASSERT_EQ(at->name, name);
    const uint64_t group = (at++)->info.number;
    ASSERT_EQ(groups.pending_count(group), expected.pending.size());
    auto entry = groups.pending(group, {});
    for (const auto& [id, delivery] : expected.pending) {
      ASSERT_EQ(entry.id(), id);
      ASSERT_EQ(groups.consumer_name(group, entry.delivery().consumer), delivery.first);
      ASSERT_EQ(entry.delivery().count, delivery.second);
      entry.next();
    }
    ASSERT_FALSE(entry);
    ASSERT_EQ(groups.last_pending(group).has_value(), !expected.pending.empty());
    if (!expected.pending.empty()) {
      ASSERT_EQ(groups.last_pending(group), expected.pending.rbegin()->first);
    }
    const auto consumers = groups.consumers(group);
    ASSERT_EQ(consumers.size(), expected.consumers.size());
    ASSERT_EQ(groups.consumer_count(group), expected.consumers.size());
    auto consumer = consumers.begin();
    for (const auto& [consumer_name, seen_ms] : expected.consumers) {
      ASSERT_EQ(consumer->name, consumer_name);
      ASSERT_EQ(consumer->info.seen_ms, seen_ms);
      const uint64_t number = (consumer++)->info.number;
      uint64_t owned = 0;
      auto own = groups.pending(group, number, {});
      for (const auto& [id, delivery] : expected.pending) {
        if (delivery.first != consumer_name) continue;
        ++owned;
        ASSERT_EQ(own.id(), id);
        ASSERT_EQ(own.delivery().count, delivery.second);
        own.next();
      }
      ASSERT_FALSE(own);
      ASSERT_EQ(groups.pending_count(group, number), owned);
    }
  }
}

TEST(StreamGroupsType, DoWhatMapsDo) {
  StreamWorld world(2);
  std::map<std::string, GroupModel> model;
  StreamGroups::Editor groups = world.editor.groups();
  for (int64_t step = 0; step < 30'000; ++step) {
    const std::string name = "group" + std::to_string(world.below(4));
    const std::string consumer_name = "consumer" + std::to_string(world.below(5));
    const auto group = groups.find(name);
    ASSERT_EQ(group.has_value(), model.contains(name));
    if (!group) {
      const uint64_t number = groups.create(name, {1, 2}, step);
      ASSERT_EQ(groups.find(name)->number, number);
      ASSERT_EQ(groups.find(name)->entries_read, step);
      model[name];
      continue;
    }
    GroupModel& expected = model[name];
    const uint64_t kind = world.below(2000);
    const StreamId id{1'700'000'000'000 + world.below(50), world.below(40)};
    const auto consumer = groups.find_consumer(group->number, consumer_name);
    ASSERT_EQ(consumer.has_value(), expected.consumers.contains(consumer_name));
    if (kind == 0) {
      groups.destroy(group->number);
      model.erase(name);
    } else if (kind < 5 && consumer) {
      const uint64_t lost = std::erase_if(
          expected.pending, [&](const auto& entry) { return entry.second.first == consumer_name; });
      ASSERT_EQ(groups.erase_consumer(group->number, consumer->number), lost);
      expected.consumers.erase(consumer_name);
    } else if (kind < 1400) {
      const uint64_t number = groups.touch_consumer(group->number, consumer_name, step);
      groups.deliver(group->number, id, {number, step, kind});
      expected.consumers[consumer_name] = step;
      expected.pending[id] = {consumer_name, kind};
    } else {
      ASSERT_EQ(groups.acknowledge(group->number, id), expected.pending.erase(id) == 1);
    }
    if (step % 1000 == 0) {
      expect_same(groups, model);
      world.expect_in_order();
    }
  }
  expect_same(groups, model);
}

}  // namespace
}  // namespace raftkv::data
