#include "server/http/metrics.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <vector>

#include "base/printable_key.h"
#include "server/command/core/version.h"
#include "server/command/info/info.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {

namespace {

// The upper bounds of a histogram's buckets go from 64 us to 16 s.
constexpr uint64_t kFirstBucketBoundUs = 64;
constexpr uint64_t kLastBoundUs = uint64_t{64} << 18;

class MetricsText {
 public:
  explicit MetricsText(uint32_t shard)
      : common_labels_(shard == 0 ? "" : fmt::format("shard=\"{}\"", shard)) {}

  void begin(std::string_view name, std::string_view type, std::string_view help) {
    fmt::format_to(out(), "# HELP raftkv_{} {}\n# TYPE raftkv_{} {}\n", name, help, name, type);
  }
  void value(std::string_view name, std::string_view labels, double value) {
    fmt::format_to(out(), "raftkv_{}{} {}\n", name, in_braces(labels), value);
  }
  void single_gauge(std::string_view name, std::string_view help, double number) {
    begin(name, "gauge", help);
    value(name, {}, number);
  }
  void bucket(std::string_view name, std::string_view bound, uint64_t count) {
    fmt::format_to(out(), "raftkv_{}_bucket{} {}\n", name,
                   in_braces(fmt::format("le=\"{}\"", bound)), count);
  }
  // Writes the lines that end a histogram: the +Inf bucket, _sum and _count.
  void total(std::string_view name, uint64_t count, uint64_t sum_us) {
    bucket(name, "+Inf", count);
    value(fmt::format("{}_sum", name), {}, static_cast<double>(sum_us) / 1e6);
    value(fmt::format("{}_count", name), {}, static_cast<double>(count));
  }
  void histogram(std::string_view name, std::string_view help, const DurationHistogram& values) {
    begin(name, "histogram", help);
    for (uint64_t us = kFirstBucketBoundUs; us <= kLastBoundUs; us *= 2) {
      bucket(name, fmt::format("{}", static_cast<double>(us) / 1e6), values.below(us));
    }
    total(name, values.count(), values.sum());
  }

  std::string take() { return std::move(text_); }

 private:
  std::back_insert_iterator<std::string> out() { return std::back_inserter(text_); }
  std::string in_braces(std::string_view labels) const {
    if (labels.empty() && common_labels_.empty()) return "";
    const bool both = !labels.empty() && !common_labels_.empty();
    return fmt::format("{{{}{}{}}}", labels, both ? "," : "", common_labels_);
  }

  const std::string common_labels_;
  std::string text_;
};

std::string label(std::string_view name, std::string_view value) {
  std::string text = fmt::format("{}=\"", name);
  for (const char c : value) {
    if (c == '\\' || c == '"') text += '\\';
    if (c == '\n') {
      text += "\\n";
    } else {
      text += c;
    }
  }
  return text + '"';
}

// Prometheus expects the lines of one metric together, so the numbers of INFO are sorted.
void write_info_metrics(std::vector<InfoNumber> numbers, MetricsText& text) {
  std::ranges::stable_sort(numbers, {}, &InfoNumber::field);
  for (const MetricSpec& spec : metric_specs()) {
    const auto found = std::ranges::equal_range(numbers, spec.fact, {}, &InfoNumber::field);
    if (found.empty()) continue;
    text.begin(spec.name, spec.kind == MetricKind::kCounter ? "counter" : "gauge", spec.help);
    for (const InfoNumber& number : found) {
      text.value(spec.name, spec.label.empty() ? std::string() : label(spec.label, number.label),
                 number.value / spec.unit);
    }
  }
}

void write_syncs(const DiskStats& disk, uint64_t sync_us, MetricsText& text) {
  constexpr std::string_view kName = "raft_sync_duration_seconds";
  text.begin(kName, "histogram", "Duration of log writes, including the fsync.");
  uint64_t count = 0;
  // The last bucket has no upper bound. total() includes it.
  for (size_t i = 0; i + 1 < disk.sync_histogram.size(); ++i) {
    count += disk.sync_histogram[i];
    text.bucket(kName, fmt::format("{}", static_cast<double>(uint64_t{100} << i) / 1e6), count);
  }
  text.total(kName, disk.syncs, sync_us);
}

void write_links(const std::vector<PeerLink>& links, MetricsText& text) {
  const auto write = [&](std::string_view name, std::string_view help, auto value_of) {
    if (!links.empty()) text.begin(name, "gauge", help);
    for (const PeerLink& link : links) {
      text.value(name, label("peer", std::to_string(link.id)), value_of(link));
    }
  };
  write("raft_peer_connected", "1 if this node is connected to the member.",
        [](const PeerLink& link) { return link.connected ? 1 : 0; });
  write("raft_peer_round_trip_seconds", "Round-trip time to the member (0 if not measured).",
        [](const PeerLink& link) { return static_cast<double>(link.round_trip_us) / 1e6; });
}

void write_change_streams(const std::vector<ChangeStreamStatus>& streams, MetricsText& text) {
  const auto write = [&](std::string_view name, std::string_view help, auto member) {
    if (!streams.empty()) text.begin(name, name.ends_with("_total") ? "counter" : "gauge", help);
    for (const ChangeStreamStatus& stream : streams) {
      text.value(name,
                 fmt::format("{},db=\"db{}\"", label("stream", escaped_key(stream.rule.stream)),
                             stream.rule.database),
                 static_cast<double>(std::invoke(member, stream)));
    }
  };
  write("change_stream_bytes", "Memory used by the events in the change stream.",
        &ChangeStreamStatus::bytes);
  write("change_stream_events_total", "Events appended to the change stream.",
        &ChangeStreamStatus::last_number);
  write("change_stream_backlog_events",
        "Number of events by which the slowest consumer group is behind.",
        &ChangeStreamStatus::backlog);
  write("change_stream_backlog_ratio",
        "Fraction of MAXBYTES used by the backlog of the slowest consumer group.",
        &ChangeStreamStatus::backlog_ratio);
  write("change_stream_dropped_events_total",
        "Events dropped before every consumer group had acknowledged them.",
        &ChangeStreamStatus::dropped);
}

void write_tls(const TlsStatus& tls, MetricsText& text) {
  text.single_gauge("tls_plain_clients", "Client connections that do not use TLS.",
                    static_cast<double>(tls.plain_clients));
  text.single_gauge("tls_certificate_expiry_timestamp_seconds",
                    "Unix time at which the node's certificate or one of its CA certificates "
                    "expires, whichever is first (0 if TLS is off).",
                    static_cast<double>(tls.expiry_s));
  text.single_gauge(
      "tls_reload_failed",
      "1 if the TLS files could not be reloaded; the previously loaded files remain in use.",
      tls.reload_error.empty() ? 0 : 1);
  constexpr std::string_view kFailures = "tls_handshake_failures_total";
  text.begin(
      kFailures, "counter",
      "Client connections that failed the TLS handshake, or did not use TLS when it was required.");
  text.value(kFailures, "", static_cast<double>(tls.failures));
}

// Each node has these for all shards, so one scrape shows the health of the whole cluster.
void write_shard_health(const ShardStatus& shard, std::span<const ShardLink> links,
                        MetricsText& text) {
  const auto gauge = [&](std::string_view name, std::string_view help, auto value_of) {
    text.begin(name, "gauge", help);
    for (const ShardLink& link : links) {
      const double value = link.current() != nullptr ? value_of(link) : 0;
      text.value(name, label("other", std::to_string(link.shard)), value);
    }
  };
  gauge("shard_healthy",
        "1 if the shard is reachable and up to date, and has no warnings or errors.",
        [](const ShardLink& link) { return is_healthy(link) ? 1. : 0.; });
  gauge("shard_spare_nodes", "Number of nodes in the shard that can be stopped safely.",
        [](const ShardLink& link) { return static_cast<double>(link.summary->spare_nodes); });
  gauge("shard_slot_conflict",
        "1 if the shard's leader sees slots that have no owner or two owners.",
        [](const ShardLink& link) { return link.summary->has_slot_conflict ? 1. : 0.; });
  gauge("shard_backup_missing",
        "1 if the shard owns slots but is missing from a backup that covers other shards.",
        [&](const ShardLink& link) {
          const bool owns_slots = !shard.record.topology.slots.slots_of(link.shard).empty();
          return owns_slots && missing_backup(*link.summary, links) != nullptr ? 1. : 0.;
        });
}

void write_shard(const ShardStatus& shard, MetricsText& text) {
  if (shard.phase == ShardPhase::kSingle) return;
  text.begin("shard_phase", "gauge", "The current state of this shard, in the 'phase' label.");
  text.value("shard_phase", label("phase", name_of(shard.phase)), 1);
  const uint64_t idle_ms = shard.record.importing.empty() ? 0 : shard.import_idle_ms;
  text.single_gauge("shard_import_idle_seconds",
                    "Time since this shard last received keys for the slots it is importing (0 if "
                    "no import is in progress).",
                    static_cast<double>(idle_ms) / 1e3);
  if (shard.phase == ShardPhase::kLeft || shard.contacts.empty()) return;
  constexpr std::string_view kSilent = "shard_silent_seconds";
  text.begin(kSilent, "gauge",
             "Time since the last contact with the other shard. Exported only by the leader.");
  for (const ShardContact& contact : shard.contacts) {
    text.value(kSilent, label("other", std::to_string(contact.shard)),
               static_cast<double>(contact.silent_us) / 1e6);
  }
}

void write_role(const raft::Status& status, uint64_t away_us, MetricsText& text) {
  text.begin("info", "gauge", "This node's ID and version information, exposed as labels.");
  text.value("info",
             fmt::format("{},{},{}", label("version", kRaftkvVersion),
                         label("redis_version", kRedisVersion),
                         label("node_id", std::to_string(status.id))),
             1);
  text.single_gauge("up", "Always 1 while the node is running.", 1);
  text.single_gauge("raft_is_leader", "1 if this node is the leader.",
                    status.role == raft::Role::kLeader ? 1 : 0);
  text.single_gauge("raft_has_leader", "1 if this node knows of a current leader.",
                    status.leader != 0 ? 1 : 0);
  text.single_gauge("main_thread_busy_seconds",
                    "How long the current command has been blocking all clients. While this is "
                    "nonzero, most other metrics are omitted.",
                    static_cast<double>(away_us) / 1e6);
}

}  // namespace

uint32_t shard_label(const ShardStatus& shard) {
  return shard.phase == ShardPhase::kSingle ? 0 : shard.number;
}

std::string busy_metrics_text(const raft::Status& status, uint32_t shard, uint64_t away_us) {
  MetricsText text(shard);
  write_role(status, away_us, text);
  return text.take();
}

std::string metrics_text(Host& host, const ProcessStatus& process) {
  const ShardStatus shard = host.dataset.shard();
  MetricsText text(shard_label(shard));
  write_role(host.cluster.raft_status(), 0, text);
  write_shard(shard, text);
  if (shard.phase == ShardPhase::kServing)
    write_shard_health(shard, host.cluster.shard_links(), text);
  text.single_gauge("disk_free_bytes", "Free space on the disk that contains the data directory.",
                    static_cast<double>(process.disk_free_bytes));
  write_change_streams(host.dataset.change_streams(), text);
  write_links(process.links, text);
  write_tls(process.tls, text);
  write_syncs(host.persistence.disk(), process.sync_us, text);
  text.histogram("request_duration_seconds",
                 "Request latency. On each connection, one request at a time is sampled.",
                 process.replies);
  text.histogram("loop_turn_seconds",
                 "Duration of each event loop iteration. A long iteration delays all clients.",
                 process.turns);
  const ClientState nobody;
  write_info_metrics(info_numbers({host, nobody}), text);
  return text.take();
}

}  // namespace raftkv::server
