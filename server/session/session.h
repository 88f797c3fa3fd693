// The replica's side of one client connection. It knows no socket: the connection (server/net) or
// the simulated client owns the bytes. Main thread only.
//
// Session owns the parts that execute the client's commands, and represents them to the connection
// and to the senders of messages. Each part uses only those above it:
//
//   SessionContext   the client's replies, the reason why its command waits, its ReadIndex round
//   SidecarLink      numbers, receipts and checkpoints, if the client uses a sidecar proxy
//   DataCommands     commands that need data, scripts, and blocked commands
//   Transaction      MULTI, EXEC and WATCH
//   SessionHandlers  WAIT, SAVE, SYNC, MIGRATE and other commands that need the session
//   Dispatcher       admits each request, and passes it to one of the above
#pragma once

#include <cstddef>
#include <memory>
#include <string_view>

#include "base/prefetch.h"
#include "server/command/core/client_state.h"
#include "server/command/core/host.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/session/data_commands.h"
#include "server/session/dispatcher.h"
#include "server/session/request_sink.h"
#include "server/session/session_context.h"
#include "server/session/session_handlers.h"
#include "server/session/transaction.h"

namespace raftkv::server {

class Replica;

class Session final : public RequestSink, public Subscriber {
 public:
  // The connection owns the session until close(). `owner` must live until close() returns.
  static Session* open(Replica& replica, Host& host, SessionOwner& owner, ClientState state);

  // RequestSink
  void close() override;
  Execution execute(Args args) override;
  void protocol_error(std::string_view error) override;
  void force_reconnect() override;
  void stop_listening() override;
  void stop_blocking() override { data_commands_.stop_blocking(); }
  void release_idle_buffers() override;
  void prefetch() const override { prefetch_object(*this); }
  void prefetch_keys(Args keys) const override;
  size_t buffer_bytes() const override;
  size_t held_bytes() const override { return context_.replies.held_bytes(); }
  bool is_paused() const override { return context_.wait.for_pause(); }
  bool awaits_memory() const override { return context_.awaits_memory(); }
  bool awaits_element() const override;
  bool awaits_messages() const override {
    return state_.monitors || state_.is_replica || subscribed_to_any();
  }
  bool may_wait_forever() const override;

  // Subscriber
  resp::Protocol push_protocol() const override { return transaction_.client_protocol(); }
  void push(PushMessage& message) override;
  void disconnect() override;
  bool is_closing() const override;
  bool blocked() const override;
  bool user_is_changing() const override;
  bool watched_key_changed() const override { return transaction_.watches().broken(); }
  bool unblock(bool with_error) override;

 private:
  Session(Replica& replica, Host& host, SessionOwner& owner, ClientState state);
  ~Session() override = default;

  // Keeps this object alive until close(). A paused script holds a second reference.
  std::shared_ptr<RequestSink> self_;
  // The parts are members, not pointers, so that prefetch() of this object covers them.
  SessionContext context_;
  DataCommands data_commands_;
  Transaction transaction_;
  SessionHandlers handlers_;
  Dispatcher dispatcher_;
};

}  // namespace raftkv::server
