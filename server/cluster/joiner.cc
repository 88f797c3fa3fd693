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
    "has permanently lost its data: raftkv-server --force_new_cluster on a remaining node "
    "(docs/operating/recovery.md). If no node has data, restart all with --bootstrap, and with a "
    "backup in --import_rdb.";
constexpr char kBootstrapAdvice[] =
    "If the cluster exists, start its members, and check --peers and this node's volume. For a new "
    "cluster, start all nodes in --peers with --bootstrap. If all data are lost, add a backup in "
    "--import_rdb (docs/operating/backup.md).";
constexpr char kFoundersAdvice[] =
    "A new cluster needs all nodes in --peers to run, with empty data directories, and with the "
    "same --peers, --bootstrap and --import_rdb.";
constexpr char kOtherClusterAdvice[] =
    "If these data are obsolete, as after a restore or --force_new_cluster, start this node with "
    "an empty data directory. Otherwise check --peers and its volume.";
constexpr char kTwoClustersAdvice[] =
    "It joins none of them. If an address leads to another cluster, correct --peers or the name "
    "server, and give each cluster its own --cluster_name. If a node has obsolete data, as after a "
    "restore or --force_new_cluster, stop it or empty its data directory.";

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
  return description.import_digest.empty() ? "none" : description.import_digest;
}

std::string import_file_mismatch(const NodeDescription& theirs, const NodeDescription& own) {
  if (theirs.import_digest == own.import_digest) return "";
  return fmt::format("its file in --import_rdb is {}, and this node's is {}",
                     import_digest_text(theirs), import_digest_text(own));
}

}  // namespace

Joiner::Joiner(Options options, storage::Identity identity)
    : options_(std::move(options)),
      identity_(std::move(identity)),
      own_description_{.name = options_.name,
                       .member = options_.addresses,
                       .incarnation = identity_.incarnation,
                       .cluster_id = identity_.cluster_id,
                       .import_digest = identity_.has_cluster() ? identity_.import_digest
                                                                : options_.import_digest,
                       .stays_learner = options_.stays_learner} {
  own_description_.member.id = identity_.has_cluster() ? identity_.node_id : 0;
}

void Joiner::on_cluster_seen(const std::string& cluster_id) {
  if (cluster_id.empty()) return;
  known_cluster_ = cluster_id;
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
  RAFTKV_CHECK(answers.size() == asked_peers_.size(), "each peer answers or fails");
  if (const JoinReply* hint = find(answers, JoinVerdict::kAskLeader)) {
    if (const auto leader = parse_address(hint->text)) leader_ = *leader;
  }
  return identity_.has_cluster() ? decide_as_member(answers, log_is_empty)
                                 : decide_as_empty_node(answers);
}

Decision Joiner::ask_again(std::string_view why, std::string advice) const {
  return {.what = fmt::format("{} has an empty data directory, and {}", own_description_.name, why),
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
  // A node with an empty log discards its cluster id. If a founder's disk is wiped during the
  // founding, one node may have stored other founders than the rest, for a cluster without a
  // quorum.
  if (log_is_empty) {
    return {.kind = Decision::Kind::kSetAside,
            .what = "this node has no data, and its peers belong to another cluster"};
  }
  return {.what = fmt::format("{} has the data of cluster {}, but its peers belong to cluster {}",
                              own_description_.name, identity_.cluster_id, other->from.cluster_id),
          .advice = kOtherClusterAdvice};
}

Decision Joiner::decide_as_empty_node(const std::vector<Answer>& answers) {
  std::map<std::string, std::vector<std::string>> clusters;  // the peers that name each
  for (size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i] || answers[i]->from.cluster_id.empty()) continue;
    on_cluster_seen(answers[i]->from.cluster_id);
    clusters[answers[i]->from.cluster_id].push_back(asked_peers_[i].to_string());
  }
  own_description_.chosen_cluster_id = clusters.size() == 1 ? clusters.begin()->first : "";
  if (known_cluster_.empty()) return try_founding(answers);
  if (clusters.size() > 1) {
    // A founder knows its cluster, which may need it for a quorum.
    if (const JoinReply* answer = find(answers, JoinVerdict::kFounder)) return enroll(*answer);
    leader_.reset();
    std::vector<std::string> parts;
    for (const auto& [id, peers] : clusters) {
      parts.push_back(fmt::format("{} at {}", id, fmt::join(peers, " and ")));
    }
    return ask_again(
        fmt::format("its peers belong to different clusters: {}", fmt::join(parts, "; ")),
        kTwoClustersAdvice);
  }
  for (const JoinVerdict verdict : {JoinVerdict::kMember, JoinVerdict::kFounder}) {
    if (const JoinReply* answer = find(answers, verdict)) return enroll(*answer);
  }
  if (const JoinReply* answer = find(answers, JoinVerdict::kWait)) {
    return ask_again("it is not added yet: " + answer->text,
                     "It goes on asking. Each node needs a name and addresses of its own.");
  }
  if (const JoinReply* answer = find(answers, JoinVerdict::kAskLeader)) {
    return ask_again(fmt::format("it has not reached the leader at {} yet", answer->text),
                     "If that lasts, fix the network or the name server.");
  }
  return ask_again(fmt::format("cluster {} has no leader that could add it", known_cluster_),
                   kQuorumAdvice);
}

Decision Joiner::enroll(const JoinReply& answer) const {
  storage::Identity identity{.cluster_id = answer.from.cluster_id,
                             .node_id = answer.id,
                             .incarnation = identity_.incarnation};
  if (answer.verdict == JoinVerdict::kFounder) {
    if (const std::string other = import_file_mismatch(answer.from, own_description_);
        !other.empty()) {
      return ask_again(
          fmt::format("{} has founded a cluster with it, but {}", answer.from.name, other),
          kFoundersAdvice);
    }
    identity.founders = answer.founders;
    identity.import_digest = own_description_.import_digest;
    identity.import_pending = !identity.import_digest.empty();
  }
  return {.kind = Decision::Kind::kEnroll,
          .what = fmt::format("{} is node {} of cluster {}", own_description_.name,
                              identity.node_id, identity.cluster_id),
          .identity = std::move(identity)};
}

// Returns why the peer at `asked` can't found a cluster with this node; empty if it can.
std::string Joiner::validate_cofounder(const Address& asked, const Answer& answer) const {
  if (!answer) return answer.error().text;
  const NodeDescription& description = answer->from;
  // The peer must announce the address at which it was asked. An address that leads to different
  // nodes at different times, such as a load balancer's, could let each found its own cluster.
  if (peer_endpoint(description.member) != asked) {
    return fmt::format("it announces {} instead", peer_endpoint(description.member).to_string());
  }
  if (description.peers_digest == 0) return "it may not found a cluster";
  if (description.peers_digest != own_description_.peers_digest) return "it has other --peers";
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
    if (why.empty() && !names.insert(answers[i]->from.name).second) why = "its name is used twice";
    if (why.empty()) descriptions.push_back(answers[i]->from);
    if (!why.empty()) unfit.push_back(fmt::format("{} ({})", asked_peers_[i].to_string(), why));
  }
  const std::string missing = fmt::format("{}", fmt::join(unfit, ", "));
  if (!founding_obstacle_.empty()) {
    return ask_again(fmt::format("it has found no cluster{}. It founds none, because {}",
                                 unfit.empty() ? ": all its peers are empty"
                                               : ", with no answer from " + missing,
                                 founding_obstacle_),
                     kBootstrapAdvice);
  }
  if (!unfit.empty()) return ask_again("a new cluster needs " + missing, kFoundersAdvice);
  if (std::ranges::count(descriptions, own_description_) == 0) {
    return ask_again("it is not in --peers, so it joins after those have founded the cluster",
                     kFoundersAdvice);
  }
  if (descriptions == before) return found(std::move(descriptions));
  last_round_founders_ = std::move(descriptions);
  return ask_again("it is founding a cluster", kFoundersAdvice);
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
          .what = fmt::format("{} founds cluster {} as node {}", own_description_.name,
                              identity.cluster_id, identity.node_id),
          .identity = std::move(identity)};
}

}  // namespace raftkv::server
