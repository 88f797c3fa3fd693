// members list, add, remove, promote, replace, update; transfer.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "client/admin/cluster_change.h"
#include "client/admin/members_view.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/text_table.h"

namespace raftkv::client {
namespace {

using Json = nlohmann::json;

constexpr std::chrono::seconds kChangeStallTimeout{60};

Json json_of(const MembersView& view) {
  Json members = Json::array();
  for (const MemberView& member : view.members) {
    Json one = {{"id", member.id},     {"role", member.role},     {"client", member.client},
                {"peer", member.peer}, {"leader", member.leader}, {"promote", member.promote},
                {"active", nullptr},   {"match", nullptr},        {"lag", nullptr}};
    if (!member.name.empty()) one["name"] = member.name;
    if (member.active) one["active"] = *member.active;
    if (member.match) one["match"] = *member.match;
    if (member.lag) one["lag"] = *member.lag;
    members.push_back(std::move(one));
  }
  return {{"shard_id", view.shard_id}, {"leader", view.leader}, {"term", view.term},
          {"index", view.index},       {"phase", view.phase},   {"members", std::move(members)}};
}

std::string members_table(const MembersView& view) {
  std::vector<std::vector<std::string>> rows = {
      {"node", "role", "clients", "peers", "lag", "state"}};
  const bool named =
      std::ranges::any_of(view.members, [](const MemberView& one) { return !one.name.empty(); });
  if (named) rows[0].insert(rows[0].begin() + 1, "name");
  for (const MemberView& member : view.members) {
    std::string state = member.leader ? "leader" : "unknown";
    if (!member.leader && member.active) state = *member.active ? "up" : "unresponsive";
    if (member.promote) state += ", will be promoted once caught up";
    rows.push_back({fmt::format("n{}", member.id), member.role, member.client, member.peer,
                    member.lag ? std::to_string(*member.lag) : "-", state});
    if (named) rows.back().insert(rows.back().begin() + 1, member.name.empty() ? "-" : member.name);
  }
  return format_table(rows) + fmt::format("shard ID: {}\nphase: {}\n", view.shard_id, view.phase);
}

// The common part of these commands: a deadline, and either progress and a conclusion for people,
// or one JSON object for programs.
class ChangeCommand : public CliCommand {
 public:
  explicit ChangeCommand(int64_t deadline_s = 0) : deadline_s_(deadline_s) {}

  void declare(Flags& flags) override {
    declare_own_flags(flags);
    std::string help =
        "how long to wait for the command to complete, in seconds. A change that has "
        "already started is not canceled when this time runs out";
    if (deadline_s_ == 0)
      help += fmt::format(" (default: until there has been no progress for {} seconds)",
                          kChangeStallTimeout.count());
    flags.number("deadline", &deadline_s_, 1, 86'400, help);
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto start = Clock::now();
    const std::chrono::seconds limit(deadline_s_);
    const auto shard = find_one_shard(
        nodes, common, deadline_s_ == 0 ? kLeaderWaitMax : std::min(limit, kLeaderWaitMax));
    if (!shard) return report_error(console, common, shard.error().text);
    if (common.shard != 0) shard_flag_ = fmt::format(" --shard {}", common.shard);
    const auto notify = [&](const std::string& line) {
      if (!common.json) console.err(line + "\n");
    };
    const auto fixed = fixed_deadline(start, limit);
    ClusterChange change(*shard, ProgressDeadline(kChangeStallTimeout, fixed), notify);
    const ClusterChange::Outcome outcome = execute(change);
    if (!outcome) {
      return report_failure(console, common, outcome.error(),
                            "Check the result with 'raftkv-cli members list" + shard_flag_ +
                                "'. It is safe to run the command again");
    }
    const auto took = std::chrono::duration<double>(Clock::now() - start).count();
    if (common.json) {
      Json object = json_of(*outcome);
      object["ok"] = true;
      object["seconds"] = took;
      if (dry_run_) object["dry_run"] = true;
      console.out(dump(object, 2));
    } else {
      console.out(success_message(*outcome, took));
    }
    return kExitOk;
  }

 protected:
  virtual void declare_own_flags(Flags& flags) = 0;
  virtual ClusterChange::Outcome execute(ClusterChange& change) = 0;
  // The human-readable result. It may say what to do next.
  virtual std::string success_message(const MembersView& view, double seconds) const = 0;
  // " --shard 2" for the commands in advice; empty if this command has no --shard.
  const std::string& shard_flag() const { return shard_flag_; }

  bool dry_run_ = false;

 private:
  int64_t deadline_s_;  // 0: none
  std::string shard_flag_;
};

ClusterChange::Outcome bad_address_failure(std::string_view flag, const std::string& why) {
  return std::unexpected(Error{ErrorCode::kErrorReply, fmt::format("--{}: {}", flag, why)});
}

class AddressFlags {
 public:
  void declare(Flags& flags) {
    flags.required_text("client", &client_, "the node's client address, as host:port");
    flags.required_text("peer", &peer_,
                        "the node's peer address, used by the other nodes, as host:port");
  }
  // Calls `then` with both addresses. If one is invalid, the error names its flag.
  ClusterChange::Outcome with_addresses(
      const std::function<ClusterChange::Outcome(const std::string&, const std::string&)>& then)
      const {
    const auto client = parse_address(client_);
    if (!client) return bad_address_failure("client", client.error().text);
    const auto peer = parse_address(peer_);
    if (!peer) return bad_address_failure("peer", peer.error().text);
    return then(client->to_string(), peer->to_string());
  }

 private:
  std::string client_;
  std::string peer_;
};

class ListCommand : public ChangeCommand {
 public:
  ListCommand() : ChangeCommand(5) {}

 protected:
  void declare_own_flags(Flags&) override {}
  ClusterChange::Outcome execute(ClusterChange& change) override { return change.view(); }
  std::string success_message(const MembersView& view, double) const override {
    return members_table(view);
  }
};

class AddCommand : public ChangeCommand {
 protected:
  void declare_own_flags(Flags& flags) override {
    flags.required_node_id(
        "id", &id_, "the ID of the new node, which must not have been used in this cluster before");
    addresses_.declare(flags);
    flags.toggle("no_promote", &no_promote_,
                 "keep the node as a learner, which replicates the log but does not vote");
  }
  ClusterChange::Outcome execute(ClusterChange& change) override {
    return addresses_.with_addresses([&](const std::string& client, const std::string& peer) {
      return change.add(static_cast<uint64_t>(id_), client, peer, !no_promote_);
    });
  }
  std::string success_message(const MembersView& view, double seconds) const override {
    std::string text = no_promote_
                           ? fmt::format(
                                 "node {} is now a learner ({:.1f} s). Once it has caught up, run: "
                                 "raftkv-cli members promote{} --id {}\n",
                                 id_, seconds, shard_flag(), id_)
                           : fmt::format("node {} is now a voter ({:.1f} s).\n", id_, seconds);
    const auto voters = std::ranges::count_if(view.members, &MemberView::voter);
    if (voters % 2 == 0) {
      text += fmt::format(
          "A cluster with {} voters is no more fault-tolerant than one with {}; add or remove one "
          "voter.\n",
          voters, voters - 1);
    }
    return text;
  }

 private:
  int64_t id_ = 0;
  AddressFlags addresses_;
  bool no_promote_ = false;
};

std::string advice_after_removal(int64_t id) {
  return fmt::format(
      "Next: stop node {} if it is running, and keep its data until 'raftkv-cli doctor' reports "
      "that all is well. A new node must use a new ID.\n",
      id);
}

class RemoveCommand : public ChangeCommand {
 public:
  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    if ((id_ == 0) != node_name_.empty()) return ChangeCommand::run(console, nodes, common);
    console.err("raftkv-cli members remove: specify either --id or --name\n");
    return kExitUsage;
  }

 protected:
  void declare_own_flags(Flags& flags) override {
    flags.node_id("id", &id_, "the node to remove");
    flags.text("name", &node_name_,
               "select the node to remove by its --node_name instead of its ID");
    flags.toggle("dry_run", &dry_run_, "run the checks, without changing anything");
    flags.toggle("missing-ok", &missing_ok_, "succeed even if there is no such member");
    flags.toggle("force", &force_,
                 "proceed even if too few of the remaining nodes are reachable to form a quorum, "
                 "or if one of them is still loading its data");
  }
  ClusterChange::Outcome execute(ClusterChange& change) override {
    if (node_name_.empty() && !missing_ok_)
      return change.remove(static_cast<uint64_t>(id_), force_, dry_run_);
    const auto now = change.view();
    if (!now) return now;
    // During a replacement two members have the same name: skip the one that is leaving.
    const auto member = std::ranges::find_if(now->members, [this](const MemberView& one) {
      if (node_name_.empty()) return one.id == static_cast<uint64_t>(id_);
      return one.name == node_name_ && one.role != "leaving";
    });
    id_ = member == now->members.end() ? 0 : static_cast<int64_t>(member->id);
    if (id_ != 0) return change.remove(member->id, force_, dry_run_);
    if (missing_ok_) return now;
    return std::unexpected(
        Error{ErrorCode::kErrorReply,
              fmt::format("no member is named {}; see 'raftkv-cli members list'", node_name_)});
  }
  std::string success_message(const MembersView&, double seconds) const override {
    if (id_ == 0) return "no such member; nothing to remove.\n";
    if (dry_run_) return fmt::format("node {} would be removed.\n", id_);
    return fmt::format(
        "node {} has been removed ({:.1f} s).\n{}", id_, seconds,
        node_name_.empty()
            ? advice_after_removal(id_)
            : "Next: stop the node. If it is restarted, it will rejoin the cluster.\n");
  }

 private:
  int64_t id_ = 0;
  std::string node_name_;
  bool missing_ok_ = false;
  bool force_ = false;
};

class PromoteCommand : public ChangeCommand {
 protected:
  void declare_own_flags(Flags& flags) override {
    flags.required_node_id("id", &id_, "the learner to promote");
    flags.toggle("force", &force_,
                 "proceed even if too few voters would be reachable to form a quorum after the "
                 "promotion, or if the learner is still loading its data");
  }
  ClusterChange::Outcome execute(ClusterChange& change) override {
    return change.promote(static_cast<uint64_t>(id_), force_);
  }
  std::string success_message(const MembersView&, double seconds) const override {
    return fmt::format("node {} is now a voter ({:.1f} s).\n", id_, seconds);
  }

 private:
  int64_t id_ = 0;
  bool force_ = false;
};

class UpdateCommand : public ChangeCommand {
 protected:
  void declare_own_flags(Flags& flags) override {
    flags.required_node_id("id", &id_, "the node whose addresses are changing");
    addresses_.declare(flags);
    flags.toggle("force", &force_,
                 "proceed even if the other nodes cannot form a quorum without this node");
  }
  ClusterChange::Outcome execute(ClusterChange& change) override {
    return addresses_.with_addresses([&](const std::string& client, const std::string& peer) {
      return change.update(static_cast<uint64_t>(id_), client, peer, force_);
    });
  }
  std::string success_message(const MembersView&, double seconds) const override {
    return fmt::format(
        "the addresses of node {} have been updated ({:.1f} s).\n"
        "Next: if the node is not already using the new addresses, stop it, update its settings "
        "(--cluster or --listen, --standalone_listen, --http_listen), and start it again.\n",
        id_, seconds);
  }

 private:
  int64_t id_ = 0;
  AddressFlags addresses_;
  bool force_ = false;
};

// Adds the new node first, so that there are never fewer voters than before. But if it takes over
// an address of the old node, the old node is removed first.
class ReplaceCommand : public ChangeCommand {
 protected:
  void declare_own_flags(Flags& flags) override {
    flags.required_node_id("id", &old_id_, "the node to remove");
    flags.toggle("dry_run", &dry_run_, "run the checks, without changing anything");
    flags.required_node_id(
        "new_id", &new_id_,
        "the ID of the new node, which must not have been used in this cluster before");
    addresses_.declare(flags);
    flags.toggle("force", &force_,
                 "proceed even if too few of the remaining nodes are reachable to form a quorum");
  }
  ClusterChange::Outcome execute(ClusterChange& change) override {
    return addresses_.with_addresses([&](const std::string& client, const std::string& peer) {
      return replace(change, client, peer);
    });
  }
  std::string success_message(const MembersView&, double seconds) const override {
    if (dry_run_) return fmt::format("node {} would replace node {}.\n", new_id_, old_id_);
    return fmt::format("node {} has replaced node {} as a voter ({:.1f} s).\n{}", new_id_, old_id_,
                       seconds, old_is_elsewhere_ ? advice_after_removal(old_id_) : "");
  }

 private:
  ClusterChange::Outcome replace(ClusterChange& change, const std::string& client,
                                 const std::string& peer) {
    const auto old_id = static_cast<uint64_t>(old_id_);
    const auto new_id = static_cast<uint64_t>(new_id_);
    const auto before = RAFTKV_TRY(change.view());
    const MemberView* old = before.find(old_id);
    // An earlier attempt that was interrupted may have done the first half already.
    if (old == nullptr && before.find(new_id) == nullptr) {
      return std::unexpected(
          Error{ErrorCode::kErrorReply,
                fmt::format("node {} is not a member; use 'raftkv-cli members add' to add node {}",
                            old_id, new_id)});
    }
    const bool same_address = old != nullptr && (old->client == client || old->peer == peer);
    old_is_elsewhere_ = old != nullptr && !same_address;
    const MemberView* known = before.find(new_id);
    if (old_id == new_id ||
        (known != nullptr && (known->client != client || known->peer != peer))) {
      return std::unexpected(
          Error{ErrorCode::kErrorReply,
                fmt::format("node {} is already a member at {}; use a new ID for --new_id", new_id,
                            known->client)});
    }
    if (known == nullptr && (dry_run_ || before.supported_version != 0))
      RAFTKV_TRY(change.check_replacement(old_id, new_id, client, peer));
    // A new voter that is added first makes up for the old one in the quorum.
    if (dry_run_) return same_address ? change.remove(old_id, force_, true) : before;
    if (same_address) {
      RAFTKV_TRY(change.remove(old_id, force_));
      return change.add(new_id, client, peer, true);
    }
    auto added = change.add(new_id, client, peer, true);
    if (!added || old == nullptr) return added;
    return change.remove(old_id, force_);
  }

  int64_t old_id_ = 0;
  int64_t new_id_ = 0;
  AddressFlags addresses_;
  bool force_ = false;
  // True if the old node's addresses differ from the new one's. Only then is the operator told to
  // stop it, because the process at those addresses is otherwise the new node.
  bool old_is_elsewhere_ = false;
};

class TransferCommand : public ChangeCommand {
 protected:
  void declare_own_flags(Flags& flags) override {
    flags.node_id("to", &target_, "the new leader (default: the most suitable voter)");
  }
  ClusterChange::Outcome execute(ClusterChange& change) override {
    return change.transfer(static_cast<uint64_t>(target_));
  }
  std::string success_message(const MembersView& view, double seconds) const override {
    return fmt::format("node {} is now the leader ({:.2f} s).\n", view.leader, seconds);
  }

 private:
  int64_t target_ = 0;
};

}  // namespace

CliCommandSpecs members_commands() {
  return {
      {"members list", "list the members of the cluster",
       "Shows the membership as reported by the leader.", make_command<ListCommand>},
      {"members add", "add a node",
       "First copy the cluster's secret file to the new machine, and start the node with\n"
       "'raftkv-server --join --node_id N --listen HOST:PORT --shard_id ID\n"
       "--cluster_secret_file FILE'. To find the shard ID, run 'raftkv-cli members list'.\n"
       "This command waits until the node has caught up and become a voter. It is safe to run\n"
       "the command again.",
       make_command<AddCommand>},
      {"members remove", "remove a node",
       "If the node is the leader, it transfers leadership first. Retry the command only if it\n"
       "reports an unknown outcome.",
       make_command<RemoveCommand>},
      {"members promote", "promote a learner to voter",
       "Only needed if the node was added with 'raftkv-cli members add --no_promote'.",
       make_command<PromoteCommand>},
      {"members replace", "replace a member with a new node",
       "Adds the new node, waits until it has loaded the data and is a voter, then removes the\n"
       "old node. If the new node reuses one of the old node's addresses, the old node is removed\n"
       "first. It is safe to run the command again.",
       make_command<ReplaceCommand>},
      {"members update", "change the addresses of a member",
       "Run this before starting the node at its new addresses.", make_command<UpdateCommand>},
      {"transfer", "transfer leadership to another node",
       "Requests are delayed by a few milliseconds, but none fail.", make_command<TransferCommand>},
  };
}

}  // namespace raftkv::client
