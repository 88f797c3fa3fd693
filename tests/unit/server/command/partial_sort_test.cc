#include "server/command/args/partial_sort.h"

#include <gtest/gtest.h>

#include <cmath>
#include <random>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

TEST(PartialSort, PutsTheWantedItemsIntoTheirPositions) {
  std::mt19937 random(1);
  for (int round = 0; round < 500; ++round) {
    std::vector<int> items(random() % 300);
    const int different = 1 + static_cast<int>(random() % 400);
    for (int& item : items) item = static_cast<int>(random()) % different;
    std::vector<int> sorted = items;
    std::ranges::sort(sorted);
    const size_t first = random() % (items.size() + 1);
    const size_t count = random() % (items.size() - first + 1);
    server::partial_sort(items, first, count,
                         [](int a, int b) { return std::partial_ordering(a <=> b); });
    for (size_t i = first; i < first + count; ++i) ASSERT_EQ(items[i], sorted[i]) << round;
    std::ranges::sort(items);
    ASSERT_EQ(items, sorted) << round;
  }
}

// Chooses the value of an item only when it is compared, so that each pivot is one of the smallest
// items (McIlroy, "A Killer Adversary for Quicksort", 1999).
class Adversary {
 public:
  explicit Adversary(size_t items) : values_(items, kOpen) {}

  std::partial_ordering compare(size_t a, size_t b) {
    ++comparisons_;
    if (values_[a] == kOpen && values_[b] == kOpen) values_[a == candidate_ ? a : b] = next_++;
    if (values_[a] == kOpen) {
      candidate_ = a;
    } else if (values_[b] == kOpen) {
      candidate_ = b;
    }
    return values_[a] <=> values_[b];
  }
  uint64_t comparisons() const { return comparisons_; }

 private:
  static constexpr int kOpen = std::numeric_limits<int>::max();
  std::vector<int> values_;
  size_t candidate_ = 0;
  int next_ = 0;
  uint64_t comparisons_ = 0;
};

TEST(PartialSort, IsNotQuadraticOnAdversarialInput) {
  std::vector<size_t> items(50'000);
  for (size_t i = 0; i < items.size(); ++i) items[i] = i;
  Adversary adversary(items.size());
  server::partial_sort(items, 0, items.size() - 1,
                       [&](size_t a, size_t b) { return adversary.compare(a, b); });
  EXPECT_LT(adversary.comparisons(), 100 * items.size());
}

// The expected reply is that of Redis 7.0.15.
TEST(Geosearch, ChoosesAmongEquallyFarPlacesAsRedisDoes) {
  DataWorld world;
  std::vector<std::string> words = {"GEOADD", "g"};
  for (int i = 0; i < 60; ++i) {
    words.insert(words.end(), {i % 3 == 0 ? "1" : "2", "1", std::to_string(i)});
  }
  world.call(words);
  EXPECT_EQ(world.run("GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 500 km COUNT 5"),
            "['0', '18', '21', '24', '27']");
  EXPECT_EQ(world.run("GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 500 km COUNT 5 DESC"),
            "['8', '35', '37', '38', '4']");
}

TEST(Geosearch, MeasuresAlongAMeridianAsRedisDoes) {
  DataWorld world;
  world.run("GEOADD g 10 10 a 10 11 b 10 23.7 c 10 -50.123 d");
  EXPECT_EQ(world.run("GEOSEARCHSTORE d g FROMMEMBER a BYRADIUS 9000 km STOREDIST"), "4");
  EXPECT_EQ(world.run("ZRANGE d 0 -1 WITHSCORES"),
            "['a', '0', 'b', '111.22609887864708', 'c', '1523.8000919863812', 'd', "
            "'6687.258877047271']");
}

TEST(Sort, ChoosesAmongEqualTextsAsRedisDoes) {
  DataWorld world;
  std::vector<std::string> words = {"RPUSH", "l"};
  for (int i = 0; i < 60; ++i) words.push_back(std::to_string(i));
  world.call(words);
  for (int i = 0; i < 60; i += 7) world.run("SET text_" + std::to_string(i) + " t");
  EXPECT_EQ(world.run("SORT l BY text_* ALPHA LIMIT 3 5"), "['3', '4', '5', '6', '48']");
  EXPECT_EQ(world.run("SORT l BY text_* ALPHA LIMIT 0 5 DESC"), "['0', '14', '35', '21', '42']");
}

}  // namespace
}  // namespace raftkv::test
