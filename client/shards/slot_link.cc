#include "client/shards/slot_link.h"

#include <fmt/format.h>

#include <utility>

#include "base/shard/mover_frames.h"

namespace raftkv::client {
namespace {

// The leader sends a frame at least once a second.
constexpr std::chrono::seconds kSlotLinkSilenceMax{10};
// How often the thread looks whether it is to stop.
constexpr std::chrono::milliseconds kSlotLinkTick{50};

}  // namespace

Result<> SlotLink::start(const Address& leader, const SlotSet& slots,
                         const std::string& spool_dir) {
  for (Spool* spool : {&snapshot_, &writes_}) {
    RAFTKV_TRY(spool->open(spool_dir));
  }
  auto connection = Connection::connect(leader, Clock::now() + kSlotLinkSilenceMax);
  if (!connection) return std::unexpected(leader.to_string() + ": " + connection.error().text);
  connection->append(std::vector<std::string>{"PSYNC", "?", "-1", "SLOTS", slots.text()});
  thread_ = std::jthread(
      [this, leader, connection = *std::move(connection)](const std::stop_token& stop) mutable {
        const Result<> ended = receive_frames(connection, stop);
        const std::lock_guard lock(mutex_);
        end_ = fmt::format("lost the connection to {}: {}", leader.to_string(), ended.error().text);
        snapshot_.close();
        writes_.close();
      });
  return {};
}

std::string SlotLink::replication_id() const {
  const std::lock_guard lock(mutex_);
  return replication_id_;
}

std::string SlotLink::end() const {
  const std::lock_guard lock(mutex_);
  return end_;
}

// Returns only with an error.
Result<> SlotLink::receive_frames(Connection& connection, const std::stop_token& stop) {
  for (Clock::time_point heard_at = Clock::now(); !stop.stop_requested();) {
    const Result<> waited = connection.wait(Clock::now() + kSlotLinkTick);
    while (const auto frame = connection.received()) {
      heard_at = Clock::now();
      RAFTKV_TRY(*frame ? on_frame(**frame) : without_value(*frame));
    }
    if (!waited) return waited;
    if (Clock::now() - heard_at > kSlotLinkSilenceMax)
      return std::unexpected("the node is unresponsive");
  }
  return std::unexpected("the connection was closed");
}

Result<> SlotLink::on_frame(const Reply& frame) {
  if (frame.elements.size() != 2) return std::unexpected(frame.text);
  const std::string& kind = frame.elements[0].text;
  const std::string& bytes = frame.elements[1].text;
  if (kind == mover_frame::kWrites) return writes_.write(bytes);
  if (kind == mover_frame::kSnapshot) return snapshot_.write(bytes);
  if (kind == mover_frame::kSnapshotEnd) snapshot_.close();
  if (kind == mover_frame::kBegin) {
    const std::lock_guard lock(mutex_);
    replication_id_ = bytes;
  }
  return {};
}

}  // namespace raftkv::client
