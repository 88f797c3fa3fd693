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

// The limit for node addresses learned from redirects. Without it, a faulty node could fill the
// memory.
constexpr size_t kLearnedNodesMax = 32;

// The limit for RAFT.ONCE commands in flight. It is not more than the replies that a server keeps:
// otherwise a retry might learn that its command was executed, but not get the reply.
constexpr size_t kOnceCommandsInFlightMax = 512;

constexpr std::chrono::milliseconds kCloseTimeout{50};
constexpr std::chrono::microseconds kPauseMin{10'000};
constexpr std::chrono::microseconds kPauseMax{250'000};

void require_precondition(bool kept, const char* what) {
  if (kept) return;
  std::fprintf(stderr, "ClusterClient requires that %s\n", what);
  std::abort();
}

}  // namespace

ClusterClient::ClusterClient(std::vector<Address> nodes, ClientOptions options)
    : options_(options), nodes_(std::move(nodes)), given_nodes_(nodes_.size()) {
  require_precondition(!nodes_.empty(), "the list of nodes is not empty");
}

ClusterClient::~ClusterClient() {
  if (!session_.is_open() || !leader_) return;
  const auto known = connections_.find(leader_->to_string());
  if (known == connections_.end() || !known->second.usable()) return;
  // If this does not arrive, the session expires after its TTL.
  known->second.append(OnceSession::close_command(session_.id()));
  static_cast<void>(known->second.flush(Clock::now() + kCloseTimeout));
}

Result ClusterClient::command(std::vector<std::string> args, Retry retry) {
  return command({.args = std::move(args), .retry = retry});
}

Result ClusterClient::command(Command command) {
  return std::move(pipeline({&command, 1}).front());
}

std::vector<Result> ClusterClient::pipeline(std::span<const Command> commands) {
  IoLoop loop;
  return loop.run(pipeline(loop, commands));
}

Task<std::vector<Result>> ClusterClient::pipeline(IoLoop& loop, std::span<const Command> commands) {
  for (const Command& command : commands) {
    // Nodes do not reply to an empty command. Later replies would go to the wrong commands.
    require_precondition(!command.args.empty(), "a command has a name");
  }
  Exchange exchange(commands, Clock::now() + options_.command_timeout);
  failed_attempts_ = 0;
  pause_ = kPauseMin;
  while (!exchange.done()) {
    if (Clock::now() >= exchange.deadline()) {
      exchange.give_up(options_.command_timeout);
      break;
    }
    const Address target = next_target();
    Connection* const connection = co_await connection_to(loop, target, exchange);
    if (connection != nullptr) co_await attempt(loop, target, *connection, exchange);
    if (!exchange.done()) co_await back_off(loop, exchange.deadline());
  }
  co_return exchange.take_results();
}

Address ClusterClient::next_target() {
  if (leader_) return *leader_;
  return nodes_[next_node_++ % nodes_.size()];
}

Task<Connection*> ClusterClient::connection_to(IoLoop& loop, Address address, Exchange& exchange) {
  const std::string name = address.to_string();
  if (const auto known = connections_.find(name); known != connections_.end()) {
    if (known->second.usable()) co_return &known->second;
    connections_.erase(known);
  }
  auto made = co_await Connection::connect(
      loop, address, std::min(exchange.deadline(), Clock::now() + options_.connect_timeout));
  if (!made) {
    exchange.record_error(address, made.error());
    drop_connection(address);
    co_return nullptr;
  }
  exchange.mark_node_reached();
  if (options_.database != 0) {
    made->append(std::vector<std::string>{"SELECT", std::to_string(options_.database)});
    const auto reply = co_await made->receive(loop, exchange.deadline(), options_.attempt_timeout);
    if (!reply || reply->is_error()) {
      exchange.record_error(address, reply ? reply->text : reply.error());
      drop_connection(address);
      co_return nullptr;
    }
  }
  co_return &connections_.emplace(name, *std::move(made)).first->second;
}

// Sends RAFT.SESSION OPEN. False if the attempt must be retried. True if the commands can be sent
// now: the session is open, or the servers have no sessions, or they have refused one, which fails
// the commands that need it.
Task<bool> ClusterClient::open_session(IoLoop& loop, Address target, Connection& connection,
                                       Exchange& exchange) {
  connection.append(OnceSession::open_command(options_.session_ttl));
  const auto reply =
      co_await connection.receive(loop, exchange.deadline(), options_.attempt_timeout);
  if (!reply) {
    exchange.record_error(target, reply.error());
    drop_connection(target);
    co_return false;
  }
  if (reply->type == Reply::Type::kInteger && reply->integer > 0) {
    session_.on_opened(reply->integer);
    co_return true;
  }
  // Retrying is harmless: an unused session expires.
  if (reply->is_error() && classify_error(reply->text) != ErrorClass::kFinal) {
    exchange.record_error(target, reply->text);
    follow_redirect(reply->text, target);
    co_return false;
  }
  session_.on_open_refused(reply->text);
  if (!session_.unsupported()) exchange.fail_once_commands(reply->text);
  co_return true;
}

// Sends the pending commands to one node and handles its replies. Stops if the connection fails.
Task<void> ClusterClient::attempt(IoLoop& loop, Address target, Connection& connection,
                                  Exchange& exchange) {
  exchange.mark_node_reached();
  if (exchange.wants_session(session_)) {
    const bool proceed = co_await open_session(loop, target, connection, exchange);
    if (!proceed) co_return;
  }
  const std::vector<size_t> open = exchange.number(session_, kOnceCommandsInFlightMax);
  std::vector<uint64_t> ends;
  ends.reserve(open.size());
  bool waits_to_deadline = false;
  for (const size_t i : open) {
    exchange.append_to(connection, i);
    ends.push_back(connection.appended_bytes());
    waits_to_deadline = waits_to_deadline || !exchange.may_repeat(i);
  }
  std::string refusal;
  for (size_t n = 0; n < open.size(); ++n) {
    auto reply = connection.received();
    if (!reply) {
      reply = co_await connection.receive(
          loop, exchange.deadline(),
          waits_to_deadline ? Connection::kNoIdleTimeout : options_.attempt_timeout);
    }
    if (!reply->has_value()) {
      const std::string& error = reply->error();
      exchange.record_error(target, error);
      // A command that was not sent to its last byte can't have been executed.
      for (; n < open.size() && ends[n] <= connection.sent_bytes(); ++n) {
        exchange.mark_outcome_unknown(
            open[n], fmt::format("{} did not answer after the command was sent: {}",
                                 target.to_string(), error));
      }
      drop_connection(target);
      co_return;
    }
    Reply& answer = reply->value();
    if (!exchange.on_reply(open[n], answer, target, session_)) refusal = std::move(answer.text);
  }
  if (refusal.empty()) {
    leader_ = target;
  } else {
    exchange.record_error(target, refusal);
    follow_redirect(refusal, target);
  }
}

// Updates leader_ from `refusal`, the last and therefore most recent error reply of a batch.
void ClusterClient::follow_redirect(const std::string& refusal, const Address& from) {
  ++failed_attempts_;
  leader_.reset();
  const ErrorClass error_class = classify_error(refusal);
  if (error_class == ErrorClass::kNoSession) leader_ = from;
  if (error_class != ErrorClass::kMoved) return;
  leader_ = moved_to(refusal, from);
  if (!leader_ || std::find(nodes_.begin(), nodes_.end(), *leader_) != nodes_.end()) return;
  if (nodes_.size() == given_nodes_ + kLearnedNodesMax) {
    const auto oldest = nodes_.begin() + static_cast<std::ptrdiff_t>(given_nodes_);
    connections_.erase(oldest->to_string());
    nodes_.erase(oldest);
  }
  nodes_.push_back(*leader_);
}

void ClusterClient::drop_connection(const Address& address) {
  ++failed_attempts_;
  connections_.erase(address.to_string());
  if (leader_ == address) leader_.reset();
}

// Exponential backoff with jitter, after a whole round without success: during an election, nodes
// may redirect to each other or to the crashed leader. The pause grows by only a quarter, because
// doubling it could double the time of a failover.
Task<void> ClusterClient::back_off(IoLoop& loop, Deadline deadline) {
  if (failed_attempts_ <= nodes_.size() + 1) co_return;
  failed_attempts_ = 0;
  std::uniform_int_distribution<int64_t> part(pause_.count() / 2, pause_.count());
  pause_ = std::min(kPauseMax, pause_ + pause_ / 4);
  co_await loop.sleep_until(
      std::min(deadline, Clock::now() + std::chrono::microseconds(part(jitter_))));
}

}  // namespace raftkv::client
