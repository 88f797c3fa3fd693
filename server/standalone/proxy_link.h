// One end of the connection over which a node proxies all its clients to the leader. The node has
// opened it to the leader's peer port, where nodes authenticate each other
// (server/peer/handshake.h). Each frame has one batch of a Multiplexer. Main thread only.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/net/client_source.h"
#include "server/net/multiplexer.h"
#include "server/net/relay.h"
#include "server/peer/frame_stream.h"
#include "server/peer/hello.h"

namespace raftkv::server {

// The description of a client with which its stream is opened.
std::string encode_client_source(const ClientSource& source);
std::optional<ClientSource> decode_client_source(std::string_view bytes);

class ProxyLink final : private FrameStream::Owner, private Multiplexer::Carrier {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    // At the leader: see Multiplexer::Carrier::on_open().
    virtual void on_client(ProxyLink& link, uint64_t stream, const ClientSource& source) = 0;
    // The connection is over. Its streams may still have bytes to deliver.
    virtual void on_disconnected(ProxyLink& link) = 0;
    // The last call: the link may be deleted.
    virtual void gone(ProxyLink& link) = 0;
  };

  // The end of the node that has dialled `stream`.
  ProxyLink(uv_loop_t* loop, Owner& owner, std::unique_ptr<FrameStream> stream);
  // The leader's end.
  ProxyLink(uv_loop_t* loop, Owner& owner, OpenSocket socket, PeerProcess from);

  // Asks the leader to take the relay's client.
  void pass_on(Relay& relay, const ClientSource& source);
  // For how long nothing has come from the leader after pass_on(). Nothing: no answer is due.
  std::optional<uint64_t> unanswered_ms() const;

  // Closes the connection when its last stream has closed. It must get no new streams.
  void retire() { multiplexer_.drain(); }
  // Checks the timeout of retire().
  void check();
  void close() { stream_->close(""); }
  // Like close(), but requests that have not begun are dropped. False if it was over already.
  bool reset();
  // At the leader: for how long the other node has been silent. The time runs on if it is unknown.
  uint64_t silent_ms(std::optional<uint64_t> known_ms);

  Multiplexer& multiplexer() { return multiplexer_; }
  const PeerProcess& from() const { return from_; }  // at the leader
  int descriptor() const { return stream_->descriptor(); }

 private:
  Result<> on_frame(const Frame& frame) override;
  void on_sent() override;
  void on_closed(const std::string& reason) override;

  void send(std::string& batch) override;
  void on_open(uint64_t id, std::string_view description) override;
  void on_drained() override;
  void on_finished() override { owner_.gone(*this); }

  uv_loop_t* const loop_;
  Owner& owner_;
  const PeerProcess from_{};
  const std::unique_ptr<FrameStream> stream_;
  Multiplexer multiplexer_;
  int end_status_ = UV_EOF;  // for the streams
  uint64_t heard_ms_ = uv_now(loop_);
  std::optional<uint64_t> asked_ms_;    // loop time of the first pass_on() after the last frame
  std::optional<uint64_t> drained_ms_;  // loop time since which nothing is left to send
};

}  // namespace raftkv::server
