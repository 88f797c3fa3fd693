#include "server/replica/feed/replica_link.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/error.h"
#include "base/parse_number.h"
#include "base/shard/mover_frames.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

namespace {

// The approximate limit for the connection's unsent bytes.
constexpr size_t kLinkWindowBytes = size_t{1} << 20;
// Redis's default for repl-timeout. A replica that loads its file sends newlines.
constexpr uint64_t kLinkTimeoutUs = 60'000'000;
constexpr uint64_t kKeepaliveNewlineUs = 1'000'000;

}  // namespace

ReplicaLink::ReplicaLink(Connection connection, std::string replication_id, uint64_t now_us,
                         const std::optional<SlotSet>& moving_slots)
    : connection_(std::move(connection)),
      replication_id_(std::move(replication_id)),
      moving_slots_(moving_slots),
      file_slots_(moving_slots),
      last_keepalive_us_(now_us),
      last_activity_us_(now_us) {}

std::string ReplicaLink::name() const {
  return fmt::format("{}:{}", split_address(connection_.client.address).host, handshake().port);
}

ExternalReplicaStatus ReplicaLink::status(const Backlog& backlog) const {
  const char* state = phase_ == Phase::kSending ? "send_bulk" : "wait_bgsave";
  return {.host = std::string(split_address(connection_.client.address).host),
          .port = handshake().port,
          .state = phase_ == Phase::kOnline ? "online" : state,
          .offset = acked_offset_.value_or(0),
          .lag_bytes = backlog.end() - std::min(backlog.end(), acked_offset_.value_or(0))};
}

void ReplicaLink::resume(uint64_t offset) {
  phase_ = Phase::kOnline;
  acked_offset_ = offset_ = offset;
  send("+CONTINUE\r\n");
}

void ReplicaLink::begin_full_resync(storage::SnapshotId snapshot, uint64_t offset,
                                    const SlotSet* visible_slots) {
  // A replica that follows needs the hidden keys: they become visible without another write.
  if (visible_slots != nullptr && handshake().rdb_only && !is_mover()) file_slots_ = *visible_slots;
  if (is_mover()) send_frame(mover_frame::kBegin, replication_id_);
  phase_ = Phase::kSaving;
  snapshot_ = snapshot;
  offset_ = offset;
}

void ReplicaLink::send_file(std::shared_ptr<const storage::SnapshotFile> file) {
  phase_ = Phase::kChecking;
  transfer_ = std::make_unique<RdbTransfer>(
      std::move(file),
      RdbTransfer::Options{.replica = handshake(), .slots = file_slots_, .for_shard = is_mover()});
}

size_t ReplicaLink::output_room() const {
  const size_t unsent = connection_.client.output_bytes + connection_.output.size();
  return kLinkWindowBytes - std::min(kLinkWindowBytes, unsent);
}

void ReplicaLink::send(std::string_view bytes) {
  connection_.output.text().append(bytes);
  connection_.output_ready();
}

void ReplicaLink::send_frame(std::string_view kind, std::string_view bytes) {
  if (!is_mover()) return send(bytes);
  send(fmt::format("*2\r\n+{}\r\n${}\r\n{}\r\n", kind, bytes.size(), bytes));
}

std::expected<void, ReplicationObstacle> ReplicaLink::advance(const Backlog& backlog,
                                                              uint64_t now_us) {
  const ClientState& client = connection_.client;
  const uint64_t traffic = client.total_input_bytes + client.total_output_bytes;
  if (std::exchange(traffic_bytes_, traffic) != traffic || output_room() != 0)
    last_activity_us_ = now_us;
  if (now_us - last_activity_us_ >= kLinkTimeoutUs) {
    return std::unexpected(
        ReplicationObstacle::for_all("the receiver has not read any data for 60 s"));
  }
  // Newlines keep the replica from timing out while it waits for the reply to SYNC or PSYNC.
  if (phase_ < Phase::kSending && now_us - last_keepalive_us_ >= kKeepaliveNewlineUs) {
    last_keepalive_us_ = now_us;
    send_frame(mover_frame::kWait, "\n");
  }
  // A mover spools the writes, so the backlog need not hold them until the file is sent.
  if (is_mover() && phase_ != Phase::kWaiting && phase_ != Phase::kOnline) {
    RAFTKV_TRY(send_backlog(backlog));
  }
  if (transfer_ != nullptr) return send_snapshot();
  if (phase_ == Phase::kOnline) return send_backlog(backlog);
  return {};
}

std::expected<void, ReplicationObstacle> ReplicaLink::send_snapshot() {
  while (output_room() != 0) {
    const auto piece = RAFTKV_TRY(transfer_->take());
    if (piece.empty()) break;
    if (phase_ == Phase::kChecking) tests_version_ = needs_redis_88(transfer_->met(), handshake());
    // Sends +FULLRESYNC only with the file's first bytes, because the replica forgets its old
    // offset at this reply.
    if (std::exchange(phase_, Phase::kSending) == Phase::kChecking && !replication_id_.empty() &&
        !is_mover()) {
      send(fmt::format("+FULLRESYNC {} {}\r\n", replication_id_, offset_));
    }
    send_frame(mover_frame::kSnapshot, piece);
  }
  if (!transfer_->done()) return {};
  met_ = transfer_->met();
  // If it loads the file, it has all of it.
  if (tests_version_) connection_.client.replica.server = ReplicaHandshake::Server::kRedis88;
  transfer_.reset();
  phase_ = Phase::kOnline;
  if (is_mover()) send_frame(mover_frame::kSnapshotEnd, "");
  if (handshake().rdb_only) end("");
  return {};
}

std::expected<void, ReplicationObstacle> ReplicaLink::send_backlog(const Backlog& backlog) {
  while (offset_ < backlog.end() && output_room() != 0) {
    const Backlog::Slice slice = backlog.at(offset_);
    for (const auto& [kind, obstacle] : slice.obstacles) {
      if (obstacle.stops(handshake())) return std::unexpected(obstacle);
    }
    met_.insert(slice.obstacles.begin(), slice.obstacles.end());
    const std::string_view bytes = slice.bytes.substr(0, output_room());
    send_frame(mover_frame::kWrites, bytes);
    offset_ += bytes.size();
  }
  return {};
}

void ReplicaLink::on_command(Args args) {
  const CommandTable& table = CommandTable::instance();
  uint64_t offset = 0;
  if (args.size() >= 3 && table.resolve(args) == table.find("replconf") &&
      same_word(args[1], "ACK") && parse_number(args[2], offset)) {
    acked_offset_ = offset;
  }
}

void ReplicaLink::end(std::string_view error) {
  if (phase_ < Phase::kSending || is_mover()) send(fmt::format("-{}\r\n", error));
  phase_ = Phase::kEnded;
  transfer_.reset();
  connection_.client.close_after_reply = true;
  connection_.output_ready();
  // A replica that does not read would keep its connection forever.
  if (!error.empty() && output_room() == 0) connection_.host.clients.kill(connection_.client.id);
}

}  // namespace raftkv::server
