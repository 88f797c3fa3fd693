// Finds the values that a path selects in a document.
#pragma once

#include <cstdint>
#include <forward_list>
#include <optional>
#include <span>
#include <vector>

#include "server/command/core/pattern_results.h"
#include "server/command/json/path.h"
#include "storage/data/json/patch.h"

namespace raftkv::server::json {

using data::json::Node;
using data::json::Value;

// In the order of RFC 9535. A value may be there several times. Valid until the document changes.
struct Matches {
  std::vector<const Node*> nodes;
  std::forward_list<Node> memory;  // of these nodes and those above them
};

// Stops after `limit` matches. Returns nothing if the path takes too many steps for the size of the
// document, as `$..*..*..*` may. The result depends only on the arguments, unless the path has a
// pattern and `pattern_results` does not replay.
std::optional<Matches> select(std::span<const Segment> segments, const Value& root,
                              uint64_t limit = UINT64_MAX,
                              PatternResults* pattern_results = nullptr);

}  // namespace raftkv::server::json
