#include "server/net/connection_context.h"

#include <glog/logging.h>
#include <time.h>

#include <algorithm>
#include <utility>

namespace raftkv::server {
namespace {

// Up to this time, each connection still executes one command in a turn.
constexpr uint64_t kOverloadedTurnMs = 50;
constexpr uint64_t kShortageMs = 10'000;

// A cheap clock, because it is read after each command: the precise one is slower than some
// commands.
uint64_t coarse_clock_ms() {
  timespec time{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &time);
  return static_cast<uint64_t>(time.tv_sec) * 1000 +
         static_cast<uint64_t>(time.tv_nsec) / 1'000'000;
}

}  // namespace

bool ConnectionContext::turn_is_over() {
  update_turn_clock();
  return clock_ms - turn_began_ms >= kTurnMs;
}

void ConnectionContext::update_turn_clock() {
  advance_clock();
  if (std::exchange(timed_turn, turn) != turn) {
    turn_began_ms = clock_ms;
    turn_sending_ms = 0;
    turn_heap = {};
  }
}

uint64_t ConnectionContext::advance_clock() {
  const uint64_t before_ms = std::exchange(clock_ms, coarse_clock_ms());
  return clock_ms - before_ms;
}

bool ConnectionContext::turn_took_much_memory() const {
  return options.buffer_bytes_max != 0 && turn_heap.growth() > options.buffer_bytes_max / 4;
}

bool ConnectionContext::is_overloaded() const {
  return !overload_queue.empty() || turn_cost_ms() >= kOverloadedTurnMs || turn_took_much_memory();
}

void ConnectionContext::record_shortage() {
  LOG_EVERY_T(WARNING, 10)
      << "this node is almost out of memory, so client buffers are limited to 25% of "
      << "maxmemory-clients; reduce maxmemory or add memory to this node";
  shortage_until_ms = uv_now(loop) + kShortageMs;
}

size_t ConnectionContext::buffer_limit() const {
  return options.buffer_bytes_max / (has_shortage() ? 4 : 1);
}

size_t ConnectionContext::tolerated_bytes(size_t waiting) const {
  return large_requests.empty() ? 0 : std::min(waiting + memory.read_ahead, buffer_limit());
}

// The size of a request with many arguments is known only at its end, so several half-received ones
// could wait for each other. Therefore the oldest does not wait for those that wait themselves.
bool ConnectionContext::has_room(const ClientMemory& own, size_t more, bool is_oldest,
                                 bool is_moderate) const {
  const size_t limit = buffer_limit();
  if (limit == 0) return true;
  // The last quarter is left for replies and small requests. Half of it is for moderate ones,
  // whatever the large ones hold.
  const size_t alike = more + (is_moderate ? memory.moderate : memory.large + memory.large_waiting);
  const size_t used = memory.buffers + more + std::min(memory.unsent, limit / 4);
  if (alike <= large_requests_bytes_max &&
      (used <= limit - limit / 4 || (is_moderate && alike <= limit / 8)))
    return true;
  // Complete requests pile up while writes are throttled, so even the oldest waits for those.
  const size_t admitted = is_moderate ? memory.moderate - own.moderate : memory.large - own.large;
  const size_t active = memory.buffers - tolerated_bytes(memory.waiting - own.waiting);
  return is_oldest && admitted <= large_requests_bytes_max / 2 &&
         active + more <= limit - limit / 8;
}

std::string name_in_log(const ClientState& client) {
  // A client chooses its name, and with it the length of the line.
  const std::string name = client.name.empty() ? "" : " name=" + client.name.substr(0, 64);
  return "id=" + std::to_string(client.id) + " addr=" + client.address + name;
}

}  // namespace raftkv::server
