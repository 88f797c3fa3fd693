// Functions for the table in work.cc that are defined next to their commands' handlers.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/command/table/command.h"

namespace raftkv::server {

// The steps for writing to the string of the first key, up to offset `end`.
uint64_t work_of_writing(const DataContext& context, size_t end);

namespace strings {
uint64_t work_of_lcs(DataContext& context);
uint64_t work_of_setrange(DataContext& context);
uint64_t work_of_append(DataContext& context);
}  // namespace strings

namespace bitmap {
uint64_t work_of_setbit(DataContext& context);
uint64_t work_of_bitfield(DataContext& context);
}  // namespace bitmap

namespace sorted_set {
uint64_t work_of_zrange(DataContext& context);
uint64_t work_of_zrevrange(DataContext& context);
uint64_t work_of_zrangebyscore(DataContext& context);
uint64_t work_of_zrevrangebyscore(DataContext& context);
uint64_t work_of_zrangebylex(DataContext& context);
uint64_t work_of_zrevrangebylex(DataContext& context);
uint64_t work_of_zrangestore(DataContext& context);
uint64_t work_of_zremrangebyrank(DataContext& context);
uint64_t work_of_zremrangebyscore(DataContext& context);
uint64_t work_of_zremrangebylex(DataContext& context);
}  // namespace sorted_set

namespace geo {
uint64_t work_of_geosearch(DataContext& context);
uint64_t work_of_geosearchstore(DataContext& context);
uint64_t work_of_georadius(DataContext& context);
uint64_t work_of_georadiusbymember(DataContext& context);
}  // namespace geo

namespace stream {
uint64_t work_of_xrange(DataContext& context);
uint64_t work_of_xrevrange(DataContext& context);
uint64_t work_of_xread(DataContext& context);
}  // namespace stream

}  // namespace raftkv::server
