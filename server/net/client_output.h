// The output of one client connection: sends the replies of its sink, applies the limits for
// replies that the client has not read, and keeps the statistics of both. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/net/connection_context.h"
#include "server/net/duplex_stream.h"
#include "server/net/output_writer.h"
#include "server/session/request_sink.h"

namespace raftkv::server {

class ClientOutput {
 public:
  explicit ClientOutput(ConnectionContext& context) : context_(context) {}
  // Call this first, and again only while the output is not busy().
  void set_stream(DuplexStream& stream) { writer_.set_stream(stream); }

  // --- sending. These return 0, or the libuv error that has ended the output.

  // Sends the sink's output, unless busy().
  int flush(RequestSink& sink);
  // Takes the status of DuplexStream::Owner::on_written().
  int written(int status, ClientState& client);

  // True if bytes of an earlier flush() are still unsent.
  bool busy() const { return writer_.busy(); }
  // Bytes of replies that the socket has not taken yet, including those that wait for a commit.
  size_t unsent_bytes(RequestSink& sink) const {
    return sink.held_bytes() + sink.output().size() + writer_.unsent();
  }
  size_t buffer_bytes() const { return writer_.buffer_bytes(); }
  // The loop's time when the socket last took bytes, or was offered new ones; 0: never.
  uint64_t last_send_progress_ms() const { return last_send_progress_ms_; }
  void record_progress() { last_send_progress_ms_ = uv_now(context_.loop); }

  // --- limits

  // True if the client's next commands must wait until it has read replies.
  bool full(RequestSink& sink) const;
  // stalled() and exceeds_limit() are true if the client must be disconnected, and log the reason.
  // stalled(): it has left too many bytes of replies unread for too long.
  bool stalled(const ClientState& client) const;
  // Redis's client-output-buffer-limit. Also keeps the time since the soft limit was reached.
  bool exceeds_limit(RequestSink& sink);

  // --- statistics

  // Counts the bytes that the socket has taken since the last call.
  void account_sent(ClientState& client);
  // Call this after each RequestSink::execute(), with ClientState::outstanding before and after it.
  void time_command(Execution execution, size_t outstanding_before, size_t outstanding);

 private:
  void time_reply(size_t outstanding);

  ConnectionContext& context_;
  OutputWriter writer_;
  uint64_t last_send_progress_ms_ = 0;
  uint64_t above_soft_ms_ = 0;  // since when OutputLimit::soft_bytes is exceeded; 0: it is not
  uint64_t accounted_ = 0;      // sent bytes that the statistics include
  uint64_t timed_command_start_ns_ =
      0;                             // when the command that is being timed came; 0: none is timed
  size_t commands_after_timed_ = 0;  // outstanding commands that came after that one
};

}  // namespace raftkv::server
