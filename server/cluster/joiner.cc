#include "server/cluster/joiner.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <xxhash.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/check.h"
#include "server/cluster/cluster_identity.h"

namespace raftkv::server {
namespace {

using Decision = Joiner::Decision;
using JoinVerdict = JoinReply::Verdict;

constexpr char kQuorumAdvice[] =
    "Start the members that are down. If this node had data, mount its volume. Only if a majority "
    "of the nodes have permanently lost their data, run 'raftkv-server --force_new_cluster' on a "
    "surviving node (docs/operating/recovery.md). If no node has data, restart all nodes with "
    "--bootstrap, and use --import_rdb to restore a backup.";
constexpr char kBootstrapAdvice[] =
    "If the cluster already exists, start its members, and check --peers and this node's volume. "
    "To create a new cluster, start all nodes in --peers with --bootstrap. If all data is lost, "
    "also use --import_rdb to restore a backup (docs/operating/backup.md).";
constexpr char kFoundersAdvice[] =
    "To bootstrap a cluster, all nodes in --peers must be running, have empty data directories, "
    "and use the same --peers, --bootstrap and --import_rdb settings.";
constexpr char kOtherClusterAdvice[] =
    "If this data is obsolete (for example, after a restore or --force_new_cluster), start this "
    "node with an empty data directory. Otherwise, check --peers and this node's volume.";
constexpr char kTwoClustersAdvice[] =
    "This node will not join any of them. If an address points to the wrong cluster, fix --peers "
    "or DNS, and set a unique --cluster_name for each cluster. If a node has obsolete data (for "
    "example, after a restore or --force_new_cluster), stop that node or set its data aside "
    "(--set_data_aside).";

// Hashes the --peers list, ignoring its order. Never 0, which means "may not found a cluster".
uint64_t peer_list_digest(const std::vector<Address>& peers) {
  std::set<std::string> sorted;
  for (const Address& peer : peers) sorted.insert(peer.to_string());
  const std::string text = fmt::format("{}", fmt::join(sorted, ","));
  return XXH3_64bits(text.data(), text.size()) | 1;
}

const JoinReply* find(const std::vector<Joiner::Answer>& answers, JoinVerdict verdict) {
  for (const Joiner::Answer& answer : answers) {
    if (answer && answer->verdict == verdict) return &*answer;
  }
  return nullptr;
}

std::string import_digest_text(const NodeDescription& description) {
  return description.import_digest.empty() ? "no file" : "digest " + description.import_digest;
}

// Returns a phrase that follows the name of the other node; empty if the files are the same.
std::string import_file_mismatch(const NodeDescription& theirs, const NodeDescription& own) {
  if (theirs.import_digest == own.import_digest) return "";
  return fmt::format("has a different --import_rdb file (that node: {}; this node: {})",
                     import_digest_text(theirs), import_digest_text(own));
}

}  // namespace

Joiner::Joiner(Options options, storage::Identity identity)
    : options_(std::move(options)),
      identity_(std::move(identity)),
      own_description_{.name = options_.name,
                       .member = options_.addresses,
                       .incarnation = identity_.incarnation,
                       .shard_id = identity_.shard_id,
                       .import_digest = identity_.has_cluster() ? identity_.import_digest
                                                                : options_.import_digest,
                       .stays_learner = options_.stays_learner} {
  own_description_.member.id = identity_.has_cluster() ? identity_.node_id : 0;
}

void Joiner::on_cluster_seen(const std::string& shard_id) {
  if (shard_id.empty()) return;
  known_cluster_ = shard_id;
  own_description_.peers_digest = 0;
}

const std::vector<Address>& Joiner::begin_round(std::string no_founding) {
  founding_obstacle_ = options_.stays_learner ? "--no_promote is set" : std::move(no_founding);
  const bool may_found =
      founding_obstacle_.empty() && known_cluster_.empty() && !identity_.has_cluster();
  own_description_.peers_digest = may_found ? peer_list_digest(options_.peers) : 0;
  asked_peers_ = options_.peers;
  if (leader_ && std::ranges::count(asked_peers_, *leader_) == 0) asked_peers_.push_back(*leader_);
  return asked_peers_;
}

Decision Joiner::end_round(const std::vector<Answer>& answers, bool log_is_empty) {
  RAFTKV_CHECK(answers.size() == asked_peers_.size(),
               "the number of answers differs from the number of peers asked");
  if (const JoinReply* hint = find(answers, JoinVerdict::kAskLeader)) {
    if (const auto leader = parse_address(hint->text)) leader_ = *leader;
  }
  return identity_.has_cluster() ? decide_as_member(answers, log_is_empty)
                                 : decide_as_empty_node(answers);
}

Decision Joiner::ask_again(std::string_view why, std::string advice) const {
  return {.what = fmt::format("{} has an empty data directory and {}", own_description_.name, why),
          .advice = std::move(advice)};
}

Decision Joiner::decide_as_member(const std::vector<Answer>& answers, bool log_is_empty) const {
  // kRemoved takes precedence over kMember, which may be a stale answer from a former leader.
  if (find(answers, JoinVerdict::kRemoved) != nullptr) {
    return {.kind = Decision::Kind::kSetAside,
            .what = fmt::format("node {} was removed from the cluster", identity_.node_id)};
  }
  if (find(answers, JoinVerdict::kMember) != nullptr) return {.kind = Decision::Kind::kDone};
  const JoinReply* const other = find(answers, JoinVerdict::kOtherCluster);
  if (other == nullptr) return {};
  // A node with an empty log discards its shard ID. If a founder's disk is wiped during the
  // founding, one node may have stored other founders than the rest, for a cluster without a
  // quorum.
  if (log_is_empty) {
    return {.kind = Decision::Kind::kSetAside,
            .what = "this node has no data, and its peers belong to a different cluster or shard"};
  }
  return {.what = fmt::format("{} has data from a different cluster or shard: its shard ID is {}, "
                              "but its peers report shard ID {}",
                              own_description_.name, identity_.shard_id, other->from.shard_id),
          .advice = kOtherClusterAdvice};
}

Decision Joiner::decide_as_empty_node(const std::vector<Answer>& answers) {
  std::map<std::string, std::vector<std::string>> clusters;  // the peers that name each
  for (size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i] || answers[i]->from.shard_id.empty()) continue;
    on_cluster_seen(answers[i]->from.shard_id);
    clusters[answers[i]->from.shard_id].push_back(asked_peers_[i].to_string());
  }
  own_description_.chosen_shard_id = clusters.size() == 1 ? clusters.begin()->first : "";
  if (known_cluster_.empty()) return try_founding(answers);
  if (clusters.size() > 1) {
    // A founder knows its cluster, which may need it for a quorum.
    if (const JoinReply* answer = find(answers, JoinVerdict::kFounder)) return enroll(*answer);
    leader_.reset();
    std::vector<std::string> parts;
    for (const auto& [id, peers] : clusters) {
      parts.push_back(fmt::format("shard ID {} at {}", id, fmt::join(peers, " and ")));
    }
    return ask_again(
        fmt::format("cannot join because its peers belong to different clusters or shards: {}",
                    fmt::join(parts, "; ")),
        kTwoClustersAdvice);
  }
  for (const JoinVerdict verdict : {JoinVerdict::kMember, JoinVerdict::kFounder}) {
    if (const JoinReply* answer = find(answers, verdict)) return enroll(*answer);
  }
  if (const JoinReply* answer = find(answers, JoinVerdict::kWait)) {
    return ask_again(
        "has not been added to the cluster yet: " + answer->text,
        "The node keeps retrying. Each node needs a unique name and unique addresses.");
  }
  if (const JoinReply* answer = find(answers, JoinVerdict::kAskLeader)) {
    return ask_again(fmt::format("has not been able to reach the leader at {} yet", answer->text),
                     "If this persists, check the network and DNS.");
  }
  return ask_again(fmt::format("is waiting to join, but the cluster (shard ID {}) has no leader",
                               known_cluster_),
                   kQuorumAdvice);
}

Decision Joiner::enroll(const JoinReply& answer) const {
  storage::Identity identity{
      .shard_id = answer.from.shard_id, .node_id = answer.id, .incarnation = identity_.incarnation};
  if (answer.verdict == JoinVerdict::kFounder) {
    if (const std::string other = import_file_mismatch(answer.from, own_description_);
        !other.empty()) {
      return ask_again(
          fmt::format("cannot join as an initial member: {}, which bootstrapped the cluster, {}",
                      answer.from.name, other),
          kFoundersAdvice);
    }
    identity.founders = answer.founders;
    identity.import_digest = own_description_.import_digest;
    identity.import_pending = !identity.import_digest.empty();
  }
  return {.kind = Decision::Kind::kEnroll,
          .what = fmt::format("{} joined the cluster as node {} (shard ID {})",
                              own_description_.name, identity.node_id, identity.shard_id),
          .identity = std::move(identity)};
}

// Returns why the peer at `asked` cannot bootstrap a cluster with this node, as a phrase that
// follows its address; empty if it can.
std::string Joiner::validate_cofounder(const Address& asked, const Answer& answer) const {
  if (!answer) return fmt::format("did not respond ({})", answer.error().text);
  const NodeDescription& description = answer->from;
  // The peer must announce the address at which it was asked. An address that leads to different
  // nodes at different times, such as a load balancer's, could let each found its own cluster.
  if (peer_endpoint(description.member) != asked) {
    return fmt::format("announces a different address ({})",
                       peer_endpoint(description.member).to_string());
  }
  if (description.peers_digest == 0) return "is not allowed to bootstrap a cluster";
  if (description.peers_digest != own_description_.peers_digest)
    return "has a different --peers list";
  return import_file_mismatch(description, own_description_);
}

Decision Joiner::try_founding(const std::vector<Answer>& answers) {
  const std::vector<NodeDescription> before = std::exchange(last_round_founders_, {});
  std::vector<std::string> unfit;
  std::vector<NodeDescription> descriptions;
  std::set<std::string> names;
  for (size_t i = 0; i < answers.size(); ++i) {
    if (!founding_obstacle_.empty() && answers[i]) continue;
    std::string why = validate_cofounder(asked_peers_[i], answers[i]);
    if (why.empty() && !names.insert(answers[i]->from.name).second) {
      why = "has the same name as another node";
    }
    if (why.empty()) descriptions.push_back(answers[i]->from);
    if (!why.empty()) unfit.push_back(fmt::format("{} {}", asked_peers_[i].to_string(), why));
  }
  const std::string problems = fmt::format("{}", fmt::join(unfit, "; "));
  if (!founding_obstacle_.empty()) {
    return ask_again(
        fmt::format("could not find an existing cluster: {}. It will not bootstrap a new cluster "
                    "because {}",
                    unfit.empty() ? "none of its peers belongs to a cluster" : problems,
                    founding_obstacle_),
        kBootstrapAdvice);
  }
  if (!unfit.empty()) return ask_again("cannot bootstrap a cluster: " + problems, kFoundersAdvice);
  if (std::ranges::count(descriptions, own_description_) == 0) {
    return ask_again(
        "is not listed in --peers; it will join after the listed nodes bootstrap the cluster",
        kFoundersAdvice);
  }
  if (descriptions == before) return found(std::move(descriptions));
  last_round_founders_ = std::move(descriptions);
  return ask_again("is bootstrapping a cluster", kFoundersAdvice);
}

Decision Joiner::found(std::vector<NodeDescription> founders) const {
  std::ranges::sort(founders, {}, &NodeDescription::name);
  storage::Identity identity{.incarnation = identity_.incarnation,
                             .import_digest = own_description_.import_digest};
  ClusterFlags flags;
  Founders incarnations;
  for (const NodeDescription& description : founders) {
    const uint64_t id = flags.listed.size() + 1;
    flags.listed.push_back(
        with_name(description.member, description.name, description.incarnation));
    flags.listed.back().id = id;
    incarnations[id] = description.incarnation;
    if (description == own_description_) identity.node_id = id;
  }
  identity = founder_identity(std::move(identity), flags, incarnations);
  return {.kind = Decision::Kind::kEnroll,
          .what = fmt::format("{} is bootstrapping a new cluster (shard ID {}) as node {}",
                              own_description_.name, identity.shard_id, identity.node_id),
          .identity = std::move(identity)};
}

}  // namespace raftkv::server
