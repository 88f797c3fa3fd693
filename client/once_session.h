// A client session (RAFT.SESSION; Raft thesis, 6.3). It assigns sequence numbers to writes, so that
// the servers execute each one exactly once, however often it is retried (RAFT.ONCE).
#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::client {

// The session and sequence number of a command; sequence 0: it has none.
struct OnceNumber {
  int64_t session = 0;
  uint64_t sequence = 0;

  bool given() const { return sequence != 0; }
};

class OnceSession {
 public:
  bool is_open() const { return id_ != 0; }
  int64_t id() const { return id_; }
  // True if a server has said that it does not support sessions. Then the client opens none.
  bool unsupported() const { return unsupported_; }

  void on_opened(int64_t id);
  // Records that session `id` has expired. Does nothing if a newer session is open.
  void on_expired(int64_t id);
  // `error`: the final reply to RAFT.SESSION OPEN. If it says that the command is unknown, as
  // Redis does, unsupported() becomes true.
  void on_open_refused(std::string_view error);
  // The number for a command that was not sent before. The session must be open.
  OnceNumber next() { return {id_, ++last_sequence_}; }

  static std::vector<std::string> open_command(std::chrono::seconds ttl);
  static std::vector<std::string> close_command(int64_t id);
  // The RAFT.ONCE command that executes `command` under `number`. It also tells the servers that
  // the client will not repeat any command with a number below `lowest_needed`.
  static std::vector<std::string> once_command(std::span<const std::string> command,
                                               OnceNumber number, uint64_t lowest_needed);

 private:
  int64_t id_ = 0;
  uint64_t last_sequence_ = 0;
  bool unsupported_ = false;
};

}  // namespace raftkv::client
