#include "server/command/args/number_args.h"

#include <cmath>

namespace raftkv::server {

std::expected<uint64_t, const char*> parse_timeout(std::string_view text) {
  constexpr long double kLongestSeconds = 1e10;  // some 300 years
  const std::optional<long double> seconds = parse_long_double(text);
  if (!seconds) return std::unexpected("ERR timeout is not a float or out of range");
  if (*seconds < 0) return std::unexpected("ERR timeout is negative");
  if (*seconds > kLongestSeconds) return std::unexpected("ERR timeout is out of range");
  return static_cast<uint64_t>(std::ceil(*seconds * 1e6L));
}

bool timeout_or_reply(DataContext& context, std::string_view text) {
  const auto timeout = parse_timeout(text);
  if (!timeout) context.reply.error(timeout.error());
  return timeout.has_value();
}

std::optional<MultiPop> multi_pop_or_reply(DataContext& context, Args words,
                                           std::string_view first_end,
                                           std::string_view second_end) {
  const auto refuse = [&context]() -> std::optional<MultiPop> {
    context.reply.error(kSyntaxError);
    return std::nullopt;
  };
  const auto keys = number_or_reply(context, words[0], 1, "ERR numkeys should be greater than 0");
  if (!keys) return std::nullopt;
  if (static_cast<uint64_t>(*keys) >= words.size() - 1) return refuse();
  MultiPop call{.keys = words.subspan(1, static_cast<size_t>(*keys))};
  const Args options = words.subspan(1 + call.keys.size());
  call.from_first = same_word(options[0], first_end);
  if (!call.from_first && !same_word(options[0], second_end)) return refuse();
  if (options.size() == 1) return call;
  if (options.size() == 2 || !same_word(options[1], "COUNT")) return refuse();
  const auto count = number_or_reply(context, options[2], 1, "ERR count should be greater than 0");
  if (!count) return std::nullopt;
  if (options.size() > 3) return refuse();
  call.count = static_cast<uint64_t>(*count);
  return call;
}

}  // namespace raftkv::server
