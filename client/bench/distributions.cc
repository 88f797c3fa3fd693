#include "client/bench/distributions.h"

#include <algorithm>
#include <cmath>

namespace raftkv::client {
namespace {

// In mean intervals. A limit lets the bench tell a pause from a stall. It shortens only two
// intervals in a billion.
constexpr double kRandomIntervalMax = 20;

}  // namespace

std::chrono::nanoseconds ArrivalSchedule::take(std::mt19937_64& random) {
  const double factor =
      arrivals_ == Arrivals::kRandom ? std::exponential_distribution<double>()(random) : 1.0;
  const auto interval = std::chrono::round<std::chrono::nanoseconds>(mean_interval_ * factor);
  return std::chrono::nanoseconds(next_ns_.fetch_add(std::min(interval, interval_max()).count()));
}

std::chrono::nanoseconds ArrivalSchedule::interval_max() const {
  const double factor = arrivals_ == Arrivals::kRandom ? kRandomIntervalMax : 1.0;
  return std::chrono::round<std::chrono::nanoseconds>(mean_interval_ * factor);
}

// Rejection sampling. x is drawn from [1, count + 1) with a density proportional to x^-exponent, by
// inverting the integral of that density. Accepting x with probability (x / (2 * rank))^exponent
// leaves a density proportional to rank^-exponent, where rank is x rounded down.
int64_t draw_zipf(int64_t count, double exponent, std::mt19937_64& random) {
  if (exponent == 0) return std::uniform_int_distribution<int64_t>(0, count - 1)(random);
  std::uniform_real_distribution<double> uniform;
  const double log_end = std::log1p(static_cast<double>(count));
  const double power = 1 - exponent;
  for (;;) {
    const double share = uniform(random);
    // log1p() and expm1() stay accurate for exponents close to 1.
    const double x = std::exp(power == 0 ? share * log_end
                                         : std::log1p(share * std::expm1(power * log_end)) / power);
    const double rank = std::min(std::floor(x), static_cast<double>(count));
    if (uniform(random) < std::pow(x / (2 * rank), exponent)) return static_cast<int64_t>(rank) - 1;
  }
}

}  // namespace raftkv::client
