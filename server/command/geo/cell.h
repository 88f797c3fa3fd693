// Geohashes: points on the earth as scores of a sorted set, in Redis's format: each coordinate is a
// number of 26 bits, and the bits of the two numbers are interleaved in the score. A cell is the
// part of the map that remains after halving it several times. The scores of its points are
// contiguous.
#pragma once

#include <cstdint>

namespace raftkv::server::geo {

struct Point {
  double longitude = 0;
  double latitude = 0;
};

// The map ends before the poles, like maps in the Mercator projection.
inline constexpr double kLongitudeMax = 180;
inline constexpr double kLatitudeMax = 85.05112878;

inline constexpr int kStepsMax = 26;

// A map's columns and rows are counted from the west and from the south.
struct Cell {
  int steps = 0;  // how often each side of the map was halved
  uint32_t column = 0;
  uint32_t row = 0;

  friend bool operator==(const Cell&, const Cell&) = default;

  // Returns the neighbour at an offset of `columns` and `rows` (-1 to 1), wrapping around.
  Cell moved(int columns, int rows) const;
  // The points in this cell have the sorted set scores [first_score(), end_score()).
  double first_score() const;
  double end_score() const;
  // The cell's edges, in degrees of longitude or latitude.
  double west() const;
  double east() const;
  double south() const;
  double north() const;

 private:
  uint64_t bits() const;
};

// Returns the cell that contains `point`, on a map from -latitude_max to latitude_max whose axes
// are halved `steps` times.
Cell cell_of(Point point, int steps, double latitude_max = kLatitudeMax);

uint64_t score_of(Point point);
// Decodes a geohash score. Any double is allowed, since ZADD can set any score, and decodes to the
// same point on all machines.
Point point_of(double score);
// The geohash as an integer, as WITHHASH shows it.
uint64_t bits_of(double score);

}  // namespace raftkv::server::geo
