// The latest slow commands, as SLOWLOG shows them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/core/command.h"

namespace raftkv::server {

struct ClientState;

struct SlowCommand {
  uint64_t id = 0;  // counted from 0 since the process started
  uint64_t time_s = 0;
  uint64_t took_us = 0;
  std::vector<std::string> words{};  // truncated, without passwords
  std::string address{};             // of its client, "?:0": a script, or a client of another node
  std::string name{};
};

class SlowLog {
 public:
  // How many arguments of a command are kept at most, and how many bytes of each.
  static constexpr size_t kWordsMax = 32;
  static constexpr size_t kWordBytesMax = 128;

  // `client`: null if the client is connected to another node.
  void add(const CommandSpec& spec, Args args, uint64_t took_us, const ClientState* client,
           uint64_t time_s);
  void clear() { commands_.clear(); }
  // The newest first.
  const std::deque<SlowCommand>& all() const { return commands_; }

  // If there are more commands than this, the oldest are removed when the next one is added, as in
  // Redis.
  void set_length_max(uint64_t length) { length_max_ = length; }

 private:
  std::deque<SlowCommand> commands_;
  uint64_t length_max_ = 128;
  uint64_t next_id_ = 0;
};

}  // namespace raftkv::server
