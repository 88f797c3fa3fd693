#include "server/command/bloom/options.h"

#include <algorithm>

#include "server/command/args/args.h"
#include "server/command/args/portable_math.h"
#include "storage/data/type/score.h"

namespace raftkv::server::bloom {
namespace {

using data::Bloom;

constexpr double kErrorMax = 0.25;  // a higher rate is taken as this one
constexpr IntegerRange kCapacities = {1, int64_t{1} << 30};
constexpr IntegerRange kExpansions = {0, 32768};

double read_error_rate(ArgReader& in, std::string_view outside, std::string_view no_number) {
  const double error = in.require(data::parse_score(in.word()), no_number);
  if (error <= 0 || error >= 1) in.fail(outside);
  return std::min(error, kErrorMax);
}

// RedisBloom tells the options of BF.INSERT apart by single letters, so clients may shorten them.
bool has_letter(std::string_view word, size_t index, std::string_view letter) {
  return index < word.size() && same_word(word.substr(index, 1), letter);
}

// Nothing if the filter would have more than `bytes_max`. `error` must be between 0 and 1.
std::optional<Bloom::Filter> sized_filter(double capacity, double error, uint64_t bytes_max) {
  constexpr double kLn2Squared = 0.480453013918201;  // with RedisBloom's number of digits
  const double bits_per_item = -logarithm(error) / kLn2Squared;
  const double bits = std::max(capacity * bits_per_item, 1.0);
  if (bits > 8.0 * Bloom::kBytesMax) return std::nullopt;
  const uint64_t bytes = (static_cast<uint64_t>(bits) + 63) / 64 * 8;
  if (bytes > bytes_max) return std::nullopt;
  return Bloom::Filter{.bytes = bytes,
                       .bits = 8 * bytes,
                       .error = error,
                       .bits_per_item = bits_per_item,
                       .hashes = static_cast<uint32_t>(Bloom::hashes_for(bits_per_item)),
                       .capacity = static_cast<uint64_t>(capacity)};
}

}  // namespace

Options read_reserve(ArgReader& in) {
  if (in.left() > 5) in.fail(wrong_number_of_arguments("bf.reserve"));
  Options options;
  options.error = read_error_rate(in, "ERR error rate must be in the range (0.000000, 1.000000)",
                                  "ERR bad error rate");
  options.capacity = in.integer(kCapacities, "ERR capacity must be in the range [1, 1073741824]",
                                "ERR bad capacity");
  // RedisBloom ignores all other words.
  options.scales = !has_any_word(in.rest(), {"NONSCALING"});
  while (in.more() && !same_word(in.peek(), "EXPANSION")) in.word();
  if (!in.option("EXPANSION")) return options;
  if (!in.more()) in.fail("ERR no expansion");
  options.expansion = in.integer("ERR bad expansion");
  if (options.expansion != 0 && !options.scales) in.fail("Nonscaling filters cannot expand");
  if (options.expansion < kExpansions.min || options.expansion > kExpansions.max)
    in.fail("ERR expansion must be in the range [0, 32768]");
  return options;
}

Options read_insert(ArgReader& in) {
  Options options;
  while (in.more()) {
    const std::string_view word = in.word();
    if (has_letter(word, 0, "I")) break;
    if (has_letter(word, 0, "N")) {
      (has_letter(word, 2, "C") ? options.creates : options.scales) = false;
    } else if (!has_letter(word, 0, "C") && !has_letter(word, 0, "E")) {
      in.fail("Unknown argument received");
    } else if (!in.more()) {
      break;
    } else if (has_letter(word, 0, "C")) {
      options.capacity = in.number(kCapacities, "Bad capacity");
    } else if (has_letter(word, 1, "R")) {
      options.error = read_error_rate(in, "Bad error rate", "Bad error rate");
    } else {
      options.expansion = in.number(kExpansions, "Bad expansion");
    }
  }
  if (!in.more()) in.fail(wrong_number_of_arguments("bf.insert"));
  return options;
}

// The error rates of a chain that scales are 1/2, 1/4, ... of the given one, which is their sum.
Result<Bloom::Header> first_header(const Options& options) {
  Bloom::Chain chain{.filters = 1, .expansion = static_cast<uint32_t>(options.expansion)};
  if (!options.scales || options.expansion == 0) chain.options |= Bloom::Chain::kNonScaling;
  const double error = chain.scales() ? options.error / 2 : options.error;
  if (error == 0) return std::unexpected("ERR could not create filter");
  const auto filter = sized_filter(static_cast<double>(options.capacity), error, Bloom::kBytesMax);
  if (!filter) return std::unexpected(kTooLarge);
  return Bloom::Header{chain, {*filter}};
}

std::optional<Bloom::Filter> next_filter(const Bloom::Header& header) {
  const Bloom::Filter& last = header.filters.back();
  const double capacity = static_cast<double>(last.capacity) * header.chain.expansion;
  const double error = last.error / 2;
  if (capacity == 0 || error == 0 || header.filters.size() == Bloom::kFiltersMax)
    return std::nullopt;
  return sized_filter(capacity, error, Bloom::kBytesMax - header.bytes());
}

}  // namespace raftkv::server::bloom
