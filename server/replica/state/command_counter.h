// Counts calls and errors of commands. Main thread only.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "server/command/core/host.h"

namespace raftkv::server {

class CommandCounter {
 public:
  // `stats` must outlive it.
  explicit CommandCounter(Stats& stats);

  Stats& stats() { return stats_; }
  CommandStats& of(const CommandSpec& spec);
  // With one shard: whether the next call is in the sample that Stats::cross_slot_calls counts in.
  // To check each call would make a short MGET a tenth slower. The interval is prime, so that it
  // does not always hit the same step of a client's loop.
  bool samples_slots(const CommandSpec& spec) {
    constexpr uint64_t kFirstCalls = 1000;
    constexpr uint64_t kInterval = 61;
    const uint64_t calls = of(spec).calls;
    return calls < kFirstCalls || calls % kInterval == 0;
  }
  // `reply` is an error reply ("-ERR ...").
  void count_error(std::string_view reply);
  // Counts a call that ran elsewhere, by its reply. An error needs count_error() as well.
  void count_call(const CommandSpec& spec, std::string_view reply);
  // Reverts the count of a call that was rolled back, or whose client blocks and will call again.
  void uncount_call(const CommandSpec& spec);
  void uncount_failed_call(const CommandSpec& spec);

 private:
  Stats& stats_;
  // By id: the command's entry in Stats::commands, or null. So counting needs no search by name.
  std::vector<CommandStats*> entries_;
  uint64_t resets_ = 0;
};

}  // namespace raftkv::server
