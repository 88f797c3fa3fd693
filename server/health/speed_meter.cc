#include "server/health/speed_meter.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {
namespace {

// Shorter waits on a run queue are ordinary time slicing.
constexpr uint64_t kLongCpuWaitUs = 10'000;
// A node is busy if it uses this share of the CPU time that is available to it.
constexpr uint64_t kBusyCpuPercent = 25;
// Keeps the background work of a nearly stopped node from counting as load.
constexpr uint64_t kAvailablePercentMin = 30;
constexpr uint64_t kDiskProbeIntervalUs = 10'000'000;

uint64_t long_cpu_waits_us(const CpuTimes& now, const CpuTimes& before) {
  const uint64_t runnable_us = now.runnable_us - before.runnable_us;
  const bool are_long = runnable_us >= kLongCpuWaitUs * (now.timeslices - before.timeslices);
  return std::max(now.overslept_us - before.overslept_us, are_long ? runnable_us : 0);
}

}  // namespace

uint64_t SpeedMeter::RecentMedian::get() const {
  auto sorted = samples_;
  std::ranges::sort(sorted);
  return sorted[sorted.size() / 2];
}

void SpeedMeter::add(const Reading& reading) {
  const Reading before = std::exchange(previous_, reading);
  if (before.now_us == 0 || reading.syncs > before.syncs) last_sync_at_us_ = reading.now_us;
  if (before.now_us == 0 || reading.now_us == before.now_us) return;
  const auto percent = [&](uint64_t us) {
    return std::min<uint64_t>(100 * us / (reading.now_us - before.now_us), 100);
  };
  if (reading.syncs > before.syncs)
    sync_us_.add((reading.sync_us - before.sync_us) / (reading.syncs - before.syncs));
  cpu_wait_percent_.add(percent(long_cpu_waits_us(reading.cpu, before.cpu)));
  cpu_percent_.add(percent(reading.cpu.running_us - before.cpu.running_us));
  round_trip_us_.add(reading.quorum_round_trip_us);
  network_is_busy_.add(reading.network_is_busy ? 1 : 0);
}

NodeSpeed SpeedMeter::speed() const {
  const uint64_t available_percent = std::min(
      std::max(100 - cpu_wait_percent_.get(), kAvailablePercentMin), previous_.cpu.quota_percent);
  return {.sync_us = sync_us_.get(),
          .cpu_wait_percent = cpu_wait_percent_.get(),
          .quorum_round_trip_us = round_trip_us_.get(),
          .cpu_is_busy = 100 * cpu_percent_.get() >= kBusyCpuPercent * available_percent,
          .network_is_busy = network_is_busy_.get() != 0,
          .cpu_quota_percent = previous_.cpu.quota_percent};
}

// A suspect disk is probed continuously, so that the median follows a fault or a recovery quickly.
bool SpeedMeter::needs_disk_probe() const {
  const bool is_suspect = std::max(sync_us_.last(), sync_us_.get()) > kSlowSyncUs;
  return previous_.now_us - last_sync_at_us_ > (is_suspect ? 0 : kDiskProbeIntervalUs);
}

}  // namespace raftkv::server
