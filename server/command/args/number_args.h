// Numeric arguments with their own error texts, and indexes that count from the end if negative.
#pragma once

#include <algorithm>
#include <cstdint>

#include <optional>
#include <string_view>

#include "base/error.h"
#include "server/command/args/args.h"

namespace raftkv::server {

inline constexpr char kNotPositive[] = "ERR value is out of range, must be positive";

// The optional count of LPOP, SPOP and their relatives, which must be the last argument.
std::optional<uint64_t> read_pop_count(ArgReader& in);
// An integer whose sign chooses a direction or a mode, so that it must be possible to negate it.
int64_t read_signed_count(ArgReader& in);

struct IndexRange {
  uint64_t first = 0;
  uint64_t count = 0;
};

// Returns the indexes from `start` to `stop`, inclusive, that exist among `size` elements. A
// negative index counts from the end.
inline IndexRange index_range(int64_t start, int64_t stop, uint64_t size) {
  const auto end = static_cast<int64_t>(size);
  if (start < 0) start = std::max<int64_t>(start + end, 0);
  if (stop < 0) stop += end;
  stop = std::min(stop, end - 1);
  if (start > stop) return {};
  return {static_cast<uint64_t>(start), static_cast<uint64_t>(stop - start + 1)};
}

// The timeout of a blocking command, which is in seconds, as microseconds; 0: none. Or the error.
Result<uint64_t> parse_timeout(std::string_view text);
// Validates the timeout of a blocking command. If it is invalid, replies with the error and returns
// false.
bool timeout_or_reply(DataContext& context, std::string_view text);

// LMPOP and ZMPOP: the number of keys, the keys, one of two ends, perhaps COUNT with its number.
struct MultiPop {
  Args keys;
  bool from_first = true;  // pop from `first_end` (LEFT, MIN), not from `second_end`
  uint64_t count = 1;
};
MultiPop read_multi_pop(ArgReader& in, std::string_view first_end, std::string_view second_end);

}  // namespace raftkv::server
