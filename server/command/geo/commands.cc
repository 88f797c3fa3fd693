// The declarations of the geo commands.

#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"
#include "server/command/geo/handlers.h"

namespace raftkv::server::geo {
namespace {

constexpr uint32_t kOptional = ArgDoc::kOptional;

constexpr ArgDoc kKey = {.name = "key", .type = "key"};
constexpr ArgDoc kMember = {.name = "member", .type = "string"};
constexpr ArgDoc kLongitude = {.name = "longitude", .type = "double"};
constexpr ArgDoc kLatitude = {.name = "latitude", .type = "double"};

constexpr ArgDoc kUnits[] = {{.name = "m", .type = "pure-token", .token = "M"},
                             {.name = "km", .type = "pure-token", .token = "KM"},
                             {.name = "ft", .type = "pure-token", .token = "FT"},
                             {.name = "mi", .type = "pure-token", .token = "MI"}};
constexpr ArgDoc kUnit = {.name = "unit", .type = "oneof", .children = kUnits};

constexpr ArgDoc kNxOrXx[] = {{.name = "nx", .type = "pure-token", .token = "NX"},
                              {.name = "xx", .type = "pure-token", .token = "XX"}};
constexpr ArgDoc kGeoMember[] = {kLongitude, kLatitude, kMember};
constexpr ArgDoc kGeoaddArguments[] = {
    kKey,
    {.name = "condition", .type = "oneof", .flags = kOptional, .children = kNxOrXx},
    {.name = "change", .type = "pure-token", .token = "CH", .flags = kOptional},
    {.name = "longitude_latitude_member",
     .type = "block",
     .flags = ArgDoc::kMultiple,
     .children = kGeoMember}};
constexpr ArgDoc kGeodistArguments[] = {
    kKey,
    {.name = "member1", .type = "string"},
    {.name = "member2", .type = "string"},
    {.name = "unit", .type = "oneof", .flags = kOptional, .children = kUnits}};
constexpr ArgDoc kMembersArguments[] = {
    kKey, {.name = "member", .type = "string", .flags = ArgDoc::kMultiple}};

// Arguments that the searches have in common.
constexpr ArgDoc kAscOrDesc[] = {{.name = "asc", .type = "pure-token", .token = "ASC"},
                                 {.name = "desc", .type = "pure-token", .token = "DESC"}};
constexpr ArgDoc kOrder = {
    .name = "order", .type = "oneof", .flags = kOptional, .children = kAscOrDesc};
constexpr ArgDoc kCountWords[] = {
    {.name = "count", .type = "integer", .token = "COUNT"},
    {.name = "any", .type = "pure-token", .token = "ANY", .flags = kOptional}};
constexpr ArgDoc kCount = {
    .name = "count", .type = "block", .flags = kOptional, .children = kCountWords};
constexpr ArgDoc kWithCoord = {
    .name = "withcoord", .type = "pure-token", .token = "WITHCOORD", .flags = kOptional};
constexpr ArgDoc kWithDist = {
    .name = "withdist", .type = "pure-token", .token = "WITHDIST", .flags = kOptional};
constexpr ArgDoc kWithHash = {
    .name = "withhash", .type = "pure-token", .token = "WITHHASH", .flags = kOptional};

constexpr ArgDoc kLongitudeLatitude[] = {kLongitude, kLatitude};
constexpr ArgDoc kFromWords[] = {{.name = "member", .type = "string", .token = "FROMMEMBER"},
                                 {.name = "longitude_latitude",
                                  .type = "block",
                                  .token = "FROMLONLAT",
                                  .children = kLongitudeLatitude}};
constexpr ArgDoc kFrom = {.name = "from", .type = "oneof", .children = kFromWords};
constexpr ArgDoc kCircle[] = {{.name = "radius", .type = "double", .token = "BYRADIUS"}, kUnit};
constexpr ArgDoc kBox[] = {{.name = "width", .type = "double", .token = "BYBOX"},
                           {.name = "height", .type = "double"},
                           kUnit};
constexpr ArgDoc kByWords[] = {{.name = "circle", .type = "block", .children = kCircle},
                               {.name = "box", .type = "block", .children = kBox}};
constexpr ArgDoc kAroundCenter[] = {kFrom, {.name = "by", .type = "oneof", .children = kByWords}};
constexpr ArgDoc kVertex = {.name = "vertex", .type = "block", .children = kLongitudeLatitude};
constexpr ArgDoc kPolygon[] = {{.name = "num-vertices", .type = "integer", .token = "BYPOLYGON"},
                               kVertex,
                               kVertex,
                               {.name = "vertex",
                                .type = "block",
                                .flags = ArgDoc::kMultiple,
                                .children = kLongitudeLatitude}};
constexpr ArgDoc kAreaForms[] = {
    {.name = "around-center", .type = "block", .children = kAroundCenter},
    {.name = "polygon", .type = "block", .children = kPolygon}};
constexpr ArgDoc kArea = {.name = "area", .type = "oneof", .children = kAreaForms};

constexpr ArgDoc kGeosearchArguments[] = {kKey,       kArea,     kOrder,   kCount,
                                          kWithCoord, kWithDist, kWithHash};
constexpr ArgDoc kGeosearchstoreArguments[] = {
    {.name = "destination", .type = "key"},
    {.name = "source", .type = "key"},
    kArea,
    kOrder,
    kCount,
    {.name = "storedist", .type = "pure-token", .token = "STOREDIST", .flags = kOptional}};

constexpr ArgDoc kRadius = {.name = "radius", .type = "double"};
constexpr ArgDoc kStore = {.name = "key", .type = "key", .token = "STORE", .flags = kOptional};
constexpr ArgDoc kStoreDist = {
    .name = "key", .type = "key", .token = "STOREDIST", .flags = kOptional};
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
