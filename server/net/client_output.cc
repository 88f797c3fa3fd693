#include "server/net/client_output.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

namespace raftkv::server {
namespace {

// With this many bytes of unsent replies, the commands of a client that has not logged in wait.
constexpr size_t kUnauthenticatedOutputBytes = size_t{16} << 10;

}  // namespace

int ClientOutput::flush(RequestSink& sink) {
  ClientState& client = sink.state();
  resp::ReplyBuffer& replies = sink.output();
  if (!replies.empty() && !writer_.busy()) {
    record_progress();
    if (const int error = writer_.write(replies); error != 0) return error;
    account_sent(client);
  }
  if (replies.empty()) time_reply(client.outstanding);
  client.output_bytes = replies.size() + writer_.unsent() + writer_.buffered_output();
  return 0;
}

int ClientOutput::written(int status, ClientState& client) {
  const int error = writer_.written(status);
  if (error == 0 && !writer_.busy()) account_sent(client);
  return error;
}

bool ClientOutput::full(RequestSink& sink) const {
  const size_t bytes = unsent_bytes(sink);
  return bytes >= context_.options.output_bytes_soft ||
         (bytes >= kUnauthenticatedOutputBytes && !sink.state().authenticated);
}

// Counts only bytes already offered to the socket: the client is not to blame for the other
// replies.
bool ClientOutput::stalled(const ClientState& client) const {
  const ClientOptions& options = context_.options;
  const uint64_t quiet_ms = uv_now(context_.loop) - last_send_progress_ms_;
  const bool scarce = context_.output_is_scarce && !client.no_evict;
  const size_t limit = scarce ? options.output_bytes_soft : options.output_bytes_hard;
  if (writer_.unsent() <= limit || quiet_ms < options.output_stall_ms) return false;
  LOG(WARNING) << "client " << name_in_log(client) << " closed: it stopped reading for "
               << quiet_ms / 1000 << " s with " << writer_.unsent()
               << " bytes of pending replies (the limit is " << limit
               << (scarce ? " bytes while memory is low)" : " bytes)");
  return true;
}

bool ClientOutput::exceeds_limit(RequestSink& sink) {
  const OutputLimits& limits = context_.options.output_limits;
  const OutputLimit& limit = sink.awaits_messages() ? *limits.pubsub : *limits.normal;
  const size_t bytes = sink.output().size() + writer_.unsent();
  const uint64_t now = uv_now(context_.loop);
  const bool above_soft = limit.soft_bytes != 0 && bytes >= limit.soft_bytes;
  if (!above_soft || above_soft_ms_ == 0) above_soft_ms_ = above_soft ? now : 0;
  const bool exceeds = (limit.hard_bytes != 0 && bytes >= limit.hard_bytes) ||
                       (above_soft && (now - above_soft_ms_) / 1000 > limit.soft_s);
  LOG_IF(WARNING, exceeds) << "client " << name_in_log(sink.state()) << " closed: " << bytes
                           << " bytes of unread output exceed client-output-buffer-limit";
  return exceeds;
}

void ClientOutput::account_sent(ClientState& client) {
  const uint64_t sent = writer_.sent();
  if (sent == accounted_) return;
  record_progress();
  ++context_.stats->socket_writes;
  context_.stats->output_bytes += sent - accounted_;
  client.total_output_bytes += sent - accounted_;
  accounted_ = sent;
}

// One command of a connection is timed at a time, so a pipeline does not read the clock for each
// command.
void ClientOutput::time_command(Execution execution, size_t outstanding_before,
                                size_t outstanding) {
  commands_after_timed_ += std::max(outstanding, outstanding_before) - outstanding_before;
  if (execution == Execution::kWait || timed_command_start_ns_ != 0 || outstanding == 0) return;
  timed_command_start_ns_ = uv_hrtime();
  commands_after_timed_ = 0;
}

// Replies come in order: the timed command is answered when only later ones are outstanding.
void ClientOutput::time_reply(size_t outstanding) {
  if (timed_command_start_ns_ == 0 || outstanding > commands_after_timed_) return;
  context_.reply_times.add((uv_hrtime() - std::exchange(timed_command_start_ns_, 0)) / 1000);
}

}  // namespace raftkv::server
