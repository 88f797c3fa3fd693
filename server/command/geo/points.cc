// Commands that add points, and return their positions and distances.

#include <charconv>
#include <cmath>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/geo/area.h"
#include "server/command/geo/geo_args.h"
#include "server/command/geo/handlers.h"
#include "server/command/sorted_set/handlers.h"

namespace raftkv::server::geo {
namespace {

using data::SortedSet;

// The standard geohash of a point: 5 bits for each letter, on a map that includes the poles. The 52
// bits are enough for 10 letters. The 11th is always '0', as in Redis.
std::string hash_text(Point point) {
  constexpr std::string_view kLetters = "0123456789bcdefghjkmnpqrstuvwxyz";
  constexpr int kKnown = 10;
  const auto bits = static_cast<uint64_t>(cell_of(point, kStepsMax, 90).first_score());
  std::string text;
  for (int letter = 1; letter <= kKnown; ++letter) {
    text += kLetters[bits >> (2 * kStepsMax - 5 * letter) & 0x1F];
  }
  return text + kLetters[0];
}

// RAFT.ONCE makes replies a part of the state, so this uses a function whose rounding the C++
// standard defines. fmt has changed its algorithm between releases.
std::string with_decimals(double number, int decimals) {
  char text[320];  // the largest double has 309 digits
  return {text,
          std::to_chars(text, std::end(text), number, std::chars_format::fixed, decimals).ptr};
}

}  // namespace

Point read_point(ArgReader& in) {
  const double x = in.require(data::parse_score(in.word()), kNotAFloat);
  const double y = in.require(data::parse_score(in.word()), kNotAFloat);
  if (std::abs(x) <= kLongitudeMax && std::abs(y) <= kLatitudeMax) return {x, y};
  in.fail("ERR invalid longitude,latitude pair " + with_decimals(x, 6) + "," + with_decimals(y, 6));
  return {};
}

double read_unit(ArgReader& in) {
  return in.choice<double>({{"M", 1}, {"KM", 1000}, {"FT", 0.3048}, {"MI", 1609.34}},
                           "ERR unsupported unit provided. please use M, KM, FT, MI");
}

std::optional<Point> point_of(const SortedSet& set, std::string_view member) {
  const auto score = set.score(member);
  return score ? std::optional(point_of(*score)) : std::nullopt;
}

void reply_point(resp::ReplyWriter& reply, Point point) {
  reply.array(2);
  for (const double value : {point.longitude, point.latitude}) {
    const std::string text = format_long_double(value);
    if (reply.protocol() == resp::Protocol::kResp2) {
      reply.bulk(text);
    } else {
      reply.buffer().text().append(",").append(text).append("\r\n");
    }
  }
}

void reply_distance(resp::ReplyWriter& reply, double distance) {
  reply.bulk(with_decimals(distance, 4));
}

// Like ZADD, with a point instead of each score.
void geoadd(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 2);
  bool only_new = false;
  bool only_existing = false;
  while (in.flag("NX", only_new) || in.flag("XX", only_existing) || in.option("CH")) {
  }
  if (in.left() % 3 != 0 || (only_new && only_existing)) in.fail(kSyntaxError);
  std::vector<std::string_view> words(args.begin(), args.end() - std::ssize(in.rest()));
  std::vector<std::string> scores;
  scores.reserve(in.left() / 3);  // `words` points into them
  while (in.more()) {
    words.emplace_back(scores.emplace_back(std::to_string(score_of(read_point(in)))));
    words.push_back(in.word());
  }
  if (in.failed()) return context.reply.error(in.error());
  context.args = words;
  sorted_set::zadd(context);
  context.args = args;
}

void geodist(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 4);
  if (in.left() > 1) in.fail(kSyntaxError);
  const double unit = in.more() ? read_unit(in) : 1;
  if (in.failed()) return context.reply.error(in.error());
  const auto set = container_or_reply<SortedSet>(context, args[1]);
  if (!set) return;
  const auto from = point_of(*set, args[2]);
  const auto to = point_of(*set, args[3]);
  if (!from || !to) return context.reply.null();
  reply_distance(context.reply, distance(*from, *to) / unit);
}

void geohash(DataContext& context) {
  const auto set = container_or_reply<SortedSet>(context, context.args[1]);
  if (!set) return;
  const Args members = context.args.subspan(2);
  context.reply.array(members.size());
  for (const std::string_view member : members) {
    const auto point = point_of(*set, member);
    if (point) {
      context.reply.bulk(hash_text(*point));
    } else {
      context.reply.null();
    }
  }
}

void geopos(DataContext& context) {
  const auto set = container_or_reply<SortedSet>(context, context.args[1]);
  if (!set) return;
  const Args members = context.args.subspan(2);
  context.reply.array(members.size());
  for (const std::string_view member : members) {
    const auto point = point_of(*set, member);
    if (point) {
      reply_point(context.reply, *point);
    } else {
      context.reply.null_array();
    }
  }
}

}  // namespace raftkv::server::geo
