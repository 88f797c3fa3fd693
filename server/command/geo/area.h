// A circle, a box or a polygon on the earth, the cells that cover it, and whether a point lies in
// it.
#pragma once

#include <optional>
#include <vector>

#include "server/command/geo/cell.h"

namespace raftkv::server::geo {

// Returns the great-circle distance between two points, in meters.
double distance(Point a, Point b);

struct Area {
  Point center;
  bool is_box = false;
  double radius = 0;  // in meters, like width and height
  double width = 0;
  double height = 0;
  // Not empty for a polygon. Its edges are straight in longitude and latitude, as in Valkey.
  std::vector<Point> vertices{};
};

// The center of a polygon is the mean direction of its vertices, seen from the earth's center.
Area polygon_of(std::vector<Point> vertices);

// distance() takes long, because it is the same on all machines to the last bit. A rough distance
// may differ between machines. It may decide only comparisons whose sides are not too_close().
double rough_distance(Point a, Point b);
bool too_close(double rough, double other);

// The rough distance from the center, if the point lies in the area. Whether it does is exact.
std::optional<double> rough_distance_within(const Area& area, Point point);

// Returns the geohash cells to search: the center's cell, and those of its eight neighbours that
// the area overlaps. They are in Redis's order, which decides the order of unsorted results.
std::vector<Cell> covering_cells(const Area& area);

}  // namespace raftkv::server::geo
