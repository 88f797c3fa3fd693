#include "client/cluster_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "client/error_class.h"
#include "client/exchange.h"

namespace raftkv::client {
namespace {

// The limit for RAFT.ONCE commands in flight. It is not more than the replies that a server keeps:
// otherwise a retry might learn that its command was executed, but not get the reply.
constexpr size_t kOnceCommandsInFlightMax = 512;

// A write is not retried this shortly before the deadline, or in the last quarter of its time. It
// might be in flight at the deadline, which would turn "not executed" into "outcome unknown".
constexpr std::chrono::milliseconds kRetryTimeMin{250};
constexpr std::chrono::microseconds kPauseMin{10'000};
constexpr std::chrono::microseconds kPauseMax{250'000};

void require_precondition(bool kept, const char* what) {
  if (kept) return;
  std::fprintf(stderr, "ClusterClient requires that %s\n", what);
  std::abort();
}

}  // namespace

ClusterClient::ClusterClient(std::vector<Address> nodes, ClientOptions options)
    : options_(options), routes_(std::move(nodes)) {
  require_precondition(!routes_.given().nodes().empty(), "the list of nodes is not empty");
}

Result<Reply> ClusterClient::command(std::vector<std::string> args, Retry retry) {
  return command({.args = std::move(args), .retry = retry});
}

Result<Reply> ClusterClient::command(Command command) {
  return std::move(pipeline({&command, 1}).front());
}

std::vector<Result<Reply>> ClusterClient::pipeline(std::span<const Command> commands) {
  IoLoop loop;
  return loop.run(pipeline(loop, commands));
}

Task<std::vector<Result<Reply>>> ClusterClient::pipeline(IoLoop& loop,
                                                         std::span<const Command> commands) {
  for (const Command& command : commands) {
    // Nodes do not reply to an empty command. Later replies would go to the wrong commands.
    require_precondition(!command.args.empty(), "a command has a name");
    require_precondition(command.key_at < command.args.size(), "key_at is one of its arguments");
  }
  routes_.prune();
  Exchange exchange(commands, routes_.given(), Clock::now() + options_.command_timeout);
  TaskGroup tasks;
  routes_.given().busy = true;
  tasks.start(serve(loop, routes_.given(), exchange, tasks));
  co_await tasks;
  exchange.give_up(options_.command_timeout);
  co_return exchange.take_results();
}

// Sends the commands of one group until none is left, or until the deadline.
Task<void> ClusterClient::serve(IoLoop& loop, NodeGroup& group, Exchange& exchange,
                                TaskGroup& tasks) {
  group.failed_attempts = 0;
  group.pause = kPauseMin;
  while (Clock::now() < exchange.deadline() && route(loop, group, exchange, tasks)) {
    const size_t failures = group.failed_attempts;
    const Address target = group.next_target();
    Connection* const connection = co_await connection_to(loop, group, target, exchange);
    if (connection != nullptr && !routes_.has_shards() && exchange.doubts_slots()) {
      const bool answered =
          co_await learn_slots(loop, group, target, *connection, exchange, exchange.deadline());
      if (!answered) group.drop_connection(target);
    } else if (connection != nullptr) {
      co_await attempt(loop, group, target, *connection, exchange);
    }
    if (group.failed_attempts != failures) co_await back_off(loop, group, exchange);
  }
  group.busy = false;
}

// Passes those of the group's commands on that belong to others. False if none stays.
bool ClusterClient::route(IoLoop& loop, NodeGroup& group, Exchange& exchange, TaskGroup& tasks) {
  for (NodeGroup* const other : exchange.route(group, routes_)) {
    if (!std::exchange(other->busy, true)) tasks.start(serve(loop, *other, exchange, tasks));
  }
  return exchange.has_pending(group);
}

Task<Connection*> ClusterClient::connection_to(IoLoop& loop, NodeGroup& group, Address address,
                                               Exchange& exchange) {
  const std::string name = address.to_string();
  if (const auto known = group.connections.find(name); known != group.connections.end()) {
    if (known->second.usable()) co_return &known->second;
    group.connections.erase(known);
  }
  auto made = co_await Connection::connect(
      loop, address, std::min(exchange.deadline(), Clock::now() + options_.connect_timeout));
  if (!made) {
    exchange.record_error(address, made.error().text);
    group.drop_connection(address);
    co_return nullptr;
  }
  exchange.mark_node_reached();
  if (options_.database != 0) {
    made->append(std::vector<std::string>{"SELECT", std::to_string(options_.database)});
    const auto reply = co_await made->receive(loop, exchange.deadline(), options_.attempt_timeout);
    if (!reply || reply->is_error()) {
      exchange.record_error(address, reply ? reply->text : reply.error().text);
      group.drop_connection(address);
      co_return nullptr;
    }
  }
  co_return &group.connections.emplace(name, *std::move(made)).first->second;
}

// Sends RAFT.SESSION OPEN. False if the attempt must be retried. True if the commands can be sent
// now: the session is open, or the servers have no sessions, or they have refused one, which fails
// the commands that need it.
Task<bool> ClusterClient::open_session(IoLoop& loop, NodeGroup& group, Address target,
                                       Connection& connection, Exchange& exchange) {
  connection.append(OnceSession::open_command(options_.session_ttl));
  const auto reply =
      co_await connection.receive(loop, exchange.deadline(), options_.attempt_timeout);
  if (!reply) {
    exchange.record_error(target, reply.error().text);
    group.drop_connection(target);
    co_return false;
  }
  if (reply->type == Reply::Type::kInteger && reply->integer > 0) {
    group.session.on_opened(reply->integer);
    group.session_node = target;
    co_return true;
  }
  // Retrying is harmless: an unused session expires.
  if (reply->is_error() && classify_error(reply->text) != ErrorClass::kFinal) {
    exchange.record_error(target, reply->text);
    group.follow_redirect(reply->text, target);
    co_return false;
  }
  group.session.on_open_refused(reply->text);
  if (!group.session.unsupported()) exchange.fail_once_commands(group, reply->text);
  co_return true;
}

// Sends the pending commands to one node and handles its replies. Stops if the connection fails.
Task<void> ClusterClient::attempt(IoLoop& loop, NodeGroup& group, Address target,
                                  Connection& connection, Exchange& exchange) {
  exchange.mark_node_reached();
  if (exchange.wants_session(group)) {
    const bool proceed = co_await open_session(loop, group, target, connection, exchange);
    if (!proceed) co_return;
  }
  const std::vector<size_t> open = exchange.number(group, kOnceCommandsInFlightMax);
  std::vector<uint64_t> ends;
  ends.reserve(open.size());
  bool waits_to_deadline = false;
  for (const size_t i : open) {
    exchange.append_to(connection, i);
    ends.push_back(connection.appended_bytes());
    waits_to_deadline = waits_to_deadline || !exchange.may_repeat(i);
  }
  std::string refusal;
  size_t refused = 0;
  for (size_t n = 0; n < open.size(); ++n) {
    auto reply = connection.received();
    if (!reply) {
      reply = co_await connection.receive(
          loop, exchange.deadline(),
          waits_to_deadline ? Connection::kNoIdleTimeout : options_.attempt_timeout);
    }
    if (!reply->has_value()) {
      const std::string& error = reply->error().text;
      exchange.record_error(target, error);
      // A command that was not sent to its last byte can't have been executed.
      for (; n < open.size() && ends[n] <= connection.sent_bytes(); ++n) {
        exchange.mark_outcome_unknown(open[n],
                                      fmt::format("the command was sent, but {} did not reply: {}",
                                                  target.to_string(), error));
      }
      group.drop_connection(target);
      co_return;
    }
    Reply& answer = reply->value();
    if (exchange.on_reply(open[n], answer, target, group.session)) continue;
    refusal = std::move(answer.text);
    refused = open[n];
  }
  group.leader = target;
  if (!refusal.empty())
    co_await follow_refusal(loop, group, target, connection, exchange, refused, std::move(refusal));
}

// `refusal`, the reply to the command `refused`, is the last and therefore most recent error of a
// batch.
Task<void> ClusterClient::follow_refusal(IoLoop& loop, NodeGroup& group, Address target,
                                         Connection& connection, Exchange& exchange, size_t refused,
                                         std::string refusal) {
  exchange.record_error(target, refusal);
  // A numbered command is only ever redirected to the leader of its own shard.
  const bool may_leave = classify_error(refusal) == ErrorClass::kMoved &&
                         exchange.has_key(refused) && !exchange.is_numbered(refused);
  // The first redirect is taken for that of a follower. So a single shard is rarely asked.
  const bool asks = may_leave && (std::exchange(was_redirected_, true) || group.session.is_open() ||
                                  routes_.has_shards());
  if (asks || exchange.has_misrouted(group)) {
    const bool answered =
        co_await learn_slots(loop, group, target, connection, exchange, exchange.deadline());
    if (!answered) group.connections.erase(target.to_string());
  }
  const auto named = may_leave ? moved_to(refusal, target) : std::nullopt;
  NodeGroup* const other = named ? routes_.shard_with(*named) : nullptr;
  if (other == nullptr || other == &group) co_return group.follow_redirect(refusal, target);
  other->leader = named;
  ++group.failed_attempts;
}

// False if the connection has failed.
Task<bool> ClusterClient::learn_slots(IoLoop& loop, const NodeGroup& group, Address target,
                                      Connection& connection, Exchange& exchange,
                                      Deadline deadline) {
  connection.append(std::vector<std::string>{"CLUSTER", "SLOTS"});
  const auto reply = co_await connection.receive(loop, deadline, options_.attempt_timeout);
  if (!reply) co_return false;
  exchange.end_doubt_about_slots();
  routes_.learn(*reply, target, /*surely_shards=*/exchange.has_misrouted(group));
  if (reply->is_error() && classify_error(reply->text) == ErrorClass::kFinal)
    exchange.fail_misrouted_commands(group, reply->text);
  co_return true;
}

// A shard that does not answer may have been removed or replaced. Only the others can tell.
Task<void> ClusterClient::learn_slots_outside(IoLoop& loop, const NodeGroup& group,
                                              Exchange& exchange) {
  const std::optional<Address> node = routes_.next_node_outside(group);
  if (!node) co_return;
  // This is part of a pause, so that a node that hangs does not delay another shard's failover.
  const Deadline deadline = std::min(exchange.deadline(), Clock::now() + kPauseMax);
  auto connection = co_await Connection::connect(loop, *node, deadline);
  if (connection) co_await learn_slots(loop, group, *node, *connection, exchange, deadline);
}

// Exponential backoff with jitter, after a whole round without success: during an election, nodes
// may redirect to each other or to the crashed leader. The pause grows by only a quarter, because
// doubling it could double the time of a failover.
Task<void> ClusterClient::back_off(IoLoop& loop, NodeGroup& group, Exchange& exchange) {
  const Deadline deadline = exchange.deadline();
  if (exchange.has_pending(group) && group.failed_attempts > group.nodes().size() + 1) {
    group.failed_attempts = 0;
    std::uniform_int_distribution<int64_t> part(group.pause.count() / 2, group.pause.count());
    group.pause = std::min(kPauseMax, group.pause + group.pause / 4);
    const Deadline end = Clock::now() + std::chrono::microseconds(part(jitter_));
    if (&group != &routes_.given()) co_await learn_slots_outside(loop, group, exchange);
    co_await loop.sleep_until(std::min(deadline, end));
  }
  const bool late = deadline - Clock::now() < std::min(kRetryTimeMin, options_.command_timeout / 4);
  if (late && exchange.has_unexecuted_write(group)) co_await loop.sleep_until(deadline);
}

}  // namespace raftkv::client
