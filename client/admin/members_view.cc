#include "client/admin/members_view.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <thread>

#include "client/admin/known_error.h"

namespace raftkv::client {
namespace {

constexpr std::chrono::milliseconds kRoundPause{50};         // between two rounds
constexpr std::chrono::milliseconds kWaitNoticeDelay{1000};  // after this time the user is told why

// Visits the fields of a map. RESP2 sends a map as a flat list of names and values.
bool for_each_field(const Reply& reply,
                    const std::function<void(std::string_view, const Reply&)>& visit) {
  if (reply.type != Reply::Type::kArray || reply.elements.size() % 2 != 0) return false;
  for (size_t i = 0; i < reply.elements.size(); i += 2) {
    visit(reply.elements[i].text, reply.elements[i + 1]);
  }
  return true;
}

uint64_t reply_as_uint(const Reply& reply) {
  return reply.integer < 0 ? 0 : static_cast<uint64_t>(reply.integer);
}

std::optional<uint64_t> reply_as_optional_uint(const Reply& reply) {
  if (reply.type != Reply::Type::kInteger || reply.integer < 0) return std::nullopt;
  return static_cast<uint64_t>(reply.integer);
}

bool read_member(const Reply& reply, MemberView& member) {
  return for_each_field(reply, [&member](std::string_view name, const Reply& value) {
    if (name == "id") member.id = reply_as_uint(value);
    if (name == "role") member.role = value.text;
    if (name == "client") member.client = value.text;
    if (name == "node_name") member.name = value.text;
    if (name == "peer") member.peer = value.text;
    if (name == "leader") member.leader = value.integer == 1;
    if (name == "promote") member.promote = value.integer == 1;
    if (name == "match") member.match = reply_as_optional_uint(value);
    if (name == "lag") member.lag = reply_as_optional_uint(value);
    if (name == "active" && value.integer >= 0) member.active = value.integer == 1;
  });
}

Result<MembersView> query_node_members(const Address& node, Deadline deadline) {
  auto connection = RAFTKV_TRY(Connection::connect(node, deadline));
  connection.append(std::vector<std::string>{"RAFT.MEMBERS", "LIST"});
  const auto reply = RAFTKV_TRY(connection.receive(deadline));
  MembersView view = RAFTKV_TRY(parse_members(reply));
  view.answered_at = node;
  return view;
}

}  // namespace

const MemberView* MembersView::find(uint64_t id) const {
  const auto found = std::ranges::find(members, id, &MemberView::id);
  return found == members.end() ? nullptr : &*found;
}

Result<MembersView> parse_members(const Reply& reply) {
  if (reply.is_error()) return std::unexpected(reply.text);
  MembersView view;
  bool readable = true;
  const bool is_map = for_each_field(reply, [&](std::string_view name, const Reply& value) {
    if (name == "shard_id") view.shard_id = value.text;
    if (name == "answered_by") view.answered_by = reply_as_uint(value);
    if (name == "leader") view.leader = reply_as_uint(value);
    if (name == "term") view.term = reply_as_uint(value);
    if (name == "index") view.index = reply_as_uint(value);
    if (name == "supports") view.supported_version = reply_as_uint(value);
    if (name == "phase") view.phase = value.text;
    if (name != "members") return;
    for (const Reply& one : value.elements) {
      readable = readable && read_member(one, view.members.emplace_back());
    }
  });
  if (!is_map || !readable || view.answered_by == 0 || view.phase.empty()) {
    return std::unexpected("unexpected reply to RAFT.MEMBERS LIST; this may not be a RaftKV node");
  }
  return view;
}

Result<MembersView> query_members(const std::vector<Address>& nodes, Deadline deadline,
                                  const std::function<void(const std::string&)>& notify) {
  std::map<std::string, std::string> errors;
  const auto errors_text = [&errors] {
    std::string text;
    for (const auto& [node, error] : errors) {
      text += fmt::format("{}{}: {}", text.empty() ? "" : "; ", node, error);
    }
    return text;
  };
  const Deadline notify_at = Clock::now() + kWaitNoticeDelay;
  bool notified = !notify;
  for (;;) {
    // A leader that a node names is asked next. No node is asked twice in a round.
    std::deque<Address> todo(nodes.begin(), nodes.end());
    std::vector<Address> asked;
    bool answered = false;
    std::string password_refusal;
    while (!todo.empty() && Clock::now() < deadline) {
      const Address node = todo.front();
      todo.pop_front();
      if (std::ranges::contains(asked, node)) continue;
      asked.push_back(node);
      auto view = query_node_members(node, std::min(deadline, Clock::now() + kNodeTimeout));
      if (view && view->from_leader()) return view;
      if (!view) {
        // A query that the deadline has cut short must not hide what the node has said before.
        std::string& error = errors[node.to_string()];
        const bool keeps_both = Clock::now() >= deadline && !error.empty() && error != view.error();
        error =
            keeps_both ? fmt::format("{}, then {}", error, view.error().text) : view.error().text;
        if (!password_advice(view.error().text).empty()) password_refusal = view.error().text;
        continue;
      }
      answered = true;
      errors[node.to_string()] =
          view->leader == 0 ? "no known leader" : fmt::format("follower of node {}", view->leader);
      const MemberView* leader = view->find(view->leader);
      if (leader == nullptr) continue;
      if (const auto address = parse_address(leader->client)) todo.push_front(*address);
    }
    // Waiting does not help if each node that runs refuses the password.
    if (!answered && !password_refusal.empty()) return std::unexpected(password_refusal);
    if (Clock::now() >= deadline) break;
    if (!notified && Clock::now() >= notify_at) {
      notify(errors_text());
      notified = true;
    }
    std::this_thread::sleep_until(std::min(deadline, Clock::now() + kRoundPause));
  }
  return std::unexpected(fmt::format("no leader responded in time ({})", errors_text()));
}

}  // namespace raftkv::client
