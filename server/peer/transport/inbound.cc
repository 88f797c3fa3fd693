#include "server/peer/transport/inbound.h"

#include <fmt/format.h>

#include <utility>

#include "server/peer/founding.h"

namespace raftkv::server {
Inbound::Inbound(uv_loop_t* loop, const PeerOptions& options, const PeerRegistry& registry,
                 InboundOwner& owner)
    : loop_(loop),
      options_(options),
      registry_(registry),
      owner_(owner),
      stream_(loop, *this, kHandshakeBytesMax),
      opened_ms_(uv_now(loop)) {}

void Inbound::accept(ListeningSocket& listener) {
  stream_.accept(listener);
  stream_.set_timeouts(kPeerKeepaliveS, options_.silence_max_ms);
  const sockaddr_storage remote = stream_.remote_end();
  remote_ = format_address(remote);
  source_ = source_of(remote);
}

Result<> Inbound::on_frame(const Frame& frame) {
  if (!is_established()) return on_handshake_frame(frame);
  if (snapshot_ != nullptr) return snapshot_->on_frame(frame);
  if (frame.type == FrameType::kRaft) return owner_.message(peer_id(), frame.payload);
  if (frame.type == FrameType::kPing && frame.payload.size() == kPingBytes) {
    stream_.send(FrameType::kPong, frame.payload);
    // Flushes at once, so that the round trip does not include this node's turn.
    stream_.flush();
    return {};
  }
  return std::unexpected(fmt::format("unexpected frame of type {} (length {})",
                                     static_cast<unsigned>(frame.type), frame.payload.size()));
}

Result<> Inbound::on_handshake_frame(const Frame& frame) {
  if (frame.type == FrameType::kHello && !handshake_) return challenge(frame.payload);
  if (frame.type != FrameType::kProof || !handshake_)
    return std::unexpected("protocol error: expected a hello message followed by authentication");
  const auto hello = handshake_->check(frame.payload);
  if (hello) return admit(*hello);
  refuse_without_reason(hello.error().text);
  return {};
}

Result<> Inbound::challenge(std::string_view hello) {
  handshake_.emplace(options_.current_secrets(), stream_.channel());
  stream_.send(FrameType::kChallenge, handshake_->challenge(hello));
  stream_.flush();
  return {};
}

Result<> Inbound::admit(const Hello& hello) {
  if (options_.tls == PeerTls::kRequire && !stream_.has_tls()) {
    refuse(peer_refusal(
        fmt::format("node {} requires TLS, but node {} connected without TLS", registry_.self_id(),
                    hello.node_id),
        fmt::format("set --peer_tls to 'require' or 'prefer' on node {}", hello.node_id)));
    return {};
  }
  // Its messages carry the cluster ID, which the replica checks.
  if (hello.purpose == Purpose::kShard && options_.on_shard_link) return hand_over_to_shard();
  if (const PeerError other =
          cluster_name_mismatch(hello, options_.cluster_name, registry_.shard_id())) {
    refuse(other);
    return {};
  }
  if (hello.purpose == Purpose::kJoinRequest && options_.on_join_request) {
    answer(hello.join_request);
    return {};
  }
  if (const auto verdict = owner_.validate(hello); !verdict) {
    refuse(verdict.error());
    return {};
  }
  if (hello.purpose == Purpose::kClient) return hand_over(hello);
  if (hello.purpose == Purpose::kSnapshot) {
    auto begun = owner_.begin_snapshot(*this, stream_, hello);
    if (!begun) {
      refuse(peer_refusal(begun.error().text));
      return {};
    }
    snapshot_ = std::move(*begun);
  } else {
    stream_.set_payload_bytes_max(options_.frame_bytes_max);
  }
  welcome(hello);
  hello_ = hello;
  owner_.established(*this, hello);
  return {};
}

void Inbound::welcome(const Hello& hello) {
  stream_.send(FrameType::kWelcome,
               handshake_->welcome(registry_.hello(hello.node_id, hello.purpose)));
  stream_.flush();
  handshake_.reset();
}

Result<> Inbound::hand_over(const Hello& hello) {
  if (const auto verdict = owner_.validate_proxy(); !verdict) {
    refuse(peer_refusal(verdict.error().text));
    return {};
  }
  welcome(hello);
  if (stream_.is_closing()) return {};
  if (stream_.unsent_bytes() != 0) return std::unexpected("could not send the handshake response");
  served_ = true;
  owner_.proxy(stream_.hand_over("switched to proxying clients"), {hello.node_id, hello.run});
  return {};
}

Result<> Inbound::hand_over_to_shard() {
  stream_.send(FrameType::kWelcome, handshake_->welcome({.purpose = Purpose::kShard}));
  stream_.flush();
  if (stream_.is_closing()) return {};
  if (stream_.unsent_bytes() != 0) return std::unexpected("could not send the handshake response");
  served_ = true;
  options_.on_shard_link(stream_.hand_over("switched to cross-shard messages"));
  return {};
}

void Inbound::answer(std::string_view join_request) {
  auto answer = options_.on_join_request(join_request);
  if (!answer) return refuse(peer_refusal(answer.error().text));
  served_ = true;
  stream_.send(FrameType::kWelcome, handshake_->welcome({.purpose = Purpose::kJoinRequest,
                                                         .join_request = *std::move(answer)}));
  stream_.close_after_sending("join request completed");
}

void Inbound::refuse(const PeerError& reason) {
  stream_.send(FrameType::kRefusal, handshake_->refusal(reason));
  stream_.close_after_sending(reason.message());
}

// A dialler that has not proved that it knows the secret gets no reason for the refusal.
void Inbound::refuse_without_reason(const std::string& reason) {
  stream_.send(FrameType::kRefusal, "");
  stream_.close_after_sending(reason, kHandshakeBytesMax);
}

void Inbound::on_part_of_frame() {
  if (is_established() && snapshot_ == nullptr) owner_.part_of_message(peer_id());
}

void Inbound::check_silence() {
  const uint64_t now = uv_now(loop_);
  if (!is_established()) {
    if (now - opened_ms_ >= options_.handshake_timeout_ms) {
      stream_.close("handshake timed out");
    }
    return;
  }
  // The dialler pings once per interval, so a connection that is silent for that plus
  // silence_max_ms is dead.
  if (now - stream_.received_ms() >= options_.ping_interval_ms + options_.silence_max_ms) {
    return stream_.close(fmt::format("no data received for {} ms", now - stream_.received_ms()));
  }
  if (snapshot_ != nullptr) snapshot_->check();
}

void Inbound::on_closed(const std::string& reason) {
  owner_.on_inbound_closed(*this, reason);
}

}  // namespace raftkv::server
