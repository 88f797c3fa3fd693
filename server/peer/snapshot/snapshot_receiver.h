// The acceptor's side of a snapshot's connection. It takes the offer, writes the chunks to a sink,
// and reports the result. At most one window of bytes is in memory. Confined to its event loop.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/peer/frame_stream.h"
#include "server/peer/peer_options.h"
#include "server/peer/snapshot_io.h"

namespace raftkv::server {

class SnapshotReceiver;

// Decides which of the connections may deliver a snapshot.
class SnapshotReceiverOwner {
 public:
  virtual ~SnapshotReceiverOwner() = default;
  // A sender has offered a snapshot. The owner must call start(), wait_for_installation() or
  // refuse() on `receiver`, now or later.
  virtual void offered(SnapshotReceiver& receiver) = 0;
  // The sink has finished. The owner installs the snapshot, and reports the result by conclude().
  virtual void complete(SnapshotReceiver& receiver, std::unique_ptr<SnapshotSink> sink) = 0;
  // The receiver's transfer has ended, so the owner must not call it any more. The owner aborts
  // `sink`, if not null. `keep`: the partial file is worth keeping for a resumed transfer.
  virtual void on_transfer_ended(SnapshotReceiver& receiver, std::unique_ptr<SnapshotSink> sink,
                                 bool keep) = 0;
  // A receiver was destroyed, because its connection has closed.
  virtual void closed() = 0;
};

class SnapshotReceiver {
 public:
  // For a connection whose handshake is over. The arguments must outlive this object.
  SnapshotReceiver(uv_loop_t* loop, FrameStream& stream, const PeerOptions& options, uint64_t from,
                   SnapshotReceiverOwner& owner);
  // Runs when the connection has closed. Keeps a partial snapshot for a resumed transfer.
  ~SnapshotReceiver();
  SnapshotReceiver(const SnapshotReceiver&) = delete;
  SnapshotReceiver& operator=(const SnapshotReceiver&) = delete;

  Result<> on_frame(const Frame& frame);
  // Closes the connection if the sender does not do its part in time.
  void check();

  // Answers to offered().
  void start(std::unique_ptr<SnapshotSink> sink);
  void wait_for_installation();
  void refuse(const std::string& reason);

  // Sends the transfer's result to the sender, and closes the connection. The owner calls this
  // after complete() or wait_for_installation().
  void conclude(const SnapshotResult& result);
  // Closes the connection in favour of a newer one from the same member.
  void replace();

  uint64_t from() const { return from_; }
  const SnapshotOffer& offer() const { return offer_; }
  SnapshotProgress progress() const;

 private:
  enum class State : uint8_t {
    kAwaitingOffer,  // no offer yet
    kOffered,        // the owner has not answered the offer yet
    kOpening,        // waiting for SnapshotSink::open()
    kReceiving,      // chunks
    kFinishing,      // waiting for SnapshotSink::finish()
    kInstalling,     // the host installs the snapshot
    kOver,
  };

  Result<> on_offer(std::string_view payload);
  Result<> on_chunk(std::string_view payload);
  void on_sink_opened(uint64_t offset);
  void write_next();
  void written();
  void finish();
  void accept(uint64_t offset);
  void release_sink(bool keep);
  void fail(const std::string& reason);

  uv_loop_t* loop_;
  FrameStream& stream_;
  const PeerOptions& options_;
  const uint64_t from_;
  SnapshotReceiverOwner& owner_;

  State state_ = State::kAwaitingOffer;
  SnapshotOffer offer_;
  std::unique_ptr<SnapshotSink> sink_;
  uint64_t since_ms_;  // loop time: the sender's last step
  uint64_t received_ = 0;
  uint64_t written_ = 0;
  std::deque<std::string> chunks_;  // received, not yet written; the first is being written
};

}  // namespace raftkv::server
