// Compares hashes, lists, sets and sorted sets with simple containers of the standard library, for
// different sizes.
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "storage/data/entry.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/list.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::data {
namespace {

// One container, and random numbers for changing it.
template <typename T>
class World {
 public:
  explicit World(uint64_t seed) : random_(seed), editor(trees, lazy_free) {}

  uint64_t below(uint64_t limit) { return random_() % limit; }
  std::string word() {
    switch (below(4)) {
      case 0:
        return std::string(below(100) == 0 ? 300 : below(5), static_cast<char>('a' + below(3)));
      default:
        return std::to_string(static_cast<int64_t>(below(3000)) - 1500);
    }
  }

 private:
  std::mt19937_64 random_;
  Trees trees;
  LazyFreeQueue lazy_free;

 public:
  typename T::Editor editor;
};

void expect_same(const Hash& hash, const std::map<std::string, std::string>& model) {
  std::map<std::string, std::string> fields;
  for (Cursor at = hash.first(); at; at.next())
    ASSERT_TRUE(fields.emplace(at.key(), at.value()).second);
  ASSERT_EQ(fields, model);
}

TEST(HashType, DoesWhatAMapDoes) {
  for (const uint64_t fields : {20, 800, 5000}) {
    World<Hash> world(fields);
    std::map<std::string, std::string> model;
    bool small = true;
    for (int step = 0; step < 10'000; ++step) {
      const std::string field = std::to_string(world.below(fields));
      const Cursor found = world.editor.find(field);
      ASSERT_EQ(found ? found.value() : "none", model.contains(field) ? model[field] : "none");
      if (world.below(3) != 0) {
        // Long values come late, so that some hashes become large by their number of fields.
        const std::string value = step < 5000 ? std::to_string(step) : world.word();
        ASSERT_EQ(world.editor.set(field, value), model.insert_or_assign(field, value).second);
        small = small && model.size() <= 512 && value.size() <= 64;
      } else {
        ASSERT_EQ(world.editor.erase(field), model.erase(field) == 1);
      }
      ASSERT_EQ(world.editor.size(), model.size());
      ASSERT_EQ(world.editor.is_small(), small);
      if (step % 500 == 0) expect_same(world.editor, model);
    }
    expect_same(world.editor, model);
    EXPECT_FALSE(small);
  }
}

void expect_same(const List& list, const std::vector<std::string>& model) {
  ASSERT_EQ(list.size(), model.size());
  Cursor at = list.at(0);
  for (const std::string& element : model) {
    ASSERT_EQ(at.key(), element);
    at.next();
  }
}

TEST(ListType, DoesWhatAVectorDoes) {
  World<List> world(1);
  std::vector<std::string> model;
  for (int step = 0; step < 20'000; ++step) {
    const std::string element = world.word();
    const uint64_t place = world.below(model.size() + 1);
    const auto at = model.begin() + static_cast<std::ptrdiff_t>(place);
    switch (world.below(6)) {
      case 0:
        world.editor.push(ListEnd::kHead, element);
        model.insert(model.begin(), element);
        break;
      case 1:
        world.editor.push(ListEnd::kTail, element);
        model.push_back(element);
        break;
      case 2:
        world.editor.insert(place, element);
        model.insert(at, element);
        break;
      case 3:
        if (at == model.end()) break;
        world.editor.replace(world.editor.at(place), element);
        *at = element;
        break;
      case 4:
        if (at == model.end()) break;
        world.editor.erase(world.editor.at(place));
        model.erase(at);
        break;
      default: {
        const uint64_t number = std::min(world.below(4), model.size() - place);
        world.editor.erase(place, number);
        model.erase(at, at + static_cast<std::ptrdiff_t>(number));
      }
    }
    if (step % 500 == 0) expect_same(world.editor, model);
  }
  expect_same(world.editor, model);
}

// The members of an intset are in the order of their numbers.
void expect_same(const Set& set, const std::set<std::string>& model) {
  ASSERT_EQ(set.size(), model.size());
  std::optional<int64_t> before;
  for (Cursor at = set.first(); at; at.next()) {
    ASSERT_TRUE(model.contains(std::string(at.key())));
    if (set.encoding() != Set::Encoding::kIntset) continue;
    const auto number = canonical_integer(at.key());
    ASSERT_TRUE(number);
    ASSERT_TRUE(!before || *before < *number);
    before = number;
  }
}

TEST(SetType, DoesWhatAStandardSetDoes) {
  for (const uint64_t members : {20, 700, 5000}) {
    World<Set> world(members);
    std::set<std::string> model;
    for (int step = 0; step < 10'000; ++step) {
      const bool only_numbers = step < 5000;
      const std::string member = only_numbers ? std::to_string(world.below(members)) : world.word();
      if (world.below(3) != 0) {
        ASSERT_EQ(world.editor.add(member), model.insert(member).second);
      } else {
        ASSERT_EQ(world.editor.erase(member), model.erase(member) == 1);
      }
      ASSERT_EQ(world.editor.has(member), model.contains(member));
      if (step % 500 == 0) expect_same(world.editor, model);
    }
    expect_same(world.editor, model);
    EXPECT_NE(world.editor.encoding(), Set::Encoding::kIntset);
  }
}

TEST(SetType, IsAnIntsetUpTo512Integers) {
  World<Set> world(1);
  for (int i = 0; i < 512; ++i) world.editor.add(std::to_string(i * 7 % 512));
  EXPECT_EQ(world.editor.encoding(), Set::Encoding::kIntset);
  world.editor.add("-1");
  world.editor.erase("-1");
  EXPECT_EQ(world.editor.encoding(), Set::Encoding::kHashtable);
}

TEST(SetType, IsAListpackUpTo128ShortMembers) {
  for (const size_t length : {64, 65}) {
    World<Set> world(1);
    for (int i = 0; i < 127; ++i) world.editor.add(std::to_string(i));
    world.editor.add(std::string(length, 'x'));
    EXPECT_EQ(world.editor.encoding() == Set::Encoding::kListpack, length == 64);
    world.editor.add("-1");
    EXPECT_EQ(world.editor.encoding(), Set::Encoding::kHashtable);
  }
}

class ScoreModel {
 public:
  void set(const std::string& member, double score) {
    erase(member);
    scores_[member] = score;
    order_.emplace(score, member);
  }
  bool erase(const std::string& member) {
    const auto at = scores_.find(member);
    if (at == scores_.end()) return false;
    order_.erase({at->second, member});
    scores_.erase(at);
    return true;
  }
  const std::set<std::pair<double, std::string>>& order() const { return order_; }

 private:
  std::map<std::string, double> scores_;
  std::set<std::pair<double, std::string>> order_;
};

void expect_same(const SortedSet& set, const ScoreModel& model) {
  ASSERT_EQ(set.size(), model.order().size());
  SortedSet::Iterator at = set.at(0);
  uint64_t rank = 0;
  for (const auto& [score, member] : model.order()) {
    ASSERT_EQ(at.member(), member);
    ASSERT_EQ(at.score(), score);
    ASSERT_EQ(set.score(member), score);
    ASSERT_EQ(set.rank(member), rank++);
    at.next();
  }
  ASSERT_FALSE(at);
}

TEST(SortedSetType, StandsInTheOrderOfItsScores) {
  for (const int members : {10, 130, 3000}) {
    World<SortedSet> world(static_cast<uint64_t>(members));
    ScoreModel model;
    for (int step = 0; step < 10'000; ++step) {
      const std::string member = std::to_string(world.below(static_cast<uint64_t>(members)));
      const double score = (static_cast<double>(world.below(41)) - 20) / 4;
      const uint64_t kind = world.below(20);
      if (kind == 0 && world.editor.size() > 0) {
        const uint64_t rank = world.below(world.editor.size());
        const uint64_t number = std::min(world.below(4), world.editor.size() - rank);
        for (uint64_t i = 0; i < number; ++i) {
          model.erase(std::string(world.editor.at(rank + i).member()));
        }
        world.editor.erase(rank, number);
      } else if (kind < 15) {
        world.editor.set(member, score);
        model.set(member, score + 0.0);
      } else {
        ASSERT_EQ(world.editor.erase(member), model.erase(member));
      }
      if (step % 500 == 0) expect_same(world.editor, model);
    }
    expect_same(world.editor, model);
  }
}

TEST(SortedSetType, CountsWhatComesBeforeAPosition) {
  for (const bool large : {false, true}) {
    World<SortedSet> world(1);
    if (large) world.editor.make_large();
    for (const char* member : {"a", "b", "c"}) world.editor.set(member, 1);
    world.editor.set("d", -INFINITY);
    EXPECT_EQ(world.editor.is_small(), !large);
    EXPECT_EQ(world.editor.count_before(rank_key(1), ""), 1u);
    EXPECT_EQ(world.editor.count_before(rank_key(1), "b"), 2u);
    EXPECT_EQ(world.editor.count_before(rank_key(1) + 1, ""), 4u);
    EXPECT_EQ(world.editor.count_before(rank_key(-INFINITY), ""), 0u);
  }
}

TEST(Scores, StandInTheOrderOfTheirKeys) {
  const std::vector<double> scores = {-INFINITY, -1e300, -1.5,  -5e-324, 0,
                                      5e-324,    1,      1e300, INFINITY};
  for (size_t i = 0; i < scores.size(); ++i) {
    EXPECT_EQ(score_of(rank_key(scores[i])), scores[i]);
    if (i > 0) {
      EXPECT_LT(rank_key(scores[i - 1]), rank_key(scores[i]));
    }
  }
  EXPECT_EQ(rank_key(-0.0), rank_key(0.0));
}

TEST(Scores, AreReadAndWrittenAsRedisDoes) {
  for (const char* text : {"", " 1", "1 ", "nan", "1e", "x", "1e999", "--1"}) {
    EXPECT_FALSE(parse_score(text)) << text;
  }
  EXPECT_EQ(parse_score("+1.5"), 1.5);
  EXPECT_EQ(parse_score("0x10"), 16);
  EXPECT_EQ(parse_score("-Infinity"), -INFINITY);
  ScoreBuffer buffer;
  EXPECT_EQ(score_text(3, buffer), "3");
  EXPECT_EQ(score_text(0.1, buffer), "0.10000000000000001");
  EXPECT_EQ(score_text(1e100, buffer), "1e+100");
}

}  // namespace
}  // namespace raftkv::data
