// A connection that was accepted at the peer port: a member's outgoing link, a snapshot that a
// member sends, the clients that a member proxies, or an unauthenticated connection. Confined to
// its event loop.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/peer/frame_stream.h"
#include "server/peer/handshake.h"
#include "server/peer/peer_options.h"
#include "server/peer/peer_registry.h"
#include "server/peer/snapshot/snapshot_receiver.h"

namespace raftkv::server {

class Inbound;

// The callbacks from an accepted connection to the transport.
class InboundOwner {
 public:
  virtual ~InboundOwner() = default;
  // Accepts or refuses a hello. The error is sent to the dialler.
  virtual PeerVerdict validate(const Hello& hello) = 0;
  // The handshake is over: `connection` now belongs to the member that sent `hello`.
  virtual void established(Inbound& connection, const Hello& hello) = 0;
  // The handshake of a snapshot's connection is over. Returns its receiver, or the refusal.
  virtual Result<std::unique_ptr<SnapshotReceiver>> begin_snapshot(Inbound& connection,
                                                                   FrameStream& stream,
                                                                   const Hello& hello) = 0;
  // Decides whether this node serves the clients that a member proxies. After the welcome their
  // connection is no longer ours.
  virtual Result<> validate_proxy() = 0;
  virtual void proxy(OpenSocket socket, PeerProcess from) = 0;
  // An encoded message of the member `peer_id`. An error closes the connection.
  virtual Result<> message(uint64_t peer_id, std::string_view encoded) = 0;
  // A part of a message of the member `peer_id` came in.
  virtual void part_of_message(uint64_t peer_id) = 0;
  // The last call: the connection may be deleted.
  virtual void on_inbound_closed(Inbound& connection, const std::string& reason) = 0;
};

class Inbound final : public FrameStream::Owner {
 public:
  Inbound(uv_loop_t* loop, const PeerOptions& options, const PeerRegistry& registry,
          InboundOwner& owner);

  void accept(ListeningSocket& listener);
  void close(std::string reason) { stream_.close(std::move(reason)); }
  // Closes the connection if the handshake or the next ping is overdue.
  void check_silence();

  FrameStream& stream() { return stream_; }
  bool is_closing() const { return stream_.is_closing(); }
  bool is_established() const { return hello_.node_id != 0; }
  uint64_t peer_id() const { return hello_.node_id; }  // 0 before the handshake is over
  const Hello& hello() const { return hello_; }
  bool is_for_snapshot() const { return snapshot_ != nullptr; }
  // True if the connection was handed over for proxied clients or another shard, or has answered an
  // join request. It then closes without is_established(), but was not refused.
  bool was_served() const { return served_; }
  uint64_t opened_ms() const { return opened_ms_; }
  const std::string& remote() const { return remote_; }
  uint64_t source() const { return source_; }  // see source_of()

 private:
  Result<> on_frame(const Frame& frame) override;
  void on_part_of_frame() override;
  void on_closed(const std::string& reason) override;
  Result<> on_handshake_frame(const Frame& frame);
  Result<> challenge(std::string_view hello);
  Result<> admit(const Hello& hello);
  void welcome(const Hello& hello);
  Result<> hand_over(const Hello& hello);
  Result<> hand_over_to_shard();
  void answer(std::string_view join_request);
  void refuse(const PeerError& reason);
  void refuse_without_reason(const std::string& reason);

  uv_loop_t* loop_;
  const PeerOptions& options_;
  const PeerRegistry& registry_;
  InboundOwner& owner_;
  FrameStream stream_;
  const uint64_t opened_ms_;
  std::optional<IncomingHandshake> handshake_;  // from the hello to the welcome
  Hello hello_;                                 // once the handshake is over
  std::string remote_ = "?";
  uint64_t source_ = 0;
  std::unique_ptr<SnapshotReceiver> snapshot_;
  bool served_ = false;
};

}  // namespace raftkv::server
