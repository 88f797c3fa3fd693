#include "server/command/strings/ttl_option.h"

#include <limits>

#include "server/command/args/args.h"

namespace raftkv::server::strings {

using data::TimeMs;

TtlOption ttl_option_named(std::string_view word) {
  if (same_word(word, "EX")) return TtlOption::kSeconds;
  if (same_word(word, "PX")) return TtlOption::kMilliseconds;
  if (same_word(word, "EXAT")) return TtlOption::kUnixSeconds;
  if (same_word(word, "PXAT")) return TtlOption::kUnixMilliseconds;
  if (same_word(word, "KEEPTTL")) return TtlOption::kKeep;
  if (same_word(word, "PERSIST")) return TtlOption::kPersist;
  return TtlOption::kNone;
}

std::optional<TimeMs> expiry_or_reply(DataContext& context, TtlOption kind, std::string_view text,
                                      std::string_view command) {
  constexpr TimeMs kMax = std::numeric_limits<TimeMs>::max();
  const std::optional<int64_t> given = integer_or_reply(context, text);
  if (!given) return std::nullopt;
  TimeMs time = *given;
  bool fits = time > 0;
  if (fits && (kind == TtlOption::kSeconds || kind == TtlOption::kUnixSeconds)) {
    fits = time <= kMax / 1000;
    if (fits) time *= 1000;
  }
  if (fits && (kind == TtlOption::kSeconds || kind == TtlOption::kMilliseconds)) {
    fits = time <= kMax - context.clock.now;
    if (fits) time += context.clock.now;
  } else {
    time = context.from_unix(time);
  }
  if (fits) return time;
  context.reply.error(invalid_expire_time(command));
  return std::nullopt;
}

}  // namespace raftkv::server::strings
