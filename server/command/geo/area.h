// A circle or a box on the earth, the cells that cover it, and whether a point lies in it.
#pragma once

#include <optional>
#include <vector>

#include "server/command/geo/cell.h"

namespace raftkv::server::geo {

// In meters, along a great circle.
double distance(Point a, Point b);

struct Area {
  Point center;
  bool is_box = false;
  double radius = 0;  // in meters, as all of these
  double width = 0;
  double height = 0;
};

// The distance from the center, if the point lies in the area.
std::optional<double> distance_within(const Area& area, Point point);

// At most nine cells: the one of the center, and those around it that the area overlaps. They are
// in Redis's order, since it decides the order of the results.
std::vector<Cell> covering_cells(const Area& area);

}  // namespace raftkv::server::geo
