// Arguments and replies that the geo commands share.
#pragma once

#include <optional>
#include <string_view>

#include "server/command/args/args.h"
#include "server/command/geo/cell.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::server::geo {

// Reads a longitude and a latitude in degrees.
Point read_point(ArgReader& in);
// Reads M, KM, FT or MI, and returns how many meters that is.
double read_unit(ArgReader& in);

std::optional<Point> point_of(const data::SortedSet& set, std::string_view member);

void reply_point(resp::ReplyWriter& reply, Point point);
// Replies with the distance as a bulk string with four decimals.
void reply_distance(resp::ReplyWriter& reply, double distance);

}  // namespace raftkv::server::geo
