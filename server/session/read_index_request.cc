#include "server/session/read_index_request.h"

#include <algorithm>
#include <utility>

#include "server/replica/replica.h"

namespace raftkv::server {

std::optional<View> ReadIndexRequest::request_view(Replica& replica, const ClientState& client) {
  const bool had_arrived = input_bytes_ != 0 && input_bytes_ == client.total_input_bytes;
  if (!requested_by_command(client) && !had_arrived) {
    ReadBarrier& barrier = replica.read_barrier();
    round_ = barrier.request();
    input_bytes_ = client.total_input_bytes;
    requesting_command_number_ = client.commands;
    log_time_at_request_ = replica.consensus().log_now_ms();
    deadline_us_ = replica.monotonic_us() + barrier.timeout_us();
    log_time_to_pass_us_ = 0;
  }
  if (!is_ready(replica)) return std::nullopt;
  const data::TimeMs settled = replica.state().log_time_ms();
  return View{View::Kind::kCommitted, {settled, std::max(settled, log_time_at_request_)}};
}

bool ReadIndexRequest::is_ready(Replica& replica) const {
  return replica.gates().is_open({.round = round_}) &&
         (log_time_to_pass_us_ == 0 || replica.state().log_time_us() > log_time_to_pass_us_);
}

void ReadIndexRequest::await_log_time(const Replica& replica, uint64_t now_us) {
  if (std::exchange(log_time_to_pass_us_, replica.state().log_time_us()) == 0) {
    deadline_us_ = now_us + 2 * replica.options().raft.heartbeat_us;
  }
}

}  // namespace raftkv::server
