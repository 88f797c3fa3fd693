#include "base/sweep.h"

#include <gmock/gmock.h>

#include <map>
#include <vector>

namespace raftkv {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class Sweeping : public testing::Test {
 protected:
  std::vector<int> slice(bool erases = false) {
    std::vector<int> visited;
    sweep.advance(map, 2, [&](int value) {
      visited.push_back(value);
      if (erases) map.erase(value);
    });
    return visited;
  }

  std::map<int, int> map{{1, 1}, {2, 2}, {3, 3}, {4, 4}, {5, 5}};
  Sweep<int> sweep;
};

TEST_F(Sweeping, APassSurvivesChangesOfTheMap) {
  EXPECT_THAT(slice(), IsEmpty());
  sweep.request();
  EXPECT_THAT(slice(/*erases=*/true), ElementsAre(1, 2));
  map.erase(3);
  EXPECT_THAT(slice(), ElementsAre(4, 5));
  EXPECT_FALSE(sweep.has_work());
}

TEST_F(Sweeping, ARequestDuringAPassAddsAnotherPass) {
  sweep.request();
  slice();
  sweep.request();
  EXPECT_THAT(slice(), ElementsAre(3, 4));
  EXPECT_THAT(slice(), ElementsAre(5));
  EXPECT_THAT(slice(), ElementsAre(1, 2));
}

}  // namespace
}  // namespace raftkv
