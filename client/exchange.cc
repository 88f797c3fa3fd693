#include "client/exchange.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "client/error_class.h"

namespace raftkv::client {

ClusterClient::Exchange::Exchange(std::span<const Command> commands, NodeGroup& group,
                                  Deadline deadline)
    : commands_(commands), deadline_(deadline), states_(commands.size()) {
  for (State& state : states_) state.group = &group;
}

std::vector<NodeGroup*> ClusterClient::Exchange::route(const NodeGroup& group, SlotRoutes& routes) {
  std::vector<NodeGroup*> groups;
  for (size_t i = 0; i < states_.size(); ++i) {
    if (!is_pending(i, group)) continue;
    State& state = states_[i];
    if (state.number.given()) {
      // Only the shard of its session can tell whether it was executed, even if the slot has left.
      if (NodeGroup* holder = routes.holder_of(state.number.session)) state.group = holder;
    } else if (has_key(i)) {
      state.group = &routes.owner_of(commands_[i].args[commands_[i].key_at]);
    }
    if (!std::ranges::contains(groups, state.group)) groups.push_back(state.group);
  }
  return groups;
}

bool ClusterClient::Exchange::has_pending(const NodeGroup& group) const {
  return std::ranges::any_of(
      states_, [&group](const State& state) { return !state.settled && state.group == &group; });
}

bool ClusterClient::Exchange::has_misrouted(const NodeGroup& group) const {
  for (size_t i = 0; i < states_.size(); ++i) {
    if (is_pending(i, group) && states_[i].misrouted) return true;
  }
  return false;
}

bool ClusterClient::Exchange::wants_session(const NodeGroup& group) const {
  if (group.session.is_open() || group.session.unsupported()) return false;
  for (size_t i = 0; i < states_.size(); ++i) {
    if (commands_[i].once && is_pending(i, group) && !is_numbered(i)) return true;
  }
  return false;
}

bool ClusterClient::Exchange::has_unexecuted_write(const NodeGroup& group) const {
  for (size_t i = 0; i < states_.size(); ++i) {
    const bool writes = commands_[i].retry != Retry::kRead;
    if (writes && is_pending(i, group) && states_[i].unknown_reason.empty()) return true;
  }
  return false;
}

void ClusterClient::Exchange::fail(size_t i, const std::string& error) {
  const std::string& unknown = states_[i].unknown_reason;
  settle(i, std::unexpected(unknown.empty()
                                ? Error{ErrorCode::kErrorReply, error}
                                : Error{ErrorCode::kOutcomeUnknown,
                                        fmt::format("{}; the retry failed: {}", unknown, error)}));
}

void ClusterClient::Exchange::fail_once_commands(const NodeGroup& group, const std::string& error) {
  for (size_t i = 0; i < states_.size(); ++i) {
    if (commands_[i].once && is_pending(i, group) && !is_numbered(i)) fail(i, error);
  }
}

void ClusterClient::Exchange::fail_misrouted_commands(const NodeGroup& group,
                                                      const std::string& error) {
  for (size_t i = 0; i < states_.size(); ++i) {
    if (is_pending(i, group) && states_[i].misrouted) fail(i, error);
  }
}

std::vector<size_t> ClusterClient::Exchange::number(NodeGroup& group, size_t numbered_max) {
  OnceSession& session = group.session;
  std::vector<size_t> indices;
  indices.reserve(states_.size());
  size_t numbered = 0;
  bool full = false;
  lowest_needed_.clear();
  for (size_t i = 0; i < states_.size(); ++i) {
    if (!is_pending(i, group)) continue;
    states_[i].misrouted = false;
    OnceNumber& number = states_[i].number;
    const bool fresh = commands_[i].once && !number.given() && session.is_open();
    full = full || ((number.given() || fresh) && numbered == numbered_max);
    if (fresh && !full) number = session.next();
    if (number.given()) {
      uint64_t& lowest = lowest_needed_.emplace(number.session, number.sequence).first->second;
      lowest = std::min(lowest, number.sequence);
      ++numbered;
    }
    if (!full) indices.push_back(i);
  }
  return indices;
}

void ClusterClient::Exchange::append_to(Connection& connection, size_t i) const {
  const OnceNumber number = states_[i].number;
  if (number.given()) {
    connection.append(
        OnceSession::once_command(commands_[i].args, number, lowest_needed_.at(number.session)));
  } else {
    connection.append(commands_[i].args);
  }
}

void ClusterClient::Exchange::settle(size_t i, Result<Reply> result) {
  states_[i].result = std::move(result);
  states_[i].settled = true;
}

// Handles the expiry of the session of command i.
void ClusterClient::Exchange::on_session_expired(size_t i, const std::string& error,
                                                 OnceSession& session) {
  State& state = states_[i];
  session.on_expired(state.number.session);
  if (state.unknown_reason.empty() || commands_[i].retry != Retry::kUnsafe) {
    // The command was not executed, or may be executed twice. It gets a number in a new session.
    state.number = {};
  } else {
    fail(i, error);
  }
}

bool ClusterClient::Exchange::on_reply(size_t i, Reply& reply, const Address& node,
                                       OnceSession& session) {
  if (!reply.is_error()) {
    settle(i, std::move(reply));
    return true;
  }
  switch (classify_error(reply.text)) {
    case ErrorClass::kFinal:
      settle(i, std::unexpected(Error{ErrorCode::kErrorReply, reply.text}));
      return true;
    case ErrorClass::kUnknown:
      mark_outcome_unknown(i, fmt::format("{} replied: {}", node.to_string(), reply.text));
      return false;
    case ErrorClass::kNoSession:
      if (states_[i].number.given()) {
        on_session_expired(i, reply.text, session);
        return false;
      }
      settle(i, std::unexpected(Error{ErrorCode::kErrorReply, reply.text}));
      return true;
    case ErrorClass::kWrongShard:
      if (!is_numbered(i) || !has_key(i)) {
        settle(i, std::unexpected(Error{ErrorCode::kErrorReply, reply.text}));
        return true;
      }
      // This is the reply to all attempts with this number. Only a command that may be executed
      // twice can have had another number with an unknown outcome.
      if (commands_[i].retry == Retry::kUnsafe) states_[i].unknown_reason.clear();
      states_[i].number = {};
      states_[i].misrouted = true;
      return false;
    case ErrorClass::kReplyGone:
      settle(i, std::unexpected(Error{ErrorCode::kOutcomeUnknown, reply.text}));
      return true;
    case ErrorClass::kMoved:
    case ErrorClass::kTransient:
      return false;
  }
  std::abort();
}

void ClusterClient::Exchange::mark_outcome_unknown(size_t i, const std::string& how) {
  if (states_[i].number.given()) {
    states_[i].unknown_reason = how;
    doubts_slots_ |= has_key(i);
    return;
  }
  switch (commands_[i].retry) {
    case Retry::kRead:
      return;
    case Retry::kSafe:
      states_[i].unknown_reason = how;
      return;
    case Retry::kUnsafe:
      settle(i, std::unexpected(Error{ErrorCode::kOutcomeUnknown, how}));
      return;
  }
}

void ClusterClient::Exchange::record_error(const Address& node, const std::string& reason) {
  const std::string name = node.to_string();
  const auto known = std::ranges::find(node_errors_, name, &NodeError::node);
  if (known == node_errors_.end()) {
    node_errors_.push_back({name, reason, ""});
  } else if (Clock::now() < deadline_) {
    known->reason = reason;
  } else if (reason != known->reason) {
    known->reason_at_deadline = reason;
  }
}

std::string ClusterClient::Exchange::node_errors_text() const {
  std::string text;
  for (const auto& [node, reason, reason_at_deadline] : node_errors_) {
    text += fmt::format("{}{}: {}", text.empty() ? "" : "; ", node, reason);
    if (!reason_at_deadline.empty()) text += ", then " + reason_at_deadline;
  }
  return text;
}

void ClusterClient::Exchange::give_up(std::chrono::milliseconds timeout) {
  if (std::ranges::all_of(states_, &State::settled)) return;
  const auto ms = timeout.count();
  const std::string nodes = node_errors_text();
  for (size_t i = 0; i < states_.size(); ++i) {
    if (states_[i].settled) continue;
    if (!states_[i].unknown_reason.empty()) {
      settle(i, std::unexpected(Error{ErrorCode::kOutcomeUnknown,
                                      fmt::format("{}; retries received no reply within {} ms ({})",
                                                  states_[i].unknown_reason, ms, nodes)}));
    } else if (!reached_a_node_) {
      settle(i, std::unexpected(
                    Error{ErrorCode::kUnreachable,
                          fmt::format("no node could be reached within {} ms ({})", ms, nodes)}));
    } else {
      const bool is_postponed = std::ranges::any_of(node_errors_, [](const NodeError& error) {
        return error.reason.starts_with("TRYAGAIN ");
      });
      const char* const what =
          is_postponed ? "the command was not accepted" : "no leader responded";
      settle(i, std::unexpected(Error{ErrorCode::kTimedOut,
                                      fmt::format("{} within {} ms ({})", what, ms, nodes)}));
    }
  }
}

std::vector<Result<Reply>> ClusterClient::Exchange::take_results() {
  std::vector<Result<Reply>> results;
  results.reserve(states_.size());
  for (State& state : states_) results.push_back(std::move(state.result));
  return results;
}

}  // namespace raftkv::client
