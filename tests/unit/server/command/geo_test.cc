#include <gtest/gtest.h>

#include <random>

#include "server/command/args/portable_math.h"
#include "server/command/geo/area.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

namespace geo = server::geo;

// The doubles that are nearest to the exact results, which were computed with 200 bits.
TEST(PortableMath, HasTheseBitsOnEveryMachine) {
  constexpr struct {
    double angle;
    double sine;
    double cosine;
  } kAngles[] = {{1e-9, 0x1.12e0be826d695p-30, 1.0},
                 {0.1, 0x1.98eaecb8bcb2cp-4, 0x1.fd712f9a817c1p-1},
                 {0.7, 0x1.49d6e694619b8p-1, 0x1.87996529f9d93p-1},
                 {1.5, 0x1.feb7a9b2c6d8bp-1, 0x1.21bd54fc5f9a7p-4},
                 {2.5, 0x1.326af0dcfcab1p-1, -0x1.9a2f7ef858b7dp-1},
                 {-3.1, -0x1.54a0f8298102ep-5, -0x1.ff8ea4756a624p-1}};
  for (const auto& [angle, sine, cosine] : kAngles) {
    EXPECT_EQ(server::sine(angle), sine) << angle;
    EXPECT_EQ(server::cosine(angle), cosine) << angle;
  }
  constexpr struct {
    double sine;
    double angle;
  } kSines[] = {{0, 0},
                {1e-9, 0x1.12e0be826d695p-30},
                {0.1, 0x1.9a49276037884p-4},
                {0.5, 0x1.0c152382d7366p-1},
                {0.51, 0x1.1203bda719c39p-1},
                {0.9, 0x1.1ea93705fa172p+0},
                {0.999999, 0x1.91c306b2c13adp+0},
                {1, 0x1.921fb54442d18p+0}};
  for (const auto& [sine, angle] : kSines) EXPECT_EQ(server::arcsine(sine), angle) << sine;
}

TEST(PortableMath, AgreesWithTheLibraryToTheLastBitButOne) {
  std::mt19937_64 random(1);
  std::uniform_real_distribution<double> angles(-3.15, 3.15);
  std::uniform_real_distribution<double> sines(0, 1);
  const auto expect_near = [](double found, double expected) {
    ASSERT_LE(std::abs(found - expected), 2.3e-16 * std::abs(expected));
  };
  for (int i = 0; i < 100'000; ++i) {
    const double angle = angles(random);
    expect_near(server::sine(angle), std::sin(angle));
    expect_near(server::cosine(angle), std::cos(angle));
    const double sine = sines(random);
    expect_near(server::arcsine(sine), std::asin(sine));
  }
}

TEST(Geosearchstore, StoresTheseDistancesOnEveryMachine) {
  DataWorld world;
  world.run("GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania");
  EXPECT_EQ(world.run("GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km STOREDIST"), "2");
  EXPECT_EQ(world.run("ZRANGE d 0 -1 WITHSCORES"),
            "['Catania', '56.4412578701582', 'Palermo', '190.44242984775784']");
}

TEST(PortableMath, TheArctangentIsNearThatOfTheLibraryInEachQuadrant) {
  for (const double y : {-3.0, -1e-9, 0.0, 0.4, 1.0}) {
    for (const double x : {-2.0, -1.0, 0.0, 1e-7, 0.5}) {
      EXPECT_NEAR(server::arctangent(y, x), std::atan2(y, x), 1e-15) << y << " " << x;
    }
  }
}

// Otherwise replicas with different C libraries could store different members.
TEST(Geosearch, RoughDistancesDecideNothingThatExactOnesWouldDecideOtherwise) {
  std::mt19937_64 random(1);
  std::uniform_real_distribution<double> share(-1, 1);
  for (int i = 0; i < 20'000; ++i) {
    const geo::Point center = {180 * share(random), 85 * share(random)};
    const double scale = std::pow(10, -(i % 8));
    const geo::Point point = {center.longitude + scale * 180 * share(random),
                              center.latitude + scale * (85 * share(random) - center.latitude)};
    const double exact = geo::distance(center, point);
    ASSERT_NEAR(geo::rough_distance(center, point), exact, 1e-13 * exact);
    ASSERT_TRUE(geo::rough_distance_within({.center = center, .radius = exact}, point));
    ASSERT_FALSE(
        geo::rough_distance_within({.center = center, .radius = std::nextafter(exact, 0)}, point));
  }
}

TEST(Geosearch, FindsAllOfAPolygonThatSpansTheMap) {
  DataWorld world;
  world.run("GEOADD g -170 84.5 west 0 84.5 middle 170 84.5 east 0 80 outside");
  world.run("GEOSEARCHSTORE d g BYPOLYGON 4 -179 84 179 84 179 85 -179 85");
  EXPECT_EQ(world.run("ZRANGE d 0 -1"), "['west', 'middle', 'east']");
}

}  // namespace
}  // namespace raftkv::test
