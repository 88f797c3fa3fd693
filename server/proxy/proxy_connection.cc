#include "server/proxy/proxy_connection.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kProxyLingerMs = 1000;
// Once the connection is ending, a client that reads nothing for this time is disconnected, and
// loses its unread replies.
constexpr uint64_t kStallMs = 10'000;

ClientChannel channel_of(const tls::Session* session) {
  if (session == nullptr) return ClientChannel::kPlain;
  return session->has_verified_certificate() ? ClientChannel::kTrusted
                                             : ClientChannel::kAnonymousTls;
}

}  // namespace

ProxyConnection::ProxyConnection(uv_loop_t* loop, std::span<char> buffer, Dialer& dialer,
                                 Port& port)
    : loop_(loop),
      dialer_(dialer),
      port_(port),
      accepted_ms_(uv_now(loop)),
      client_(loop, *this, to_leader_, to_client_),
      leader_(loop, *this, to_client_, to_leader_),
      to_leader_(client_.stream, leader_.stream, buffer, *this),
      to_client_(leader_.stream, client_.stream, buffer, *this) {}

ProxyConnection::~ProxyConnection() {
  RAFTKV_CHECK(open_sides_ == 0, "a proxy connection ends by gone()");
}

int ProxyConnection::accept(ListeningSocket& listener, unsigned keepalive_s) {
  const int error = client_.stream.accept(listener);
  if (error != 0) return error;
  client_.stream.socket().set_tcp_options(keepalive_s);
  const sockaddr_storage remote = client_.stream.socket().remote_end();
  const sockaddr_storage local = client_.stream.socket().local_end();
  // The client of a unix socket has no address of its own.
  source_ = {.address = format_address(local.ss_family == AF_UNIX ? local : remote),
             .local_address = format_address(local),
             .from_loopback = is_loopback(remote),
             .certificate_name = client_.stream.certificate_name(),
             .channel = local.ss_family == AF_UNIX ? ClientChannel::kTrusted
                                                   : channel_of(client_.stream.tls())};
  return 0;
}

OpenSocket ProxyConnection::take_client() {
  RAFTKV_CHECK(waits(), "bytes of this client may be elsewhere");
  OpenSocket socket = client_.stream.detach();
  close();
  return socket;
}

void ProxyConnection::refuse(std::string_view words) {
  const ByteStream::Piece piece = ByteStream::piece(words);
  client_.stream.try_write({&piece, 1});
  close();
}

// --- dialling ---------------------------------------------------------------------------------

void ProxyConnection::dial(Dialer::Request leader, uint64_t term) {
  RAFTKV_CHECK(waits(), "only a client that waits is passed on");
  state_ = State::kDialling;
  leader_id_ = leader.peer_id;
  term_ = term;
  dial_ =
      dialer_.dial(std::move(leader), [this](const Dialer::Result& result) { dialled(result); });
}

void ProxyConnection::dialled(const Dialer::Result& result) {
  if (!result) return wait_again(result.error());
  FrameStream::Rest rest = result->stream->hand_over("it is a client's connection now");
  if (leader_.stream.attach(rest.socket) != 0) {
    return wait_again(peer_failure("this process has no descriptor left"));
  }
  state_ = State::kForwarding;
  to_client_.start(rest.received);
  if (state_ == State::kForwarding) to_leader_.start();
  port_.on_dialled(*this, {});
}

void ProxyConnection::wait_again(const PeerError& reason) {
  state_ = State::kWaiting;
  leader_id_ = 0;
  port_.on_dialled(*this, std::unexpected(reason));
}

// --- the conversation -------------------------------------------------------------------------

void ProxyConnection::on_source_end(Pump& pump, int status) {
  if (state_ == State::kClosed) return;
  if (&pump == &to_client_) return close_gracefully();
  if (status != UV_EOF) return close();
  client_input_ended_ = true;
  if (state_ == State::kForwarding) return leader_.stream.end_output();
  // The client may still be reading its last replies: see check().
  if (!to_client_.busy()) close();
}

void ProxyConnection::target_failed(Pump& pump) {
  if (state_ == State::kClosed) return;
  if (&pump == &to_client_) return close();
  // Replies that the leader has sent before it ended are still to be read.
  to_leader_.drop_rest();
}

void ProxyConnection::end(uint64_t quiet_ms) {
  if (state_ == State::kDialling) {
    dialer_.cancel(dial_);
    return wait_again({});
  }
  if (state_ != State::kForwarding) return;
  state_ = State::kEnding;
  since_ms_ = uv_now(loop_);
  close_after_idle_ms_ = quiet_ms;
  to_leader_.pause();
  end_requests();
}

// The leader gives a client that sends no more only a second for its replies, because a client that
// crashed looks the same. So the proxy passes the end of the input on only after the leader has
// replied.
void ProxyConnection::end_requests() {
  if (!client_input_ended_ && !awaits_reply_) leader_.stream.end_output();
}

void ProxyConnection::close_gracefully() {
  if (state_ == State::kLingering || state_ == State::kClosed) return;
  state_ = State::kLingering;
  since_ms_ = uv_now(loop_);
  if (client_input_ended_ && !to_client_.busy()) return close();
  // Start the timer for check(), because the client may never close its side.
  port_.watch();
  client_.stream.end_output();
  if (!client_input_ended_) to_leader_.drop_rest();
}

bool ProxyConnection::check() {
  const uint64_t now = uv_now(loop_);
  const uint64_t lasted_ms = now - since_ms_;
  switch (state_) {
    case State::kEnding:
      // While the client reads slowly, the leader may have more replies.
      if (!to_client_.busy() &&
          now - std::max(since_ms_, to_client_.last_activity_ms()) >= close_after_idle_ms_) {
        close_gracefully();
      } else if (now - std::max(since_ms_, to_client_.last_activity_ms()) >= kStallMs) {
        close();
      }
      return true;
    case State::kLingering:
      if (lasted_ms >= kProxyLingerMs || client_input_ended_) {
        if (!to_client_.busy() ||
            now - std::max(since_ms_, to_client_.last_activity_ms()) >= kStallMs)
          close();
      }
      return true;
    case State::kWaiting:
    case State::kDialling:
      return true;
    case State::kForwarding:
      // Close if the client has stalled and the leader has hung up. The leader's socket is not read
      // while the client takes nothing, so its EOF must be polled for.
      if (to_client_.busy() && now - to_client_.last_activity_ms() >= kStallMs &&
          leader_.stream.socket().has_hung_up()) {
        close();
      }
      return false;
    case State::kClosed:
      return false;
  }
  return false;
}

// --- the end ----------------------------------------------------------------------------------

void ProxyConnection::close() {
  if (state_ == State::kClosed) return;
  state_ = State::kClosed;
  dialer_.cancel(dial_);
  client_.stream.close();
  leader_.stream.close();
}

void ProxyConnection::Side::on_received(size_t bytes) {
  proxy_.awaits_reply_ = this == &proxy_.client_;
  if (proxy_.state_ == State::kEnding) proxy_.end_requests();
  input_.received(bytes);
}

void ProxyConnection::Side::on_closed() {
  if (--proxy_.open_sides_ == 0) proxy_.port_.gone(proxy_);
}

}  // namespace raftkv::server
