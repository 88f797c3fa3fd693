// Points in time as an operator writes and reads them, in the time zone of this process.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"

namespace raftkv::server {

// "2026-12-26 14:02:11", perhaps with 'T', a fraction, and a zone ("Z", "+01:00"), as microseconds
// of Unix time. A local time that daylight saving time repeats or skips is an error.
Result<int64_t> parse_time(std::string_view text);
// "2026-12-26 14:02:11.250000+01:00", which parse_time() reads exactly.
std::string time_text(int64_t unix_us);

}  // namespace raftkv::server
