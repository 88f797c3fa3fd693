#include "server/sentinel/sentinel_session.h"

#include <utility>

#include "server/command/connection/access.h"
#include "server/command/connection/tracking.h"
#include "server/sentinel/sentinel_replies.h"
#include "server/session/admission.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {
namespace {

// A subscriber with more unread output than this is disconnected. Sentinel's events are short and
// rare, so such a client is not reading at all.
constexpr size_t kUnreadEventBytesMax = size_t{1} << 20;

}  // namespace

SentinelSession::SentinelSession(Sentinel& sentinel, Host& host, SessionOwner& owner,
                                 ClientState state)
    : RequestSink(std::move(state)), sentinel_(sentinel), host_(host), owner_(owner) {
  state_.subscriber = this;
  state_.sentinel = true;
  state_.password_optional = !sentinel.options().requires_password;
  state_.last_command_us = state_.created_us;
}

SentinelSession* SentinelSession::open(Sentinel& sentinel, Host& host, SessionOwner& owner,
                                       ClientState state) {
  return new SentinelSession(sentinel, host, owner, std::move(state));
}

void SentinelSession::close() {
  sentinel_.subscriptions().remove_all(*this);
  sentinel_.forget(owner_);
  host_.services.tracking().on_disconnect(
      state_.id);  // another client may have redirected its messages here
  delete this;
}

std::string SentinelSession::refusal(const SentinelCommand& command) const {
  const CommandFlags flags = command.spec->flags;
  const bool is_open =
      (flags & kNoAuth) != 0 ||
      (state_.password_optional && command.needs != SentinelCommand::Needs::kPassword);
  if (!state_.authenticated && !is_open) return kNoAuthError;
  if (command.needs != SentinelCommand::Needs::kNothing &&
      host_.dataset.shard().phase != ShardPhase::kSingle) {
    return "ERR this cluster has multiple shards, so there is no single master; use a Redis "
           "Cluster client and connect to the client port of any node";
  }
  if (command.needs == SentinelCommand::Needs::kPassword) {
    constexpr std::string_view kTransfer[] = {"raft.transfer"};
    const CommandSpec& transfer = *CommandTable::instance().resolve(kTransfer);
    if (const acl::Denial denial =
            host_.services.access().check(state_.login, transfer, kTransfer)) {
      host_.services.access().record(host_.node, state_, denial, "toplevel");
      return acl::denial_error(denial, state_.login.user);
    }
    if (host_.services.access().may_lack_changes()) {
      return "TRYAGAIN this node may be missing recent ACL changes; try another node";
    }
  }
  if (!(flags & kAllowSubscribed) && is_in_subscriber_mode(state_)) {
    return subscriber_mode_error(command.full_name);
  }
  return {};
}

Execution SentinelSession::execute(Args args) {
  if (begins_http_line(args[0])) return Execution::kHangUp;
  resp::ReplyWriter reply(output_, state_.protocol);
  const auto found = find_sentinel_command(args);
  if (const std::string error = found ? refusal(**found) : found.error().text; !error.empty()) {
    reply.error(error);
    return Execution::kDone;
  }
  const SentinelCommand& command = **found;
  if (command.run == sentinel_replies::replicas && probe_ == 0)
    sentinel_.expect_replica_client(state_.address);
  if (command.needs == SentinelCommand::Needs::kMaster &&
      !sentinel_.confirm_master(owner_, probe_)) {
    return Execution::kWait;
  }
  ++state_.commands;
  state_.last_command_us = host_.node.monotonic_us();
  // CLIENT LIST can name only the commands that the other ports have, too.
  state_.last_command = CommandTable::instance().resolve(args);
  if (command.needs == SentinelCommand::Needs::kPassword) {
    host_.services.access().audit().command(acl::Audit::describe(state_, args));
  }
  LocalContext context{host_, state_, args, reply};
  command.run != nullptr ? command.run(sentinel_, context) : command.spec->local(context);
  return Execution::kDone;
}

size_t SentinelSession::buffer_bytes() const {
  return output_.memory() + subscription_bytes() + state_.name.capacity() +
         state_.library_name.capacity() + state_.library_version.capacity();
}

void SentinelSession::protocol_error(std::string_view error) {
  resp::ReplyWriter(output_, state_.protocol).error(error);
  state_.close_after_reply = true;
}

void SentinelSession::push(PushMessage& message) {
  if (state_.close_after_reply) return;
  overrun_ = output_.size() + message.bytes.size() > kUnreadEventBytesMax;
  if (overrun_) return disconnect();
  output_.text().append(message.bytes);
  owner_.output_ready();
}

void SentinelSession::disconnect() {
  state_.close_after_reply = true;
  owner_.output_ready();
}

}  // namespace raftkv::server
