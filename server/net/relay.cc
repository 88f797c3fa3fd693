#include "server/net/relay.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/tls/stream.h"
#include "server/net/shed_queue.h"
#include "server/net/sockets.h"

namespace raftkv::server {
namespace {

constexpr size_t kRelayReadBytesMin = size_t{2} << 10;
constexpr uint64_t kRelayLingerMs = 1000;
// Once the connection is ending, a client that reads nothing for this time is disconnected, and
// loses its unread replies.
constexpr uint64_t kRelayStallMs = 10'000;

}  // namespace

Relay::Relay(uv_loop_t* loop, std::span<char> buffer, Owner& owner)
    : owner_(owner),
      client_side_(*this, to_server_, to_client_),
      server_side_(*this, to_client_, to_server_),
      client_(loop, client_side_),
      server_(loop, server_side_),
      to_server_(client_, server_, buffer, *this),
      to_client_(server_, client_, buffer, *this) {}

size_t Relay::measure_memory() const {
  return queued_bytes(client_.socket().descriptor()) + to_client_.kept_bytes() +
         server_.buffered_input() + (client_.tls() != nullptr ? client_.tls()->memory() : 0);
}

OpenSocket Relay::take_client() {
  RAFTKV_CHECK(state_ == State::kWaiting,
               "the relay is no longer waiting, so it may have forwarded the client's bytes");
  OpenSocket socket = client_.detach();
  close();
  return socket;
}

void Relay::refuse(std::string_view words) {
  const ByteStream::Piece piece = ByteStream::piece(words);
  if (!words.empty() && !has_forwarded_ && !client_.is_closing()) client_.try_write({&piece, 1});
  close();
}

void Relay::open(Multiplexer& server, std::string_view description) {
  RAFTKV_CHECK(state_ == State::kWaiting, "a client was passed on while its relay was not waiting");
  state_ = State::kOpening;
  server_.open(server, description);
}

void Relay::accept(Multiplexer& server, uint64_t id) {
  always_lingers_ = false;
  server_.accept(server, id);
  start();
}

void Relay::on_answer(int status) {
  if (status != 0) return server_.close();
  if (!server_.reports_login() && !client_.certificate_name().empty()) log_in();
  start();
  owner_.on_opened(*this, true);
}

void Relay::start() {
  state_ = State::kForwarding;
  to_client_.start();
  to_server_.start();
}

// A server of release 1.1 or older does not report logins. Its client counts as logged in as soon
// as it might be, by a certificate or a request, so that no user is ever shed.
void Relay::log_in() {
  if (std::exchange(stranger_, false)) owner_.on_login(*this);
}

// --- the conversation -------------------------------------------------------------------------

// Requests for which the server has no room stay in the kernel. Some must be read anyway, because
// only a pending write makes the pump wait.
std::span<char> Relay::Side::space() {
  const std::span<char> all = input_.space();
  if (!is_client() || relay_.state_ != State::kForwarding) return all;
  const size_t room = std::clamp(relay_.server_.room(), kRelayReadBytesMin, all.size());
  return all.first(std::min(room, relay_.read_allowance()));
}

size_t Relay::read_allowance() {
  if (!stranger_) return SIZE_MAX;
  const uint64_t now = uv_now(client_.loop());  // constant during a turn's reads
  if (std::exchange(turn_ms_, now) != now) turn_bytes_ = 0;
  return Stranger::kReadBytes - turn_bytes_;
}

void Relay::Side::on_received(size_t bytes) {
  relay_.awaits_reply_ = is_client();
  if (is_client()) {
    relay_.has_forwarded_ = true;
    relay_.turn_bytes_ += bytes;
    if (!relay_.server_.reports_login()) relay_.log_in();
  }
  if (relay_.state_ == State::kEnding) relay_.end_requests();
  input_.received(bytes);
}

void Relay::on_source_end(Pump& pump, int status) {
  if (state_ == State::kClosed) return;
  if (status != UV_EOF) return reset();
  if (&pump == &to_client_) {
    return always_lingers_ || !server_.has_hung_up() ? close_gracefully() : close();
  }
  client_input_ended_ = true;
  if (state_ == State::kForwarding) return server_.end_output();
  // The client may still be reading its last replies: see check().
  if (!to_client_.busy()) close();
}

void Relay::target_failed(Pump& pump) {
  if (state_ == State::kClosed) return;
  if (&pump == &to_client_) return reset();
  // Replies that the server has sent before it ended are still to be read.
  drop_requests();
}

// A stranger's input is left unread: even dropping it costs CPU time.
void Relay::drop_requests() {
  stranger_ ? to_server_.pause() : to_server_.drop_rest();
}

void Relay::end(uint64_t quiet_ms) {
  if (state_ == State::kOpening) return server_.close();
  if (state_ != State::kForwarding) return;
  state_ = State::kEnding;
  since_ms_ = uv_now(client_.loop());
  close_after_idle_ms_ = quiet_ms;
  to_server_.pause();
  end_requests();
}

// The server gives a client that sends no more only a second for its replies, because a client that
// crashed looks the same. So the relay passes the end of the input on only after the server has
// replied.
void Relay::end_requests() {
  if (!client_input_ended_ && !awaits_reply_) server_.end_output();
}

void Relay::close_gracefully() {
  if (state_ == State::kLingering || state_ == State::kClosed) return;
  state_ = State::kLingering;
  since_ms_ = uv_now(client_.loop());
  server_.close();
  to_client_.pause();
  if (client_input_ended_ && !to_client_.busy()) return close();
  // Start the timer for check(), because the client may never close its side.
  owner_.watch();
  client_.end_output();
  if (!client_input_ended_) drop_requests();
}

bool Relay::check() {
  const uint64_t now = uv_now(client_.loop());
  const uint64_t quiet_ms = now - std::max(since_ms_, to_client_.last_activity_ms());
  switch (state_) {
    case State::kEnding:
      // While the client reads slowly, the server may have more replies.
      if (!to_client_.busy() && quiet_ms >= close_after_idle_ms_) {
        close_gracefully();
      } else if (quiet_ms >= kRelayStallMs) {
        close();
      }
      return true;
    case State::kLingering:
      if (now - since_ms_ >= kRelayLingerMs || client_input_ended_) {
        if (stranger_ || !to_client_.busy() || quiet_ms >= kRelayStallMs) close();
      }
      return true;
    case State::kWaiting:
    case State::kOpening:
      return true;
    case State::kForwarding:
      server_.report_pending_input(client_.buffered_input() + to_server_.kept_bytes());
      // The server's stream is not read while the client takes nothing, so its end is not reported.
      if (to_client_.busy() && quiet_ms >= kRelayStallMs && server_.has_hung_up()) close();
      return false;
    case State::kClosed:
      return false;
  }
  return false;
}

// --- the end ----------------------------------------------------------------------------------

// One side has failed, or has dropped the connection. The other one learns that at once.
void Relay::reset() {
  client_.reset();
  server_.reset();
  close();
}

void Relay::close() {
  state_ = State::kClosed;
  // The kernel would keep a stranger's unread replies for minutes, outside of any limit.
  if (stranger_ && has_forwarded_ &&
      queued_bytes(client_.socket().descriptor()) > Stranger::kReadBytes)
    client_.reset();
  client_.close();
  server_.close();
}

void Relay::Side::on_closed() {
  relay_.client_closed_ |= is_client();
  relay_.on_stream_closed();
}

void Relay::on_stream_closed() {
  if (client_closed_ && !server_.is_attached()) return owner_.gone(*this);
  if (state_ != State::kOpening) return;
  state_ = State::kWaiting;
  owner_.on_opened(*this, false);
}

}  // namespace raftkv::server
