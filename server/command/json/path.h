// The syntax of paths: JSONPath (RFC 9535) with Redis's additions, and Redis's legacy paths.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv::server::json {

inline constexpr size_t kPathBytesMax = size_t{128} << 10;
// Of filters, parentheses and function calls within each other.
inline constexpr int kPathNestingMax = 32;

struct Expression;

struct Selector {
  enum class Kind : uint8_t { kName, kIndex, kSlice, kWildcard, kFilter };
  Kind kind = Kind::kWildcard;
  std::string name{};              // canonical, with quotes
  std::optional<int64_t> start{};  // also the index
  std::optional<int64_t> end{};
  int64_t step = 1;
  std::vector<Expression> filter;  // one, for kFilter
};

struct Segment {
  bool descendants = false;  // `..`
  std::vector<Selector> selectors;
};

struct Expression {
  enum class Kind : uint8_t {
    // Values.
    kLiteral,
    kLength,
    kCount,
    kValue,
    // Queries: a value if they select one, and true if they select any.
    kRelativeQuery,
    kAbsoluteQuery,
    // True or false.
    kOr,
    kAnd,
    kNot,
    kEqual,
    kNotEqual,
    kLess,
    kLessOrEqual,
    kGreater,
    kGreaterOrEqual,
    kMatch,
    kSearch,
    kRedisSearch,  // =~
  };
  Kind kind = Kind::kLiteral;
  std::string literal{};  // canonical text
  std::vector<Segment> segments{};
  std::vector<Expression> operands{};

  bool is_query() const { return kind == Kind::kRelativeQuery || kind == Kind::kAbsoluteQuery; }
  bool has_value() const { return kind <= Kind::kAbsoluteQuery; }
  bool has_truth() const { return kind >= Kind::kRelativeQuery; }
};

struct Path {
  // A legacy path (`.a[0]`, `a.b`) selects as its JSONPath does, but replies have one result.
  bool legacy = false;
  std::vector<Segment> segments;

  bool is_root() const { return segments.empty(); }
};

// Whether the segments are single names and indexes, which select one value at most.
bool is_singular(const std::vector<Segment>& segments);

// The error is a reply.
Result<Path> parse_path(std::string_view text);

}  // namespace raftkv::server::json
