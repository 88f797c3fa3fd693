// Commands that return or store the members in a circle, a box or a polygon.

#include <algorithm>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/args/partial_sort.h"
#include "server/command/geo/handlers.h"
#include "server/command/geo/search_args.h"

namespace raftkv::server::geo {
namespace {

using data::SortedSet;

struct GeoMatch {
  std::string_view member;  // valid until the set changes
  double score = 0;
  Point point;
  double rough_distance = 0;  // in meters
};

double distance_in_unit(const GeoMatch& found, const Search& search) {
  return distance(search.area.center, found.point) / search.unit;
}

// The same as a comparison of the exact distances.
std::partial_ordering compare_distances(const GeoMatch& a, const GeoMatch& b, Point center) {
  if (!too_close(a.rough_distance, b.rough_distance)) return a.rough_distance <=> b.rough_distance;
  if (a.score == b.score) return std::partial_ordering::equivalent;
  return distance(center, a.point) <=> distance(center, b.point);
}

std::vector<GeoMatch> find_members_in_area(const SortedSet& set, const Search& search) {
  const uint64_t limit = search.any ? search.count : set.size();
  std::vector<GeoMatch> found;
  for (const Cell& cell : covering_cells(search.area)) {
    const uint64_t first = set.count_before(data::rank_key(cell.first_score()), "");
    const double end = cell.end_score();
    for (SortedSet::Iterator at = set.at(first); at && at.score() < end; at.next()) {
      if (found.size() >= limit) return found;
      const Point point = point_of(at.score());
      const auto distance = rough_distance_within(search.area, point);
      if (distance) found.push_back({at.member(), at.score(), point, *distance});
    }
  }
  return found;
}

void sort_and_limit_matches(std::vector<GeoMatch>& found, const Search& search) {
  const size_t count = search.count > 0 ? std::min(search.count, found.size()) : found.size();
  if (search.order != Order::kNone || (search.count > 0 && !search.any)) {
    const bool farthest = search.order == Order::kFarthest;
    partial_sort(found, 0, count, [&](const GeoMatch& a, const GeoMatch& b) {
      return compare_distances(farthest ? b : a, farthest ? a : b, search.area.center);
    });
  }
  found.resize(count);
}

void reply_found(resp::ReplyWriter& reply, const std::vector<GeoMatch>& all, const Search& search) {
  const int details = search.with_distance + search.with_hash + search.with_point;
  reply.array(all.size());
  for (const GeoMatch& found : all) {
    if (details > 0) reply.array(1 + static_cast<size_t>(details));
    reply.bulk(found.member);
    if (search.with_distance) reply_distance(reply, distance_in_unit(found, search));
    if (search.with_hash) reply.integer(static_cast<int64_t>(bits_of(found.score)));
    if (search.with_point) reply_point(reply, found.point);
  }
}

void store(DataContext& context, const std::vector<GeoMatch>& all, const Search& search,
           std::string_view event) {
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  SortedSet::Editor result(trees, lazy_free);
  for (const GeoMatch& found : all) {
    result.set(found.member, search.store_distance ? distance_in_unit(found, search) : found.score);
  }
  store_result(context, EventClass::kSortedSet, event, *search.destination,
               data::ValueRef(SortedSet::kType, std::move(trees)), all.size());
}

void run_geo_search(DataContext& context, Form form, bool may_store) {
  const size_t source = form == Form::kSearchStore ? 2 : 1;
  const auto set = container_or_reply<SortedSet>(context, context.args[source]);
  if (!set) return;
  ArgReader in(context.args, source + 1);
  const Search search = read_search(in, context.args, form, may_store, *set);
  if (in.failed()) return context.reply.error(in.error());
  std::vector<GeoMatch> found;
  if (set->size() > 0) found = find_members_in_area(*set, search);
  sort_and_limit_matches(found, search);
  if (search.destination) {
    const bool search_store = form == Form::kSearchStore;
    return store(context, found, search, search_store ? "geosearchstore" : "georadiusstore");
  }
  reply_found(context.reply, found, search);
}

}  // namespace

void geosearch(DataContext& context) {
  run_geo_search(context, Form::kSearch, false);
}
void geosearchstore(DataContext& context) {
  run_geo_search(context, Form::kSearchStore, true);
}
void georadius(DataContext& context) {
  run_geo_search(context, Form::kRadius, true);
}
void georadius_ro(DataContext& context) {
  run_geo_search(context, Form::kRadius, false);
}
void georadiusbymember(DataContext& context) {
  run_geo_search(context, Form::kMember, true);
}
void georadiusbymember_ro(DataContext& context) {
  run_geo_search(context, Form::kMember, false);
}

}  // namespace raftkv::server::geo
