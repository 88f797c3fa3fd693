#include "server/http/metrics.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <vector>

#include "base/printable_key.h"
#include "server/command/core/version.h"
#include "server/command/info/info.h"
#include "server/health/findings.h"
#include "server/http/direct_metrics.h"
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

  // Starts a metric. The samples that follow belong to it.
  void begin(const MetricSpec& spec) {
    name_ = spec.name;
    fmt::format_to(out(), "# HELP raftkv_{0} {1}\n# TYPE raftkv_{0} {2}\n", name_, spec.help,
                   metric_type(spec.kind));
  }
  void begin(DirectMetric metric) { begin(metric.spec); }
  void value(std::string_view labels, double value, std::string_view suffix = {}) {
    fmt::format_to(out(), "raftkv_{}{}{} {}\n", name_, suffix, in_braces(labels), value);
  }
  void single(DirectMetric metric, double number) {
    begin(metric);
    value({}, number);
  }
  void bucket(std::string_view bound, uint64_t count) {
    fmt::format_to(out(), "raftkv_{}_bucket{} {}\n", name_,
                   in_braces(fmt::format("le=\"{}\"", bound)), count);
  }
  // Writes the lines that end a histogram: the +Inf bucket, _sum and _count.
  void total(uint64_t count, uint64_t sum_us) {
    bucket("+Inf", count);
    value({}, static_cast<double>(sum_us) / 1e6, "_sum");
    value({}, static_cast<double>(count), "_count");
  }
  void histogram(DirectMetric metric, const DurationHistogram& values) {
    begin(metric);
    for (uint64_t us = kFirstBucketBoundUs; us <= kLastBoundUs; us *= 2) {
      bucket(fmt::format("{}", static_cast<double>(us) / 1e6), values.below(us));
    }
    total(values.count(), values.sum());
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
  std::string_view name_;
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
    text.begin(spec);
    for (const InfoNumber& number : found) {
      text.value(spec.label.empty() ? std::string() : label(spec.label, number.label),
                 number.value / spec.unit);
    }
  }
}

void write_syncs(const DiskStats& disk, uint64_t sync_us, MetricsText& text) {
  text.begin("raft_sync_duration_seconds");
  uint64_t count = 0;
  // The last bucket has no upper bound. total() includes it.
  for (size_t i = 0; i + 1 < disk.sync_histogram.size(); ++i) {
    count += disk.sync_histogram[i];
    text.bucket(fmt::format("{}", static_cast<double>(uint64_t{100} << i) / 1e6), count);
  }
  text.total(disk.syncs, sync_us);
}

void write_links(const std::vector<PeerLink>& links, MetricsText& text) {
  const auto write = [&](DirectMetric metric, auto value_of) {
    if (!links.empty()) text.begin(metric);
    for (const PeerLink& link : links) {
      text.value(label("peer", std::to_string(link.id)), value_of(link));
    }
  };
  write("raft_peer_connected", [](const PeerLink& link) { return link.connected ? 1 : 0; });
  write("raft_peer_round_trip_seconds",
        [](const PeerLink& link) { return static_cast<double>(link.round_trip_us) / 1e6; });
}

void write_change_streams(const std::vector<ChangeStreamStatus>& streams, MetricsText& text) {
  const auto write = [&](DirectMetric metric, auto member) {
    if (!streams.empty()) text.begin(metric);
    for (const ChangeStreamStatus& stream : streams) {
      text.value(fmt::format("{},db=\"db{}\"", label("stream", escaped_key(stream.rule.stream)),
                             stream.rule.database),
                 static_cast<double>(std::invoke(member, stream)));
    }
  };
  write("change_stream_bytes", &ChangeStreamStatus::bytes);
  write("change_stream_events_total", &ChangeStreamStatus::last_number);
  write("change_stream_backlog_events", &ChangeStreamStatus::backlog);
  write("change_stream_backlog_ratio", &ChangeStreamStatus::backlog_ratio);
  write("change_stream_dropped_events_total", &ChangeStreamStatus::dropped);
}

void write_tls(const TlsStatus& tls, MetricsText& text) {
  text.single("tls_plain_clients", static_cast<double>(tls.plain_clients));
  text.single("tls_certificate_expiry_timestamp_seconds", static_cast<double>(tls.expiry_s));
  text.single("tls_reload_failed", tls.reload_error.empty() ? 0 : 1);
  text.single("tls_handshake_failures_total", static_cast<double>(tls.failures));
}

// Each node has these for all shards, so one scrape shows the health of the whole cluster.
void write_shard_health(const ShardStatus& shard, std::span<const ShardLink> links,
                        MetricsText& text) {
  const auto gauge = [&](DirectMetric metric, auto value_of) {
    text.begin(metric);
    for (const ShardLink& link : links) {
      const double value = link.current() != nullptr ? value_of(link) : 0;
      text.value(label("other", std::to_string(link.shard)), value);
    }
  };
  gauge("shard_healthy", [](const ShardLink& link) { return is_healthy(link) ? 1. : 0.; });
  gauge("shard_spare_nodes",
        [](const ShardLink& link) { return static_cast<double>(link.summary->spare_nodes); });
  gauge("shard_slot_conflict",
        [](const ShardLink& link) { return link.summary->has_slot_conflict ? 1. : 0.; });
  gauge("shard_backup_missing", [&](const ShardLink& link) {
    const bool owns_slots = !shard.record.topology.slots.slots_of(link.shard).empty();
    return owns_slots && missing_backup(*link.summary, links) != nullptr ? 1. : 0.;
  });
}

void write_shard(const ShardStatus& shard, MetricsText& text) {
  if (shard.phase == ShardPhase::kSingle) return;
  text.begin("shard_phase");
  text.value(label("phase", name_of(shard.phase)), 1);
  const uint64_t idle_ms = shard.record.importing.empty() ? 0 : shard.import_idle_ms;
  text.single("shard_import_idle_seconds", static_cast<double>(idle_ms) / 1e3);
  if (shard.phase == ShardPhase::kLeft || shard.contacts.empty()) return;
  text.begin("shard_silent_seconds");
  for (const ShardContact& contact : shard.contacts) {
    text.value(label("other", std::to_string(contact.shard)),
               static_cast<double>(contact.silent_us) / 1e6);
  }
}

void write_role(const raft::Status& status, uint64_t away_us, MetricsText& text) {
  text.begin("info");
  text.value(fmt::format("{},{},{}", label("version", kRaftkvVersion),
                         label("redis_version", kRedisVersion),
                         label("node_id", std::to_string(status.id))),
             1);
  text.single("up", 1);
  text.single("raft_is_leader", status.role == raft::Role::kLeader ? 1 : 0);
  text.single("raft_has_leader", status.leader != 0 ? 1 : 0);
  text.single("main_thread_busy_seconds", static_cast<double>(away_us) / 1e6);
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
  text.single("disk_free_bytes", static_cast<double>(process.disk_free_bytes));
  write_change_streams(host.dataset.change_streams(), text);
  write_links(process.links, text);
  write_tls(process.tls, text);
  write_syncs(host.persistence.disk(), process.sync_us, text);
  text.histogram("request_duration_seconds", process.replies);
  text.histogram("loop_turn_seconds", process.turns);
  const ClientState nobody;
  write_info_metrics(info_numbers({host, nobody}), text);
  return text.take();
}

}  // namespace raftkv::server
