// INFO's sections about what clients do: Clients, Persistence, Stats, Commandstats, Errorstats,
// Latencystats, Keyspace.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "server/command/config/config_command.h"
#include "server/command/config/eviction.h"
#include "server/command/connection/tracking.h"
#include "server/command/info/dataset_stats.h"
#include "server/command/info/info.h"
#include "server/command/inspection/latency_text.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {

void write_info_clients(const InfoSource& source, InfoText& text) {
  const Host& host = source.host;
  const ClientBuffers buffers = host.clients.buffers();
  const ObservedKeys keys = host.services.observed_keys();
  text.field("connected_clients", host.clients.count());
  text.field("maxclients", host.settings.numbers().clients_max);
  text.field("client_recent_max_input_buffer", buffers.input_max);
  text.field("client_recent_max_output_buffer", buffers.output_max);
  text.field("blocked_clients", host.services.blocked_client_count());
  text.field("proxied_clients", host.clients.proxied_count());
  text.field("tracking_clients", host.services.tracking().stats().clients);
  text.field("pubsub_clients", host.services.subscriptions().subscriber_count());
  text.field("watching_clients", keys.watching_clients);
  text.field("clients_in_timeout_table", 0);
  text.field("total_watched_keys", keys.watched);
  text.field("total_blocking_keys", keys.blocking);
  text.field("total_blocking_keys_on_nokey", keys.blocking_on_deletion);
}

void write_info_loading(bool loading, const std::optional<LoadStatus>& load, uint64_t wall_us,
                        InfoText& text) {
  text.field("loading", loading ? 1 : 0);
  text.field("async_loading", 0);
  if (!load) return;
  const uint64_t left = load->bytes_total - std::min(load->bytes_total, load->bytes);
  // The estimate assumes that the speed stays the same, as in Redis.
  const double seconds = static_cast<double>(load->elapsed_us) / 1e6;
  const double eta =
      load->bytes == 0 ? 1 : seconds * static_cast<double>(left) / static_cast<double>(load->bytes);
  const double percent = load->bytes_total == 0 ? 0
                                                : static_cast<double>(load->bytes) * 100 /
                                                      static_cast<double>(load->bytes_total);
  text.field("loading_start_time", (wall_us - std::min(wall_us, load->elapsed_us)) / 1'000'000);
  text.field("loading_total_bytes", load->bytes_total);
  text.field("loading_loaded_bytes", load->bytes);
  text.ratio("loading_loaded_perc", percent);
  text.field("loading_eta_seconds", static_cast<uint64_t>(eta));
}

namespace {

// Snapshots correspond to Redis's RDB files.
void write_saves(const Host& host, InfoText& text) {
  const SnapshotStatus status = host.persistence.save_status();
  const RedisDump* const dump = host.persistence.dump();
  const bool attempted = status.saves + status.failures > 0;
  text.field("rdb_changes_since_last_save",
             dump != nullptr
                 ? dump->unsaved_writes()
                 : host.dataset.applied_index() -
                       std::min(host.dataset.applied_index(), host.persistence.snapshot_index()));
  text.field("rdb_bgsave_in_progress", status.in_progress || status.requested ? 1 : 0);
  text.field("rdb_last_save_time", last_save_s(host));
  text.field("rdb_last_bgsave_status", status.error.empty() ? "ok" : "err");
  text.field("rdb_last_bgsave_time_sec",
             attempted ? static_cast<int64_t>(status.took_us / 1'000'000) : -1);
  text.field("rdb_current_bgsave_time_sec",
             status.in_progress
                 ? static_cast<int64_t>(
                       (host.node.wall_us() - std::min(host.node.wall_us(), status.began_wall_us)) /
                       1'000'000)
                 : -1);
  text.field("rdb_saves", status.saves);
  text.field("current_save_keys_processed", status.in_progress ? status.keys_done : 0);
  text.field("current_save_keys_total", status.in_progress ? status.keys_total : 0);
}

}  // namespace

uint64_t last_save_s(const Host& host) {
  const uint64_t saved_us = host.persistence.save_status().saved_wall_us;
  if (saved_us != 0) return saved_us / 1'000'000;
  const uint64_t uptime_us = host.node.monotonic_us() - host.node.started_monotonic_us();
  return (host.node.wall_us() - std::min(host.node.wall_us(), uptime_us)) / 1'000'000;
}

void write_info_persistence(const InfoSource& source, InfoText& text) {
  Host& host = source.host;
  write_info_loading(host.dataset.loading(), host.persistence.load_progress(), host.node.wall_us(),
                     text);
  write_saves(host, text);
  // The replicated log corresponds to Redis's append only file, synced at each write.
  const DiskStats disk = host.persistence.disk();
  // On a node that has replaced Redis, backup jobs read these fields, and a rewrite is a save.
  const RedisDump* const dump = host.persistence.dump();
  const bool has_aof = dump != nullptr && dump->is_append_only();
  const SnapshotStatus rewrite = has_aof ? dump->status() : SnapshotStatus();
  const bool has_failed = has_aof && (!rewrite.error.empty() || !dump->saves_beside_aof());
  text.field("aof_enabled", dump == nullptr || has_aof ? 1 : 0);
  text.field("aof_rewrite_in_progress", rewrite.in_progress || rewrite.requested ? 1 : 0);
  text.field("aof_rewrite_scheduled", 0);
  text.field("aof_last_rewrite_time_sec", -1);
  text.field("aof_current_rewrite_time_sec", -1);
  text.field("aof_last_bgrewrite_status", has_failed ? "err" : "ok");
  // A full disk is the only write error to report: any other one crashes the process.
  text.field("aof_last_write_status", disk.full ? "err" : "ok");
  text.field("aof_current_size", disk.log_bytes);
  text.field("aof_base_size", 0);
  text.field("aof_pending_rewrite", 0);
  text.field("aof_delayed_fsync", 0);
}

void write_info_stats(const InfoSource& source, InfoText& text) {
  const Stats& stats = source.host.node.stats();
  uint64_t error_replies = 0;
  for (const auto& [code, count] : stats.errors) error_replies += count;

  text.field("total_connections_received", stats.connections_received);
  text.field("total_commands_processed", stats.commands_processed);
  text.field("instantaneous_ops_per_sec", static_cast<uint64_t>(stats.ops_per_second));
  text.field("total_net_input_bytes", stats.input_bytes);
  text.field("total_net_output_bytes", stats.output_bytes);
  text.ratio("instantaneous_input_kbps", stats.input_kbps);
  text.ratio("instantaneous_output_kbps", stats.output_kbps);
  text.field("rejected_connections", stats.connections_rejected);
  text.field("rejected_connections_of_members",
             stats.connections_rejected + stats.of_others.connections_rejected);
  text.field("sync_full", stats.full_syncs);
  text.field("sync_partial_ok", stats.partial_syncs);
  text.field("sync_partial_err", stats.refused_partial_syncs);
  text.field("expired_keys", stats.expired_keys);
  text.field("expired_subkeys", stats.expired_fields);
  text.ratio("expired_stale_perc", 0);
  text.field("expired_time_cap_reached_count", 0);
  text.field("evicted_keys", evicted_key_count(stats));
  text.field("evicted_keys_idle_seconds", stats.evicted_idle_seconds);
  text.field("evicted_clients", stats.evicted_clients);
  text.field("evicted_clients_of_members", stats.evicted_clients + stats.of_others.evicted_clients);
  text.field("keyspace_hits", stats.keyspace_hits);
  text.field("keyspace_misses", stats.keyspace_misses);
  text.field("evicted_scripts", stats.evicted_scripts);
  const Subscriptions& subscriptions = source.host.services.subscriptions();
  text.field("pubsub_channels", subscriptions.names(ChannelKind::kChannel));
  text.field("pubsub_patterns", subscriptions.names(ChannelKind::kPattern));
  text.field("pubsubshard_channels", subscriptions.names(ChannelKind::kShard));
  text.field("latest_fork_usec", 0);
  text.field("total_forks", 0);
  text.field("migrate_cached_sockets", 0);
  const TrackingStats tracking = source.host.services.tracking().stats();
  text.field("tracking_total_keys", tracking.keys);
  text.field("tracking_total_items", tracking.items);
  text.field("tracking_total_prefixes", tracking.prefixes);
  text.field("total_reads_processed", stats.socket_reads);
  text.field("total_writes_processed", stats.socket_writes);
  text.field("client_query_buffer_limit_disconnections", stats.query_limit_disconnections);
  text.field("client_output_buffer_limit_disconnections", stats.output_limit_disconnections);
  text.field("acl_access_denied_auth", stats.wrong_passwords);
  text.field("acl_access_denied_cmd", stats.denied_commands);
  text.field("acl_access_denied_key", stats.denied_keys);
  text.field("acl_access_denied_channel", stats.denied_channels);
  text.field("total_error_replies", error_replies);
  text.field("total_commands_timed_out", stats.commands_timed_out);
  text.field("total_commands_too_large", stats.size_refusals);
  text.field("total_memory_waits", stats.memory_waits);
  text.field("total_standby_turns", stats.standby_turns);
  text.field("total_reads_granted", stats.reads_granted);
  text.field("total_moved_replies", stats.moved_replies);
  text.field("total_unknown_outcomes", stats.unknown_outcomes);
}

void write_info_commandstats(const InfoSource& source, InfoText& text) {
  for (const auto& [name, one] : source.host.node.stats().commands) {
    if (one.calls == 0 && one.rejected == 0 && one.failed == 0) continue;
    const double us_per_call =
        one.calls == 0 ? 0 : static_cast<double>(one.us) / static_cast<double>(one.calls);
    text.record(fmt::format("cmdstat_{}", name), {"cmdstat", name},
                {{"calls", one.calls},
                 {"usec", one.us},
                 {"usec_per_call", us_per_call},
                 {"rejected_calls", one.rejected},
                 {"failed_calls", one.failed}});
  }
}

void write_info_latencystats(const InfoSource& source, InfoText& text) {
  if (setting_value(source.host, "latency-tracking") == "no") return;
  const auto percentiles =
      parse_percentiles(setting_value(source.host, "latency-tracking-info-percentiles"));
  if (!percentiles || percentiles->empty()) return;
  for (const auto& [name, one] : source.host.node.stats().commands) {
    if (one.times.count() == 0) continue;
    // quantile() needs a fraction below 1, so p100 uses `slowest`, which selects the slowest call.
    const double slowest = 1 - 0.5 / static_cast<double>(one.times.count());
    std::vector<std::string> values;
    for (const double percentile : *percentiles) {
      const uint64_t ns = one.times.quantile(std::min(percentile / 100, slowest));
      values.push_back(fmt::format("p{}={:.3f}", percentile, static_cast<double>(ns) / 1000));
    }
    text.field(fmt::format("latency_percentiles_usec_{}", name),
               fmt::format("{}", fmt::join(values, ",")));
  }
}

void write_info_errorstats(const InfoSource& source, InfoText& text) {
  for (const auto& [code, count] : source.host.node.stats().errors) {
    text.record(fmt::format("errorstat_{}", code), {"errorstat", code}, {{"count", count}});
  }
}

void write_info_keyspace(const InfoSource& source, InfoText& text) {
  for (const DatabaseStats& database : dataset_stats(source.host).databases) {
    const std::string name = fmt::format("db{}", database.number);
    text.record(name, {"db", name},
                {{"keys", database.keys},
                 {"expires", database.keys_with_expiry},
                 {"avg_ttl", database.average_ttl_ms},
                 {"subexpiry", database.hashes_with_expiry}});
  }
}

}  // namespace raftkv::server
