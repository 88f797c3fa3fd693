#include "server/health/node_report.h"

#include <algorithm>

#include "base/wire.h"
#include "server/peer/tagged_fields.h"
#include "server/replica/format/side_message.h"
#include "server/replica/format/summary_codec.h"

namespace raftkv::server {

namespace {

constexpr auto kNodeReportType = static_cast<char>(SideMessageType::kNodeReport);
constexpr size_t kTextMax = 256;
constexpr size_t kFollowersBytesMax = size_t{16} << 10;
constexpr size_t kSettingsBytesMax = size_t{8} << 10;

enum NodeReportTag : uint8_t {
  kRelease = 1,
  kHttp,
  kStillLoading,
  kDiskFull,
  kFollowers,
  kOpen,
  kRepairing,
  kMachine,
  kSnapshotError,
  kSettings,
  kPausesWrites,
  kLacksMemory,
  kLongScript,
  kUnreachablePeers,
  kProxyError,
  kTlsError,
  kAdmitsOperator,
  kReloadError,
  kDataDir,
  kKeyCount,
  kErrorRate,
  kProxyLacksSecret,
  kRolledBack,
  kTlsExpiringAuthority,
  kTlsMissingHost,
  kReplicaProblem,
  kShardLinks,
  kFilesLost,
  kDiskContents,
  kDropsClients,
  kDamagedSnapshot,
  kTransferError,
  kNodeSpeed,
  kFitness,
  kLinkFlaps,
  kLogProblem,
  kDumpProblem,
  kRejectedReplicaof,
  kPreservedFiles,
  kRefusedForSize,
  kRejectsClients,
  kConnectionsRejected,
  kEvictedClients,
  kUnmatchedItems,
  kUnstoredLists,
  kDifferingLists,
};

// Their tags follow kFirstNumberTag, in this order. Add new ones at the end.
constexpr uint8_t kFirstNumberTag = 128;
constexpr uint64_t NodeReport::* kReportNumbers[] = {
    &NodeReport::uptime_s,
    &NodeReport::applied,
    &NodeReport::commit,
    &NodeReport::free_bytes,
    &NodeReport::memory_bytes,
    &NodeReport::commands,
    &NodeReport::median_us,
    &NodeReport::p99_us,
    &NodeReport::sync_p99_us,
    &NodeReport::wall_us,
    &NodeReport::sync_minute_p99_us,
    &NodeReport::memory_max_bytes,
    &NodeReport::resident_bytes,
    &NodeReport::usable_bytes,
    &NodeReport::clients,
    &NodeReport::log_bytes,
    &NodeReport::snapshot_log_bytes,
    &NodeReport::differed_s,
    &NodeReport::clients_max_by_fd_limit,
    &NodeReport::leader,
    &NodeReport::write_wait_us,
    &NodeReport::disk_wait_us,
    &NodeReport::tls_expiry_s,
    &NodeReport::flush_index,
    &NodeReport::flush_keys,
    &NodeReport::flush_age_s,
    &NodeReport::leader_priority,
    &NodeReport::hangs_for_us,
    &NodeReport::fragmented_bytes,
    &NodeReport::needed_bytes,
    &NodeReport::hits,
    &NodeReport::misses,
    &NodeReport::evictions,
    &NodeReport::evicted_idle_s,
    &NodeReport::protected_bytes,
};
// Numbers with this tag or a later one are omitted while they are 0.
constexpr uint8_t kFirstOptionalNumberTag = kFirstNumberTag + 30;

std::string encode_followers(const std::vector<NodeReport::Follower>& followers) {
  std::string bytes;
  for (const NodeReport::Follower& follower : followers) {
    put_fixed(bytes, follower.id);
    put_fixed(bytes, follower.behind);
  }
  return bytes;
}

std::vector<NodeReport::Follower> decode_followers(std::string_view bytes) {
  std::vector<NodeReport::Follower> followers;
  constexpr size_t kBytes = 2 * sizeof(uint64_t);
  for (; bytes.size() >= kBytes; bytes.remove_prefix(kBytes)) {
    NodeReport::Follower& follower = followers.emplace_back();
    follower.id = load_fixed<uint64_t>(bytes.data());
    follower.behind = load_fixed<uint64_t>(bytes.data() + sizeof(uint64_t));
  }
  return followers;
}

std::string encode_shard_links(const std::vector<ShardLink>& links) {
  std::string bytes;
  for (const ShardLink& link : links) {
    put_varint(bytes, link.shard);
    put_byte(bytes, link.heard ? 1 : 0);
    put_varint(bytes, link.silent_us);
    put_varint(bytes, link.outdated_us);
    put_text(bytes, encode_summary(link.summary));
  }
  return bytes;
}

std::vector<ShardLink> decode_shard_links(std::string_view bytes) {
  std::vector<ShardLink> links;
  WireReader in(bytes);
  while (!in.rest().empty()) {
    links.push_back({.shard = static_cast<uint32_t>(in.varint("shard")),
                     .heard = in.byte("flag") != 0,
                     .silent_us = in.varint("silence"),
                     .outdated_us = in.varint("lag"),
                     .summary = decode_summary(in.text("summary"))});
  }
  return in.failed() ? std::vector<ShardLink>() : links;
}

std::string encode_speed(const NodeSpeed& speed) {
  std::string bytes;
  put_varint(bytes, speed.sync_us);
  put_varint(bytes, speed.cpu_wait_percent);
  put_varint(bytes, speed.quorum_round_trip_us);
  put_byte(bytes, speed.cpu_is_busy ? 1 : 0);
  put_byte(bytes, speed.network_is_busy ? 1 : 0);
  put_varint(bytes, speed.cpu_quota_percent);
  return bytes;
}

std::optional<NodeSpeed> decode_speed(std::string_view bytes) {
  WireReader in(bytes);
  const NodeSpeed speed{.sync_us = in.varint("sync latency"),
                        .cpu_wait_percent = in.varint("CPU wait"),
                        .quorum_round_trip_us = in.varint("round trip"),
                        .cpu_is_busy = in.byte("flag") != 0,
                        .network_is_busy = in.byte("flag") != 0,
                        .cpu_quota_percent = in.varint("CPU quota")};
  return in.failed() ? std::nullopt : std::optional(speed);
}

std::string encode_ids(const std::vector<uint64_t>& ids) {
  std::string bytes;
  for (const uint64_t id : ids) put_fixed(bytes, id);
  return bytes;
}

std::vector<uint64_t> decode_ids(std::string_view bytes) {
  std::vector<uint64_t> ids;
  for (; bytes.size() >= sizeof(uint64_t); bytes.remove_prefix(sizeof(uint64_t))) {
    ids.push_back(load_fixed<uint64_t>(bytes.data()));
  }
  return ids;
}

// "name=value" lines. Values are words and numbers.
std::string encode_settings(const NodeReport::Settings& settings) {
  std::string text;
  for (const auto& [name, value] : settings) text += name + "=" + value + "\n";
  return text;
}

NodeReport::Settings decode_settings(std::string_view text) {
  NodeReport::Settings settings;
  for (size_t end = 0; (end = text.find('\n')) != std::string_view::npos;
       text.remove_prefix(end + 1)) {
    const std::string_view line = text.substr(0, end);
    const size_t sign = line.find('=');
    if (sign == std::string_view::npos) continue;
    settings.emplace(line.substr(0, sign), line.substr(sign + 1));
  }
  return settings;
}

// Truncates `text` to the length that the decoder accepts. Error texts can have any length.
std::string_view truncate_report_text(const std::string& text) {
  return std::string_view(text).substr(0, kTextMax);
}

}  // namespace

// The tags must ascend, or the receiver rejects the whole report.
std::string encode_node_report(const NodeReport& report) {
  std::string message(1, kNodeReportType);
  put_field(message, kRelease, std::string_view(report.release));
  put_field(message, kHttp, std::string_view(report.http));
  put_field(message, kStillLoading, static_cast<uint8_t>(report.loading));
  put_field(message, kDiskFull, static_cast<uint8_t>(report.disk_full));
  put_field(message, kFollowers, std::string_view(encode_followers(report.followers)));
  put_field(message, kOpen, static_cast<uint8_t>(report.open_to_network));
  put_field(message, kRepairing, static_cast<uint8_t>(report.repairing));
  put_field(message, kMachine, truncate_report_text(report.machine));
  put_field(message, kSnapshotError, truncate_report_text(report.snapshot_error));
  put_field(message, kSettings, std::string_view(encode_settings(report.settings)));
  put_field(message, kPausesWrites, static_cast<uint8_t>(report.pauses_writes));
  put_field(message, kLacksMemory, static_cast<uint8_t>(report.lacks_memory));
  put_field(message, kLongScript, static_cast<uint8_t>(report.long_script));
  if (!report.unreachable_peers.empty())
    put_field(message, kUnreachablePeers, encode_ids(report.unreachable_peers));
  if (!report.proxy_error.empty())
    put_field(message, kProxyError, truncate_report_text(report.proxy_error));
  if (!report.tls_error.empty())
    put_field(message, kTlsError, truncate_report_text(report.tls_error));
  if (report.admits_operator) put_field(message, kAdmitsOperator, uint8_t{1});
  if (!report.reload_error.empty())
    put_field(message, kReloadError, truncate_report_text(report.reload_error));
  if (report.flush_index != 0) {
    put_field(message, kDataDir, truncate_report_text(report.data_dir));
  }
  if (report.keys) put_field(message, kKeyCount, *report.keys);
  if (report.errors) put_field(message, kErrorRate, *report.errors);
  if (report.proxy_lacks_secret) put_field(message, kProxyLacksSecret, uint8_t{1});
  if (report.rolled_back) put_field(message, kRolledBack, uint8_t{1});
  put_field(message, kTlsExpiringAuthority, truncate_report_text(report.tls_expiring_authority));
  put_field(message, kTlsMissingHost, truncate_report_text(report.tls_missing_host));
  if (!report.replica_problem.empty())
    put_field(message, kReplicaProblem, truncate_report_text(report.replica_problem));
  if (!report.shard_links.empty())
    put_field(message, kShardLinks, encode_shard_links(report.shard_links));
  if (report.files_lost) put_field(message, kFilesLost, uint8_t{1});
  if (!report.disk_contents.empty())
    put_field(message, kDiskContents, truncate_report_text(report.disk_contents));
  if (report.drops_clients) put_field(message, kDropsClients, uint8_t{1});
  if (!report.damaged_snapshot.empty())
    put_field(message, kDamagedSnapshot, truncate_report_text(report.damaged_snapshot));
  if (!report.transfer_error.empty())
    put_field(message, kTransferError, truncate_report_text(report.transfer_error));
  if (report.speed) put_field(message, kNodeSpeed, encode_speed(*report.speed));
  if (report.fitness != raft::Fitness::kFit)
    put_field(message, kFitness, static_cast<uint8_t>(report.fitness));
  if (report.link_flaps) put_field(message, kLinkFlaps, uint8_t{1});
  if (!report.log_problem.empty())
    put_field(message, kLogProblem, truncate_report_text(report.log_problem));
  if (!report.dump_problem.empty())
    put_field(message, kDumpProblem, truncate_report_text(report.dump_problem));
  if (report.rejected_replicaof) put_field(message, kRejectedReplicaof, uint8_t{1});
  if (!report.preserved_files.empty())
    put_field(message, kPreservedFiles, truncate_report_text(report.preserved_files));
  if (report.refused_for_size) put_field(message, kRefusedForSize, uint8_t{1});
  if (report.rejects_clients) put_field(message, kRejectsClients, uint8_t{1});
  if (report.connections_rejected != 0)
    put_field(message, kConnectionsRejected, report.connections_rejected);
  if (report.evicted_clients != 0) put_field(message, kEvictedClients, report.evicted_clients);
  if (!report.unmatched_items.empty())
    put_field(message, kUnmatchedItems, truncate_report_text(report.unmatched_items));
  if (!report.unstored_lists.empty()) put_field(message, kUnstoredLists, report.unstored_lists);
  if (!report.differing_lists.empty()) put_field(message, kDifferingLists, report.differing_lists);
  uint8_t tag = kFirstNumberTag;
  for (const auto number : kReportNumbers) {
    if (tag < kFirstOptionalNumberTag || report.*number != 0)
      put_field(message, tag, report.*number);
    ++tag;
  }
  return message;
}

std::optional<NodeReport> decode_node_report(std::string_view message) {
  if (!message.starts_with(kNodeReportType)) return std::nullopt;
  const auto fields = TaggedFields::parse(message.substr(1));
  if (!fields) return std::nullopt;
  NodeReport report;
  fields->get(kRelease, kTextMax, report.release);
  fields->get(kHttp, kTextMax, report.http);
  uint8_t number_tag = kFirstNumberTag;
  for (const auto number : kReportNumbers) fields->get(number_tag++, report.*number);
  if (uint64_t keys = 0; fields->get(kKeyCount, keys)) report.keys = keys;
  if (uint64_t errors = 0; fields->get(kErrorRate, errors)) report.errors = errors;
  const auto flag = [&fields](NodeReportTag tag) {
    uint8_t value = 0;
    return fields->get(tag, value) && value != 0;
  };
  report.loading = flag(kStillLoading);
  report.disk_full = flag(kDiskFull);
  report.files_lost = flag(kFilesLost);
  report.open_to_network = flag(kOpen);
  report.admits_operator = flag(kAdmitsOperator);
  report.repairing = flag(kRepairing);
  report.pauses_writes = flag(kPausesWrites);
  report.lacks_memory = flag(kLacksMemory);
  report.drops_clients = flag(kDropsClients);
  report.proxy_lacks_secret = flag(kProxyLacksSecret);
  report.rolled_back = flag(kRolledBack);
  report.long_script = flag(kLongScript);
  report.link_flaps = flag(kLinkFlaps);
  report.rejected_replicaof = flag(kRejectedReplicaof);
  report.refused_for_size = flag(kRefusedForSize);
  report.rejects_clients = flag(kRejectsClients);
  fields->get(kConnectionsRejected, report.connections_rejected);
  fields->get(kEvictedClients, report.evicted_clients);
  if (uint8_t fitness = 0; fields->get(kFitness, fitness))
    report.fitness = std::min(static_cast<raft::Fitness>(fitness), raft::Fitness::kUnfit);
  if (std::string speed; fields->get(kNodeSpeed, kTextMax, speed))
    report.speed = decode_speed(speed);
  std::string followers;
  fields->get(kFollowers, kFollowersBytesMax, followers);
  report.followers = decode_followers(followers);
  std::string unreachable_peers;
  fields->get(kUnreachablePeers, kFollowersBytesMax, unreachable_peers);
  report.unreachable_peers = decode_ids(unreachable_peers);
  std::string shard_links;
  fields->get(kShardLinks, UINT16_MAX, shard_links);
  report.shard_links = decode_shard_links(shard_links);
  fields->get(kMachine, kTextMax, report.machine);
  fields->get(kSnapshotError, kTextMax, report.snapshot_error);
  fields->get(kDamagedSnapshot, kTextMax, report.damaged_snapshot);
  fields->get(kTransferError, kTextMax, report.transfer_error);
  fields->get(kProxyError, kTextMax, report.proxy_error);
  fields->get(kTlsError, kTextMax, report.tls_error);
  fields->get(kTlsExpiringAuthority, kTextMax, report.tls_expiring_authority);
  fields->get(kTlsMissingHost, kTextMax, report.tls_missing_host);
  fields->get(kReplicaProblem, kTextMax, report.replica_problem);
  fields->get(kLogProblem, kTextMax, report.log_problem);
  fields->get(kDumpProblem, kTextMax, report.dump_problem);
  fields->get(kPreservedFiles, kTextMax, report.preserved_files);
  fields->get(kReloadError, kTextMax, report.reload_error);
  fields->get(kDataDir, kTextMax, report.data_dir);
  fields->get(kDiskContents, kTextMax, report.disk_contents);
  fields->get(kUnmatchedItems, kTextMax, report.unmatched_items);
  fields->get(kUnstoredLists, kTextMax, report.unstored_lists);
  fields->get(kDifferingLists, kTextMax, report.differing_lists);
  std::string settings;
  fields->get(kSettings, kSettingsBytesMax, settings);
  report.settings = decode_settings(settings);
  return report;
}

}  // namespace raftkv::server
