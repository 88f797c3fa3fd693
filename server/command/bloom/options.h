// The options of a new Bloom filter, and the sizes that follow from them. The errors of the
// options, also those without a code, are RedisBloom's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/error.h"
#include "server/command/args/arg_reader.h"
#include "storage/data/type/bloom.h"

namespace raftkv::server::bloom {

inline constexpr char kTooLarge[] =
    "ERR a Bloom filter cannot exceed 512 MiB; spread the items across multiple keys";

// The defaults are not settings, because replicas with different settings would build different
// filters.
struct Options {
  double error = 0.01;
  int64_t capacity = 100;
  int64_t expansion = 2;
  bool scales = true;
  bool creates = true;  // false: the key must exist
};

// These begin after the key. read_insert() leaves the arguments after ITEMS.
Options read_reserve(ArgReader& in);
Options read_insert(ArgReader& in);

// A chain with one empty filter.
Result<data::Bloom::Header> first_header(const Options& options);
// The filter that follows when the last one is full; nothing if the chain can't grow any more.
std::optional<data::Bloom::Filter> next_filter(const data::Bloom::Header& header);

}  // namespace raftkv::server::bloom
