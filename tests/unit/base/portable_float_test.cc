#include "base/math/portable_float.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <limits>
#include <string>

#include "base/split_mix.h"

namespace raftkv {
namespace {

constexpr long double kExtendedInfinity = std::numeric_limits<long double>::infinity();

long double extended(std::string_view text) {
  return parse_extended(text).value().value;
}

TEST(PortableFloat, ParsingRoundsOnceToSixtyFourBits) {
  EXPECT_EQ(extended("0.1"), 0xc.ccccccccccccccdp-7L);
  EXPECT_EQ(extended("18446744073709551617"), 0x1p64L);
  EXPECT_EQ(extended("18446744073709551619"), 0x1p64L + 4);
  // These differ from a tie only after the 113th bit.
  EXPECT_EQ(extended("18446744073709551617.000000000000000000000000000001"), 0x1p64L + 2);
  EXPECT_EQ(extended("-18446744073709551618.999999999999999999999999999999"), -0x1p64L - 2);
}

TEST(PortableFloat, TheRangeIsThatOfX86) {
  EXPECT_EQ(extended("1.18973149535723176502e4932"), kExtendedMax);
  EXPECT_EQ(extended("2e-4951"), 0x1p-16445L);
  for (const char* text : {"1.18973149535723176506e4932", "-1e5000", "1e-4951", "-1e-5000"}) {
    EXPECT_TRUE(parse_extended(text)->out_of_range) << text;
  }
  for (const char* text : {"inf", "-Infinity", "0", "-0e-5000"}) {
    EXPECT_FALSE(parse_extended(text)->out_of_range) << text;
  }
}

TEST(PortableFloat, NanAndTrailingCharactersAreRefused) {
  for (const char* text : {"nan", "-nan(1)", "1 ", " ", "1e", "0x", "1,5"}) {
    EXPECT_FALSE(parse_double(text)) << text;
  }
}

// The strtod() of glibc 2.36 rounds these down, and that of 2.41 up.
TEST(PortableFloat, SubnormalDoublesAreRoundedCorrectly) {
  EXPECT_EQ(parse_double("0x1.00000000000008p-1075")->value, 0x1p-1074);
  EXPECT_EQ(parse_double("0x1.40000000000008p-1073")->value, 0x3p-1074);
  EXPECT_TRUE(parse_double("0x1p-1075")->out_of_range);
}

TEST(PortableFloat, AdditionRoundsOnceToSixtyFourBits) {
  EXPECT_EQ(add_extended(0x1p64L, 1), 0x1p64L);
  EXPECT_EQ(add_extended(0x1p64L, 1 + 0x1p-63L), 0x1p64L + 2);
  EXPECT_EQ(add_extended(-1 + 0x1p-63L, -0x1p64L - 2), -0x1p64L - 2);
  EXPECT_EQ(add_extended(kExtendedMax, 0x1p16318L), kExtendedMax);
  EXPECT_EQ(add_extended(kExtendedMax, 0x1p16319L), kExtendedInfinity);
  EXPECT_TRUE(std::isnan(add_extended(kExtendedInfinity, -kExtendedInfinity)));
}

#ifdef __x86_64__
class RandomFloats {
 public:
  int between(int low, int high) {
    return low + static_cast<int>(next_random(state_) % static_cast<uint64_t>(high - low + 1));
  }
  // Long runs of equal bits make ties and carries likely.
  uint64_t significand() {
    const uint64_t bits = next_random(state_) >> between(0, 63);
    return (between(0, 1) == 0 ? bits : ~bits) << (between(0, 1) * between(0, 63));
  }
  long double number(int exponent) {
    return std::ldexp(static_cast<long double>(significand()), exponent) * (between(0, 1) * 2 - 1);
  }
  std::string text() {
    const int scale = between(0, 9) == 0 ? 5000 : 30;
    std::string out = between(0, 1) == 0 ? "" : "-";
    if (between(0, 1) == 0) {
      out += fmt::format("{}.", significand());
      out += std::to_string(significand());
      return out + fmt::format("e{}", between(-scale, scale));
    }
    out += fmt::format("0x{:x}.", significand() | uint64_t{1} << 63);
    out += between(0, 1) == 0 ? "8" + std::string(between(0, 20), '0')
                              : "7" + std::string(between(0, 20), 'f');
    out += std::to_string(between(0, 1));
    return out + fmt::format("p{}", between(-3 * scale, 3 * scale));
  }

 private:
  uint64_t state_ = 1;
};

TEST(PortableFloat, SumsAreThoseOfTheX87) {
  RandomFloats random;
  for (int i = 0; i < 1'000'000; ++i) {
    const int exponents[] = {random.between(-16500, 16320), -16445, 16320, -64};
    const int exponent = exponents[i % 4];
    const long double a = random.number(exponent);
    const long double b = random.number(exponent - random.between(0, 130));
    ASSERT_TRUE(add_extended(a, b) == a + b) << std::hexfloat << a << " + " << b;
  }
}

TEST(PortableFloat, ParsingAgreesWithTheCLibraryOfX86) {
  RandomFloats random;
  for (int i = 0; i < 50'000; ++i) {
    const std::string text = random.text();
    errno = 0;
    const long double native = std::strtold(text.c_str(), nullptr);
    const bool out_of_range = errno == ERANGE && (native == 0 || std::isinf(native));
    const ParsedFloat<long double> parsed = parse_extended(text).value();
    ASSERT_TRUE(parsed.value == native && parsed.out_of_range == out_of_range) << text;
    ASSERT_TRUE(parse_double(text)->value == std::strtod(text.c_str(), nullptr)) << text;
  }
}
#endif

}  // namespace
}  // namespace raftkv
