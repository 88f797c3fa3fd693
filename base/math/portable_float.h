// Floating-point parsing and extended-precision addition with the same result on every platform.
//
// Redis computes INCRBYFLOAT in `long double`, which has a significand of 64 bits on x86-64 and of
// 113 bits on arm64. We always round to 64 bits, so each value fits the `long double` of both.
// Comparing, negating and printing such a value is exact, but the built-in + is not portable.
#pragma once

#include <optional>
#include <string_view>

namespace raftkv {

// The largest finite number in extended precision.
inline constexpr long double kExtendedMax = 0x1.fffffffffffffffep16383L;

template <typename Float>
struct ParsedFloat {
  Float value;
  bool out_of_range;  // the number has overflowed to infinity, or underflowed to zero
};

// These accept what strtod() accepts in the C locale, except NaN, and must consume all of `text`.
// An empty text is 0.
std::optional<ParsedFloat<double>> parse_double(std::string_view text);
std::optional<ParsedFloat<long double>> parse_extended(std::string_view text);

// a + b, rounded as on x86-64.
long double add_extended(long double a, long double b);

}  // namespace raftkv
