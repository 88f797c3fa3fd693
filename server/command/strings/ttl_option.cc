#include "server/command/strings/ttl_option.h"

#include "server/command/args/args.h"

namespace raftkv::server::strings {

data::TimeMs expiry_from_option(ArgReader& in, const DataContext& context, TtlOption kind,
                                std::string_view text, std::string_view command) {
  if (!takes_time(kind)) return data::kNoExpiry;
  const bool seconds = kind == TtlOption::kSeconds || kind == TtlOption::kUnixSeconds;
  const bool relative = kind == TtlOption::kSeconds || kind == TtlOption::kMilliseconds;
  const int64_t ms_max = INT64_MAX - (relative ? context.clock.now : 0);
  const int64_t given = in.integer_of(text);
  if (given <= 0 || given > (seconds ? ms_max / 1000 : ms_max)) {
    in.fail(invalid_expire_time(command));
    return data::kNoExpiry;
  }
  const int64_t ms = seconds ? given * 1000 : given;
  return relative ? context.clock.now + ms : context.from_unix(ms);
}

}  // namespace raftkv::server::strings
