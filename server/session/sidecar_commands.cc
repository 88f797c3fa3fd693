// RAFT.PROXY LEADER, RENEW and ATTACH. Proxies send them constantly, so successful calls appear in
// neither the command statistics nor MONITOR.
#include <charconv>

#include "base/address.h"
#include "base/parse_number.h"
#include "resp/sidecar_protocol.h"
#include "server/command/core/local_text.h"
#include "server/lua/interpreter.h"
#include "server/replica/replica.h"
#include "server/session/link_checkpoints.h"
#include "server/session/sidecar_link.h"

namespace raftkv::server {

namespace sidecar = resp::sidecar;

namespace {

// The arguments of RENEW and ATTACH: a secret, a session, and further numbers.
struct ProxyCall {
  uint64_t key = 0;  // a hash of the secret, which must not be readable in a log or a backup
  uint64_t session = 0;
  std::vector<uint64_t> numbers;
};

std::optional<ProxyCall> parse_proxy_call(Args args) {
  ProxyCall call;
  if (args[2].size() != sidecar::kSecretBytes || !parse_number(args[3], call.session) ||
      args.size() - 4 > 2 * sidecar::kAcknowledgementsMax)
    return std::nullopt;
  const std::string hash = lua::sha1_hex(args[2]);
  std::from_chars(hash.data(), hash.data() + 2 * sizeof call.key, call.key, 16);
  call.key |= 1;
  for (const std::string_view word : args.subspan(4)) {
    if (!parse_number(word, call.numbers.emplace_back())) return std::nullopt;
  }
  return call;
}

// Only a leader that has applied its log knows the cluster version for certain.
std::string why_proxy_is_unsupported(const Replica& replica) {
  if (replica.state().shard().checks_slots()) {
    return "NOPROXY the sidecar proxy does not support several shards; use a cluster-aware client";
  }
  const uint32_t version = replica.state().cluster_version();
  if (version >= sidecar::kClusterVersion || !replica.executor().is_ready_leader()) return {};
  return fmt::format(
      "NOPROXY the sidecar proxy requires cluster version {}, but the cluster has version {}; "
      "upgrade all nodes and run 'raftkv-cli upgrade finish'",
      sidecar::kClusterVersion, version);
}

bool serves_proxies(const Replica& replica) {
  return replica.is_leader() && !replica.dataset().loading() &&
         replica.state().cluster_version() >= sidecar::kClusterVersion;
}

// Replies with the term in which this node leads (else 0), the shard ID, and all client addresses.
Execution locate_leader(SessionContext& context) {
  const Replica& replica = context.replica;
  const ClusterState& cluster = context.requester.host.cluster;
  std::string line = fmt::format("+{} {}", serves_proxies(replica) ? replica.consensus().term() : 0,
                                 cluster.shard_id());
  for (const Member& member : cluster.members())
    line += " " + Address{member.client_host, member.client_port}.to_string();
  context.replies.add_text(line + "\r\n");
  return Execution::kDone;
}

// Extends the session, which the first call binds to the secret, and drops acknowledged receipts.
// A proxy's first call to a new leader also says that it has resumed its subscribers.
Execution renew_proxy(SessionContext& context, const CommandSpec& spec, const ProxyCall& call) {
  Replica& replica = context.replica;
  if (replica.consensus().ports().disk_full()) return context.refuse(kDiskFullError, &spec);
  const auto session = replica.state().once().proxy_session(call.session);
  const acl::Login& login = context.client.login;
  const bool binds =
      session && session->key == 0 &&
      replica.state().once().owner_of(call.session) == session_owner_for(login.user, login.user_id);
  const bool valid = binds || (session && session->key == call.key);
  if (valid) {
    replica.executor().execute_without_client([&](Item& item) {
      if (binds || item.time_us() >= session->renewal_due_us)
        item.log_proxy_record({.session = call.session, .key = call.key});
      // A checkpoint can be forged, so it must not give access to messages older than the session.
      if (binds && replica.history().active())
        item.log_cutoff({replica.consensus().term(), call.key, kEveryProxyConnection});
      for (size_t i = 0; i + 1 < call.numbers.size(); i += 2) {
        const ProxyRecord record{.session = call.session,
                                 .connection = call.numbers[i],
                                 .acknowledged = call.numbers[i + 1]};
        if (record.acknowledged == sidecar::kClosed)
          replica.sidecar_links().fence({call.key, record.connection});
        item.log_proxy_record(record);
      }
    });
    replica.sidecar_links().proxy_renewed(call.key, context.client.created_us);
  }
  context.replies.add_text(valid ? ":1\r\n" : ":0\r\n",
                           {replica.executor().linearizable_read_gate()});
  return Execution::kDone;
}

// The numbers are the term, the connection, and its first request without a reply. The session is 0
// if no request is in doubt.
Execution attach_proxy(SessionContext& context, Transaction& transaction, const ProxyCall& call) {
  Replica& replica = context.replica;
  const uint64_t connection = call.numbers[1];
  context.sidecar = std::make_shared<SidecarLink>(context, transaction, call.key, connection);
  const std::string attached = sidecar::encode_frame(sidecar::FrameKind::kAttached, "",
                                                     context.client.authenticated ? 0 : 1);
  if (call.session == 0) {
    context.replies.add_frames(attached);
    return Execution::kDone;
  }
  const OnceTable& table = replica.state().once();
  const auto session = table.proxy_session(call.session);
  const auto replies = session && session->key == call.key
                           ? table.stored_replies(call.session, connection, call.numbers[2])
                           : std::nullopt;
  context.replies.add_frames(
      replies ? *replies + attached : sidecar::encode_frame(sidecar::FrameKind::kForgotten),
      replica.executor().linearizable_read_gate());
  return Execution::kDone;
}

}  // namespace

Execution run_proxy_command(SessionContext& context, Transaction& transaction,
                            const CommandSpec& spec, Args args) {
  Replica& replica = context.replica;
  if (!context.replies.drained()) return context.wait.begin(WaitReason::kDrained);
  context.wait.end();
  context.client.last_command = &spec;
  context.client.last_command_us = replica.monotonic_us();
  if (const std::string why = why_proxy_is_unsupported(replica); !why.empty())
    return context.refuse(why, &spec);
  if (spec.session == SessionOperation::kLocateLeader) return locate_leader(context);

  const std::optional<ProxyCall> call = parse_proxy_call(args);
  if (!call) return context.refuse(kSyntaxError, &spec);
  const bool attaches = spec.session == SessionOperation::kAttachProxy;
  if (!serves_proxies(replica) || (attaches && call->numbers[0] != replica.consensus().term()))
    return context.refuse("TRYAGAIN this node is not the expected leader", &spec);
  // ATTACH logs the connection out, so its messages would escape the ACL of its user.
  const ClientState& client = context.client;
  if (attaches &&
      (client.monitors || client.tracker != nullptr || client.subscriber->subscribed_to_any()))
    return context.refuse("ERR a connection that receives messages cannot be attached", &spec);
  // The receipts are complete only when earlier terms are applied and no script is paused.
  if (call->session != 0 && !replica.executor().may_write()) {
    if (Admission(replica).busy()) return context.refuse("TRYAGAIN a script is running", &spec);
    return context.wait.begin(WaitReason::kWritable);
  }
  return attaches ? attach_proxy(context, transaction, *call) : renew_proxy(context, spec, *call);
}

}  // namespace raftkv::server
