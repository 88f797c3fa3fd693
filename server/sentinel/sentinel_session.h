// One client of the Sentinel port. It needs neither the dataset nor the log. Main thread only.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/command/pubsub/subscriptions.h"
#include "server/sentinel/sentinel.h"
#include "server/sentinel/sentinel_commands.h"
#include "server/session/request_sink.h"

namespace raftkv::server {

class SentinelSession final : public RequestSink, public Subscriber {
 public:
  // The connection owns the session until close(). The references must live until then.
  static SentinelSession* open(Sentinel& sentinel, Host& host, SessionOwner& owner,
                               ClientState state);

  // RequestSink
  void close() override;
  Execution execute(Args args) override;
  size_t buffer_bytes() const override;
  void protocol_error(std::string_view error) override;
  bool awaits_messages() const override { return subscribed_to_any(); }

  // Subscriber
  resp::Protocol push_protocol() const override { return state_.protocol; }
  void push(PushMessage& message) override;
  void disconnect() override;
  bool is_closing() const override { return state_.close_after_reply; }

 private:
  SentinelSession(Sentinel& sentinel, Host& host, SessionOwner& owner, ClientState state);
  ~SentinelSession() override = default;

  // Why this client may not send the command now; empty if it may.
  std::string refusal(const SentinelCommand& command) const;

  Sentinel& sentinel_;
  Host& host_;
  SessionOwner& owner_;
  uint64_t probe_ = 0;  // of Sentinel::confirm_master()
};

}  // namespace raftkv::server
