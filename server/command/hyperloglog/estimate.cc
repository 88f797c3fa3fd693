// Estimates the number of elements from the registers.

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <limits>

#include "server/command/hyperloglog/sketch.h"

namespace raftkv::server::hyperloglog {
namespace {

// sigma() and tau() are the correction terms of Ertl's estimator (arXiv:1702.01284), for the share
// of registers that are 0 and for those at the highest value.
double sigma(double share) {
  if (share == 1) return std::numeric_limits<double>::infinity();
  double sum = share;
  double factor = 1;
  for (double before = -1; sum != before;) {
    before = sum;
    share *= share;
    sum += share * factor;
    factor += factor;
  }
  return sum;
}

double tau(double share) {
  if (share == 0 || share == 1) return 0;
  double sum = 1 - share;
  double factor = 1;
  for (double before = -1; sum != before;) {
    before = sum;
    share = std::sqrt(share);
    factor *= 0.5;
    sum -= (1 - share) * (1 - share) * factor;
  }
  return sum / 3;
}

using Histogram = std::array<int, 64>;

// Most registers have one of a few values, and an increment waits for the last one of its counter.
// So each byte of a word has its own counters.
Histogram histogram_of(const Registers& registers) {
  std::array<Histogram, sizeof(uint64_t)> parts{};
  Histogram sum{};
  for (size_t index = 0; index < kRegisters; index += sizeof(uint64_t)) {
    uint64_t word = 0;
    std::memcpy(&word, &registers[index], sizeof word);
    if (word == 0) continue;
#pragma GCC unroll 8
    for (size_t i = 0; i < parts.size(); ++i) ++parts[i][registers[index + i]];
  }
  sum[0] = kRegisters;
  for (size_t value = 1; value < sum.size(); ++value) {
    for (const Histogram& part : parts) sum[value] += part[value];
    sum[0] -= sum[value];
  }
  return sum;
}

}  // namespace

uint64_t estimate(const Registers& registers) {
  constexpr size_t kFull = 51;  // the highest value of a register
  constexpr double kSize = kRegisters;
  constexpr double kHalfByLog2 = 0.721347520444481703680;
  const Histogram with_value = histogram_of(registers);
  double sum = kSize * tau((kSize - with_value[kFull]) / kSize);
  for (size_t value = kFull - 1; value > 0; --value) sum = (sum + with_value[value]) * 0.5;
  sum += kSize * sigma(with_value[0] / kSize);
  // Forged registers can give a count that overflows. Redis on x86-64 then returns 2^63.
  return static_cast<uint64_t>(std::min(std::round(kHalfByLog2 * kSize * kSize / sum), 0x1p63));
}

}  // namespace raftkv::server::hyperloglog
