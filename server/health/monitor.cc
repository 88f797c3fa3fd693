#include "server/health/monitor.h"

#include <glog/logging.h>

#include <algorithm>
#include <array>
#include <numeric>
#include <utility>

#include "base/heap.h"
#include "server/command/cluster/member_context.h"
#include "server/command/config/eviction.h"
#include "server/command/connection/client_pause.h"
#include "server/command/core/version.h"
#include "server/command/scripting/running_script.h"
#include "storage/data/databases.h"

namespace raftkv::server {

namespace {

// A member counts as silent after this time without a report. Reports come twice a second, so a
// stall of one second is tolerated.
constexpr uint64_t kSilentUs = 1'600'000;
// Replaces kSilentUs for a member to which this node has no connection.
constexpr uint64_t kSilentIfDisconnectedUs = 1'200'000;
// A member is reported as unreachable once the leader has heard it for this long and this node has
// not. By then the leader would have noticed a crash, and a restarted member would have connected.
constexpr uint64_t kPeerUnreachableUs = 3'000'000;

// How long NodeReport::lacks_memory stays set after an OOM error. A client retries within this
// time, or has given up.
constexpr uint64_t kLacksMemoryUs = 10'000'000;

constexpr uint64_t kHalfMinuteUs = 30'000'000;
constexpr size_t kClockSamplesMax = 8;

// Settings that must be the same on all nodes, so that the next leader treats clients and commands
// in the same way.
constexpr std::string_view kSharedSettings[] = {"client-query-buffer-limit",
                                                "digest_interval_s",
                                                "election_timeout_ms",
                                                "follower_reads",
                                                "heartbeat_ms",
                                                "max_entry_bytes",
                                                "maxclients",
                                                "maxmemory-policy",
                                                "peer_tls",
                                                "protected-mode",
                                                "read_mode",
                                                "requirepass",
                                                "sentinel_name",
                                                "session_reply_bytes",
                                                "session_ttl_s",
                                                "sessions_bytes_max",
                                                "sessions_max",
                                                "timeout",
                                                "tls",
                                                "tls-auth-clients",
                                                "tls-auth-clients-user"};

NodeReport::Settings shared_settings(const std::vector<Setting>& all) {
  NodeReport::Settings shared;
  for (const Setting& setting : all) {
    if (std::ranges::find(kSharedSettings, setting.name) == std::end(kSharedSettings)) continue;
    shared[setting.name] = setting.value.empty() ? "(none)" : setting.value;
  }
  return shared;
}

size_t nodes_in_cluster_flag(const std::vector<Setting>& settings) {
  const auto found = std::ranges::find(settings, "cluster", &Setting::name);
  if (found == settings.end() || found->value.empty()) return 0;
  return static_cast<size_t>(std::ranges::count(found->value, ',')) + 1;
}

// Counts the error replies except MOVED, which is how a cluster client finds the leader.
uint64_t error_reply_count(const Stats& stats) {
  uint64_t total = 0;
  for (const auto& [code, replies] : stats.errors) {
    if (code != "MOVED") total += replies;
  }
  return total;
}

// Returns the p99 latency of the syncs since `before`. Bucket i holds those shorter than 100 us *
// 2^i, and within a bucket they are taken to be spread evenly.
uint64_t sync_p99(const std::vector<uint64_t>& counts, const std::vector<uint64_t>& before) {
  std::vector<uint64_t> news = counts;
  uint64_t all = 0;
  for (size_t i = 0; i < news.size(); ++i) {
    if (i < before.size()) news[i] -= std::min(news[i], before[i]);
    all += news[i];
  }
  const double wanted = static_cast<double>(all) * 0.99;
  double seen = 0;
  for (size_t i = 0; i < news.size() && all != 0; ++i) {
    const auto here = static_cast<double>(news[i]);
    if (seen + here >= wanted && here > 0) {
      const double begin = i == 0 ? 0 : static_cast<double>(uint64_t{100} << (i - 1));
      const double end = static_cast<double>(uint64_t{100} << i);
      return static_cast<uint64_t>(begin + (end - begin) * (wanted - seen) / here);
    }
    seen += here;
  }
  return 0;
}

}  // namespace

HealthMonitor::HealthMonitor(Host& host, const ProcessStatus& process, std::string http, Send send)
    : host_(host), process_(process), http_(std::move(http)), send_(std::move(send)) {}

void HealthMonitor::tick(uint64_t now_us) {
  update_members(now_us_ == 0 ? host_.node.started_monotonic_us() : now_us);
  if (now_us_ == 0) leader_last_known_us_ = now_us;
  const uint64_t elapsed_us = now_us_ == 0 ? 0 : now_us - now_us_;
  now_us_ = now_us;
  update_caught_up();
  const uint64_t second = host_.node.wall_us() / 1'000'000;
  const bool again = std::exchange(measured_unix_second_, second) == second;
  if (!again) own_ = build_own_report();
  update_followers();
  update_unreachable();
  sum_counters_of_others();
  update_shard_links(elapsed_us);
  broadcast_report();
  if (again) return;
  // Keeps the samples in order for the status page's charts, even if the wall clock was set back.
  history_.forget_since(second);
  record_history_sample(second);
}

void HealthMonitor::sum_counters_of_others() {
  auto& sums = host_.node.stats().of_others;
  sums = {};
  for (const auto& [id, received] : received_) {
    sums.connections_rejected += received.report.connections_rejected;
    sums.evicted_clients += received.report.evicted_clients;
  }
}

void HealthMonitor::update_caught_up() {
  const raft::Status status = host_.cluster.raft_status();
  if (status.leader == 0) return;
  leader_last_known_us_ = now_us_;
  if (caught_up_ || host_.dataset.loading()) return;
  if (status.leader == host_.cluster.self_id()) {
    catch_up_index_ = status.commit;
  } else if (const NodeReport* report = report_of(status.leader);
             report != nullptr && catch_up_index_ == 0) {
    catch_up_index_ = report->commit;
  }
  caught_up_ = catch_up_index_ != 0 && host_.dataset.applied_index() >= catch_up_index_;
}

NodeReport HealthMonitor::build_own_report() {
  const Stats& stats = host_.node.stats();
  const DiskStats disk = host_.persistence.disk();
  const raft::Status status = host_.cluster.raft_status();
  NodeReport report{
      .release = kRaftkvVersion,
      .http = http_,
      .uptime_s = (now_us_ - std::min(now_us_, host_.node.started_monotonic_us())) / 1'000'000,
      .applied = host_.dataset.applied_index(),
      .commit = status.commit,
      .free_bytes = process_.disk_free_bytes,
      .memory_bytes = host_.dataset.memory().counted,
      .loading = host_.dataset.loading(),
      .disk_full = disk.full,
      .sync_minute_p99_us = sync_minute_p99(disk.sync_histogram),
      .resident_bytes = process_.resident_bytes,
      .usable_bytes = process_.usable_bytes,
      .clients = host_.clients.count() + host_.clients.proxied_count(),
      .log_bytes = disk.log_bytes,
      .differed_s = process_.differed_s,
      .open_to_network = process_.open_to_network,
      .admits_operator = process_.admits_operator,
      .repairing = status.repairing,
      .machine = process_.machine,
      .snapshot_error = host_.persistence.snapshot_status().error,
      .damaged_snapshot = process_.damaged_snapshot,
      .transfer_error = process_.transfer_error,
      .proxy_error = process_.proxy_error.text,
      .proxy_lacks_secret = process_.proxy_error.code == PeerError::Code::kNoCommonSecret,
      .clients_max_by_fd_limit = process_.clients_max_by_fd_limit,
      .write_wait_us = write_wait_us(status),
      .pauses_writes = host_.services.client_pause().holds_writes(host_.node.monotonic_us()),
      .lacks_memory = lacks_memory(),
      .drops_clients = drops_clients(),
      .tls_expiry_s = process_.tls.expiry_s,
      .tls_error = process_.tls.reload_error,
      .reload_error = process_.reload_error,
      .replica_problem = process_.replica_problem,
      .log_problem = process_.log_problem,
      .dump_problem = process_.dump_problem,
      .preserved_files = process_.preserved_files,
      .tls_expiring_authority = process_.tls.expiring_authority,
      .tls_missing_host = process_.tls.missing_host,
      .files_lost = process_.files_lost,
      .needed_bytes = process_.disk_needed_bytes,
      .disk_contents = process_.disk_contents,
      .keys = host_.dataset.databases().size(),
      .rejected_replicaof = rejected_replicaof()};
  if (process_.flush.index != 0) {
    report.flush_index = process_.flush.index;
    report.flush_keys = process_.flush.keys;
    report.flush_age_s = process_.flush.age_s;
    report.data_dir = process_.data_dir;
  }
  constexpr uint64_t kLongScriptUs = 2'000'000;
  const RunningScript* script = host_.services.running_script();
  report.long_script =
      script != nullptr && host_.node.monotonic_us() >= script->since_us + kLongScriptUs;
  const NumericSettings numbers = host_.settings.numbers();
  report.fragmented_bytes = heap::usage().fragmented();
  report.memory_max_bytes = numbers.memory_max_bytes;
  report.refused_for_size = size_refusals_.update(stats.size_refusals, now_us_, 20 * kHalfMinuteUs);
  report.rejects_clients =
      rejected_clients_.update(stats.connections_rejected, now_us_, 2 * kHalfMinuteUs);
  report.connections_rejected = stats.connections_rejected;
  report.evicted_clients = stats.evicted_clients;
  report.snapshot_log_bytes = numbers.snapshot_log_bytes;
  report.leader_priority = numbers.leader_priority;
  report.settings = shared_settings(host_.settings.all());
  report.commands = rate_since_previous(stats.commands_processed, commands_);
  report.errors = rate_since_previous(error_reply_count(stats), errors_);
  measure_cache(report);
  const DurationHistogram replies = process_.replies.since(replies_);
  report.median_us = replies.quantile(0.5);
  report.p99_us = replies.quantile(0.99);
  report.speed = measure_speed(status);
  report.link_flaps = link_flaps(status);
  report.sync_p99_us = sync_p99(disk.sync_histogram, syncs_);
  measured_us_ = now_us_;
  replies_ = process_.replies;
  syncs_ = disk.sync_histogram;
  return report;
}

void HealthMonitor::measure_cache(NodeReport& report) {
  const Stats& stats = host_.node.stats();
  const MemoryStats memory = host_.dataset.memory();
  report.hits = rate_since_previous(stats.keyspace_hits, hits_);
  report.misses = rate_since_previous(stats.keyspace_misses, misses_);
  const uint64_t evictions_before = evictions_;
  const uint64_t idle_s_before = std::exchange(evicted_idle_s_, stats.evicted_idle_seconds);
  report.evictions = rate_since_previous(evicted_key_count(stats), evictions_);
  if (evictions_ > evictions_before && evicted_idle_s_ > idle_s_before)
    report.evicted_idle_s = (evicted_idle_s_ - idle_s_before) / (evictions_ - evictions_before);
  report.protected_bytes = memory.protected_bytes;
  report.unmatched_items = memory.unmatched_items;
  report.unstored_lists = process_.unstored_lists;
  report.differing_lists = process_.differing_lists;
}

// The growth of a counter per second since the last measurement, at which it was `previous`.
// Updates `previous`. Rounds up, so that a single error shows.
uint64_t HealthMonitor::rate_since_previous(uint64_t counter, uint64_t& previous) const {
  const uint64_t before = std::exchange(previous, counter);
  const uint64_t elapsed_us = now_us_ - measured_us_;
  // After CONFIG RESETSTAT the counters begin anew.
  if (measured_us_ == 0 || elapsed_us == 0 || counter < before) return 0;
  return ((counter - before) * 1'000'000 + elapsed_us - 1) / elapsed_us;
}

void HealthMonitor::update_members(uint64_t since_us) {
  std::erase_if(member_since_us_, [this](const auto& one) { return !is_member(one.first); });
  for (const Member& member : host_.cluster.members())
    member_since_us_.try_emplace(member.id, since_us);
}

void HealthMonitor::update_followers() {
  const raft::Status status = host_.cluster.raft_status();
  own_.leader = status.leader;
  own_.rolled_back = status.rolled_back;
  own_.fitness = status.fitness;
  own_.disk_wait_us = status.disk_wait_us;
  own_.followers.clear();
  // Lists only followers that answer: a new leader does not know how long the others' logs are.
  for (const raft::PeerStatus& peer : status.peers) {
    if (!responds(peer)) continue;
    own_.followers.push_back(
        {.id = peer.id, .behind = status.last - std::min(status.last, peer.match)});
  }
}

void HealthMonitor::update_unreachable() {
  own_.unreachable_peers.clear();
  const auto before = std::exchange(unreachable_since_us_, {});
  const NodeReport* leader = report_of(own_.leader);
  if (leader == nullptr || own_.leader == host_.cluster.self_id()) return;
  for (const NodeReport::Follower& follower : leader->followers) {
    if (report_of(follower.id) != nullptr || !is_member(follower.id)) continue;
    const auto known = before.find(follower.id);
    const uint64_t since_us = known == before.end() ? now_us_ : known->second;
    unreachable_since_us_[follower.id] = since_us;
    if (now_us_ - since_us >= kPeerUnreachableUs) own_.unreachable_peers.push_back(follower.id);
  }
}

// What was known stays, and ages, while there is no leader or a new one has yet to hear a shard.
void HealthMonitor::update_shard_links(uint64_t elapsed_us) {
  ShardStatus shard = host_.dataset.shard();
  std::vector<ShardLink> links = {{.shard = shard.number}};
  for (const uint32_t number : shard.record.topology.live_shards()) {
    if (number != shard.number) links.push_back({.shard = number});
  }
  const bool leads = own_.leader != 0 && own_.leader == host_.cluster.self_id();
  if (!leads) awaited_versions_.clear();
  const NodeReport* leader = report_of(own_.leader);
  const std::vector<ShardLink> reported = leads ? measure_shard_links(std::move(shard))
                                          : leader != nullptr ? leader->shard_links
                                                              : std::vector<ShardLink>();
  for (ShardLink& link : links) {
    const ShardLink* news = link_to(link.shard, reported);
    const ShardLink* before = link_to(link.shard, shard_links_);
    if (news != nullptr) link = *news;
    if (before == nullptr || (news != nullptr && (news->heard || !leads))) continue;
    link.silent_us = std::max(link.silent_us, before->silent_us + elapsed_us);
    link.summary = before->summary;
  }
  shard_links_ = std::move(links);
  if (leads) {
    shard_links_.front().silent_us = 0;
    shard_links_.front().summary = summarize_shard(cluster());
  }
  own_.shard_links = leads ? shard_links_ : std::vector<ShardLink>();
}

std::vector<ShardLink> HealthMonitor::measure_shard_links(ShardStatus shard) {
  const auto before = std::exchange(awaited_versions_, {});
  shard.contacts.push_back({.shard = shard.number, .shared_version = shard.record.shared_version});
  const uint64_t newest =
      std::ranges::max(shard.contacts, {}, &ShardContact::shared_version).shared_version;
  std::vector<ShardLink> links;
  for (const ShardContact& contact : shard.contacts) {
    // Times one version, because a shard may always lag a little while the changes go on.
    const auto known = before.find(contact.shard);
    const bool lacks = known != before.end() && contact.shared_version < known->second.version;
    const AwaitedVersion awaited = lacks ? known->second : AwaitedVersion{newest, now_us_};
    awaited_versions_[contact.shard] = awaited;
    links.push_back({.shard = contact.shard,
                     .heard = contact.shared_version != 0,
                     .silent_us = contact.silent_us,
                     .outdated_us = now_us_ - awaited.since_us,
                     .summary = contact.summary});
  }
  return links;
}

NodeSpeed HealthMonitor::measure_speed(const raft::Status& status) {
  // Pings may queue behind this much client traffic, or behind a snapshot.
  constexpr double kBusyNetworkKibPerSecond = 1024;
  const Stats& stats = host_.node.stats();
  speed_.add(
      {.now_us = now_us_,
       .syncs = process_.syncs,
       .sync_us = process_.sync_us,
       .cpu = process_.cpu,
       .quorum_round_trip_us = quorum_round_trip_us(),
       .network_is_busy = stats.input_kbps + stats.output_kbps >= kBusyNetworkKibPerSecond ||
                          std::ranges::any_of(status.peers, &raft::PeerStatus::snapshotting)});
  return speed_.speed();
}

// Returns 0 if this node needs no other voter, or reaches too few.
uint64_t HealthMonitor::quorum_round_trip_us() const {
  size_t voters = 0;
  std::vector<uint64_t> round_trips_us = {0};
  for (const Member& member : host_.cluster.members()) {
    if (member.role == MemberRole::kLearner) continue;
    ++voters;
    const auto link = std::ranges::find(process_.links, member.id, &PeerLink::id);
    if (link != process_.links.end() && link->connected && report_of(member.id) != nullptr)
      round_trips_us.push_back(link->last_round_trip_us);
  }
  std::ranges::sort(round_trips_us);
  return voters / 2 < round_trips_us.size() ? round_trips_us[voters / 2] : 0;
}

// Within one term, the leader changes only when a follower has timed out and then hears it again.
bool HealthMonitor::link_flaps(const raft::Status& status) {
  constexpr size_t kReconnectsMin = 3;
  if (status.leader != 0) {
    const auto [term, changes] = std::exchange(last_contact_, {status.term, status.leader_changes});
    if (term == status.term && changes != status.leader_changes) reconnects_us_.push_back(now_us_);
  }
  std::erase_if(reconnects_us_, [this](uint64_t at_us) { return now_us_ - at_us > kHalfMinuteUs; });
  return reconnects_us_.size() >= kReconnectsMin;
}

// For how long the leader's oldest write has waited to be applied. It may be a second more, because
// the time when an entry came is not known exactly.
uint64_t HealthMonitor::write_wait_us(const raft::Status& status) {
  const bool leads = status.role == raft::Role::kLeader;
  if (!leads || host_.dataset.applied_index() >= awaited_index_) {
    awaited_index_ = status.last;
    awaited_since_us_ = now_us_;
  }
  return leads ? now_us_ - awaited_since_us_ : 0;
}

bool HealthMonitor::lacks_memory() {
  return memory_errors_.update(host_.node.stats().memory_refusals, now_us_, kLacksMemoryUs);
}

bool HealthMonitor::drops_clients() {
  const Stats& stats = host_.node.stats();
  const uint64_t dropped =
      stats.evicted_clients + stats.query_limit_disconnections + stats.output_limit_disconnections;
  return dropped_clients_.update(dropped, now_us_, 2 * kHalfMinuteUs);
}

// Sentinel repeats the command every few seconds for as long as it monitors the node.
bool HealthMonitor::rejected_replicaof() {
  const auto& commands = host_.node.stats().commands;
  uint64_t calls = 0;
  for (const char* name : {"replicaof", "slaveof"}) {
    if (const auto found = commands.find(name); found != commands.end())
      calls += found->second.calls;
  }
  const bool rejected = replicaof_calls_.update(calls, now_us_, 10 * kHalfMinuteUs);
  LOG_IF(WARNING, rejected && !own_.rejected_replicaof)
      << "rejected REPLICAOF, because this node cannot follow another server. If Sentinel has "
         "promoted a replica, both servers now accept writes: run SENTINEL REMOVE "
         "<master-name> on each Sentinel, and direct all clients to one server";
  return rejected;
}

// Returns the p99 fsync latency of the last 30 to 60 s; 0 if there were fewer than 100 syncs.
uint64_t HealthMonitor::sync_minute_p99(const std::vector<uint64_t>& histogram) {
  if (now_us_ >= half_minute_us_ + kHalfMinuteUs) {
    minute_syncs_ = std::exchange(half_minute_syncs_, histogram);
    half_minute_us_ = now_us_;
  }
  const auto count = [](const std::vector<uint64_t>& counts) {
    return std::accumulate(counts.begin(), counts.end(), uint64_t{0});
  };
  if (count(histogram) < count(minute_syncs_) + 100) return 0;
  return sync_p99(histogram, minute_syncs_);
}

void HealthMonitor::broadcast_report() {
  own_.wall_us = host_.node.wall_us();
  const std::string message = encode_node_report(own_);
  for (const Member& member : host_.cluster.members()) {
    if (member.id != host_.cluster.self_id()) send_(member.id, message);
  }
  std::erase_if(received_, [this](const auto& one) { return !is_member(one.first); });
}

// For its first election timeout, a leader counts all followers as active. That must not revive a
// dead one: a client that reads the topology at that moment would keep it.
bool HealthMonitor::responds(const raft::PeerStatus& peer) const {
  return peer.active && (peer.match != 0 || report_of(peer.id) != nullptr);
}

bool HealthMonitor::is_member(uint64_t id) const {
  const std::vector<Member>& members = host_.cluster.members();
  return std::ranges::contains(members, id, &Member::id);
}

bool HealthMonitor::on_side_message(uint64_t from, std::string_view message, uint64_t waited_us) {
  auto report = decode_node_report(message);
  if (!report) return false;
  if (!is_member(from)) return true;
  ReceivedReport& received = received_[from];
  received.at_us = std::max(now_us_, host_.node.monotonic_us());
  if (report->wall_us != 0) {
    received.clock_us.push_back(
        static_cast<int64_t>(report->wall_us + waited_us - host_.node.wall_us()));
    if (received.clock_us.size() > kClockSamplesMax) received.clock_us.pop_front();
  }
  received.report = std::move(*report);
  return true;
}

const NodeReport* HealthMonitor::report_of(uint64_t member) const {
  if (member == host_.cluster.self_id()) return &own_;
  const auto received = received_.find(member);
  const bool lately = received != received_.end() && now_us_ < received->second.at_us + kSilentUs;
  return lately ? &received->second.report : nullptr;
}

void HealthMonitor::record_history_sample(uint64_t second) {
  Sample sample{.second = second, .leader = host_.cluster.raft_status().leader};
  for (const Member& member : host_.cluster.members()) {
    const NodeReport* report = report_of(member.id);
    if (report == nullptr) continue;
    sample.commands += report->commands;
    sample.hits += report->hits;
    sample.misses += report->misses;
    sample.errors += report->errors.value_or(0);
    sample.sync_p99_us = std::max(sample.sync_p99_us, report->sync_p99_us);
    if (member.id != sample.leader) continue;
    sample.median_us = report->median_us;
    sample.p99_us = report->p99_us;
    sample.commit = report->commit;
    sample.evictions = report->evictions;
    sample.evicted_idle_s = report->evicted_idle_s;
    sample.protected_bytes = report->protected_bytes;
    for (const NodeReport::Follower& follower : report->followers) {
      sample.behind = std::max(sample.behind, follower.behind);
    }
  }
  history_.add(sample);
}

// Returns for how many seconds the leader's commit index has been above `applied`.
uint64_t HealthMonitor::behind_s(uint64_t applied) const {
  const auto& samples = history_.samples();
  const auto first = std::ranges::find_if(
      samples, [applied](const Sample& sample) { return sample.commit > applied; });
  return first == samples.end() ? 0 : samples.back().second - first->second;
}

MemberStatus HealthMonitor::member_status(const Member& member, const raft::Status& status) const {
  MemberStatus result{.id = member.id,
                      .role = member.role,
                      .address = client_endpoint(member).to_string(),
                      .peer_address = peer_endpoint(member).to_string(),
                      .name = name_of(member),
                      .awaits_promotion = member.role == MemberRole::kLearner && member.promote};
  bool heard_by_leader = true;  // as far as this node knows
  if (const NodeReport* leader = report_of(status.leader)) {
    const auto known = std::ranges::find(leader->followers, member.id, &NodeReport::Follower::id);
    if (known != leader->followers.end()) {
      result.behind = known->behind;
    } else {
      // The leader lists the followers that it hears. But the list counts only if its report names
      // it as the leader: it may date from before its election.
      heard_by_leader = leader->leader != status.leader;
    }
  }
  if (member.id == host_.cluster.self_id()) {
    result.report = own_;
    result.report->loading = host_.dataset.loading();  // also before the first measurement
    // Even this node counts as silent if the leader does not hear it: a link may work one way only.
    result.answers = heard_by_leader || member.id == status.leader;
    result.behind_s = behind_s(own_.applied);
    return result;
  }
  const uint64_t now = std::max(now_us_, host_.node.monotonic_us());
  const auto received = received_.find(member.id);
  // A member that was never heard counts as silent since it was added, or this node started.
  const auto since = member_since_us_.find(member.id);
  const uint64_t added_us = since == member_since_us_.end() ? now : since->second;
  const uint64_t last_us = received == received_.end() ? added_us : received->second.at_us;
  result.silent_us = now - std::min(now, last_us);
  if (received != received_.end()) {
    result.report = received->second.report;
    result.behind_s = behind_s(result.report->applied);
    // Delay in transit makes the sender's clock look behind, so the largest offset is the most
    // exact.
    const std::deque<int64_t>& clocks = received->second.clock_us;
    if (!clocks.empty()) result.clock_us = std::ranges::max(clocks);
  }
  const std::vector<PeerLink>& links = process_.links;
  const auto link = std::ranges::find(links, member.id, &PeerLink::id);
  const bool connected = link != links.end() && link->connected;
  if (link != links.end()) result.last_error = link->last_error;
  // On a slow link, even the fastest report may have been under way for a whole round trip.
  if (connected && result.clock_us < 0) {
    const auto transit_us =
        static_cast<int64_t>(std::max(link->round_trip_us, link->last_round_trip_us));
    result.clock_us = std::min<int64_t>(result.clock_us + transit_us, 0);
  }
  result.answers = result.silent_us < (connected ? kSilentUs : kSilentIfDisconnectedUs);
  // What matters is whether the leader reaches the member: otherwise it replicates nothing.
  result.answers &= heard_by_leader;
  if (result.behind && std::ranges::contains(own_.unreachable_peers, member.id)) {
    // The leader reaches the member, but this node does not, so its last report is out of date.
    result.answers = true;
    result.report.reset();
    result.behind_s = 0;
  }
  const auto peer = std::ranges::find(status.peers, member.id, &raft::PeerStatus::id);
  if (peer != status.peers.end()) result.answers = responds(*peer);
  if (member.id == status.leader) result.answers = true;
  return result;
}

ClusterStatus HealthMonitor::cluster() const {
  const raft::Status status = host_.cluster.raft_status();
  const MembershipStatus membership = host_.cluster.membership();
  ClusterStatus result{.self = host_.cluster.self_id(),
                       .own_state = membership.self,
                       .leader = status.leader,
                       .leaderless_us = status.leader != 0 ? 0 : now_us_ - leader_last_known_us_,
                       .changing = membership.joint || !membership.committed,
                       .data_undecided = host_.persistence.digest_status().undecided,
                       .now_s = host_.node.wall_us() / 1'000'000,
                       .clock_skew_us = host_.cluster.clock_skew_us()};
  if (host_.cluster.members().size() == 1)
    result.listed_nodes = nodes_in_cluster_flag(host_.settings.all());
  result.enrollment = process_.enrollment;
  result.awaited_founders = process_.awaited_founders;
  result.versions = host_.cluster.versions();
  result.backups = host_.persistence.backups();
  result.change_streams = host_.dataset.change_streams();
  result.import_source = host_.dataset.import_source();
  result.shard = host_.dataset.shard();
  result.shard_links = shard_links_;
  for (const Member& member : host_.cluster.members()) {
    result.members.push_back(member_status(member, status));
  }
  return result;
}

}  // namespace raftkv::server
