// The options of SORT.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string_view>
#include <vector>

#include "server/command/args/arg_reader.h"
#include "server/command/core/command.h"

namespace raftkv::server::sort {

struct Options {
  bool descending = false;
  bool alpha = false;
  uint64_t start = 0;
  uint64_t count = std::numeric_limits<uint64_t>::max();
  bool ordered = true;  // false after BY a pattern without a star: no sorting
  std::optional<std::string_view> by;
  std::vector<std::string_view> get;
  std::optional<std::string_view> destination;
};

// Reads the arguments after the key.
Options read_options(ArgReader& in, bool may_store);

}  // namespace raftkv::server::sort
