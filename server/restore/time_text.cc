#include "server/restore/time_text.h"

#include <fmt/format.h>

#include <cstdlib>
#include <ctime>
#include <optional>
#include <set>

#include "base/parse_number.h"

namespace raftkv::server {
namespace {

constexpr int64_t kSecondUs = 1'000'000;
constexpr time_t kDaySeconds = 86'400;

std::tm local_time(time_t time) {
  std::tm fields{};
  localtime_r(&time, &fields);
  return fields;
}

// Removes the date and the time from the front of `text`. The result is as if they were UTC.
std::optional<time_t> consume_date_time(std::string_view& text) {
  constexpr size_t kLength = std::string_view("2026-12-26 14:02:11").size();
  std::string date(text.substr(0, kLength));
  text.remove_prefix(date.size());
  if (date.size() == kLength && date[10] == 'T') date[10] = ' ';
  std::tm fields{};
  if (strptime(date.c_str(), "%F %T", &fields) == nullptr) return std::nullopt;
  const time_t time = timegm(&fields);
  // timegm() has turned a day such as February 30 into another one.
  char again[kLength + 1];
  if (std::strftime(again, sizeof again, "%F %T", &fields) == 0 || date != again)
    return std::nullopt;
  return time;
}

int64_t consume_fraction_us(std::string_view& text) {
  if (!text.starts_with('.')) return 0;
  text.remove_prefix(1);
  int64_t us = 0;
  for (int64_t unit = kSecondUs / 10; !text.empty() && text[0] >= '0' && text[0] <= '9';
       unit /= 10) {
    us += unit * (text[0] - '0');
    text.remove_prefix(1);
  }
  return us;
}

std::optional<time_t> parse_zone_offset_seconds(std::string_view text) {
  if (text.starts_with(' ')) text.remove_prefix(1);
  if (text == "Z" || text == "UTC") return 0;
  const bool has_colon = text.size() == 6 && text[3] == ':';
  if ((text.size() != 5 && !has_colon) || (text[0] != '+' && text[0] != '-')) return std::nullopt;
  unsigned hours = 0;
  unsigned minutes = 0;
  if (!parse_number(text.substr(1, 2), hours) || hours > 14) return std::nullopt;
  if (!parse_number(text.substr(text.size() - 2), minutes) || minutes > 59) return std::nullopt;
  return time_t{text[0] == '-' ? -60 : 60} * (60 * hours + minutes);
}

// The moments at which the local clock shows what the clock of UTC shows at `shown`.
std::set<time_t> unix_times_for_local_time(time_t shown) {
  std::set<time_t> moments;
  for (const time_t near : {shown - kDaySeconds, shown + kDaySeconds}) {
    const time_t offset = local_time(near).tm_gmtoff;
    if (local_time(shown - offset).tm_gmtoff == offset) moments.insert(shown - offset);
  }
  return moments;
}

}  // namespace

Result<int64_t> parse_time(std::string_view text) {
  std::string_view rest = text;
  const std::optional<time_t> shown = consume_date_time(rest);
  const int64_t fraction_us = consume_fraction_us(rest);
  const std::optional<time_t> zone = parse_zone_offset_seconds(rest);
  if (!shown || (!rest.empty() && !zone)) {
    return std::unexpected(
        fmt::format("invalid time '{}': use a format such as '2026-12-26 14:02:11' or "
                    "'2026-12-26T14:02:11.5+01:00'",
                    text));
  }
  const std::set<time_t> moments =
      zone ? std::set{*shown - *zone} : unix_times_for_local_time(*shown);
  if (moments.empty()) {
    return std::unexpected(
        fmt::format("'{}' does not exist in the local time zone, because the clocks were set "
                    "forward (daylight saving time)",
                    text));
  }
  const int64_t first_us = *moments.begin() * kSecondUs + fraction_us;
  if (moments.size() == 1) return first_us;
  return std::unexpected(fmt::format(
      "'{}' is ambiguous, because the clocks were set back (daylight saving time); specify '{}' or "
      "'{}'",
      text, time_text(first_us), time_text(*moments.rbegin() * kSecondUs + fraction_us)));
}

std::string time_text(int64_t unix_us) {
  const std::tm fields = local_time(unix_us / kSecondUs);
  char date[64] = {};
  std::strftime(date, sizeof date, "%F %T", &fields);
  const long minutes = std::labs(fields.tm_gmtoff) / 60;
  return fmt::format("{}.{:06}{}{:02}:{:02}", date, unix_us % kSecondUs,
                     fields.tm_gmtoff < 0 ? '-' : '+', minutes / 60, minutes % 60);
}

}  // namespace raftkv::server
