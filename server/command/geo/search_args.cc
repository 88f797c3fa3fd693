#include "server/command/geo/search_args.h"

#include <fmt/format.h>

namespace raftkv::server::geo {
namespace {

// The options by which GEOSEARCH has described its area so far.
struct AreaOptions {
  bool from_point = false;
  bool from_member = false;
  bool by_radius = false;
  bool by_box = false;
  bool by_polygon = false;

  bool has_center() const { return from_point || from_member || by_polygon; }
  bool has_shape() const { return by_radius || by_box || by_polygon; }
};

Point read_member(ArgReader& in, const data::SortedSet& set) {
  const std::string_view member = in.word();
  if (set.size() == 0) return {};
  return in.require(point_of(set, member), "ERR could not decode requested zset member");
}

void read_radius(ArgReader& in, Search& search) {
  const double radius = in.require(data::parse_score(in.word()), "ERR need numeric radius");
  if (radius < 0) in.fail("ERR radius cannot be negative");
  search.unit = read_unit(in);
  search.area.radius = radius * search.unit;
}

void read_box(ArgReader& in, Search& search) {
  const double width = in.require(data::parse_score(in.word()), "ERR need numeric width");
  const double height = in.require(data::parse_score(in.word()), "ERR need numeric height");
  if (width < 0 || height < 0) in.fail("ERR height or width cannot be negative");
  search.unit = read_unit(in);
  search.area.is_box = true;
  search.area.width = width * search.unit;
  search.area.height = height * search.unit;
}

void read_polygon(ArgReader& in, Search& search) {
  const int64_t size = in.integer("ERR invalid number of vertices");
  if (size < 3 || static_cast<uint64_t>(size) > in.left() / 2) {
    return in.fail("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
  }
  std::vector<Point> vertices(static_cast<size_t>(size));
  for (Point& vertex : vertices) vertex = read_point(in);
  search.area = polygon_of(std::move(vertices));
}

// Fails if the next word is no such option, or contradicts an earlier one.
void read_area_option(ArgReader& in, const data::SortedSet& set, AreaOptions& given,
                      Search& search) {
  const bool has_other_area =
      given.from_point || given.from_member || given.by_radius || given.by_box;
  if (!has_other_area && in.option("BYPOLYGON", 2)) {
    given.by_polygon = true;
    read_polygon(in, search);
  } else if (given.by_polygon) {
    in.fail(kSyntaxError);
  } else if (!given.from_point && in.option("FROMMEMBER", 1)) {
    given.from_member = true;
    search.area.center = read_member(in, set);
  } else if (!given.from_member && in.option("FROMLONLAT", 2)) {
    given.from_point = true;
    search.area.center = read_point(in);
  } else if (!given.by_box && in.option("BYRADIUS", 2)) {
    given.by_radius = true;
    read_radius(in, search);
  } else if (!given.by_radius && in.option("BYBOX", 3)) {
    given.by_box = true;
    read_box(in, search);
  } else {
    in.fail(kSyntaxError);
  }
}

// These two take the next option if they know it, and then return true.

bool read_reply_option(ArgReader& in, Search& search) {
  if (const auto order =
          in.keyword<Order>({{"ASC", Order::kNearest}, {"DESC", Order::kFarthest}})) {
    search.order = *order;
    return true;
  }
  if (in.option("COUNT", 1)) {
    search.count = in.integer({.min = 1}, "ERR COUNT must be > 0");
    return true;
  }
  return in.flag("WITHDIST", search.with_distance) || in.flag("WITHHASH", search.with_hash) ||
         in.flag("WITHCOORD", search.with_point) || in.flag("ANY", search.any);
}

bool read_store_option(ArgReader& in, Form form, Search& search) {
  if (form == Form::kSearchStore) return in.flag("STOREDIST", search.store_distance);
  const auto store_distance = in.keyword<bool>({{"STORE", false}, {"STOREDIST", true}}, 1);
  if (!store_distance) return false;
  search.store_distance = *store_distance;
  search.destination = in.word();
  return true;
}

}  // namespace

Search read_search(ArgReader& in, Args args, Form form, bool may_store,
                   const data::SortedSet& set) {
  const bool is_search = form == Form::kSearch || form == Form::kSearchStore;
  Search search;
  if (form == Form::kSearchStore) {
    search.destination = args[1];
  } else if (form == Form::kMember && set.size() == 0) {
    in.words(3);  // there is no member to search around, and Redis does not check the radius
  } else if (!is_search) {
    search.area.center = form == Form::kRadius ? read_point(in) : read_member(in, set);
    read_radius(in, search);
  }
  AreaOptions given;
  while (in.more()) {
    if (read_reply_option(in, search) || (may_store && read_store_option(in, form, search)))
      continue;
    is_search ? read_area_option(in, set, given, search) : in.fail(kSyntaxError);
  }
  if (search.destination && (search.with_distance || search.with_hash || search.with_point)) {
    in.fail(fmt::format("ERR {} is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                        is_search ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"));
  }
  if (is_search && !given.has_center()) {
    in.fail(fmt::format("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {}",
                        args[0]));
  }
  if (is_search && !given.has_shape()) {
    in.fail(fmt::format("ERR exactly one of BYRADIUS and BYBOX can be specified for {}", args[0]));
  }
  if (search.any && search.count == 0) in.fail("ERR the ANY argument requires COUNT argument");
  return search;
}

}  // namespace raftkv::server::geo
