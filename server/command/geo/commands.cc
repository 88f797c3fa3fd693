// The declarations of the geo commands.

#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"
#include "server/command/geo/handlers.h"

namespace raftkv::server::geo {
namespace {

constexpr uint32_t kOptional = ArgDoc::kOptional;

constexpr ArgDoc kKey = arg::key("key");
constexpr ArgDoc kMember = arg::string("member");
constexpr ArgDoc kLongitude = arg::real("longitude");
constexpr ArgDoc kLatitude = arg::real("latitude");

constexpr ArgDoc kUnits[] = {arg::token("m", "M"), arg::token("km", "KM"), arg::token("ft", "FT"),
                             arg::token("mi", "MI")};
constexpr ArgDoc kUnit = arg::one_of("unit", kUnits);

constexpr ArgDoc kNxOrXx[] = {arg::token("nx", "NX"), arg::token("xx", "XX")};
constexpr ArgDoc kGeoMember[] = {kLongitude, kLatitude, kMember};
constexpr ArgDoc kGeoaddArguments[] = {
    kKey, arg::one_of("condition", kNxOrXx).optional(), arg::token("change", "CH").optional(),
    arg::block("longitude_latitude_member", kGeoMember).multiple()};
constexpr ArgDoc kGeodistArguments[] = {kKey, arg::string("member1"), arg::string("member2"),
                                        arg::one_of("unit", kUnits).optional()};
constexpr ArgDoc kMembersArguments[] = {kKey, arg::string("member").multiple()};

// Arguments that the searches have in common.
constexpr ArgDoc kAscOrDesc[] = {arg::token("asc", "ASC"), arg::token("desc", "DESC")};
constexpr ArgDoc kOrder = arg::one_of("order", kAscOrDesc).optional();
constexpr ArgDoc kCountWords[] = {arg::integer("count", "COUNT"),
                                  arg::token("any", "ANY").optional()};
constexpr ArgDoc kCount = arg::block("count", kCountWords).optional();
constexpr ArgDoc kWithCoord = arg::token("withcoord", "WITHCOORD").optional();
constexpr ArgDoc kWithDist = arg::token("withdist", "WITHDIST").optional();
constexpr ArgDoc kWithHash = arg::token("withhash", "WITHHASH").optional();

constexpr ArgDoc kLongitudeLatitude[] = {kLongitude, kLatitude};
constexpr ArgDoc kFromWords[] = {
    arg::string("member", "FROMMEMBER"),
    arg::block("longitude_latitude", kLongitudeLatitude, "FROMLONLAT")};
constexpr ArgDoc kFrom = arg::one_of("from", kFromWords);
constexpr ArgDoc kCircle[] = {arg::real("radius", "BYRADIUS"), kUnit};
constexpr ArgDoc kBox[] = {arg::real("width", "BYBOX"), arg::real("height"), kUnit};
constexpr ArgDoc kByWords[] = {arg::block("circle", kCircle), arg::block("box", kBox)};
constexpr ArgDoc kAroundCenter[] = {kFrom, arg::one_of("by", kByWords)};
constexpr ArgDoc kVertex = arg::block("vertex", kLongitudeLatitude);
constexpr ArgDoc kPolygon[] = {arg::integer("num-vertices", "BYPOLYGON"), kVertex, kVertex,
                               arg::block("vertex", kLongitudeLatitude).multiple()};
constexpr ArgDoc kAreaForms[] = {arg::block("around-center", kAroundCenter),
                                 arg::block("polygon", kPolygon)};
constexpr ArgDoc kArea = arg::one_of("area", kAreaForms);

constexpr ArgDoc kGeosearchArguments[] = {kKey,       kArea,     kOrder,   kCount,
                                          kWithCoord, kWithDist, kWithHash};
constexpr ArgDoc kGeosearchstoreArguments[] = {arg::key("destination"),
                                               arg::key("source"),
                                               kArea,
                                               kOrder,
                                               kCount,
                                               arg::token("storedist", "STOREDIST").optional()};

constexpr ArgDoc kRadius = arg::real("radius");
constexpr ArgDoc kStore = arg::key("key", "STORE").optional();
constexpr ArgDoc kStoreDist = arg::key("key", "STOREDIST").optional();
constexpr ArgDoc kGeoradiusArguments[] = {kKey,   kLongitude, kLatitude, kRadius,
                                          kUnit,  kWithCoord, kWithDist, kWithHash,
                                          kCount, kOrder,     kStore,    kStoreDist};
constexpr ArgDoc kGeoradiusRoArguments[] = {kKey,       kLongitude, kLatitude, kRadius, kUnit,
                                            kWithCoord, kWithDist,  kWithHash, kCount,  kOrder};
constexpr ArgDoc kByMemberArguments[] = {kKey,      kMember, kRadius, kUnit,  kWithCoord, kWithDist,
                                         kWithHash, kCount,  kOrder,  kStore, kStoreDist};
constexpr ArgDoc kByMemberRoArguments[] = {kKey,      kMember,   kRadius, kUnit, kWithCoord,
                                           kWithDist, kWithHash, kCount,  kOrder};

// The index of the key after the last STORE, or after the last STOREDIST; 0 if there is none.
template <size_t kFirstOption, bool kDistance>
size_t destination_index(Args args) {
  size_t index = 0;
  for (size_t i = kFirstOption; i + 1 < args.size(); ++i) {
    const bool distance = same_word(args[i], "STOREDIST");
    if (!distance && !same_word(args[i], "STORE")) continue;
    ++i;
    if (distance == kDistance) index = i;
  }
  return index;
}
template <size_t kFirstOption, bool kDistance>
constexpr KeySpec destination() {
  KeySpec row =
      key_after_keyword(kDistance ? "STOREDIST" : "STORE", kFirstOption, kKeyOw | kKeyUpdate);
  row.find = destination_index<kFirstOption, kDistance>;
  return row;
}

constexpr char kSearchComplexity[] =
    "O(N + log M), where N is the number of members in the grid cells that cover the search area "
    "and M is the size of the set";

bool georadius_only_reads(Args args) {
  return !has_any_word(args.subspan(2), {"STORE", "STOREDIST"});
}

}  // namespace

std::span<const CommandSpec> commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "geoadd",
       .arity = -5,
       .flags = kWrite | kDenyOom,
       .keys = one_key(kKeyRw | kKeyUpdate),
       .data = geo::geoadd,
       .propagation = Propagation::kElements,
       .group = "geo",
       .summary = "Adds members with their longitude and latitude to a sorted set.",
       .since = "3.2.0",
       .complexity = "O(log N) per member added, where N is the size of the set",
       .arguments = kGeoaddArguments},
      {.name = "geodist",
       .arity = -4,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = geo::geodist,
       .group = "geo",
       .summary = "Returns the distance between two members.",
       .since = "3.2.0",
       .complexity = "O(1)",
       .arguments = kGeodistArguments},
      {.name = "geohash",
       .arity = -2,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = geo::geohash,
       .group = "geo",
       .summary = "Returns the standard geohash string of each given member.",
       .since = "3.2.0",
       .complexity = "O(N), where N is the number of members specified",
       .arguments = kMembersArguments},
      {.name = "geopos",
       .arity = -2,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = geo::geopos,
       .group = "geo",
       .summary = "Returns the longitude and latitude of each given member.",
       .since = "3.2.0",
       .complexity = "O(N), where N is the number of members specified",
       .arguments = kMembersArguments},
      {.name = "geosearch",
       .arity = -7,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = geo::geosearch,
       .group = "geo",
       .summary = "Returns the members within a circle, a box or a polygon.",
       .since = "6.2.0",
       .complexity = kSearchComplexity,
       .arguments = kGeosearchArguments},
      {.name = "geosearchstore",
       .arity = -8,
       .flags = kWrite | kDenyOom,
       .keys = {key_at(1, kKeyOw | kKeyUpdate), key_at(2, kKeyRo | kKeyAccess)},
       .data = geo::geosearchstore,
       .group = "geo",
       .summary = "Finds the members within a circle, a box or a polygon, "
                  "and stores them in a sorted set.",
       .since = "6.2.0",
       .complexity = kSearchComplexity,
       .arguments = kGeosearchstoreArguments},
      {.name = "georadius",
       .arity = -6,
       .flags = kWrite | kDenyOom | kMovableKeys,
       .keys = {key_at(1, kKeyRo | kKeyAccess), destination<6, false>(), destination<6, true>()},
       .data = geo::georadius,
       .only_reads = georadius_only_reads,
       .group = "geo",
       .summary = "Returns or stores the members within a given radius of a point.",
       .since = "3.2.0",
       .complexity = kSearchComplexity,
       .arguments = kGeoradiusArguments,
       .deprecated_since = "6.2.0",
       .replaced_by = "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument"},
      {.name = "georadius_ro",
       .arity = -6,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = geo::georadius_ro,
       .group = "geo",
       .summary = "Returns the members within a given radius of a point.",
       .since = "3.2.10",
       .complexity = kSearchComplexity,
       .arguments = kGeoradiusRoArguments,
       .deprecated_since = "6.2.0",
       .replaced_by = "`GEOSEARCH` with the `BYRADIUS` argument"},
      {.name = "georadiusbymember",
       .arity = -5,
       .flags = kWrite | kDenyOom | kMovableKeys,
       .keys = {key_at(1, kKeyRo | kKeyAccess), destination<5, false>(), destination<5, true>()},
       .data = geo::georadiusbymember,
       .only_reads = georadius_only_reads,
       .group = "geo",
       .summary = "Returns or stores the members within a given radius of another member.",
       .since = "3.2.0",
       .complexity = kSearchComplexity,
       .arguments = kByMemberArguments,
       .deprecated_since = "6.2.0",
       .replaced_by =
           "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` arguments"},
      {.name = "georadiusbymember_ro",
       .arity = -5,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = geo::georadiusbymember_ro,
       .group = "geo",
       .summary = "Returns the members within a given radius of another member.",
       .since = "3.2.10",
       .complexity = kSearchComplexity,
       .arguments = kByMemberRoArguments,
       .deprecated_since = "6.2.0",
       .replaced_by = "`GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments"},
  };
  return kCommands;
}

}  // namespace raftkv::server::geo
