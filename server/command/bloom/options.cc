#include "server/command/bloom/options.h"

#include <algorithm>

#include "server/command/args/args.h"
#include "server/command/args/portable_math.h"
#include "storage/data/type/score.h"

namespace raftkv::server::bloom {
namespace {

using data::Bloom;

constexpr double kErrorMax = 0.25;  // a higher rate is taken as this one
constexpr int64_t kCapacityMax = int64_t{1} << 30;
constexpr int64_t kExpansionMax = 32768;

// These set an option. False if the value is absent or out of range.
bool set_error(Options& options, std::optional<double> error) {
  options.error = std::min(error.value_or(0), kErrorMax);
  return error > 0 && error < 1;
}
bool set_capacity(Options& options, std::optional<int64_t> capacity) {
  options.capacity = capacity.value_or(0);
  return capacity >= 1 && capacity <= kCapacityMax;
}
bool set_expansion(Options& options, std::optional<int64_t> expansion) {
  options.expansion = expansion.value_or(0);
  return expansion >= 0 && expansion <= kExpansionMax;
}

// RedisBloom tells the options of BF.INSERT apart by single letters, so clients may shorten them.
bool has_letter(std::string_view word, size_t index, std::string_view letter) {
  return index < word.size() && same_word(word.substr(index, 1), letter);
}

// Returns the error, or null.
const char* set_insert_option(Options& options, std::string_view word, std::string_view value) {
  if (has_letter(word, 0, "C"))
    return set_capacity(options, parse_integer(value)) ? nullptr : "Bad capacity";
  if (has_letter(word, 1, "R"))
    return set_error(options, data::parse_score(value)) ? nullptr : "Bad error rate";
  return set_expansion(options, parse_integer(value)) ? nullptr : "Bad expansion";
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

std::expected<Options, std::string> parse_reserve(Args args) {
  if (args.size() > 7) return std::unexpected(wrong_number_of_arguments("bf.reserve"));
  Options options;
  const std::optional<double> error = data::parse_score(args[2]);
  if (!error) return std::unexpected("ERR bad error rate");
  if (!set_error(options, error))
    return std::unexpected("ERR error rate must be in the range (0.000000, 1.000000)");
  const std::optional<int64_t> capacity = parse_integer(args[3]);
  if (!capacity) return std::unexpected("ERR bad capacity");
  if (!set_capacity(options, capacity))
    return std::unexpected("ERR capacity must be in the range [1, 1073741824]");

  // RedisBloom ignores all other words.
  const auto find = [&args](std::string_view name) {
    return std::find_if(args.begin() + 4, args.end(),
                        [name](std::string_view word) { return same_word(word, name); });
  };
  options.scales = find("NONSCALING") == args.end();
  auto word = find("EXPANSION");
  if (word == args.end()) return options;
  if (++word == args.end()) return std::unexpected("ERR no expansion");
  const std::optional<int64_t> expansion = parse_integer(*word);
  if (!expansion) return std::unexpected("ERR bad expansion");
  if (expansion != 0 && !options.scales) return std::unexpected("Nonscaling filters cannot expand");
  if (!set_expansion(options, expansion))
    return std::unexpected("ERR expansion must be in the range [0, 32768]");
  return options;
}

std::expected<Options, std::string> parse_insert(Args args, Args& items) {
  Options options;
  for (size_t i = 2; i < args.size(); ++i) {
    const std::string_view word = args[i];
    if (has_letter(word, 0, "N")) {
      (has_letter(word, 2, "C") ? options.creates : options.scales) = false;
    } else if (has_letter(word, 0, "I")) {
      items = args.subspan(i + 1);
      if (items.empty()) break;
      return options;
    } else if (!has_letter(word, 0, "C") && !has_letter(word, 0, "E")) {
      return std::unexpected("Unknown argument received");
    } else if (++i == args.size()) {
      break;
    } else if (const char* error = set_insert_option(options, word, args[i])) {
      return std::unexpected(error);
    }
  }
  return std::unexpected(wrong_number_of_arguments("bf.insert"));
}

// The error rates of a chain that scales are 1/2, 1/4, ... of the given one, which is their sum.
std::expected<Bloom::Header, std::string> first_header(const Options& options) {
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
