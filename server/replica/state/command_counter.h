// Counts calls and errors of commands. Loop thread only.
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
  // `reply` is an error reply ("-ERR ...").
  void count_error(std::string_view reply);
  // Counts a call that ran elsewhere, by its reply. An error needs count_error() as well.
  void count_call(const CommandSpec& spec, std::string_view reply);
  // Reverts the count of a call that was rolled back, or whose client blocks and will call again.
  void uncount_call(const CommandSpec& spec);

 private:
  Stats& stats_;
  // By id: the command's entry in Stats::commands, or null. So counting needs no search by name.
  std::vector<CommandStats*> entries_;
  uint64_t resets_ = 0;
};

}  // namespace raftkv::server
