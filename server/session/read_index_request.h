// The round of ReadIndex (thesis 6.4) that a connection has requested, so that it may read
// committed data. A round also counts for the later commands that had arrived by then, so a
// pipeline needs only one. Main thread only.
#pragma once

#include <cstdint>
#include <optional>

#include "server/command/core/client_state.h"
#include "server/replica/execute/item.h"
#include "server/replica/write/gates.h"

namespace raftkv::server {

class Replica;

class ReadIndexRequest {
 public:
  // Returns the committed data and clock for the client's next read, or nothing until is_ready().
  // Requests a ReadIndex round, unless the command had arrived before the last request.
  std::optional<View> request_view(Replica& replica, const ClientState& client);
  // True if the last round was requested by the client's next command itself.
  bool requested_by_command(const ClientState& client) const {
    return requesting_command_number_ == client.commands;
  }

  // The following functions may be called only after request_view().
  bool is_ready(Replica& replica) const;
  // When the command stops waiting, on the monotonic clock.
  uint64_t deadline_us() const { return deadline_us_; }
  // Call this if the read has found a key that has expired by this node's clock, but not by the
  // log's. The request is not ready again until the log's time has advanced.
  void await_log_time(const Replica& replica, uint64_t now_us);
  void stop_awaiting_log_time() { log_time_to_pass_us_ = 0; }

 private:
  ReadRound round_ = 0;
  uint64_t input_bytes_ = 0;  // ClientState::total_input_bytes at the request
  uint64_t requesting_command_number_ = UINT64_MAX;  // ClientState::commands at the request
  data::TimeMs log_time_at_request_ = 0;             // the log's clock at the request
  uint64_t deadline_us_ = 0;
  uint64_t log_time_to_pass_us_ = 0;  // the log's time must be later than this; 0: any will do
};

}  // namespace raftkv::server
