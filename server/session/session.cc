#include "server/session/session.h"

#include <optional>
#include <utility>

#include "base/check.h"
#include "server/replica/replica.h"
#include "server/session/sidecar_link.h"

namespace raftkv::server {

Session::Session(Replica& replica, Host& host, SessionOwner& owner, ClientState state)
    : RequestSink(std::move(state)),
      context_(replica, host, state_, output_, owner),
      data_commands_(context_, self_),
      transaction_(context_, data_commands_),
      handlers_(context_, transaction_),
      dispatcher_(context_, data_commands_, transaction_, handlers_) {
  state_.subscriber = this;
}

Session* Session::open(Replica& replica, Host& host, SessionOwner& owner, ClientState state) {
  replica.consensus().begin_turn();
  state.created_us = state.last_command_us = replica.monotonic_us();
  // With several shards no node can pass for one Redis, so that port serves cluster clients, too.
  if (replica.state().shard().checks_slots()) state.standalone = false;
  auto* session = new Session(replica, host, owner, std::move(state));
  session->self_.reset(session, [](Session* unused) { delete unused; });
  return session;
}

Execution Session::execute(Args args) {
  SidecarLink* const link = context_.sidecar.get();
  if (link == nullptr) [[likely]]
    return dispatcher_.execute(args);
  context_.replica.consensus().begin_turn();
  if (const std::optional<Execution> handled = link->begin_request(args)) return *handled;
  return link->end_request(dispatcher_.execute(args));
}

void Session::close() {
  RAFTKV_CHECK(!context_.replies.closed(), "a session was closed twice");
  // The delay has told the client that its password is wrong. To hang up must not hide that guess.
  if (context_.login_waits) {
    context_.replica.access().audit().login_failed(state_.address, nullptr,
                                                   context_.replica.monotonic_us());
  }
  if (context_.sidecar) context_.sidecar->close();
  context_.replies.close();
  transaction_.clear_watches();
  handlers_.close();
  stop_listening();
  context_.wait.end();
  const std::shared_ptr<RequestSink> last = std::move(self_);
}

void Session::stop_listening() {
  if (context_.sidecar) context_.sidecar->checkpoints().stop();
  stop_blocking();
  context_.stop_push_messages();
}

void Session::protocol_error(std::string_view error) {
  context_.replica.consensus().begin_turn();
  context_.replies.set_silent(false);
  if (context_.sidecar) return context_.sidecar->on_protocol_error(error);
  context_.replies.add_error(error);
  state_.close_after_reply = true;
}

// A paused script, or a command that has begun something and waits for it (such as RAFT.TRANSFER),
// is answered first: see Dispatcher::continue_command().
void Session::force_reconnect() {
  const bool in_script = data_commands_.running() && data_commands_.blocked() == nullptr;
  if (handlers_.waiting_command() == nullptr && !in_script) context_.close_unanswered();
}

// --- memory --------------------------------------------------------------------------------------

void Session::prefetch_keys(Args keys) const {
  context_.replica.state().keyspace(state_.database).prefetch(keys);
}

size_t Session::buffer_bytes() const {
  const KeyMigration* migration = handlers_.migration();
  return context_.replies.buffer_bytes() + context_.multi.memory() +
         transaction_.watches().memory() + subscription_bytes() + data_commands_.memory() +
         (migration != nullptr ? migration->memory() : 0) +
         (context_.sidecar ? context_.sidecar->memory() : 0) +
         (state_.tracker != nullptr ? state_.tracker->prefix_bytes : 0) + state_.name.capacity() +
         state_.library_name.capacity() + state_.library_version.capacity();
}

void Session::release_idle_buffers() {
  context_.replies.release_idle_buffers();
  data_commands_.release_idle_buffers();
}

// --- waiting -------------------------------------------------------------------------------------

bool Session::awaits_element() const {
  const BlockedCommand* command = data_commands_.blocked();
  return command != nullptr && command->waiting();
}

bool Session::may_wait_forever() const {
  return context_.wait.reason() == WaitReason::kReplicated || context_.wait.for_pause() ||
         awaits_element() || handlers_.migration() != nullptr;
}

bool Session::blocked() const {
  const CommandWait& wait = context_.wait;
  return wait.for_replication() || wait.for_operation() || wait.for_pause() || awaits_element();
}

bool Session::unblock(bool with_error) {
  if (!awaits_element()) return handlers_.unblock(with_error);
  data_commands_.blocked()->unblock(with_error);
  return true;
}

// --- messages ------------------------------------------------------------------------------------

bool Session::user_is_changing() const {
  return context_.replica.access().is_changing(state_.login);
}

void Session::push(PushMessage& message) {
  if (context_.replies.closed() || state_.close_after_reply) return;
  const auto frame = context_.sidecar ? context_.sidecar->checkpoints().frame_for_push()
                                      : resp::sidecar::FrameKind::kPush;
  if (!frame || context_.replies.push(message, *frame)) return;
  overrun_ = true;
  disconnect();
}

// A closing subscriber no longer counts, which a link must report first.
bool Session::is_closing() const {
  return state_.close_after_reply &&
         (!context_.sidecar || context_.sidecar->checkpoints().stopped());
}

void Session::disconnect() {
  if (context_.sidecar) context_.sidecar->checkpoints().stop();
  state_.close_after_reply = true;
  if (!context_.replies.closed()) context_.replies.owner().output_ready();
}

}  // namespace raftkv::server
