#include "tests/sim/profile.h"

#include <algorithm>
#include <iterator>

#include "base/shard/change_rule.h"
#include "base/split_mix.h"
#include "tests/sim/narrow_worlds.h"

namespace raftkv::sim {

namespace {

// Leases are safe if the rates of two clocks differ by less than a tenth
// (raft::Options::clock_drift_percent).
constexpr int32_t kTrustedDriftPpm = 45'000;
static_assert((1'000'000.0 + kTrustedDriftPpm) / (1'000'000 - kTrustedDriftPpm) < 1.1);
// A leader that asks a majority before each read does not depend on clocks.
constexpr int32_t kWildDriftPpm = 600'000;

constexpr uint64_t kSeedsInRound = 500;
constexpr uint64_t kFirstWithOvertakenSnapshots = 385;
constexpr uint64_t kFirstWithApplications = 400;
constexpr uint64_t kFirstWithConnections = 460;

void draw_snapshots(Random& random, NodeProfile& node) {
  server::SnapshotManagerOptions& snapshots = node.options.snapshots;
  node.disk.snapshot_us_max = random.between(200, 50'000);
  if (random.chance(0.1)) node.disk.snapshot_us_max = 1'000'000;
  snapshots.limits.retry_us = random.between(50'000, 1'000'000);
  snapshots.limits.patience_us = 6'000'000;
  snapshots.slice_us = random.chance(0.5) ? 0 : 500;
  snapshots.job.block_bytes = random.between(16, 2000);
  snapshots.job.slice_bytes = random.between(1, 1000);
  snapshots.job.backlog_bytes_max = random.between(100, 20'000);
  snapshots.job.writer.queue_bytes = random.between(16, 5000);
  if (random.chance(0.15)) return;  // then nothing makes a snapshot due
  snapshots.limits.log_bytes = random.chance(0.3) ? random.between(1000, 100'000) : 0;
  snapshots.limits.log_entries = random.between(5, random.chance(0.5) ? 20 : 200);
  snapshots.limits.tail_entries = random.below(random.chance(0.5) ? 5 : 51);
}

// Limits so narrow that situations which are rare elsewhere, such as full windows and unfinished
// work, happen all the time.
void draw_limits(Random& random, NodeProfile& node) {
  const auto narrow = [&random](auto& limit, size_t least) {
    if (random.chance(0.3)) limit = least;
  };
  server::ReplicaOptions& options = node.options;
  options.entries_inflight_max = random.between(1, 8);
  options.commit_delay_us_max = random.chance(0.5) ? 0 : random.between(100, 50'000);
  narrow(options.batch_bytes, random.between(1, 200));
  narrow(options.queue_bytes_max, random.between(100, 1000));
  narrow(options.apply_slice_us, 0);
  narrow(options.script_slice_us, random.between(10, 100));
  options.busy_reply_ms = 0;
  narrow(options.raft.inflight_messages_max, random.between(1, 4));
  narrow(options.raft.append_bytes_max, random.between(1, 500));
  narrow(options.raft.apply_bytes_max, random.between(1, 500));
  narrow(options.raft.cache_bytes_max, random.between(1, 500));
}

void draw_network(Random& random, Faults& faults, Profile& profile) {
  profile.loss = faults.sometimes(0.2);
  profile.duplicate = faults.sometimes(0.2);
  profile.reorder = faults.sometimes(0.2);
  profile.delay_us_max = random.between(100, 20'000);
  if (random.chance(0.2)) profile.delay_us_max = 150'000;
  profile.slow_links = faults.sometimes(0.5);
  profile.partitions = faults.sometimes(0.15);
  profile.hunts = faults.sometimes(0.05);
}

void draw_disk(Random& random, Faults& faults, Profile& profile) {
  profile.node.disk.sync_us_max = random.between(200, 20'000);
  profile.node.disk.slow_chance = faults.sometimes(0.02);
  profile.node.disk.slow_us = random.between(100'000, 3'000'000);
  profile.disk_full = faults.sometimes(0.05);
  profile.disk_hangs = faults.sometimes(0.02);
  profile.failed_syncs = faults.sometimes(0.03);
  if (profile.nodes >= 3) profile.damage = faults.sometimes(0.5);
  profile.lost_files = faults.sometimes(0.4);
  profile.flipped_files = faults.sometimes(0.3);
}

void draw_absences(uint64_t seed, NodeProfile& node) {
  Random random(~seed);
  if (random.chance(0.6)) return;
  node.absences = random.chance(0.5) ? 0.002 : 0.01;
  node.interleavings = random.chance(0.5) ? 0.02 : 0.2;
  node.options.main_stall_us = random.between(100'000, 1'000'000);
  node.options.main_busy_us = random.between(500'000, 1'000'000);
  node.options.replay_lag_us_max = random.between(100'000, 2'000'000);
}

void draw_undos(uint64_t seed, Profile& profile) {
  Random random(seed ^ 0x5555'5555'5555'5555);
  if (random.chance(0.5)) profile.node.memory_stops = random.chance(0.5) ? 0.02 : 0.2;
  // Longer than a commit takes without faults.
  if (random.chance(0.4)) {
    profile.node.options.commit_stall_us =
        3 * (profile.delay_us_max + profile.node.disk.sync_us_max) + random.below(200'000);
  }
  profile.tracking = !profile.applications && !profile.connections && random.chance(0.3);
}

void draw_upgrades(uint64_t seed, Profile& profile) {
  Random random(seed ^ 0x3333'3333'3333'3333);
  if (profile.applications || profile.connections) return;
  if (random.chance(0.15)) profile.upgrades = random.chance(0.5) ? 0.2 : 0.6;
}

// For one seed in four. The offset leaves out the seeds of tests/mutants/seeds.txt.
void draw_down_reports(uint64_t seed, Profile& profile) {
  if (mix_bits(seed + 31'217) % 4 != 0) return;
  Random random(seed ^ 0x7777'7777'7777'7777);
  profile.down_reports = random.chance(0.5) ? 1 : 0.7;
  if (random.chance(0.7)) profile.false_down_reports = 0.05;
}

// A lease as long as the election timeout tests the promises of nodes that restart or are stopped.
// Only a shorter one lets a report that the leader is down begin an election.
void draw_lease(uint64_t seed, Profile& profile) {
  Random random(seed ^ 0x1ea5'e1ea'5e1e'a5e1);
  server::ReplicaOptions& options = profile.node.options;
  const uint64_t longest = options.raft.election_timeout_us;
  if (profile.down_reports == 0 && random.chance(0.75)) {
    options.lease_us = longest;
  } else if (random.chance(0.7)) {
    options.lease_us = random.between(options.lease_us, longest * 3 / 4);
  }
}

void draw_members(Faults& faults, Profile& profile) {
  profile.transfers = faults.sometimes(0.1);
  if (profile.nodes < 3) return;
  profile.changes = faults.sometimes(0.3);
  if (profile.changes == 0) return;
  profile.spares = 3;
  profile.wipes = faults.sometimes(0.05);
  profile.reuses = faults.sometimes(1);
}

}  // namespace

bool Profile::disturbs_clocks() const {
  return partitions > 0 || hunts > 0 || forsakings > 0 || crashes > 0 || crashes_at_write > 0 ||
         coups > 0 || returns > 0 || late > 0 || home_late > 0 || leader_delay_us > 0 ||
         pauses > 0 || clock_jumps > 0 || loss > 0 || reorder > 0 || slow_links > 0 ||
         slow_nodes > 0 || node.stops_in_turn > 0 || node.absences > 0 || node.wrong_at_start > 0 ||
         stuns > 0 || node.disk.slow_chance > 0 || changes > 0 || disk_full > 0 || disk_hangs > 0 ||
         failed_syncs > 0 || liveness || upgrades > 0 || damage > 0 || false_down_reports > 0 ||
         clock_drift_ppm_max > 20'000;
}

Profile Profile::of_seed(uint64_t seed) {
  Random random(seed);
  Profile profile;
  Faults faults(random);
  constexpr size_t kSizes[] = {1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7};
  profile.nodes = kSizes[random.below(std::size(kSizes))];
  profile.clients = random.between(1, 8);
  profile.keys = random.between(1, 4);
  draw_network(random, faults, profile);
  draw_disk(random, faults, profile);
  profile.crashes = faults.sometimes(0.15);
  profile.crashes_at_write = faults.sometimes(0.1);
  profile.pauses = faults.sometimes(0.1);
  profile.slow_nodes = faults.sometimes(0.3);
  profile.clock_jumps = faults.sometimes(0.1);
  profile.node.turn_us_max = random.between(1, 2000);
  profile.node.stops_in_turn = faults.sometimes(0.005);
  profile.node.wrong_at_start = faults.sometimes(0.5);
  draw_members(faults, profile);
  draw_limits(random, profile.node);
  draw_snapshots(random, profile.node);
  if (random.chance(0.5)) profile.node.follower_reads = server::FollowerReads::kLinearizable;
  const bool trusts_clocks = random.chance(0.35);
  if (trusts_clocks) profile.node.read_mode = server::ReadMode::kLease;
  constexpr uint64_t kHeartbeatsUs[] = {20'000, 50'000, 50'000, 150'000};
  profile.node.options.raft.heartbeat_us = kHeartbeatsUs[random.below(std::size(kHeartbeatsUs))];
  if (profile.nodes > 1) draw_narrow_world(random, faults, profile);
  if (random.chance(0.5)) {
    profile.clock_drift_ppm_max = trusts_clocks ? kTrustedDriftPpm : kWildDriftPpm;
  }
  if (random.chance(0.7)) {
    profile.node.options.digest_interval_us = random.between(20'000, 1'000'000);
    profile.node.options.digest_slice_us = random.chance(0.5) ? 0 : 500;
  }
  profile.caches = random.chance(0.15);
  if (profile.caches) profile.node.options.maxmemory = random.between(150'000, 400'000);
  draw_absences(seed, profile.node);
  const uint64_t place = (seed - 1) % kSeedsInRound;
  if (place >= kFirstWithConnections) {
    draw_connections(random, profile);
  } else if (place >= kFirstWithApplications) {
    draw_applications(random, profile);
  } else if (place >= kFirstWithOvertakenSnapshots) {
    draw_overtaken_snapshots(random, profile);
  }
  draw_undos(seed, profile);
  draw_upgrades(seed, profile);
  draw_down_reports(seed, profile);
  draw_lease(seed, profile);
  profile.users = seed % 16 >= 14 && !profile.applications;
  return profile;
}

// Unlike safety, liveness depends on reasonable clocks, and on limits that are not tiny.
Profile Profile::with_liveness(uint64_t seed) {
  Profile profile = of_seed(seed);
  profile.liveness = true;
  profile.slow_phases = 0.03;
  profile.duration_us /= 2;
  profile.clock_drift_ppm_max = 10'000;
  profile.delay_us_max = std::min<uint64_t>(profile.delay_us_max, 20'000);
  const raft::Options defaults;
  server::ReplicaOptions& options = profile.node.options;
  options.raft.heartbeat_us = defaults.heartbeat_us;
  options.raft.inflight_messages_max = defaults.inflight_messages_max;
  options.raft.append_bytes_max = defaults.append_bytes_max;
  options.snapshots.limits.patience_us = 6'000'000;
  options.commit_stall_us = options.raft.timeout_with_syncs_us(2);
  return profile;
}

Profile Profile::with_changes(uint64_t seed) {
  Random random(seed ^ 0xc4a9'c4a9'c4a9'c4a9);
  Profile profile = of_seed(seed);
  profile.change_streams = true;
  profile.node.digest_stride = kDigestStrideWithChanges;
  profile.only_cache = profile.caches && !profile.applications && random.chance(0.5);
  if (random.chance(0.5)) profile.old_version = kChangeStreamsVersion - 1;
  return profile;
}

}  // namespace raftkv::sim
