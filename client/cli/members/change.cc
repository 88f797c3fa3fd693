#include "client/cli/members/change.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "client/cli/refusal.h"
#include "client/cli/status/node_status.h"

namespace raftkv::client {
namespace {

using ChangeFailure = ClusterChange::Failure;
using Kind = ClientError::Kind;

// The pause between two requests for the members: no message tells a client that a change is done.
constexpr std::chrono::milliseconds kPause{100};
// Enough for several elections: a cluster without a leader for this long has no majority.
constexpr std::chrono::seconds kLeaderless{10};

std::unexpected<ChangeFailure> failure(Kind kind, std::string text) {
  return std::unexpected(ChangeFailure{kind, std::move(text)});
}

std::string unfinished(const std::string& told) {
  return "it was asked for, but is not finished in time" +
         (told.empty() ? std::string() : " (" + told + ")");
}

// Finds out why the leader hears nothing from a new node: asks the node itself at its address.
class Newcomer {
 public:
  Newcomer(uint64_t id, std::string client) : id_(id), client_(std::move(client)) {}

  // What is wrong with the new node. Asks it at most once a second.
  const std::string& trouble() {
    if (Clock::now() < ask_again_) return trouble_;
    trouble_ = ask();
    ask_again_ = Clock::now() + kPatience;
    return trouble_;
  }

 private:
  static constexpr std::chrono::seconds kPatience{1};

  std::string ask() const {
    const auto address = parse_address(client_);
    if (!address) return address.error();
    const NodeStatus there = query_one(*address, kPatience);
    if (!there.up())
      return fmt::format("{} does not answer ({}): start it there", client_, there.trouble);
    if (there.id != id_) {
      return fmt::format("at {} node {} still runs: stop it, and start node {} there", client_,
                         there.id, id_);
    }
    return "it runs, and the leader does not hear it: its log says why";
  }

  uint64_t id_;
  std::string client_;
  std::string trouble_;
  Deadline ask_again_;
};

std::string unchanged(const MembersView&) {
  return "";
}

std::string names_of(const MembersView& view) {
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

ClusterChange::ClusterChange(std::vector<Address> nodes, Deadline deadline,
                             std::function<void(const std::string&)> tell)
    : nodes_(std::move(nodes)), deadline_(deadline), tell_(std::move(tell)) {}

std::expected<MembersView, ChangeFailure> ClusterChange::view() {
  const Deadline patient_until = std::min(deadline_, Clock::now() + kLeaderless);
  auto view = query_members(nodes_, patient_until, [this](const std::string& troubles) {
    tell_(fmt::format("waiting for a leader ({})", troubles));
  });
  if (!view) {
    return failure(password_advice(view.error()).empty() ? Kind::kDeadline : Kind::kServer,
                   view.error());
  }
  // The node that answered now may be gone at the next request, so remember all members.
  for (const MemberView& member : view->members) {
    const auto address = parse_address(member.client);
    if (address && std::ranges::find(nodes_, *address) == nodes_.end()) nodes_.push_back(*address);
  }
  return *view;
}

ClusterChange::Outcome ClusterChange::carry_out(
    const std::vector<std::string>& args, const Done& done,
    const std::function<std::string(const MembersView&)>& progress) {
  bool asked = args.empty();
  std::string doubt;  // if the outcome of the last attempt is unknown: its error
  std::string told;
  Deadline tell_again{};
  for (;;) {
    const auto now = view();
    if (!now) {
      if (!asked) return std::unexpected(now.error());
      // The deadline may have left no time to ask.
      const bool late = Clock::now() >= deadline_ && !told.empty();
      if (doubt.empty()) doubt = late ? unfinished(told) : now.error().text;
      return failure(Kind::kOutcomeUnknown, doubt);
    }
    if (now->stable() && (done ? done(*now) : asked && doubt.empty())) return *now;
    if (!asked || (!doubt.empty() && now->stable())) {
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline_ - Clock::now());
      ClusterClient client(nodes_, {.command_timeout = std::clamp<std::chrono::milliseconds>(
                                        left, kPause, kLeaderless)});
      const Result result = client.command(args, Retry::kUnsafe);
      if (!result && result.error().kind != Kind::kOutcomeUnknown) {
        return failure(result.error().kind, result.error().text);
      }
      asked = true;
      doubt = result ? "" : result.error().text;
      continue;
    }
    if (std::string line = progress(*now); !line.empty() && line != told) {
      // The distance of a learner differs at each look.
      if (without_digits(line) != without_digits(told) || Clock::now() >= tell_again) {
        tell_(line);
        tell_again = Clock::now() + kProgressInterval;
      }
      told = std::move(line);
    }
    // There is no time to ask again. The error reports the last progress, not a missing answer.
    if (Clock::now() + kPause >= deadline_) {
      return failure(Kind::kOutcomeUnknown, unfinished(told));
    }
    std::this_thread::sleep_for(kPause);
  }
}

ClusterChange::Outcome ClusterChange::add(uint64_t id, const std::string& client,
                                          const std::string& peer, bool promote) {
  const auto now = view();
  if (!now) return std::unexpected(now.error());
  if (const MemberView* known = now->find(id)) {
    if (known->client != client || known->peer != peer) {
      return failure(
          Kind::kServer,
          fmt::format("node {} is a member already, at {} (peers {}); a new node needs an id of "
                      "its own, and a moved one: raftkv-cli members update",
                      id, known->client, known->peer));
    }
    if (!known->voter() && promote && !known->promote) return this->promote(id, false);
  }
  if (now->find(id) == nullptr) {
    tell_(fmt::format("adding node {} as a learner", id));
    std::vector<std::string> args = {"RAFT.MEMBERS", "ADD", std::to_string(id), client, peer};
    if (!promote) args.emplace_back("NOPROMOTE");
    auto added = carry_out(
        args, [id](const MembersView& view) { return view.find(id) != nullptr; }, unchanged);
    if (!added || !promote) return added;
  }
  const auto progress = [id, newcomer = Newcomer(id, client)](const MembersView& view) mutable {
    const MemberView* member = view.find(id);
    if (member == nullptr || member->voter()) return std::string();
    if (!member->active.value_or(false)) {
      return fmt::format("node {} is a learner, and silent; {}", id, newcomer.trouble());
    }
    return fmt::format("node {} is a learner, {} entries behind", id, member->lag.value_or(0));
  };
  return carry_out(
      {},
      [id, promote](const MembersView& view) {
        const MemberView* member = view.find(id);
        return member != nullptr && (member->voter() || !promote);
      },
      progress);
}

ClusterChange::Outcome ClusterChange::remove(uint64_t id, bool force) {
  const auto now = view();
  if (!now) return std::unexpected(now.error());
  if (now->find(id) == nullptr) {
    return failure(Kind::kServer,
                   fmt::format("node {} is not a member; the members are {}", id, names_of(*now)));
  }
  tell_(fmt::format("removing node {}{}", id, now->leader == id ? ", which hands over first" : ""));
  std::vector<std::string> args = {"RAFT.MEMBERS", "REMOVE", std::to_string(id)};
  if (force) args.emplace_back("FORCE");
  return carry_out(
      args, [id](const MembersView& view) { return view.find(id) == nullptr; }, unchanged);
}

ClusterChange::Outcome ClusterChange::promote(uint64_t id, bool force) {
  const auto now = view();
  if (!now) return std::unexpected(now.error());
  if (now->find(id) == nullptr) {
    return failure(Kind::kServer,
                   fmt::format("node {} is not a member; the members are {}", id, names_of(*now)));
  }
  std::vector<std::string> args = {"RAFT.MEMBERS", "PROMOTE", std::to_string(id)};
  if (force) args.emplace_back("FORCE");
  return carry_out(
      args,
      [id](const MembersView& view) {
        const MemberView* member = view.find(id);
        return member != nullptr && member->voter();
      },
      unchanged);
}

ClusterChange::Outcome ClusterChange::update(uint64_t id, const std::string& client,
                                             const std::string& peer, bool force) {
  std::vector<std::string> args = {"RAFT.MEMBERS", "UPDATE", std::to_string(id), client, peer};
  if (force) args.emplace_back("FORCE");
  // The list shows where a member is reached, which may not be in the log yet. So only the reply
  // says that the change is done.
  return carry_out(args, nullptr, unchanged);
}

ClusterChange::Outcome ClusterChange::transfer(uint64_t target) {
  const auto now = view();
  if (!now) return std::unexpected(now.error());
  const uint64_t before = now->leader;
  if (before != target) tell_(fmt::format("asking node {} to hand over", before));
  std::vector<std::string> args = {"RAFT.TRANSFER"};
  if (target != 0) args.push_back(std::to_string(target));
  return carry_out(
      args,
      [before, target](const MembersView& view) {
        return target == 0 ? view.leader != before : view.leader == target;
      },
      unchanged);
}

}  // namespace raftkv::client
