#include "client/admin/cluster_change.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <thread>
#include <utility>

#include "client/admin/known_error.h"
#include "client/admin/member_loading.h"
#include "client/admin/node_status.h"

namespace raftkv::client {
namespace {

using ChangeFailure = Error;
using Kind = ErrorCode;

// The polling interval: no message tells a client that a change is done.
constexpr std::chrono::milliseconds kPause{100};

std::unexpected<ChangeFailure> failure(Kind kind, std::string text) {
  return std::unexpected(ChangeFailure{kind, std::move(text)});
}

std::string unfinished_change_text(const std::string& last_message) {
  return "the change was requested but did not finish in time" +
         (last_message.empty() ? std::string() : " (" + last_message + ")");
}

// Diagnoses a new node that does not reply to the leader, by querying the node directly.
class NewNodeProbe {
 public:
  NewNodeProbe(uint64_t id, std::string client) : id_(id), client_(std::move(client)) {}

  // What is wrong with the new node. Asks it at most once a second.
  const std::string& error() {
    if (Clock::now() < ask_again_) return error_;
    error_ = ask();
    ask_again_ = Clock::now() + kNodeTimeout;
    return error_;
  }

 private:
  static constexpr std::chrono::seconds kNodeTimeout{1};

  std::string ask() const {
    const auto address = parse_address(client_);
    if (!address) return address.error().text;
    const NodeStatus there = query_one(*address, kNodeTimeout);
    if (!there.up())
      return fmt::format("{} is unreachable ({}); start the node at that address", client_,
                         there.error);
    if (there.id != id_) {
      return fmt::format("{} is still in use by node {}; stop that node and start node {} there",
                         client_, there.id, id_);
    }
    return "the node is running but has no contact with the leader; check its log. If it was "
           "started with the wrong --shard_id, set its data aside (--set_data_aside) and restart "
           "it with the "
           "shard ID shown by 'raftkv-cli members list'";
  }

  uint64_t id_;
  std::string client_;
  std::string error_;
  Deadline ask_again_;
};

std::string members_text(const MembersView& view) {
  std::vector<std::string> names;
  names.reserve(view.members.size());
  for (const MemberView& member : view.members) names.push_back(fmt::format("{}", member.id));
  return fmt::format("{}", fmt::join(names, ", "));
}

constexpr std::chrono::seconds kProgressInterval{5};

std::string without_digits(std::string text) {
  std::erase_if(text, [](char c) { return c >= '0' && c <= '9'; });
  return text;
}

}  // namespace

ClusterChange::ClusterChange(std::vector<Address> nodes, ProgressDeadline deadline,
                             std::function<void(const std::string&)> notify)
    : nodes_(std::move(nodes)), deadline_(std::move(deadline)), notify_(std::move(notify)) {}

std::expected<MembersView, ChangeFailure> ClusterChange::view() {
  const Deadline wait_until = std::min(deadline_.at(), Clock::now() + kLeaderWaitMax);
  auto view = query_members(nodes_, wait_until, [this](const std::string& errors) {
    notify_(fmt::format("waiting for a leader ({})", errors));
  });
  if (!view) {
    return failure(
        password_advice(view.error().text).empty() ? ErrorCode::kTimedOut : ErrorCode::kErrorReply,
        view.error().text);
  }
  // The node that answered now may be gone at the next request, so remember all members.
  for (const MemberView& member : view->members) {
    const auto address = parse_address(member.client);
    if (address && !std::ranges::contains(nodes_, *address)) nodes_.push_back(*address);
  }
  return *view;
}

bool ClusterChange::pause() const {
  if (Clock::now() + kPause >= deadline_.at()) return false;
  std::this_thread::sleep_for(kPause);
  return true;
}

ClusterChange::Outcome ClusterChange::execute(const std::vector<std::string>& args,
                                              const Done& done) {
  bool asked = false;
  std::string unknown_error;  // if the outcome of the last attempt is unknown: its error
  deadline_.extend();
  for (;;) {
    const auto now = view();
    if (!now) {
      if (!asked) return std::unexpected(now.error());
      return failure(ErrorCode::kOutcomeUnknown,
                     unknown_error.empty() ? now.error().text : unknown_error);
    }
    if (now->stable() && (done ? done(*now) : asked && unknown_error.empty())) return *now;
    if (!asked || (!unknown_error.empty() && now->stable())) {
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline_.at() - Clock::now());
      ClusterClient client(nodes_, {.command_timeout = std::clamp<std::chrono::milliseconds>(
                                        left, kPause, kLeaderWaitMax)});
      const Result<Reply> result = client.command(args, Retry::kUnsafe);
      if (!result && result.error().code != ErrorCode::kOutcomeUnknown) {
        return failure(result.error().code, result.error().text);
      }
      asked = true;
      unknown_error = result ? "" : result.error().text;
      continue;
    }
    if (!pause()) return failure(ErrorCode::kOutcomeUnknown, unfinished_change_text(""));
  }
}

ClusterChange::Outcome ClusterChange::wait_while(
    const std::function<std::string(const MembersView&)>& obstacle) {
  std::string last;
  Deadline notify_again_at{};
  do {
    const auto now = view();
    // If the query failed only because the deadline has passed, report the last progress.
    if (!now && deadline_.expired() && !last.empty()) break;
    if (!now) return now;
    std::string line = obstacle(*now);
    if (line.empty()) return now;
    // A line that differs only in numbers (a learner's lag) is shown once per kProgressInterval.
    if (without_digits(line) != without_digits(last) ||
        (line != last && Clock::now() >= notify_again_at)) {
      notify_(line);
      notify_again_at = Clock::now() + kProgressInterval;
    }
    last = std::move(line);
  } while (pause());
  return failure(ErrorCode::kTimedOut, last);
}

ClusterChange::Outcome ClusterChange::wait_for_new_voter(uint64_t id, const std::string& client) {
  NewNodeProbe new_node(id, client);
  const Outcome outcome = wait_while([&](const MembersView& view) {
    const MemberView* member = view.find(id);
    if (member == nullptr) return fmt::format("node {} is no longer a member", id);
    // Voters are checked too, because before release 1.3 a leader promotes a learner that is
    // loading.
    std::string loading = poll_loading(view, *member, deadline_);
    if (!loading.empty()) return loading;
    if (!member->leader && !member->active.value_or(false)) {
      return fmt::format("node {} was added as a {} but is unresponsive: {}", id, member->role,
                         new_node.error());
    }
    if (member->voter() && view.stable()) return std::string();
    const uint64_t lag = member->lag.value_or(0);
    return fmt::format("node {} is catching up as a learner ({} {} behind)", id, lag,
                       lag == 1 ? "entry" : "entries");
  });
  if (outcome) return outcome;
  return failure(ErrorCode::kOutcomeUnknown, unfinished_change_text(outcome.error().text));
}

ClusterChange::Outcome ClusterChange::wait_for_data(
    const std::function<bool(const MemberView&)>& matters) {
  std::set<uint64_t> loaded;  // not polled again, because their progress would hide another's stall
  std::string loading;
  const Outcome outcome = wait_while([&](const MembersView& view) {
    for (const MemberView& member : view.members) {
      if (!matters(member) || loaded.contains(member.id)) continue;
      loading = poll_loading(view, member, deadline_);
      if (!loading.empty()) return loading;
      loaded.insert(member.id);
    }
    return std::string();
  });
  if (outcome || outcome.error().text != loading) return outcome;
  return failure(ErrorCode::kErrorReply,
                 loading + "; run the command again when that node is ready, or use --force");
}

ClusterChange::Outcome ClusterChange::add(uint64_t id, const std::string& client,
                                          const std::string& peer, bool promote) {
  auto now = RAFTKV_TRY(view());
  if (const MemberView* known = now.find(id)) {
    if (known->client != client || known->peer != peer) {
      return failure(
          ErrorCode::kErrorReply,
          fmt::format("node {} is already a member at {} (peer address {}). To add a new node, use "
                      "a new ID. If this node has moved, run 'raftkv-cli members update'",
                      id, known->client, known->peer));
    }
    if (!known->voter() && promote && !known->promote) return this->promote(id, false);
    if (!promote) return now;
  }
  if (now.find(id) == nullptr) {
    notify_(fmt::format("adding node {} as a learner", id));
    std::vector<std::string> args = {"RAFT.MEMBERS", "ADD", std::to_string(id), client, peer};
    if (!promote) args.emplace_back("NOPROMOTE");
    auto added = execute(args, [id](const MembersView& view) { return view.find(id) != nullptr; });
    if (!added || !promote) return added;
  }
  return wait_for_new_voter(id, client);
}

ClusterChange::Outcome ClusterChange::check(const std::vector<std::string>& args) {
  if (RAFTKV_TRY(view()).supported_version == 0)
    return failure(ErrorCode::kErrorReply, "--dry_run requires a leader of release 1.2 or later");
  return execute(args, nullptr);
}

ClusterChange::Outcome ClusterChange::check_replacement(uint64_t old_id, uint64_t id,
                                                        const std::string& client,
                                                        const std::string& peer) {
  return check(
      {"RAFT.MEMBERS", "ADD", std::to_string(id), client, peer, "DRYRUN", std::to_string(old_id)});
}

ClusterChange::Outcome ClusterChange::remove(uint64_t id, bool force, bool dry_run) {
  const auto now = RAFTKV_TRY(view());
  if (now.find(id) == nullptr) {
    return failure(
        ErrorCode::kErrorReply,
        fmt::format("node {} is not a member; the members are {}", id, members_text(now)));
  }
  std::vector<std::string> args = {"RAFT.MEMBERS", "REMOVE", std::to_string(id)};
  if (force) args.emplace_back("FORCE");
  if (dry_run) {
    args.emplace_back("DRYRUN");
    return check(args);
  }
  const MemberView& old = *now.find(id);
  if (!force && old.voter() && (old.leader || old.active.value_or(false))) {
    const auto remains = [id](const MemberView& one) {
      return one.id != id && (one.voter() || one.promote);
    };
    RAFTKV_TRY(wait_for_data(remains));
  }
  notify_(fmt::format("removing node {}{}", id,
                      now.leader == id ? " (transferring leadership first)" : ""));
  return execute(args, [id](const MembersView& view) { return view.find(id) == nullptr; });
}

ClusterChange::Outcome ClusterChange::promote(uint64_t id, bool force) {
  const auto now = RAFTKV_TRY(view());
  if (now.find(id) == nullptr) {
    return failure(
        ErrorCode::kErrorReply,
        fmt::format("node {} is not a member; the members are {}", id, members_text(now)));
  }
  if (!force) RAFTKV_TRY(wait_for_data([id](const MemberView& one) { return one.id == id; }));
  std::vector<std::string> args = {"RAFT.MEMBERS", "PROMOTE", std::to_string(id)};
  if (force) args.emplace_back("FORCE");
  return execute(args, [id](const MembersView& view) {
    const MemberView* member = view.find(id);
    return member != nullptr && member->voter();
  });
}

ClusterChange::Outcome ClusterChange::update(uint64_t id, const std::string& client,
                                             const std::string& peer, bool force) {
  std::vector<std::string> args = {"RAFT.MEMBERS", "UPDATE", std::to_string(id), client, peer};
  if (force) args.emplace_back("FORCE");
  // The list shows where a member is reached, which may not be in the log yet. So only the reply
  // says that the change is done.
  return execute(args, nullptr);
}

ClusterChange::Outcome ClusterChange::transfer(uint64_t target) {
  const auto now = RAFTKV_TRY(view());
  const uint64_t before = now.leader;
  if (before != target) notify_(fmt::format("asking node {} to transfer leadership", before));
  std::vector<std::string> args = {"RAFT.TRANSFER"};
  if (target != 0) args.push_back(std::to_string(target));
  return execute(args, [before, target](const MembersView& view) {
    return target == 0 ? view.leader != before : view.leader == target;
  });
}

}  // namespace raftkv::client
