// A node's metrics in Prometheus' text format. Nearly all of them are numbers of INFO. Their names
// are those of redis_exporter with the prefix "raftkv_", so that its dashboards need only that one
// replacement. Metrics about consensus have names like etcd's.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/command/core/host.h"
#include "server/health/process_status.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {

enum class MetricKind : uint8_t { kGauge, kCounter, kHistogram };

// Prometheus' name for `kind`, such as "gauge".
std::string_view metric_type(MetricKind kind);

struct MetricSpec {
  std::string_view fact;  // the name in INFO: InfoNumber::field
  std::string_view name;  // without the prefix "raftkv_"
  MetricKind kind = MetricKind::kGauge;
  std::string_view help;
  double unit = 1;  // the number of INFO is divided by this: 1000 turns ms into seconds
  // The label whose value is InfoNumber::label, such as "cmd". A metric in direct_metrics.h may
  // have several labels, separated by commas.
  std::string_view label{};
};

// The metrics that export an INFO field.
std::span<const MetricSpec> metric_specs();
// The numeric INFO fields that are deliberately not exported as metrics.
std::span<const std::string_view> info_fields_without_metric();
// The text of docs/reference/metrics.md.
std::string metrics_markdown();

// The value of the label `shard`, which all metrics have. 0: there is one shard, and no such label.
uint32_t shard_label(const ShardStatus& shard);

std::string metrics_text(Host& host, const ProcessStatus& process);
// Returns the few metrics that the standby thread can serve while the main thread is blocked.
// `away_us`: how long it has been blocked.
std::string busy_metrics_text(const raft::Status& status, uint32_t shard, uint64_t away_us);

}  // namespace raftkv::server
