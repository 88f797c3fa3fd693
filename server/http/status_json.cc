#include "server/http/status_json.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "server/command/cluster/cluster_view.h"
#include "server/command/cluster/member_context.h"
#include "server/command/core/local_text.h"
#include "server/health/findings.h"
#include "server/net/loopback_name.h"
#include "server/net/sockets.h"

namespace raftkv::server {

namespace {

using Json = nlohmann::json;

// Names that clients chose may have invalid UTF-8, which JSON can't hold. It is replaced.
std::string serialize_status_json(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n";
}

Json number_or_null(const std::optional<uint64_t>& number) {
  return number ? Json(*number) : Json();
}

// The cluster's name on the status page: the first of these settings that was chosen, or else the
// first 8 characters of its ID.
std::string cluster_name(const Host& host) {
  for (const std::string_view name : {"cluster_name", "sentinel_name"}) {
    for (const Setting& setting :
         host.settings.matching([name](std::string_view other) { return other == name; })) {
      if (!setting.value.empty() && setting.value != "mymaster") return setting.value;
    }
  }
  const std::string cluster_id = host.dataset.shard().record.topology.cluster_id;
  return (cluster_id.empty() ? host.cluster.shard_id() : cluster_id).substr(0, 8);
}

// Returns the URL of a node's own status page; empty if the browser may be unable to reach it.
// Behind port forwarding the browser may not know the containers' names, so the URL then has the
// host `forwarded_by` and the member's own port.
std::string status_page_url(const Address& http, const std::string& client_host,
                            const std::string& forwarded_by) {
  const bool everywhere = http.host == "0.0.0.0" || http.host == "::";
  if (is_loopback_name(http.host) && !is_loopback_name(client_host)) return "";
  const std::string& reachable = forwarded_by.empty() ? client_host : forwarded_by;
  return fmt::format("http://{}/", format_host_port(everywhere ? reachable : http.host, http.port));
}

std::string status_page_url(const MemberStatus& member, const std::string& forwarded_by) {
  if (!member.report) return "";
  const auto http = parse_address(member.report->http);
  const auto client = parse_address(member.address);
  return http && client ? status_page_url(*http, client->host, forwarded_by) : "";
}

// Shards do not tell each other their HTTP ports. So this assumes that `node` is set up like
// `self`, with the same distance between its two ports.
std::string status_page_url(const ShardNode& node, const MemberStatus& self,
                            const std::string& forwarded_by) {
  auto http = parse_address(self.report ? self.report->http : "");
  const auto client = parse_address(self.address);
  if (!http || !client) return "";
  http->port = static_cast<uint16_t>(node.client_port + http->port - client->port);
  if (!is_wildcard_host(http->host) && !is_loopback_name(http->host)) http->host = node.client_host;
  return status_page_url(*http, node.client_host, forwarded_by);
}

std::string_view health_text(const ShardSummary* summary, uint64_t id) {
  if (summary == nullptr) return "unknown";
  const auto found = summary->unavailable.find(id);
  if (found == summary->unavailable.end()) return "online";
  return found->second == NodeHealth::kLoading ? "loading" : "failed";
}

Json json_of(const ShardSummary& summary) {
  return {{"severity", severity_name(summary.severity)},
          {"problem", summary.problem},
          {"spare_nodes", summary.spare_nodes},
          {"keys", summary.keys},
          {"memory_bytes", summary.memory_bytes},
          {"memory_max_bytes", summary.memory_max_bytes},
          {"commands", summary.commands},
          {"cluster_version", summary.cluster_version}};
}

// Empty if this is the only shard, or if it has not joined.
Json shards_json(const ClusterStatus& cluster, const std::string& forwarded_by) {
  Json array = Json::array();
  const ShardPhase phase = cluster.shard.phase;
  const auto self = std::ranges::find(cluster.members, cluster.self, &MemberStatus::id);
  if (phase == ShardPhase::kSingle || phase == ShardPhase::kWaiting ||
      phase == ShardPhase::kDetached || self == cluster.members.end()) {
    return array;
  }
  const Topology& topology = cluster.shard.record.topology;
  for (const uint32_t number : topology.live_shards()) {
    const ShardInfo& shard = *topology.find(number);
    // Without a leader this node hears no shard.
    const ShardLink* link = cluster.leader != 0 ? link_to(number, cluster.shard_links) : nullptr;
    const ShardSummary* summary = link != nullptr ? link->current() : nullptr;
    Json nodes = Json::array();
    for (const ShardNode& node : shard.nodes) {
      nodes.push_back({{"id", node.id},
                       {"health", health_text(summary, node.id)},
                       {"address", format_host_port(node.client_host, node.client_port)},
                       {"page", status_page_url(node, *self, forwarded_by)}});
    }
    const SlotSet slots = topology.slots.slots_of(number);
    Json& row = array.emplace_back(
        Json{{"number", number},
             {"slots", slots.size()},
             {"ranges", slots.text()},
             {"leader", number == cluster.shard.number ? cluster.leader : shard.leader},
             {"answers", link != nullptr && (link->summary || link->is_silent())
                             ? Json(!link->is_silent())
                             : Json()},
             {"silent_s", link != nullptr ? link->silent_us / 1'000'000 : 0},
             {"nodes", std::move(nodes)}});
    if (summary == nullptr) continue;
    row.update(json_of(*summary));
    if (summary->severity < Severity::kWarning && !is_healthy(*link)) {
      row.update(
          {{"severity", severity_name(Severity::kWarning)},
           {"problem",
            "This shard has not applied a change to users, functions or cluster-wide settings."}});
    }
  }
  return array;
}

Json json_of(const MemberStatus& member, const std::string& forwarded_by) {
  Json json = {{"id", member.id},
               {"role", member_role_text(member.role)},
               {"address", member.address},
               {"page", status_page_url(member, forwarded_by)},
               {"answers", member.answers},
               {"silent_s", member.silent_us / 1'000'000},
               {"error", member.last_error.message()},
               {"behind", number_or_null(member.behind)}};
  if (const auto& report = member.report) {
    json.update({{"release", report->release},
                 {"uptime_s", report->uptime_s},
                 {"free_bytes", report->free_bytes},
                 {"memory_bytes", report->memory_bytes},
                 {"memory_max_bytes", report->memory_max_bytes},
                 {"keys", number_or_null(report->keys)},
                 {"clients", report->clients},
                 {"commands", report->commands},
                 {"errors", number_or_null(report->errors)},
                 {"sync_p99_us", report->sync_minute_p99_us},
                 {"clock_ms", member.clock_us / 1000},
                 {"settings", report->settings}});
  }
  return json;
}

Json json_of(const EventLog& events, uint64_t since_us) {
  Json array = Json::array();
  for (auto event = events.after(since_us); event != events.all().end(); ++event) {
    array.push_back({{"time_us", event->time_us},
                     {"severity", severity_name(event->severity)},
                     {"kind", event->kind},
                     {"text", event->text}});
  }
  return array;
}

Json json_of(const SampleHistory& history, uint64_t since_s) {
  Json array = Json::array();
  const auto& samples = history.samples();
  for (auto one = std::ranges::upper_bound(samples, since_s, {}, &Sample::second);
       one != samples.end(); ++one) {
    array.push_back({one->second, one->leader, one->commands, one->median_us, one->p99_us,
                     one->sync_p99_us, one->behind, one->errors, one->hits, one->misses,
                     one->evictions, one->evicted_idle_s, one->protected_bytes});
  }
  return array;
}

}  // namespace

std::string status_json(const Host& host, const HealthMonitor& monitor, const EventLog& events,
                        uint64_t since_s, const std::string& forwarded_by) {
  const ClusterStatus cluster = monitor.cluster();
  Json found = Json::array();
  for (const Finding& finding : findings(cluster)) {
    found.push_back({{"severity", severity_name(finding.severity)},
                     {"rule", rule_name(finding.rule)},
                     {"node", finding.node},
                     {"what", finding.what},
                     {"advice", finding.advice}});
  }
  Json members = Json::array();
  for (const MemberStatus& member : cluster.members) {
    members.push_back(json_of(member, forwarded_by));
  }
  const BackupOfAllShards backup = backup_of_all_shards(cluster);
  const uint64_t since_us = std::min(since_s, UINT64_MAX / 1'000'000) * 1'000'000;
  Json json = {{"self", cluster.self},
               {"shard_id", host.cluster.shard_id()},
               {"cluster_name", cluster_name(host)},
               {"time_ms", host.node.wall_us() / 1000},
               {"leader", cluster.leader},
               {"term", host.cluster.raft_status().term},
               {"backup_age_s", number_or_null(backup.age_s)},
               {"backup_verified_age_s",
                number_or_null(cluster.backups.newest(&BackupStatus::verified_age_s))},
               {"findings", std::move(found)},
               {"members", std::move(members)},
               {"samples", json_of(monitor.history(), since_s)},
               {"events", json_of(events, since_us)}};
  if (const BackupStatus* longest = cluster.backups.longest();
      longest != nullptr && backup.window_s)
    json.update({{"backup_window_s", *backup.window_s}, {"backup_gaps", longest->gaps}});
  if (cluster.shard.phase != ShardPhase::kSingle)
    json.update({{"shard", cluster.shard.number}, {"shards", shards_json(cluster, forwarded_by)}});
  return serialize_status_json(json);
}

std::string events_json(const EventLog& events, uint64_t since_us) {
  return serialize_status_json({{"events", json_of(events, since_us)}});
}

}  // namespace raftkv::server
