// Ranges of a sorted set, given by rank, by score or by member.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/args/number_args.h"
#include "server/command/core/command.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::server::sorted_set {

enum class RangeBy : uint8_t { kRank, kScore, kMember };

// Where a range begins or ends.
struct Bound {
  double score = 0;           // kScore
  std::string_view member{};  // kMember; empty if `infinity_sign` is set
  bool excluded = false;
  int infinity_sign = 0;  // -1: before all members, 1: after all
};

// A range as two arguments of a command give it.
struct Range {
  RangeBy by = RangeBy::kRank;
  int64_t start = 0;  // kRank
  int64_t stop = 0;
  Bound low{};
  Bound high{};

  // Returns the ranks of the set's members that are in the range.
  IndexRange in(const data::SortedSet& set) const;
};

Range range_of(ArgReader& in, RangeBy by, std::string_view low, std::string_view high);

// Rewrites a score bound in decimal notation: "(0x10" becomes "(16". Invalid text is unchanged.
std::string canonical_score_bound(std::string_view text);

}  // namespace raftkv::server::sorted_set
