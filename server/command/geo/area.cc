#include "server/command/geo/area.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "server/command/args/portable_math.h"

namespace raftkv::server::geo {
namespace {

constexpr double kEarthRadius = 6372797.560856;
constexpr double kDegree = 3.14159265358979323846 / 180;
constexpr double kHalfOfEquator = 20037726.37;

// Returns the geohash precision (halvings of each axis) at which a point's cell and its eight
// neighbours still cover a circle with a radius of `reach` meters.
int geohash_steps_for_radius(double reach, double latitude) {
  if (reach == 0) return kStepsMax;
  int steps = -1;
  for (; reach < kHalfOfEquator; reach *= 2) ++steps;
  // Columns get narrow towards the poles.
  if (std::abs(latitude) > 66) --steps;
  if (std::abs(latitude) > 80) --steps;
  return std::clamp(steps, 1, kStepsMax);
}

// The edges of the area, in degrees.
struct Bounds {
  double west;
  double east;
  double south;
  double north;
};

Bounds bounds_of(const Area& area) {
  if (!area.vertices.empty()) {
    const auto [west, east] = std::ranges::minmax(area.vertices, {}, &Point::longitude);
    const auto [south, north] = std::ranges::minmax(area.vertices, {}, &Point::latitude);
    return {west.longitude, east.longitude, south.latitude, north.latitude};
  }
  const double height = area.is_box ? area.height / 2 : area.radius;
  const double width = area.is_box ? area.width / 2 : area.radius;
  const double rows = height / kEarthRadius / kDegree;
  // A degree of longitude is shortest at the side of the area that is nearest to a pole.
  const double towards_pole = area.center.latitude < 0 ? -rows : rows;
  const double narrowest = cosine((area.center.latitude + towards_pole) * kDegree);
  const double columns = width / kEarthRadius / narrowest / kDegree;
  return {area.center.longitude - columns, area.center.longitude + columns,
          area.center.latitude - rows, area.center.latitude + rows};
}

bool reaches_beyond_neighbours(const Bounds& bounds, const Cell& cell) {
  return cell.moved(0, 1).north() < bounds.north || cell.moved(0, -1).south() > bounds.south ||
         cell.moved(1, 0).east() < bounds.east || cell.moved(-1, 0).west() > bounds.west;
}

// Like !reaches_beyond_neighbours(), but the neighbours do not wrap around the edges of the map.
bool neighbours_cover(const Bounds& bounds, const Cell& cell) {
  const double width = cell.east() - cell.west();
  const double height = cell.north() - cell.south();
  return cell.west() - width <= bounds.west && bounds.east <= cell.east() + width &&
         cell.south() - height <= bounds.south && bounds.north <= cell.north() + height;
}

// The distance from the center to the farthest corner, in meters.
double reach_of(const Area& area) {
  if (area.is_box)
    return std::sqrt(area.width / 2 * (area.width / 2) + area.height / 2 * (area.height / 2));
  if (area.vertices.empty()) return area.radius;
  const Bounds box = bounds_of(area);
  return std::max(
      {distance(area.center, {box.west, box.north}), distance(area.center, {box.east, box.north}),
       distance(area.center, {box.west, box.south}), distance(area.center, {box.east, box.south})});
}

// A point is inside if a ray from it to the east crosses an odd number of edges.
bool polygon_contains(const std::vector<Point>& vertices, Point point) {
  bool inside = false;
  Point from = vertices.back();
  for (const Point to : vertices) {
    if ((to.latitude > point.latitude) != (from.latitude > point.latitude)) {
      const double run = (from.longitude - to.longitude) * (point.latitude - to.latitude);
      inside ^= point.longitude < run / (from.latitude - to.latitude) + to.longitude;
    }
    from = to;
  }
  return inside;
}

bool is_within(double rough, double limit, Point a, Point b) {
  return (too_close(rough, limit) ? distance(a, b) : rough) <= limit;
}

}  // namespace

Area polygon_of(std::vector<Point> vertices) {
  double x = 0;
  double y = 0;
  double z = 0;
  for (const Point vertex : vertices) {
    const double from_axis = cosine(vertex.latitude * kDegree);
    x += from_axis * cosine(vertex.longitude * kDegree);
    y += from_axis * sine(vertex.longitude * kDegree);
    z += sine(vertex.latitude * kDegree);
  }
  return {.center = {arctangent(y, x) / kDegree, arctangent(z, std::sqrt(x * x + y * y)) / kDegree},
          .vertices = std::move(vertices)};
}

double distance(Point a, Point b) {
  const double from = a.latitude * kDegree;
  const double to = b.latitude * kDegree;
  const double along = sine((b.longitude * kDegree - a.longitude * kDegree) / 2);
  // On the same meridian, use the difference of latitudes, as Redis does. The haversine formula
  // below could differ in the last bits, which may change the order of the results.
  if (along == 0) return kEarthRadius * std::abs(to - from);
  const double up = sine((to - from) / 2);
  const double share = up * up + cosine(from) * cosine(to) * along * along;
  // For points on opposite sides of the earth, rounding can make the root a little greater than 1.
  return 2 * kEarthRadius * arcsine(std::min(std::sqrt(share), 1.0));
}

// The formula of distance(), with the functions of the C library. They get the same arguments, and
// no difference of their results is taken. So the results differ only in the last few bits.
double rough_distance(Point a, Point b) {
  const double from = a.latitude * kDegree;
  const double to = b.latitude * kDegree;
  const double along = std::sin((b.longitude * kDegree - a.longitude * kDegree) / 2);
  if (along == 0) return kEarthRadius * std::abs(to - from);
  const double up = std::sin((to - from) / 2);
  const double share = up * up + std::cos(from) * std::cos(to) * along * along;
  // Near 1 the arcsine magnifies errors.
  return share > 0.99 ? distance(a, b) : 2 * kEarthRadius * std::asin(std::sqrt(share));
}

bool too_close(double rough, double other) {
  constexpr double kErrorMax = 1e-11;
  return std::abs(rough - other) <= kErrorMax * (1 + rough);
}

std::optional<double> rough_distance_within(const Area& area, Point point) {
  if (!area.vertices.empty()) {
    if (!polygon_contains(area.vertices, point)) return std::nullopt;
  } else if (area.is_box) {
    const Point above = {point.longitude, area.center.latitude};
    const Point beside = {area.center.longitude, point.latitude};
    if (!is_within(rough_distance(point, above), area.height / 2, point, above) ||
        !is_within(rough_distance(point, beside), area.width / 2, point, beside)) {
      return std::nullopt;
    }
  } else {
    const double found = rough_distance(area.center, point);
    return is_within(found, area.radius, area.center, point) ? std::optional(found) : std::nullopt;
  }
  return rough_distance(area.center, point);
}

std::vector<Cell> covering_cells(const Area& area) {
  Point center = area.center;
  if (!area.vertices.empty()) {  // its center may be on the edge of the map, or beyond it at a pole
    center = {std::min(center.longitude, kLongitudeMax - 1e-6),
              std::clamp(center.latitude, -kLatitudeMax, kLatitudeMax - 1e-6)};
  }
  Cell cell = cell_of(center, geohash_steps_for_radius(reach_of(area), center.latitude));
  Bounds bounds{};
  // With one step the map has only four cells, and all are searched: bounds_of() would be wrong for
  // so large an area.
  if (cell.steps > 1) {
    bounds = bounds_of(area);
    if (reaches_beyond_neighbours(bounds, cell)) cell = cell_of(center, cell.steps - 1);
  }
  // A polygon may span far more degrees than its size suggests, near a pole or across the date
  // line.
  while (!area.vertices.empty() && cell.steps > 1 && !neighbours_cover(bounds, cell)) {
    cell = cell_of(center, cell.steps - 1);
  }
  const bool may_leave_out = cell.steps > 1;
  const bool no_south = may_leave_out && cell.south() < bounds.south;
  const bool no_north = may_leave_out && cell.north() > bounds.north;
  const bool no_west = may_leave_out && cell.west() < bounds.west;
  const bool no_east = may_leave_out && cell.east() > bounds.east;
  constexpr struct {
    int columns;
    int rows;
  } kNeighbours[] = {{0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
  std::vector<Cell> cells = {cell};
  for (const auto [columns, rows] : kNeighbours) {
    if ((rows < 0 && no_south) || (rows > 0 && no_north)) continue;
    if ((columns < 0 && no_west) || (columns > 0 && no_east)) continue;
    const Cell neighbour = cell.moved(columns, rows);
    // On a map of four cells, the same cell is a neighbour on both sides.
    if (!std::ranges::contains(cells, neighbour)) cells.push_back(neighbour);
  }
  return cells;
}

}  // namespace raftkv::server::geo
