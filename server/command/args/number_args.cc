#include "server/command/args/number_args.h"

#include <cmath>

namespace raftkv::server {

std::optional<uint64_t> read_pop_count(ArgReader& in) {
  if (in.left() > 1) in.fail(kSyntaxError);
  if (!in.more()) return std::nullopt;
  return in.number({.min = 0}, kNotPositive);
}

int64_t read_signed_count(ArgReader& in) {
  const int64_t count = in.integer();
  if (count != INT64_MIN) return count;
  in.fail(out_of_range(-INT64_MAX, INT64_MAX));
  return 0;
}

Result<uint64_t> parse_timeout(std::string_view text) {
  constexpr long double kLongestSeconds = 1e10;  // some 300 years
  const std::optional<long double> seconds = parse_long_double(text);
  if (!seconds) return std::unexpected("ERR timeout is not a float or out of range");
  if (*seconds < 0) return std::unexpected("ERR timeout is negative");
  if (*seconds > kLongestSeconds) return std::unexpected("ERR timeout is out of range");
  return static_cast<uint64_t>(std::ceil(*seconds * 1e6L));
}

bool timeout_or_reply(DataContext& context, std::string_view text) {
  const auto timeout = parse_timeout(text);
  if (!timeout) context.reply.error(timeout.error().text);
  return timeout.has_value();
}

MultiPop read_multi_pop(ArgReader& in, std::string_view first_end, std::string_view second_end) {
  MultiPop call{.keys = in.words(in.number({.min = 1}, "ERR numkeys should be greater than 0"))};
  call.from_first = in.choice<bool>({{first_end, true}, {second_end, false}});
  if (in.option("COUNT", 1))
    call.count = in.number({.min = 1}, "ERR count should be greater than 0");
  in.expect_end();
  return call;
}

}  // namespace raftkv::server
