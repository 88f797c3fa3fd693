#include "server/command/inspection/command_timing.h"

#include <ctime>

namespace raftkv::server {
namespace {

uint64_t wall_s() {
  return static_cast<uint64_t>(std::time(nullptr));
}

uint64_t threshold_to_ns(uint64_t value, uint64_t ns_each) {
  return value > UINT64_MAX / ns_each ? UINT64_MAX : value * ns_each;
}

}  // namespace

void CommandTiming::configure(const CommandTimingOptions& options) {
  options_ = options;
  slow_log_.set_length_max(options.slow_log_length);
  latency_.set_threshold_ms(options.latency_threshold_ms);
  threshold_ns_ = UINT64_MAX;
  if (options.slower_than_us >= 0) {
    threshold_ns_ = threshold_to_ns(static_cast<uint64_t>(options.slower_than_us), 1000);
  }
  if (options.latency_threshold_ms != 0) {
    threshold_ns_ =
        std::min(threshold_ns_, threshold_to_ns(options.latency_threshold_ms, 1'000'000));
  }
}

void CommandTiming::record_slow(const CommandSpec& spec, Args args, uint64_t took_us,
                                const ClientState* client) {
  // Nodes record the scripts of EVAL in the log as SCRIPT LOAD. No client sent that command, so it
  // is not shown.
  if (client == nullptr && spec.runs_script()) return;
  const uint64_t now_s = wall_s();
  latency_.add(spec.flags & kFast ? "fast-command" : "command", took_us, now_s);
  const bool slow =
      options_.slower_than_us >= 0 && took_us >= static_cast<uint64_t>(options_.slower_than_us);
  if (slow && !(spec.flags & kSkipSlowlog)) slow_log_.add(spec, args, took_us, client, now_s);
}

void CommandTiming::record_event(std::string_view kind, uint64_t us) {
  latency_.add(kind, us, wall_s());
}

}  // namespace raftkv::server
