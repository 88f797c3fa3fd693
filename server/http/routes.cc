#include "server/http/routes.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

#include "server/command/core/local_text.h"
#include "server/health/findings.h"
#include "server/http/access.h"
#include "server/http/metrics.h"
#include "server/http/page_files.h"
#include "server/http/status_json.h"
#include "server/net/loopback_name.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {

namespace {

constexpr uint64_t kMetricsCacheUs = 100'000;
constexpr std::string_view kMetricsType = "text/plain; version=0.0.4; charset=utf-8";
constexpr std::string_view kJsonType = "application/json";

// The N of ?since=N; 0 if it is missing or not a number.
uint64_t since_parameter(const HttpRequest& request) {
  return static_cast<uint64_t>(
      std::max<int64_t>(0, parse_integer(request.parameter("since")).value_or(0)));
}

// Detects port forwarding, as by Docker: returns the URL's host if that is a loopback name although
// the connection does not come from loopback. Else empty.
std::string forwarded_by(const HttpRequest& request) {
  const std::string name(host_name(request.host));
  return !request.from_loopback && is_loopback_name(name) ? name : "";
}

}  // namespace

const Routes::Route Routes::kRoutes[] = {
    {"/livez", &Routes::alive, true},
    {"/readyz", &Routes::ready, true},
    {"/leader", &Routes::leader, true},
    {"/metrics", &Routes::metrics},
    {"/api/status", &Routes::status, false, true},
    {"/api/events", &Routes::events, false, true},
};

std::vector<ReadyCheck> ready_checks(const Host& host, const ProcessStatus& process,
                                     const HealthMonitor& monitor) {
  const MembershipState self = host.cluster.membership().self;
  std::vector<ReadyCheck> checks{
      {"member",
       self != MembershipState::kWaiting && self != MembershipState::kRemoved &&
           process.awaited_founders.empty(),
       "the node is not a member of a cluster"},
      {"loaded", !host.dataset.loading(), "the node is loading its data"},
      {"leader", host.cluster.raft_status().leader != 0, "no leader is known"},
      {"caught up", monitor.caught_up(),
       "the node has not yet applied all entries that were committed when it started"},
      {"proxy", !process.proxy_error, "the node cannot connect to the leader to proxy clients"},
      {"running", !process.stopping, "the node is shutting down"},
  };
  // An orchestrator would count this node towards the quorum, and stop a voter.
  const auto awaits_promotion = [&host](const Member& member) {
    return member.id == host.cluster.self_id() && member.role == MemberRole::kLearner &&
           member.promote;
  };
  if (std::ranges::any_of(host.cluster.members(), awaits_promotion))
    checks.push_back({"promoted", false, "the node has not been promoted to a voter yet"});
  if (const ShardPhase phase = host.dataset.shard().phase; phase != ShardPhase::kSingle) {
    checks.push_back({"shard", phase == ShardPhase::kServing,
                      phase == ShardPhase::kLeft
                          ? "the node's shard has left the cluster"
                          : "the node's shard has not joined the other shards"});
  }
  return checks;
}

std::optional<HttpResponse> answer_while_busy(const ClusterState& cluster,
                                              const raft::Status& status, const BusyStatus& busy,
                                              const HttpRequest& request) {
  const auto verdict = [&busy](bool good, std::string_view yes, std::string_view no) {
    return HttpResponse{.status = good ? 200 : 503,
                        .body = fmt::format("{}\nbusy: a command has been running for {} ms\n",
                                            good ? yes : no, busy.away_us / 1000)};
  };
  const bool ready = busy.was_ready && !busy.hangs && status.leader != 0;
  const bool leads = status.role == raft::Role::kLeader && status.transfer_target == 0;
  if (request.path == "/livez") return verdict(!busy.stuck, "ok", "the main thread is hung");
  if (request.path == "/readyz") return verdict(ready, "ok", "not ready");
  if (request.path == "/leader") return verdict(ready && leads, "leader", "not the leader");
  if (request.path != "/metrics") return std::nullopt;
  if (auto refusal = http_refusal(cluster, busy.access, request)) return refusal;
  return HttpResponse{.type = kMetricsType,
                      .body = busy_metrics_text(status, busy.shard, busy.away_us)};
}

HttpResponse Routes::answer(const HttpRequest& request) {
  const auto route = std::ranges::find(kRoutes, request.path, &Route::path);
  const bool known = route != std::end(kRoutes);
  if (!known || !route->open) {
    if (auto refusal = http_refusal(host_, request, known && route->shows_events))
      return std::move(*refusal);
  }
  if (known) return (this->*route->answer)(request);
  return page_file(request.path).value_or(HttpResponse{.status = 404, .body = "Not Found\n"});
}

// This reply proves that the event loop runs. It reports no other problems, because a restart of
// the node would not solve them.
HttpResponse Routes::alive(const HttpRequest&) {
  return {.body = "ok\n"};
}

HttpResponse Routes::ready(const HttpRequest& request) {
  std::vector<ReadyCheck> checks = ready_checks(host_, process_, monitor_);
  std::erase_if(checks, [&request](const ReadyCheck& check) {
    return check.name == request.parameter("exclude");
  });
  const bool ready = std::ranges::all_of(checks, &ReadyCheck::passed);
  HttpResponse response{.status = ready ? 200 : 503, .body = ready ? "ok\n" : "not ready\n"};
  if (!request.has_parameter("verbose")) return response;
  if (auto refusal = http_refusal(host_, request)) return std::move(*refusal);
  const auto out = std::back_inserter(response.body);
  for (const ReadyCheck& check : checks) {
    if (check.passed) {
      fmt::format_to(out, "[+] {}\n", check.name);
    } else {
      fmt::format_to(out, "[-] {}: {}\n", check.name, check.failure_text);
    }
  }
  for (const Finding& finding : findings(monitor_.cluster())) {
    fmt::format_to(out, "{}: {}{}{}\n", severity_name(finding.severity), finding.what,
                   finding.advice.empty() ? "" : " ", finding.advice);
  }
  return response;
}

// For load balancers that send writes to the leader: only the leader replies with 200.
HttpResponse Routes::leader(const HttpRequest&) {
  const raft::Status status = host_.cluster.raft_status();
  const bool leads = status.role == raft::Role::kLeader && status.transfer_target == 0 &&
                     !host_.dataset.loading() && !process_.stopping;
  return {.status = leads ? 200 : 503, .body = leads ? "leader\n" : "not the leader\n"};
}

HttpResponse Routes::metrics(const HttpRequest&) {
  const uint64_t now_us = host_.node.wall_us();
  if (metrics_.empty() || now_us < metrics_us_ || now_us >= metrics_us_ + kMetricsCacheUs) {
    metrics_ = metrics_text(host_, process_);
    metrics_us_ = now_us;
  }
  return {.type = kMetricsType, .body = metrics_};
}

HttpResponse Routes::status(const HttpRequest& request) {
  return {.type = kJsonType,
          .body = status_json(host_, monitor_, process_.events, since_parameter(request),
                              forwarded_by(request))};
}

HttpResponse Routes::events(const HttpRequest& request) {
  return {.type = kJsonType, .body = events_json(process_.events, since_parameter(request))};
}

}  // namespace raftkv::server
