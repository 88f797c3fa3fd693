// Arguments and replies that the geo commands share.
#pragma once

#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/args/args.h"
#include "server/command/geo/cell.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::server::geo {

// Parses a longitude and a latitude in degrees. Returns the point, or the error message.
std::expected<Point, std::string> parse_point(std::string_view longitude,
                                              std::string_view latitude);
// How many meters the unit has: M, KM, FT, MI.
std::expected<double, std::string> parse_unit(std::string_view word);

std::optional<Point> point_of(const data::SortedSet& set, std::string_view member);

void reply_point(resp::ReplyWriter& reply, Point point);
// Replies with the distance as a bulk string with four decimals.
void reply_distance(resp::ReplyWriter& reply, double distance);

}  // namespace raftkv::server::geo
