#include "server/command/args/portable_math.h"

#include <algorithm>
#include <cmath>

namespace raftkv::server {
namespace {

// A double-double number: the value is high + low, where `low` is below the last bit of `high`.
struct DoubleDouble {
  double high = 0;
  double low = 0;
};

// exact_sum() and exact_product() are exact: the rounding error of `high` is returned in `low`.
DoubleDouble exact_sum(double a, double b) {
  const double total = a + b;
  const double part = total - a;
  return {total, (a - (total - part)) + (b - part)};
}

DoubleDouble exact_product(double a, double b) {
  constexpr double kSplitter = 134217729;  // 2^27 + 1: parts a number into halves of 26 bits
  const double a_shifted = a * kSplitter;
  const double b_shifted = b * kSplitter;
  const double a_high = a_shifted - (a_shifted - a);
  const double b_high = b_shifted - (b_shifted - b);
  const double a_low = a - a_high;
  const double b_low = b - b_high;
  const double result = a * b;
  return {result, ((a_high * b_high - result) + a_high * b_low + a_low * b_high) + a_low * b_low};
}

DoubleDouble operator+(DoubleDouble a, DoubleDouble b) {
  const DoubleDouble high = exact_sum(a.high, b.high);
  return exact_sum(high.high, high.low + (a.low + b.low));
}

DoubleDouble operator*(DoubleDouble a, DoubleDouble b) {
  const DoubleDouble high = exact_product(a.high, b.high);
  return exact_sum(high.high, high.low + (a.high * b.low + a.low * b.high));
}

DoubleDouble operator/(DoubleDouble a, DoubleDouble b) {
  const double high = a.high / b.high;
  return exact_sum(high, (a + b * DoubleDouble{-high, 0}).high / b.high);
}

// --- the series, for angles up to an eighth of the circle ---------------------------------------

// The Taylor coefficients 1 / 3! to 1 / 8!.
constexpr DoubleDouble kInverseFactorial3 = {0.16666666666666666, 9.25185853854297e-18};
constexpr DoubleDouble kInverseFactorial4 = {0.041666666666666664, 2.3129646346357427e-18};
constexpr DoubleDouble kInverseFactorial5 = {0.008333333333333333, 1.1564823173178714e-19};
constexpr DoubleDouble kInverseFactorial6 = {0.001388888888888889, -5.300543954373577e-20};
constexpr DoubleDouble kInverseFactorial7 = {0.0001984126984126984, 1.7209558293420705e-22};
constexpr DoubleDouble kInverseFactorial8 = {2.48015873015873e-05, 2.1511947866775882e-23};
// The Taylor coefficients from 1 / 9! on, highest order first. A double is precise enough for them.
constexpr double kSineTailCoefficients[] = {-1 / 121645100408832000.0, 1 / 355687428096000.0,
                                            -1 / 1307674368000.0,      1 / 6227020800.0,
                                            -1 / 39916800.0,           1 / 362880.0};
constexpr double kCosineTailCoefficients[] = {1 / 2432902008176640000.0, -1 / 6402373705728000.0,
                                              1 / 20922789888000.0,      -1 / 87178291200.0,
                                              1 / 479001600.0,           -1 / 3628800.0};

constexpr DoubleDouble negative(DoubleDouble a) {
  return {-a.high, -a.low};
}

DoubleDouble sine_series(DoubleDouble angle) {
  const DoubleDouble square = angle * angle;
  double rest = 0;
  for (const double term : kSineTailCoefficients) rest = rest * square.high + term;
  DoubleDouble result = negative(kInverseFactorial7) + exact_product(rest, square.high);
  result = result * square + kInverseFactorial5;
  result = result * square + negative(kInverseFactorial3);
  return angle + angle * (result * square);
}

DoubleDouble cosine_series(DoubleDouble angle) {
  const DoubleDouble square = angle * angle;
  double rest = 0;
  for (const double term : kCosineTailCoefficients) rest = rest * square.high + term;
  DoubleDouble result = kInverseFactorial8 + exact_product(rest, square.high);
  result = result * square + negative(kInverseFactorial6);
  result = result * square + kInverseFactorial4;
  result = result * square + DoubleDouble{-0.5, 0};
  return DoubleDouble{1, 0} + result * square;
}

// A quarter of the circle (pi / 2), as the sum of three numbers.
constexpr DoubleDouble kHalfPi = {0x1.921fb54442d18p+0, 0x1.1a62633145c07p-54};
constexpr double kHalfPiRemainder = -0x1.f1976b7ed8fbcp-110;

// The sine of the angle plus `quarters` quarters of the circle.
double sine_plus_quarter_turns(double angle, int quarters) {
  const double turned = std::floor(angle / kHalfPi.high + 0.5);
  const DoubleDouble whole = exact_product(turned, kHalfPi.high);
  const DoubleDouble near = exact_sum(angle, -whole.high);
  const double low = near.low - whole.low - turned * kHalfPi.low - turned * kHalfPiRemainder;
  const DoubleDouble left = exact_sum(near.high, low);
  const int quarter = (static_cast<int>(std::fmod(turned, 4)) + 4 + quarters) % 4;
  const double size = quarter % 2 == 0 ? sine_series(left).high : cosine_series(left).high;
  return quarter < 2 ? size : -size;
}

// The arcsine for a sine of up to 0.5, and a little more.
DoubleDouble small_arcsine(DoubleDouble sine) {
  // A polynomial approximates the arcsine with a relative error below 1e-13. One step of Newton's
  // method then corrects the result.
  constexpr double kNear[] = {0.03196080310674931,  -0.00287414550965602, 0.018646328134526484,
                              0.016470893198077496, 0.022472881657891398, 0.03037502667647575,
                              0.044643127795630184, 0.07499999465541901,  0.16666666670739985,
                              0.999999999999949};
  double ratio = 0;
  for (const double factor : kNear) ratio = ratio * (sine.high * sine.high) + factor;
  const double angle = sine.high * ratio;
  const DoubleDouble found = sine_series({angle, 0});
  const double missing = (sine.high - found.high) + (sine.low - found.low);
  return exact_sum(angle, missing / cosine_series({angle, 0}).high);
}

}  // namespace

double sine(double angle) {
  return sine_plus_quarter_turns(angle, 0);
}

double cosine(double angle) {
  return sine_plus_quarter_turns(angle, 1);
}

double arcsine(double sine) {
  if (sine <= 0.5) return small_arcsine({sine, 0}).high;
  // Uses asin(x) = pi / 2 - 2 * asin(sqrt((1 - x) / 2)). `half` + `rest` is that square root.
  const double square = (1 - sine) / 2;
  const double half = std::sqrt(square);
  const DoubleDouble back = exact_product(half, half);
  const double rest = half > 0 ? ((square - back.high) - back.low) / (2 * half) : 0;
  const DoubleDouble missing = small_arcsine({half, rest});
  return (kHalfPi + DoubleDouble{-2 * missing.high, -2 * missing.low}).high;
}

double arctangent(double y, double x) {
  const double length = std::sqrt(x * x + y * y);
  if (length == 0) return 0;
  // The arcsine of the shorter side is the more precise one.
  const double near = arcsine(std::min(std::min(std::abs(x), std::abs(y)) / length, 1.0));
  const double in_quadrant = std::abs(y) <= std::abs(x) ? near : kHalfPi.high - near;
  return std::copysign(x < 0 ? 2 * kHalfPi.high - in_quadrant : in_quadrant, y);
}

// With x = m * 2^e and s = (m - 1) / (m + 1), it is e * ln 2 + 2 * (s + s^3 / 3 + s^5 / 5 + ...).
double logarithm(double x) {
  constexpr DoubleDouble kLn2 = {0x1.62e42fefa39efp-1, 0x1.abc9e3b39803fp-56};
  int exponent = 0;
  double mantissa = std::frexp(x, &exponent);
  if (mantissa < 0.7) {  // the series is shortest near 1
    mantissa *= 2;
    --exponent;
  }
  const DoubleDouble s = DoubleDouble{mantissa - 1, 0} / exact_sum(mantissa, 1);
  const DoubleDouble square = s * s;
  DoubleDouble sum;
  for (int power = 33; power >= 1; power -= 2) {
    sum = sum * square + DoubleDouble{2, 0} / DoubleDouble{static_cast<double>(power), 0};
  }
  return (kLn2 * DoubleDouble{static_cast<double>(exponent), 0} + s * sum).high;
}

}  // namespace raftkv::server
