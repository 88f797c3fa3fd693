// A cluster-aware client: it discovers the leader, follows MOVED redirects and retries across
// failovers. If it can't know whether a command was executed, the result says so. With several
// shards it sends each command that names its key to the shard of that key.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <random>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/address.h"
#include "client/connection.h"
#include "client/io_loop.h"
#include "client/reply.h"
#include "client/slot_routes.h"
#include "client/task.h"

namespace raftkv::client {

// Whether a command may be retried when its outcome is unknown. Only the caller can tell.
enum class Retry : uint8_t {
  kRead,    // yes: it changes nothing
  kSafe,    // yes: executed twice, it has the same effect as once (SET without conditions). But the
            // second time may come after another client's write of the same key, and undo that.
  kUnsafe,  // no: INCR, DEL's count, SET NX ... The result is then kOutcomeUnknown.
};

struct Command {
  std::vector<std::string> args;  // at least the command's name
  Retry retry = Retry::kUnsafe;
  // Exactly-once execution: the write gets a sequence number in a client session (Raft thesis, 6.3)
  // and is retried until it has a reply, also across failovers. Not for reads, MULTI and EXEC. If
  // no session can be opened, the result is the servers' error (MAXSESSIONS), and the write is not
  // executed. `retry` applies only with servers that have no sessions, like Redis.
  bool once = false;
  // The index in `args` of a key, which decides the shard. With 0 the command goes to the nodes
  // that the client was given, and follows their redirects.
  size_t key_at = 0;
};

struct ClientOptions {
  std::chrono::milliseconds command_timeout{5000};  // for a command or a pipeline, with all retries
  std::chrono::milliseconds connect_timeout{500};   // for one connection
  // If a node sends no byte for this long, the client asks another one. A command that may not be
  // sent twice waits until command_timeout instead.
  std::chrono::milliseconds attempt_timeout{1500};
  // The servers expire an idle session (see Command::once) after this time. At least
  // command_timeout: otherwise a session could expire while its command is still retried.
  std::chrono::seconds session_ttl{3600};
  uint32_t database = 0;  // all commands run in this one
};

// Not thread-safe: each thread needs its own.
class ClusterClient {
 public:
  // `nodes` may be incomplete, because redirects name other nodes. Their order does not matter.
  explicit ClusterClient(std::vector<Address> nodes, ClientOptions options = {});
  ClusterClient(const ClusterClient&) = delete;
  ClusterClient& operator=(const ClusterClient&) = delete;

  // Returns within command_timeout. Retries after redirects and transient errors (MOVED, LOADING,
  // CLUSTERDOWN ...). Any other error reply is returned, as kErrorReply or kOutcomeUnknown.
  // The other codes are kTimedOut and kUnreachable.
  Result<Reply> command(std::vector<std::string> args, Retry retry);
  Result<Reply> command(Command command);

  // Sends all commands without waiting in between. Returns one result for each, in order. A command
  // that got a redirect or a transient error is retried after later commands of the same pipeline
  // that were accepted. So put commands that depend on each other into MULTI, or into separate
  // pipelines. All shards get their commands at the same time, and none waits for another.
  std::vector<Result<Reply>> pipeline(std::span<const Command> commands);
  // pipeline() as a coroutine on `loop`. One call at a time. `commands` must outlive the task.
  Task<std::vector<Result<Reply>>> pipeline(IoLoop& loop, std::span<const Command> commands);

  // The leader of the given nodes, as far as this client knows: the node that answered last, or
  // that a redirect named.
  const std::optional<Address>& leader() const { return routes_.given().leader; }

 private:
  class Exchange;

  Task<void> serve(IoLoop& loop, NodeGroup& group, Exchange& exchange, TaskGroup& tasks);
  bool route(IoLoop& loop, NodeGroup& group, Exchange& exchange, TaskGroup& tasks);
  Task<Connection*> connection_to(IoLoop& loop, NodeGroup& group, Address address,
                                  Exchange& exchange);
  Task<bool> open_session(IoLoop& loop, NodeGroup& group, Address target, Connection& connection,
                          Exchange& exchange);
  Task<void> attempt(IoLoop& loop, NodeGroup& group, Address target, Connection& connection,
                     Exchange& exchange);
  Task<void> follow_refusal(IoLoop& loop, NodeGroup& group, Address target, Connection& connection,
                            Exchange& exchange, size_t refused, std::string refusal);
  Task<bool> learn_slots(IoLoop& loop, const NodeGroup& group, Address target,
                         Connection& connection, Exchange& exchange, Deadline deadline);
  Task<void> learn_slots_outside(IoLoop& loop, const NodeGroup& group, Exchange& exchange);
  Task<void> back_off(IoLoop& loop, NodeGroup& group, Exchange& exchange);

  ClientOptions options_;
  SlotRoutes routes_;
  bool was_redirected_ = false;  // a command with a key
  std::minstd_rand jitter_{std::random_device{}()};
};

}  // namespace raftkv::client
