#include "client/proxy/leader_finder.h"

#include "base/parse_number.h"
#include "base/text/split.h"

namespace raftkv::client::proxy {

namespace {

constexpr size_t kNodesMax = 64;
constexpr uint64_t kPollMs = 200;
// For so long after the leader was lost, the nodes are polled at every tick.
constexpr uint64_t kSearchMs = 5000;
constexpr uint64_t kLeaderSilenceMs = 1000;
constexpr uint64_t kSlowRetryMs = 1000;
constexpr uint64_t kLoginCheckMs = 5000;

// Returns what to tell the operator if this error reply is permanent.
std::string explain_refusal(const std::string& error) {
  const std::string code = error.substr(0, error.find(' '));
  if (code == "NOPROXY" || code == "DENIED") return error;
  if (code == "NOAUTH" || code == "WRONGPASS" || code == "NOPERM") {
    return error +
           " (the proxy needs a login that may run RAFT.SESSION OPEN; see --user and "
           "--password_file)";
  }
  if (!error.starts_with("ERR unknown command")) return {};
  return fmt::format(
      "the sidecar proxy requires cluster version {}, which this server does not support; check "
      "that this is the client port of a RaftKV node, or upgrade all nodes and run 'raftkv-cli "
      "upgrade finish'",
      resp::sidecar::kClusterVersion);
}

}  // namespace

LeaderFinder::LeaderFinder(Environment& environment)
    : environment_(environment),
      route_(environment.context.route),
      confirmed_at_ms_(environment.context.now_ms) {
  for (const Address& address : environment.plan.nodes) add(address).is_seed = true;
}

LeaderFinder::Node& LeaderFinder::add(const Address& address) {
  std::shared_ptr<Node>& node = nodes_[address];
  if (!node) node = std::make_shared<Node>(environment_, address);
  return *node;
}

void LeaderFinder::tick() {
  if (route_.reachable) {
    const NodeChannel& channel = nodes_.at(leader_.address)->channel;
    route_.reachable =
        channel.connected() && !(channel.busy() && channel.elapsed_ms() > kLeaderSilenceMs);
  }
  std::erase_if(nodes_, [this](const auto& entry) {
    return !entry.second->is_seed && !entry.second->is_member && entry.first != leader_.address;
  });
  for (const auto& [address, node] : nodes_) {
    node->channel.check_timeout();
    if (!node->channel.busy() && node->channel.elapsed_ms() >= poll_interval_ms(*node)) poll(node);
  }
  check_new_links();
}

// The polling connections outlive a revoked password or an expired certificate, so only a new
// connection shows whether clients can be served. It also finds a changed password, which the links
// to a new leader need within the grace period.
void LeaderFinder::check_new_links() {
  probe_.check_timeout();
  if (!route_.reachable || probe_.busy()) return;
  const bool new_leader = std::exchange(probed_epoch_, route_.epoch) != route_.epoch;
  if (!new_leader && probe_.elapsed_ms() < kSlowRetryMs) return;
  const bool suspect = std::exchange(environment_.context.attach_failed, false) || new_links_fail_;
  if (!new_leader && !suspect && probe_.elapsed_ms() < kLoginCheckMs) return;
  probe_.ask(leader_, resp::sidecar::request_of("RAFT.PROXY", "LEADER"),
             [this](const Result<std::string>& reply) {
               if (!reply && !new_links_fail_)
                 environment_.plan.log("new connections to the leader fail: " + reply.error().text);
               new_links_fail_ = !reply;
               probe_.reset();
             });
}

uint64_t LeaderFinder::poll_interval_ms(const Node& node) const {
  if (node.refuses) return kSlowRetryMs;
  const ProxyContext& context = environment_.context;
  const uint64_t silence_ms = context.now_ms - confirmed_at_ms_;
  const bool in_doubt =
      !route_.reachable || silence_ms > 2 * kPollMs || context.link_lost_at_ms >= confirmed_at_ms_;
  return in_doubt && silence_ms < kSearchMs && node.problem.empty() ? 0 : kPollMs;
}

// A name is looked up again while its node is unreachable. Meanwhile the old addresses are tried,
// so that a failover does not depend on the name server.
void LeaderFinder::poll(const std::shared_ptr<Node>& node) {
  const uint64_t now_ms = environment_.context.now_ms;
  if (!node->channel.connected() && !node->resolving && now_ms >= node->resolve_at_ms) {
    node->resolving = true;
    node->resolve_at_ms = now_ms + kSlowRetryMs;
    resolve(environment_.loop, node->target.address,
            [this, weak = std::weak_ptr(node)](std::vector<Endpoint> endpoints) {
              const std::shared_ptr<Node> resolved = weak.lock();
              if (!resolved) return;
              resolved->resolving = false;
              if (!endpoints.empty()) resolved->endpoints = std::move(endpoints);
              if (resolved->endpoints.empty()) on_error(*resolved, "could not resolve the name");
            });
  }
  if (node->endpoints.empty()) return;
  if (!node->channel.connected())
    node->target.endpoint = node->endpoints[node->failures % node->endpoints.size()];
  node->channel.ask(node->target, resp::sidecar::request_of("RAFT.PROXY", "LEADER"),
                    [this, &asked = *node](const Result<std::string>& reply) {
                      reply ? on_status(asked, *reply) : on_error(asked, reply.error());
                    });
}

void LeaderFinder::on_error(Node& node, const Error& error) {
  ++node.failures;
  if (node.target.address == leader_.address) route_.reachable = false;
  const std::string refusal =
      error.code == ErrorCode::kErrorReply ? explain_refusal(error.text) : "";
  node.refuses = !refusal.empty();
  const std::string problem =
      fmt::format("{}: {}", node.target.address.to_string(), node.refuses ? refusal : error.text);
  if (node.refuses) refusal_ = problem;
  // At the start, a refusal ends the proxy, which then prints it.
  if (std::exchange(node.problem, problem) != problem && (!node.refuses || route_.term != 0))
    environment_.plan.log(problem);
}

void LeaderFinder::on_status(Node& node, const std::string& line) {
  const std::vector<std::string_view> words = split_words(line, " ");
  uint64_t term = 0;
  if (words.size() < 2 || !parse_number(words[0], term))
    return on_error(node, "this is not the client port of a cluster member");
  // A cluster may be restored or created anew at the configured addresses. Other addresses may have
  // passed to an unrelated cluster.
  const ProxyContext& context = environment_.context;
  const bool lost = !route_.reachable && context.now_ms - confirmed_at_ms_ >
                                             std::max(context.outcome_timeout_ms, kSearchMs);
  if (words[1] != shard_id_) {
    if (!node.is_seed || (route_.term != 0 && !lost))
      return on_error(node, "this node belongs to another cluster");
    shard_id_ = words[1];
    route_ = {
        .epoch = route_.epoch + 1, .cluster = route_.cluster + 1, .starting = route_.starting};
  }
  node.problem.clear();
  node.refuses = false;
  const bool leads = term != 0 && (term >= route_.term || lost);
  if (leads || !route_.reachable) learn_members(std::span(words).subspan(2), leads);
  if (leads) return follow(node, term);
  if (node.target.address == leader_.address) route_.reachable = false;
}

// Several addresses may lead to one leader. Its own is better than that of a load balancer.
void LeaderFinder::follow(const Node& node, uint64_t term) {
  const bool moves = node.target.address != leader_.address;
  if (term != route_.term || (moves && !route_.reachable)) {
    ++route_.epoch;
    probe_.reset();
    new_links_fail_ = false;
  } else if (moves && !node.is_member) {
    return;
  }
  if (moves || term != route_.term) {
    environment_.plan.log(fmt::format("the leader is reached at {} (term {})",
                                      node.target.address.to_string(), term));
  }
  if (term < route_.term) route_.session = 0;
  leader_ = node.target;
  route_.term = term;
  route_.reachable = true;
  confirmed_at_ms_ = environment_.context.now_ms;
}

void LeaderFinder::learn_members(std::span<const std::string_view> addresses, bool complete) {
  if (complete) {
    for (const auto& [address, node] : nodes_) node->is_member = false;
  }
  for (const std::string_view text : addresses) {
    const Result<Address> address = parse_address(text);
    // The proxy's login must not go to a loopback address of the wrong machine.
    if (!address || !is_reachable_from(address->host, environment_.plan.nodes.front().host))
      continue;
    if (nodes_.size() < kNodesMax || nodes_.contains(*address)) add(*address).is_member = true;
  }
}

}  // namespace raftkv::client::proxy
