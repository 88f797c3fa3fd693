#include "client/bench/bench_type.h"

#include <fmt/format.h>

#include <algorithm>

namespace raftkv::client {
namespace {

std::string bench_member(const BenchOperands& operands) {
  return fmt::format("e{:09d}", operands.element);
}

void expand_pattern_word(std::string_view word, const BenchOperands& operands, std::string& arg) {
  if (word == "$key") {
    arg = operands.key;
  } else if (word == "$value") {
    arg = operands.value;
  } else if (word == "$member") {
    arg = bench_member(operands);
  } else if (word == "$object") {
    arg = fmt::format(R"({{"{}":"{}"}})", bench_member(operands), operands.value);
  } else if (word == "$path") {
    arg = "$." + bench_member(operands);
  } else if (word == "$bit") {
    arg = std::to_string(operands.element);
  } else if (word == "$elements") {
    arg = std::to_string(operands.elements);
  } else if (word == "$position") {
    arg = fmt::format("{}.{:04d}", operands.position / 10'000 % 10, operands.position % 10'000);
  } else {
    arg = word;
  }
}

}  // namespace

std::span<const BenchType> bench_types() {
  static const BenchType kTypes[] = {
      {"string", "bench:", {"SET", "$key", "$value"}, {"GET", "$key"}},
      {"counter", "bench:counter:", {"INCR", "$key"}, {"GET", "$key"}},
      {"hash", "bench:hash:", {"HSET", "$key", "$member", "$value"}, {"HGET", "$key", "$member"}},
      {"list",
       "bench:list:",
       {"LPUSH", "$key", "$value"},
       {"LRANGE", "$key", "0", "9"},
       {"RPOP", "$key"}},
      {"set", "bench:set:", {"SADD", "$key", "$member"}, {"SISMEMBER", "$key", "$member"}},
      {"zset",
       "bench:zset:",
       {"ZADD", "$key", "$position", "$member"},
       {"ZRANGE", "$key", "0", "9"}},
      {"stream",
       "bench:stream:",
       {"XADD", "$key", "MAXLEN", "$elements", "*", "value", "$value"},
       {"XREVRANGE", "$key", "+", "-", "COUNT", "10"}},
      {"geo",
       "bench:geo:",
       {"GEOADD", "$key", "$position", "0", "$member"},
       {"GEOSEARCH", "$key", "FROMLONLAT", "$position", "0", "BYRADIUS", "50", "km", "COUNT",
        "10"}},
      {"bitmap", "bench:bitmap:", {"SETBIT", "$key", "$bit", "1"}, {"GETBIT", "$key", "$bit"}},
      {"bloom", "bench:bloom:", {"BF.ADD", "$key", "$member"}, {"BF.EXISTS", "$key", "$member"}},
      {"hyperloglog", "bench:hyperloglog:", {"PFADD", "$key", "$member"}, {"PFCOUNT", "$key"}},
      {"json",
       "bench:json:",
       {"JSON.MERGE", "$key", "$", "$object"},
       {"JSON.GET", "$key", "$path"}},
  };
  return kTypes;
}

void expand_pattern(const BenchPattern& pattern, const BenchOperands& operands,
                    std::vector<std::string>& args) {
  args.resize(pattern.size());
  for (size_t i = 0; i < pattern.size(); ++i) expand_pattern_word(pattern[i], operands, args[i]);
}

bool reply_shows_write(const Reply& reply, const BenchOperands& written) {
  switch (reply.type) {
    case Reply::Type::kInteger:
      return reply.integer == 1;
    case Reply::Type::kString:
      return reply.text == written.value || reply.text == bench_member(written) ||
             reply.text == fmt::format(R"(["{}"])", written.value);
    default:
      // A second element would mean that the write was done twice.
      return std::ranges::count_if(reply.elements, [&](const Reply& element) {
               return reply_shows_write(element, written);
             }) == 1;
  }
}

}  // namespace raftkv::client
