// The arguments of GEOSEARCH, GEORADIUS and their relatives.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/command/geo/area.h"
#include "server/command/geo/geo_args.h"

namespace raftkv::server::geo {

enum class Order : uint8_t { kNone, kNearest, kFarthest };

struct Search {
  Area area;
  double unit = 1;  // meters per unit of the call (M, KM, FT, MI)
  bool with_distance = false;
  bool with_hash = false;
  bool with_point = false;
  Order order = Order::kNone;
  uint64_t count = 0;  // COUNT; 0: all
  bool any = false;    // the first members that are found, not the nearest
  std::optional<std::string_view> destination;
  bool store_distance = false;  // STOREDIST: store distances as the scores
};

// The forms of the command differ in the arguments after the source.
enum class Form : uint8_t {
  kSearch,       // options only
  kSearchStore,  // the same, with a destination before the source
  kRadius,       // longitude latitude radius unit, options
  kMember,       // member radius unit, options
};

// Reads the arguments after the source key. `set`: the sorted set of that key; empty if there is no
// such key. `args`: the whole call.
Search read_search(ArgReader& in, Args args, Form form, bool may_store, const data::SortedSet& set);

}  // namespace raftkv::server::geo
