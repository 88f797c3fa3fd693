#include "server/replica/feed/replication_feed.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/parse_number.h"
#include "base/shard/mover_frames.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

namespace {

using LinkPhase = ReplicaLink::Phase;

// The limit for external replicas. Each may need a thread, and some MiB of buffers.
constexpr size_t kLinksMax = 8;
// How long the feed runs, and how much backlog it keeps, for a replica that has disconnected.
constexpr uint64_t kBacklogRetentionUs = 60'000'000;
constexpr size_t kBacklogRetentionBytes = size_t{16} << 20;
constexpr char kFeedPing[] = "*1\r\n$4\r\nPING\r\n";
constexpr uint64_t kPingUs = 1'000'000;
// The poll interval of a link that waits for its socket, a snapshot or its thread.
constexpr uint64_t kLinkPollUs = 2'000;
// The backoff of a dropped replica doubles each time, and resets after kReplicaBackoffMaxUs.
constexpr uint64_t kReplicaBackoffMinUs = 10'000'000;
constexpr uint64_t kReplicaBackoffMaxUs = 3'600'000'000;
constexpr size_t kKnownReplicasMax = 256;

// A replica is known by its address and by the kind of server that it announces, so an upgrade ends
// the backoff. So does a change of the setting external_replica_modules.
std::string known_replica_key(const ReplicaLink& link) {
  using enum ReplicaHandshake::Server;
  const ReplicaHandshake::Server server = link.handshake().server;
  return fmt::format("{} {} {}", link.name(), link.handshake().has_modules,
                     static_cast<int>(server == kRedis80 || server == kRedis88 ? kRedis8 : server));
}

bool is_open_link(const ReplicaLink& link) {
  return link.phase() != LinkPhase::kEnded;
}

bool is_open_mover(const ReplicaLink& link) {
  return link.is_mover() && is_open_link(link);
}

}  // namespace

ReplicationFeed::ReplicationFeed(Consensus& consensus, StateMachine& state,
                                 const MemoryBudget& memory, DatasetLifecycle& dataset,
                                 const storage::SnapshotStore& store, const Gates& gates,
                                 const WriteBatches& batches)
    : consensus_(consensus),
      state_(state),
      memory_(memory),
      dataset_(dataset),
      store_(store),
      gates_(gates),
      batches_(batches) {}

size_t ReplicationFeed::bytes_max() const {
  const uint64_t setting = consensus_.options().backlog_bytes_max;
  return std::min(setting == 0 ? SIZE_MAX : setting, memory_.retained_max());
}

// --- links come and go ---------------------------------------------------------------------------

Result<ReplicaLink*> ReplicationFeed::attach(ReplicaLink::Connection connection, Args args) {
  if (recorder_.this_if_recording() == nullptr) start(connection.host.node);
  if (args.size() == 5 && same_word(args[3], "SLOTS"))
    return attach_mover(std::move(connection), args[4]);
  const bool has_offsets = args.size() > 1;
  ReplicaHandshake& handshake = connection.client.replica;
  // A tool that only stores what it gets, such as redis-cli --cluster backup. A server may fall
  // back to SYNC, too, but has announced its port.
  const bool is_tool = !has_offsets && handshake.port == 0;
  handshake.has_modules = is_tool || consensus_.options().external_replica_modules;
  ReplicaLink link(std::move(connection), has_offsets ? replication_id_ : "",
                   consensus_.monotonic_us(), std::nullopt);
  if (static_cast<size_t>(std::ranges::count_if(links_, is_open_link)) == kLinksMax) {
    return std::unexpected(
        fmt::format("ERR this node already has the maximum of {} external replicas; connect "
                    "additional replicas to one of the existing replicas",
                    kLinksMax));
  }
  const ReplicaHandshake::Server announced = handshake.server;
  if (announced == ReplicaHandshake::Server::kValkey8 ||
      announced == ReplicaHandshake::Server::kValkey9)
    recorder_.out().expect_valkey();
  KnownReplica& replica = known(link);
  handshake.server = replica.server.value_or(announced);
  const auto offset = resumable_offset(args, handshake);
  // Each file of Redis 8.8 tests the version anew: another server may have this address by now.
  if (!offset) {
    handshake.server =
        std::exchange(replica.refused_file, false) ? ReplicaHandshake::Server::kRedis80 : announced;
  }
  if (std::string error = offset ? "" : validate_full_sync(link); !error.empty()) {
    return std::unexpected(std::move(error));
  }
  ReplicaLink& attached = links_.emplace_back(std::move(link));
  Stats& stats = state_.counter().stats();
  ++(offset ? stats.partial_syncs : stats.full_syncs);
  if (offset) attached.resume(*offset);
  if (!offset) {
    replica.lacks.clear();
    replica.may_lack.clear();
  }
  if (!offset && has_offsets && args[1] != "?") ++stats.refused_partial_syncs;
  consensus_.events().log_external_replica(
      false, fmt::format("external replica {} {}", attached.name(),
                         offset ? "is resuming from its offset (partial resync)"
                                : "is starting a full resync"));
  return &attached;
}

// There is one mover at a time. The newer one wins, because the older one may hang.
Result<ReplicaLink*> ReplicationFeed::attach_mover(ReplicaLink::Connection connection,
                                                   std::string_view slots) {
  const auto moving = SlotSet::parse(slots);
  if (!moving) return std::unexpected("ERR " + moving.error().text);
  if (!state_.shard().checks_slots()) return std::unexpected("ERR this cluster has only one shard");
  for (ReplicaLink& link : links_) {
    if (is_open_mover(link)) link.end("ERR another slot move has started");
  }
  recorder_.set_moving_slots(*moving);
  connection.client.replica = {.functions = false};
  return &links_.emplace_back(std::move(connection), replication_id_, consensus_.monotonic_us(),
                              *moving);
}

void ReplicationFeed::forget_mover() {
  recorder_.set_moving_slots(std::nullopt);
  mover_backlog_ = {};
}

// Tells the mover that it has all writes of its slots up to the end of the ordinary backlog.
void ReplicationFeed::mark_offset_for_mover() {
  mover_backlog_.append({fmt::format("*2\r\n${}\r\n{}\r\n${}\r\n{}\r\n",
                                     mover_frame::kOffset.size(), mover_frame::kOffset,
                                     fmt::formatted_size("{}", backlog_.end()), backlog_.end())});
}

std::string ReplicationFeed::validate_full_sync(const ReplicaLink& link) {
  if (link.handshake().rdb_only) return "";
  const uint64_t now_us = consensus_.monotonic_us();
  KnownReplica& replica = known(link);
  if (replica.dropped_for && now_us < replica.until_us) {
    return fmt::format("ERR this replica was disconnected and must wait {} s before retrying: {}",
                       (replica.until_us - now_us) / 1'000'000 + 1,
                       replica.dropped_for->text_with_key());
  }
  // Refuses a replica that lacks hash field TTLs now. RdbTransfer would, too, but after a snapshot.
  ReplicationObstacle obstacle = ReplicationObstacle::field_ttls("");
  if (state_.databases().fields_with_expiry() == 0 || !obstacle.stops(link.handshake())) return "";
  obstacle.key.clear();
  if (!std::exchange(replica.dropped_for, obstacle)) {
    consensus_.events().log_external_replica(
        true, fmt::format("external replica {} was refused: {}", link.name(), obstacle.reason));
  }
  return "ERR " + obstacle.reason;
}

// PSYNC counts offsets from 1.
std::optional<uint64_t> ReplicationFeed::resumable_offset(Args args,
                                                          const ReplicaHandshake& replica) const {
  uint64_t next = 0;
  if (args.size() < 3 || args[1] != replication_id_ || !parse_number(args[2], next) ||
      next <= backlog_.begin() || next > backlog_.end() + 1) {
    return std::nullopt;
  }
  for (uint64_t offset = next - 1; offset < backlog_.end();) {
    const Backlog::Slice slice = backlog_.at(offset);
    for (const auto& [kind, obstacle] : slice.obstacles) {
      if (obstacle.stops(replica)) return std::nullopt;
    }
    offset += slice.bytes.size();
  }
  return next - 1;
}

void ReplicationFeed::detach(const ReplicaLink& link) {
  if (is_open_link(link) && !link.is_mover()) {
    consensus_.events().log_external_replica(
        false, fmt::format("external replica {} disconnected", link.name()));
  }
  if (link.tests_version()) {
    known(link).refused_file = true;  // and it may try again at once
  } else if (link.awaits_first_ack()) {
    back_off(link,
             ReplicationObstacle::for_all("the replica did not load the RDB file; check its log"));
  }
  links_.remove_if([&link](const ReplicaLink& one) { return &one == &link; });
}

void ReplicationFeed::drop(ReplicaLink& link, const ReplicationObstacle& obstacle) {
  if (link.is_mover()) return link.end("ERR " + obstacle.reason);  // which it shows to the operator
  consensus_.events().log_external_replica(
      true, fmt::format("external replica {} was dropped: {}", link.name(), obstacle.reason));
  link.end("ERR " + obstacle.text_with_key());
  if (!link.handshake().rdb_only) back_off(link, obstacle);
}

ReplicationFeed::KnownReplica& ReplicationFeed::known(const ReplicaLink& link) {
  const std::string key = known_replica_key(link);
  if (known_.size() == kKnownReplicasMax && !known_.contains(key)) {
    known_.erase(
        std::ranges::min_element(known_, {}, [](const auto& one) { return one.second.seen_us; }));
  }
  KnownReplica& replica = known_[key];
  replica.name = link.name();
  replica.seen_us = consensus_.monotonic_us();
  return replica;
}

void ReplicationFeed::back_off(const ReplicaLink& link, ReplicationObstacle obstacle) {
  const uint64_t now_us = consensus_.monotonic_us();
  KnownReplica& replica = known(link);
  if (now_us >= replica.until_us + kReplicaBackoffMaxUs) replica.pause_us = 0;
  replica.pause_us = std::clamp(2 * replica.pause_us, kReplicaBackoffMinUs, kReplicaBackoffMaxUs);
  replica.until_us = now_us + replica.pause_us;
  replica.dropped_for = std::move(obstacle);
}

// Logs each kind of data that the replica does not get, once for each file.
void ReplicationFeed::report_missing_data(ReplicaLink& link) {
  using Effect = ReplicationObstacle::Effect;
  for (const auto& [kind, obstacle] : link.take_obstacles_met()) {
    const Effect effect = obstacle.effect_on(link.handshake());
    if (effect == Effect::kNone) continue;
    KnownReplica& replica = known(link);
    const bool certain = effect == Effect::kLacks;
    if (certain ? replica.lacks.emplace(kind, obstacle.reason).second
                : replica.may_lack.insert(kind).second) {
      consensus_.events().log_external_replica(
          certain,
          fmt::format("external replica {} {}: {}", link.name(),
                      certain ? "is missing data"
                              : "may be missing data (if it runs a version older than Redis 8.8)",
                      obstacle.reason));
    }
  }
}

std::string ReplicationFeed::problem() const {
  const KnownReplica* last = nullptr;
  for (const auto& [key, replica] : known_) {
    const bool recent = consensus_.monotonic_us() - replica.seen_us < kBacklogRetentionUs;
    if (!recent || (!replica.dropped_for && replica.lacks.empty())) continue;
    if (last == nullptr || replica.seen_us > last->seen_us) last = &replica;
  }
  if (last == nullptr) return "";
  if (last->dropped_for)
    return fmt::format("{} is not replicating: {}", last->name, last->dropped_for->reason);
  return fmt::format("{} is missing data: {}", last->name, last->lacks.begin()->second);
}

std::vector<ExternalReplicaStatus> ReplicationFeed::replicas() const {
  std::vector<ExternalReplicaStatus> all;
  for (const ReplicaLink& link : links_) {
    if (is_open_link(link) && !link.is_mover()) all.push_back(link.status(backlog_));
  }
  return all;
}

// --- the feed ------------------------------------------------------------------------------------

void ReplicationFeed::start(const NodeControl& node) {
  replication_id_ = fmt::format("{:.24}{:016x}", node.run_id(), ++start_count_);
  unix_epoch_ = state_.unix_epoch();
  last_write_index_ = state_.applied_index();
  snapshot_failures_ = dataset_.snapshots().status().failures;
  ping_us_ = keep_backlog_until_us_ = consensus_.monotonic_us();
  recorder_.set_on(true);
  limit_recordings();
  // The writes in flight were not recorded, so the first snapshot must have them.
  if (!batches_.empty()) uncommitted_.push_back({.batch = batches_.newest()});
}

void ReplicationFeed::stop() {
  for (ReplicaLink& link : links_) {
    if (!is_open_link(link)) continue;
    if (!link.is_mover()) {
      consensus_.events().log_external_replica(
          false, fmt::format("external replica {} must resync", link.name()));
    }
    link.end("ERR the leader has changed or its clock was adjusted; reconnect to resync");
  }
  recorder_.set_on(false);
  recorder_.out() = RecordingWriter();
  recorder_.moving_out().discard();
  forget_mover();
  uncommitted_.clear();
  uncommitted_bytes_ = 0;
  backlog_ = {};
  replication_id_.clear();
  last_write_offset_ = 0;
  deadline_us_ = UINT64_MAX;
  dataset_.hurry_snapshot(false);
}

void ReplicationFeed::limit_recordings() {
  const size_t room = bytes_max() - std::min(bytes_max(), uncommitted_bytes_);
  recorder_.out().set_bytes_max(room);
  recorder_.moving_out().set_bytes_max(room);
}

void ReplicationFeed::record_item(BatchNumber batch) {
  if (batch == 0) {
    recorder_.moving_out().discard();
    return recorder_.out().discard();
  }
  UncommittedRecording item{batch, recorder_.out().take(), recorder_.moving_out().take()};
  // A write that only a shard can hold must stop a handoff, too, so it needs an offset. Also after
  // the mover's link has ended: its HANDOFF may still arrive.
  if (item.recording.bytes.empty() && state_.shard().checks_slots())
    item.recording.bytes = kFeedPing;
  uncommitted_bytes_ += item.recording.bytes.size() + item.moving.bytes.size();
  limit_recordings();
  if (uncommitted_.empty() || uncommitted_.back().batch != batch || !item.moving.bytes.empty() ||
      !merge_recordings(uncommitted_.back().recording, item.recording)) {
    uncommitted_.push_back(std::move(item));
  }
}

void ReplicationFeed::move_committed_to_backlog() {
  while (!uncommitted_.empty() && gates_.is_open({.batch = uncommitted_.front().batch})) {
    Recording& recording = uncommitted_.front().recording;
    Recording& moving = uncommitted_.front().moving;
    uncommitted_bytes_ -= recording.bytes.size() + moving.bytes.size();
    if (!moving.bytes.empty()) mover_backlog_.append(std::move(moving));
    // A write that could not be recorded has no bytes. No replica gets past its obstacle.
    if (!recording.bytes.empty() || !recording.obstacles.empty())
      last_write_offset_ = backlog_.end() + std::max<size_t>(recording.bytes.size(), 1);
    backlog_.append(std::move(recording));
    uncommitted_.pop_front();
    last_write_index_ = gates_.committed_index();
  }
  limit_recordings();
}

void ReplicationFeed::advance(bool current) {
  // A reset of the clock changes the Unix times of all TTLs.
  if (!current || state_.unix_epoch() != unix_epoch_) return stop();
  const uint64_t end_before = backlog_.end();
  move_committed_to_backlog();
  const uint64_t now_us = consensus_.monotonic_us();
  if (now_us - ping_us_ >= kPingUs) {
    ping_us_ = now_us;
    backlog_.append({kFeedPing});
    for (const ReplicaLink& link : links_) {
      if (link.phase() != LinkPhase::kOnline || link.awaits_first_ack() || link.is_mover())
        continue;
      KnownReplica& replica = known(link);
      replica.dropped_for.reset();
      replica.server = link.handshake().server;
    }
  }
  if (std::ranges::none_of(links_, is_open_mover)) {
    forget_mover();
  } else if (backlog_.end() != end_before) {
    mark_offset_for_mover();
  }
  for (ReplicaLink& link : links_) {
    if (!is_open_link(link)) continue;
    if (const auto advanced = advance_link(link); !advanced) drop(link, advanced.error());
    report_missing_data(link);
  }
  snapshot_failures_ = dataset_.snapshots().status().failures;
  if (now_us >= keep_backlog_until_us_ && std::ranges::none_of(links_, is_open_link)) return stop();
  trim_and_schedule();
}

std::expected<void, ReplicationObstacle> ReplicationFeed::advance_link(ReplicaLink& link) {
  if (link.phase() <= LinkPhase::kSaving) {
    RAFTKV_TRY(find_snapshot(link));
  }
  const Backlog& backlog = backlog_of(link);
  RAFTKV_TRY(link.advance(backlog, consensus_.monotonic_us()));
  if (!link.needs_backlog() || backlog.end() - link.offset() <= bytes_max()) return {};
  return std::unexpected(ReplicationObstacle::for_all(
      fmt::format("replication lag exceeds the limit of {} bytes; the limit depends on "
                  "client-output-buffer-limit (replica class) and maxmemory",
                  bytes_max())));
}

bool ReplicationFeed::lacks_space_for_copy() const {
  const SnapshotManager& snapshots = dataset_.snapshots();
  return !snapshots.status().in_progress && snapshots.snapshot_would_stop_writes();
}

// Chooses the snapshot for a full resync, and sends its file once that is written. A snapshot
// begins only while no write is in flight, so in that turn it has exactly the writes up to the end
// of the backlog. An older snapshot is as good if nothing was written since.
std::expected<void, ReplicationObstacle> ReplicationFeed::find_snapshot(ReplicaLink& link) {
  const SnapshotManager& snapshots = dataset_.snapshots();
  if (snapshots.status().failures != snapshot_failures_) {
    return std::unexpected(
        ReplicationObstacle::for_all("the snapshot failed: " + snapshots.status().error));
  }
  if (link.phase() == LinkPhase::kWaiting) {
    const raft::SnapshotMeta& latest = snapshots.latest_begun();
    const bool deleted = !snapshots.status().in_progress && snapshots.status().index < latest.index;
    if (deleted || latest.index < last_write_index_ || !state_.databases().undo().empty()) {
      // An export is not refused, because it may be the last chance to save the data.
      if (!link.handshake().rdb_only && lacks_space_for_copy()) {
        return std::unexpected(ReplicationObstacle::for_all(
            "a full resync requires a snapshot, which would leave too little disk space for "
            "writes; add disk space on the leader"));
      }
      dataset_.request_snapshot();
      return {};
    }
    link.begin_full_resync({.term = latest.term, .index = latest.index}, backlog_of(link).end(),
                           state_.shard().visible_slots());
    recorder_.out().forget_database();
    recorder_.moving_out().forget_database();
    if (link.is_mover()) mark_offset_for_mover();
  }
  if (snapshots.status().index < link.snapshot().index) return {};
  auto file = store_.open(link.snapshot());
  if (!file) return std::unexpected(ReplicationObstacle::for_all(file.error().text));
  link.send_file(*std::move(file));
  return {};
}

void ReplicationFeed::trim_and_schedule() {
  const uint64_t now_us = consensus_.monotonic_us();
  const uint64_t end = backlog_.end();
  uint64_t needed = end - std::min({end, kBacklogRetentionBytes, bytes_max()});
  uint64_t mover_needs = mover_backlog_.end();
  bool hurry = false;
  deadline_us_ = ping_us_ + kPingUs;
  for (const ReplicaLink& link : links_) {
    if (!is_open_link(link)) continue;
    if (link.phase() != LinkPhase::kOnline || link.offset() != backlog_of(link).end()) {
      deadline_us_ = now_us + kLinkPollUs;
    }
    if (!link.needs_backlog()) continue;
    if (link.is_mover()) {
      mover_needs = link.offset();
      continue;
    }
    keep_backlog_until_us_ = now_us + kBacklogRetentionUs;
    needed = std::min(needed, link.offset());
    hurry |= link.phase() == LinkPhase::kSaving && end - link.offset() > bytes_max() / 8;
  }
  backlog_.drop_before(needed);
  mover_backlog_.drop_before(mover_needs);
  // Lifts the snapshot's rate limit if the backlog fills up while a replica waits for the file.
  dataset_.hurry_snapshot(hurry);
}

}  // namespace raftkv::server
