// Results are first computed in IEEE 754's binary128, which GCC and glibc provide on all our
// platforms, and are "rounded to odd": an inexact result gets its lowest bit set. Rounding that to
// a narrower format gives the same as rounding the exact result (Boldo and Melquiond, "Emulation of
// FMA and Correctly Rounded Sums", 2008).

#include "base/math/portable_float.h"

#include <algorithm>
#include <bit>
#include <cfenv>
#include <clocale>
#include <cmath>
#include <cstdlib>
#include <limits>
#include <string>

#if !__HAVE_FLOAT128  // older releases of glibc declare these only for GCC
using _Float128 = __float128;
extern "C" _Float128 strtof128_l(const char* text, char** end, locale_t locale);
#endif

namespace raftkv {
namespace {

static_assert(std::numeric_limits<long double>::digits >= 64 &&
              std::numeric_limits<long double>::max_exponent == 16384);

using QuadBits = unsigned __int128;
constexpr QuadBits kQuadSign = QuadBits{1} << 127;
constexpr QuadBits kQuadNormalMin = QuadBits{1} << 112;
constexpr QuadBits kQuadInfinity = 0x7fff * kQuadNormalMin;

QuadBits magnitude_of(_Float128 number) {
  return std::bit_cast<QuadBits>(number) & ~kQuadSign;
}

// Rounds to nearest, ties to even. Both formats have the same exponents, so this only clears the
// lowest bits, even for a subnormal number. A carry goes into the exponent, up to infinity.
long double round_to_extended(_Float128 number) {
  constexpr QuadBits kUnit = QuadBits{1} << (113 - 64);
  const auto bits = std::bit_cast<QuadBits>(number);
  const QuadBits rounded = (bits + kUnit / 2 - ((bits & kUnit) != 0 ? 0 : 1)) & -kUnit;
  return static_cast<long double>(std::bit_cast<_Float128>(rounded));
}

std::optional<_Float128> parse_rounded_to_odd(std::string_view text) {
  static const locale_t kCLocale = newlocale(LC_ALL_MASK, "C", nullptr);
  const std::string terminated(text);
  char* end = nullptr;
  const auto parse = [&](int direction) {
    std::fesetround(direction);
    const auto bits = std::bit_cast<QuadBits>(strtof128_l(terminated.c_str(), &end, kCLocale));
    std::fesetround(FE_TONEAREST);
    return bits;
  };
  const QuadBits below = parse(FE_DOWNWARD);
  const QuadBits above = parse(FE_UPWARD);
  const QuadBits truncated = std::min(below, above);
  const QuadBits magnitude = truncated & ~kQuadSign;
  if (end != terminated.c_str() + text.size() || magnitude > kQuadInfinity) return std::nullopt;
  // Before release 2.41, glibc may lose a bit when it rounds a subnormal number (its bug 30220). So
  // those always count as inexact, which only affects ties below 1e-4931.
  const bool inexact = below != above || (magnitude != 0 && magnitude < kQuadNormalMin);
  return std::bit_cast<_Float128>(truncated | (inexact ? 1 : 0));
}

template <typename Float>
ParsedFloat<Float> with_range_check(_Float128 number, Float rounded) {
  const bool was_in_range = magnitude_of(number) != 0 && magnitude_of(number) != kQuadInfinity;
  return {rounded, was_in_range && (rounded == 0 || std::isinf(rounded))};
}

}  // namespace

// strtod() itself has the bug above. In binary128, no double is subnormal.
std::optional<ParsedFloat<double>> parse_double(std::string_view text) {
  const std::optional<_Float128> number = parse_rounded_to_odd(text);
  if (!number) return std::nullopt;
  return with_range_check(*number, static_cast<double>(*number));
}

std::optional<ParsedFloat<long double>> parse_extended(std::string_view text) {
  const std::optional<_Float128> number = parse_rounded_to_odd(text);
  if (!number) return std::nullopt;
  return with_range_check(*number, round_to_extended(*number));
}

long double add_extended(long double a, long double b) {
  const bool a_is_larger = std::abs(a) >= std::abs(b);
  const auto large = static_cast<_Float128>(a_is_larger ? a : b);
  const auto small = static_cast<_Float128>(a_is_larger ? b : a);
  const _Float128 sum = large + small;
  if (magnitude_of(sum) >= kQuadInfinity) return static_cast<long double>(sum);
  const _Float128 error = small - (sum - large);  // exact: Dekker's Fast2Sum
  auto bits = std::bit_cast<QuadBits>(sum);
  if (error != 0) {
    const bool rounded_away_from_zero = (error < 0) != (sum < 0);
    bits = (bits - (rounded_away_from_zero ? 1 : 0)) | 1;
  }
  return round_to_extended(std::bit_cast<_Float128>(bits));
}

}  // namespace raftkv
