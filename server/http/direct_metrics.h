// The metrics that have no INFO field. metrics.cc reads their values directly from the node.
#pragma once

#include <algorithm>

#include "server/http/metrics.h"

namespace raftkv::server {

inline constexpr MetricSpec kDirectMetrics[] = {
    {"", "change_stream_backlog_events", MetricKind::kGauge,
     "Number of events by which the slowest consumer group is behind.", 1, "stream,db"},
    {"", "change_stream_backlog_ratio", MetricKind::kGauge,
     "Fraction of MAXBYTES used by the backlog of the slowest consumer group.", 1, "stream,db"},
    {"", "change_stream_bytes", MetricKind::kGauge,
     "Memory used by the events in the change stream.", 1, "stream,db"},
    {"", "change_stream_dropped_events_total", MetricKind::kCounter,
     "Events dropped before every consumer group had acknowledged them.", 1, "stream,db"},
    {"", "change_stream_events_total", MetricKind::kCounter,
     "Events appended to the change stream.", 1, "stream,db"},
    {"", "disk_free_bytes", MetricKind::kGauge,
     "Free space on the disk that contains the data directory."},
    {"", "info", MetricKind::kGauge, "This node's ID and version information, exposed as labels.",
     1, "version,redis_version,node_id"},
    {"", "loop_turn_seconds", MetricKind::kHistogram,
     "Duration of each event loop iteration. A long iteration delays all clients."},
    {"", "main_thread_busy_seconds", MetricKind::kGauge,
     "How long the current command has been blocking all clients. While this is "
     "nonzero, most other metrics are omitted."},
    {"", "raft_has_leader", MetricKind::kGauge, "1 if this node knows of a current leader."},
    {"", "raft_is_leader", MetricKind::kGauge, "1 if this node is the leader."},
    {"", "raft_peer_connected", MetricKind::kGauge, "1 if this node is connected to the member.", 1,
     "peer"},
    {"", "raft_peer_round_trip_seconds", MetricKind::kGauge,
     "Round-trip time to the member (0 if not measured).", 1, "peer"},
    {"", "raft_sync_duration_seconds", MetricKind::kHistogram,
     "Duration of log writes, including the fsync."},
    {"", "request_duration_seconds", MetricKind::kHistogram,
     "Request latency. On each connection, one request at a time is sampled."},
    {"", "shard_backup_missing", MetricKind::kGauge,
     "1 if the shard owns slots but is missing from a backup that covers other shards.", 1,
     "other"},
    {"", "shard_healthy", MetricKind::kGauge,
     "1 if the shard is reachable and up to date, and has no warnings or errors.", 1, "other"},
    {"", "shard_import_idle_seconds", MetricKind::kGauge,
     "Time since this shard last received keys for the slots it is importing (0 if "
     "no import is in progress)."},
    {"", "shard_phase", MetricKind::kGauge,
     "The current state of this shard, in the 'phase' label.", 1, "phase"},
    {"", "shard_silent_seconds", MetricKind::kGauge,
     "Time since the last contact with the other shard. Exported only by the leader.", 1, "other"},
    {"", "shard_slot_conflict", MetricKind::kGauge,
     "1 if the shard's leader sees slots that have no owner or two owners.", 1, "other"},
    {"", "shard_spare_nodes", MetricKind::kGauge,
     "Number of nodes in the shard that can be stopped safely.", 1, "other"},
    {"", "tls_certificate_expiry_timestamp_seconds", MetricKind::kGauge,
     "Unix time at which the node's certificate or one of its CA certificates "
     "expires, whichever is first (0 if TLS is off)."},
    {"", "tls_handshake_failures_total", MetricKind::kCounter,
     "Client connections that failed the TLS handshake, or did not use TLS when it was required."},
    {"", "tls_plain_clients", MetricKind::kGauge, "Client connections that do not use TLS."},
    {"", "tls_reload_failed", MetricKind::kGauge,
     "1 if the TLS files could not be reloaded; the previously loaded files remain in use."},
    {"", "up", MetricKind::kGauge, "Always 1 while the node is running."},
};

// Looks up a row of kDirectMetrics at compile time. An unknown name does not compile, so every
// exported metric appears in the reference.
struct DirectMetric {
  // NOLINTNEXTLINE(google-explicit-constructor)
  consteval DirectMetric(const char* name)
      : spec(*std::ranges::find(kDirectMetrics, std::string_view(name), &MetricSpec::name)) {}

  MetricSpec spec;
};

}  // namespace raftkv::server
