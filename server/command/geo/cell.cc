#include "server/command/geo/cell.h"

#include <algorithm>

namespace raftkv::server::geo {
namespace {

// Moves bit i of the number to bit 2i.
uint64_t spread_to_even_bits(uint32_t number) {
  uint64_t bits = number;
  bits = (bits | bits << 16) & 0x0000FFFF0000FFFF;
  bits = (bits | bits << 8) & 0x00FF00FF00FF00FF;
  bits = (bits | bits << 4) & 0x0F0F0F0F0F0F0F0F;
  bits = (bits | bits << 2) & 0x3333333333333333;
  return (bits | bits << 1) & 0x5555555555555555;
}

uint32_t gather_even_bits(uint64_t bits) {
  bits &= 0x5555555555555555;
  bits = (bits | bits >> 1) & 0x3333333333333333;
  bits = (bits | bits >> 2) & 0x0F0F0F0F0F0F0F0F;
  bits = (bits | bits >> 4) & 0x00FF00FF00FF00FF;
  bits = (bits | bits >> 8) & 0x0000FFFF0000FFFF;
  return static_cast<uint32_t>(bits | bits >> 16);
}

uint32_t cell_index_of(double value, double limit, int steps) {
  const double share = (value + limit) / (2 * limit);
  return static_cast<uint32_t>(share * static_cast<double>(uint64_t{1} << steps));
}

double edge_degrees(uint64_t index, double limit, int steps) {
  return -limit +
         static_cast<double>(index) / static_cast<double>(uint64_t{1} << steps) * (2 * limit);
}

// The middle between two edges, but not outside of the map.
double middle(double low, double high, double limit) {
  return std::clamp((low + high) / 2, -limit, limit);
}

}  // namespace

uint64_t Cell::bits() const {
  return spread_to_even_bits(column) << 1 | spread_to_even_bits(row);
}

Cell Cell::moved(int columns, int rows) const {
  const uint32_t last = (uint32_t{1} << steps) - 1;
  Cell cell = *this;
  if (columns != 0) cell.column = (column + static_cast<uint32_t>(columns)) & last;
  if (rows != 0) cell.row = (row + static_cast<uint32_t>(rows)) & last;
  return cell;
}

double Cell::first_score() const {
  return static_cast<double>(bits() << 2 * (kStepsMax - steps));
}
double Cell::end_score() const {
  return static_cast<double>((bits() + 1) << 2 * (kStepsMax - steps));
}

double Cell::west() const {
  return edge_degrees(column, kLongitudeMax, steps);
}
double Cell::east() const {
  return edge_degrees(uint64_t{column} + 1, kLongitudeMax, steps);
}
double Cell::south() const {
  return edge_degrees(row, kLatitudeMax, steps);
}
double Cell::north() const {
  return edge_degrees(uint64_t{row} + 1, kLatitudeMax, steps);
}

Cell cell_of(Point point, int steps, double latitude_max) {
  return {steps, cell_index_of(point.longitude, kLongitudeMax, steps),
          cell_index_of(point.latitude, latitude_max, steps)};
}

uint64_t score_of(Point point) {
  return static_cast<uint64_t>(cell_of(point, kStepsMax).first_score());
}

uint64_t bits_of(double score) {
  constexpr double kEnd = 9223372036854775808.0;  // 2^63
  if (score >= -kEnd && score < kEnd) {
    return static_cast<uint64_t>(static_cast<int64_t>(score));
  }
  return score < 0 || score >= 2 * kEnd ? 0 : static_cast<uint64_t>(score);
}

Point point_of(double score) {
  const uint64_t bits = bits_of(score);
  const Cell cell{kStepsMax, gather_even_bits(bits >> 1), gather_even_bits(bits)};
  return {middle(cell.west(), cell.east(), kLongitudeMax),
          middle(cell.south(), cell.north(), kLatitudeMax)};
}

}  // namespace raftkv::server::geo
