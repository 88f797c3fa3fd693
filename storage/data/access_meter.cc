#include "storage/data/access_meter.h"

#include <algorithm>
#include <limits>
#include <span>

#include "storage/data/entry.h"

namespace raftkv::data {
namespace {

// The LRU/LFU bits of an entry with no recorded access, such as one loaded from a snapshot.
constexpr uint32_t kUnknown = 0;

// Under LFU, the low 8 access bits are the counter, and the next 16 are the minute of its last
// update. The top 3 count the later minutes in which the key was accessed, and do not decay.
constexpr unsigned kLfuCountBits = 8;
constexpr uint32_t kLfuCountMax = (1u << kLfuCountBits) - 1;
constexpr uint32_t kMinuteMask = 0xffff;
constexpr unsigned kReusesShift = 24;
constexpr uint32_t kReusesMax = 7;
// Each reuse lets a key stay idle this many times longer than a key that was never reused.
constexpr int64_t kReuseWeight = 3;
// The last access may seem to be in the future, if the clock was ahead at that time.
constexpr uint32_t kClockSkewSecondsMax = 3600;

uint32_t minutes(TimeMs now) {
  return static_cast<uint32_t>(static_cast<uint64_t>(now) / 60'000) & kMinuteMask;
}

// The time from `then` to `now` on a clock that wraps around after `mask`.
uint32_t elapsed_with_wraparound(uint32_t then, uint32_t now, uint32_t mask, uint32_t ahead_max) {
  const uint32_t difference = (now - then) & mask;
  return difference > mask - ahead_max ? 0 : difference;
}

}  // namespace

uint32_t AccessMeter::bits_for_new_key(uint64_t key_id, TimeMs now) {
  if (!rules_.frequency) return seconds(now);
  count_once(key_id);
  return bits_for_frequency(kInitialFrequency, now);
}

bool AccessMeter::count_once(uint64_t key_id) {
  const auto counted = std::span(counted_).first(std::min(counted_keys_, counted_.size()));
  if (std::ranges::contains(counted, key_id)) return false;
  counted_[counted_keys_++ % counted_.size()] = key_id;
  return true;
}

uint32_t AccessMeter::bits_for_frequency(uint32_t frequency, TimeMs now) const {
  return minutes(now) << kLfuCountBits | std::min(frequency, kLfuCountMax);
}

uint32_t AccessMeter::bits_for_idle_time(int64_t idle_seconds, TimeMs now) const {
  const auto idle = std::min<int64_t>(idle_seconds, kMask - kClockSkewSecondsMax);
  return (seconds(now) - static_cast<uint32_t>(idle)) & kMask;
}

int64_t AccessMeter::idle_seconds(uint32_t access, TimeMs now) const {
  if (rules_.frequency) return int64_t{idle_minutes(access, now)} * 60;
  const uint32_t used = access == kUnknown ? seconds(start_or(now)) : access;
  return elapsed_with_wraparound(used, seconds(now), kMask, kClockSkewSecondsMax);
}

uint32_t AccessMeter::frequency(uint32_t access, TimeMs now) const {
  const uint32_t count = access == kUnknown ? kInitialFrequency : access & kLfuCountMax;
  if (rules_.decay_minutes == 0) return count;
  return count - std::min(count, idle_minutes(access, now) / rules_.decay_minutes);
}

uint32_t AccessMeter::idle_minutes(uint32_t access, TimeMs now) const {
  const uint32_t used = access == kUnknown ? minutes(start_or(now)) : access >> kLfuCountBits;
  return elapsed_with_wraparound(used, minutes(now), kMinuteMask, kClockSkewSecondsMax / 60);
}

int64_t AccessMeter::staleness(uint32_t access, TimeMs now) const {
  // Fixed point, for the division. The added half minute keeps the result above 0.
  constexpr int64_t kMinute = 256;
  const int64_t idle = idle_minutes(access, now) * kMinute + kMinute / 2;
  return idle / (1 + kReuseWeight * (access >> kReusesShift));
}

// Returns the LFU bits after one more access. The higher the counter, the less likely it grows.
uint32_t AccessMeter::increment_lfu_count(uint32_t access, TimeMs now) {
  const uint32_t count = frequency(access, now);
  const double above = count > kInitialFrequency ? count - kInitialFrequency : 0;
  random_ = random_ * 6364136223846793005 + 1442695040888963407;
  const double drawn = static_cast<double>(random_ >> 32) / std::numeric_limits<uint32_t>::max();
  const bool grows = drawn < 1 / (above * rules_.log_factor + 1);
  const uint32_t reuses = (access >> kReusesShift) + (idle_minutes(access, now) != 0 ? 1 : 0);
  return std::min(reuses, kReusesMax) << kReusesShift |
         bits_for_frequency(count + (grows ? 1 : 0), now);
}

uint32_t access_of(const Entry& entry) {
  return entry.access();
}

void set_access(const Entry& entry, uint32_t access) {
  entry.set_access(access);
}

}  // namespace raftkv::data
