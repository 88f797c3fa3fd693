// Decides when this node sends and receives snapshots. Outgoing transfers wait in a queue; there is
// one incoming transfer at a time. Owned by the transport, which accepts the connections. Confined
// to its event loop.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "server/peer/peer_options.h"
#include "server/peer/peer_registry.h"
#include "server/peer/snapshot/snapshot_receiver.h"
#include "server/peer/snapshot/snapshot_sender.h"
#include "server/peer/snapshot_io.h"

namespace raftkv::server {

class SnapshotChannel final : public SnapshotReceiverOwner {
 public:
  using Done = std::function<void(SnapshotResult)>;

  // The arguments must outlive this object.
  SnapshotChannel(uv_loop_t* loop, const PeerOptions& options, PeerRegistry& registry,
                  Dialer& dialer);
  ~SnapshotChannel() override;
  SnapshotChannel(const SnapshotChannel&) = delete;
  SnapshotChannel& operator=(const SnapshotChannel&) = delete;

  void send(uint64_t to, std::shared_ptr<SnapshotSource> source, Done done);
  // The receiver for an accepted connection, or the reason for refusing it.
  Result<std::unique_ptr<SnapshotReceiver>> accept(FrameStream& stream, uint64_t from);
  // Ends the transfers to nodes that were removed or have another address now.
  void members_changed();
  // Call this several times a second. It starts transfers again whose pause after a failure is
  // over, and gives up those to nodes that are not members.
  void check();
  void flush();
  std::vector<SnapshotProgress> progress() const;
  // Ends all transfers. No callback of the host is called after this. The loop calls `stopped` when
  // all work has ended, also on the disk. The accepted connections must be closed by then.
  void stop(std::function<void()> stopped);

 private:
  struct Outgoing {
    uint64_t to = 0;
    std::shared_ptr<SnapshotSource> source;
    Done done;
    std::unique_ptr<SnapshotSender> sender{};  // null: queued
  };
  struct Installing {
    uint64_t from = 0;
    SnapshotOffer offer;
  };

  void offered(SnapshotReceiver& receiver) override;
  void complete(SnapshotReceiver& receiver, std::unique_ptr<SnapshotSink> sink) override;
  void on_transfer_ended(SnapshotReceiver& receiver, std::unique_ptr<SnapshotSink> sink,
                         bool keep) override;
  void closed() override { --receivers_; }

  void schedule();
  bool may_start(const Outgoing& transfer) const;
  void finished(SnapshotSender& sender);
  void begin();
  void installed(const SnapshotResult& result);
  void stop_if_idle();

  uv_loop_t* loop_;
  const PeerOptions& options_;
  PeerRegistry& registry_;
  SnapshotSender::Shared shared_;

  std::list<Outgoing> outgoing_;                // in the order in which they were asked for
  std::map<uint64_t, uint64_t> not_before_ms_;  // after a failure: loop time, by member

  size_t receivers_ = 0;                   // open incoming snapshot connections
  SnapshotReceiver* current_ = nullptr;    // the only receiver that may transfer a snapshot
  bool receiver_waits_for_sinks_ = false;  // current_ can't start until ending_sinks_ is 0
  std::optional<Installing> installing_;
  size_t ending_sinks_ = 0;
  bool stopping_ = false;
  std::function<void()> stopped_;
  // Points to this channel, and is set to null by the destructor. The callback that reports an
  // installation's result checks it, because it may run later.
  std::shared_ptr<SnapshotChannel*> alive_;
};

}  // namespace raftkv::server
