#include "server/proxy/relay.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "server/net/client_options.h"
#include "server/peer/fault.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kCallMs = 2000;
constexpr uint64_t kRelayLingerMs = 1000;
// A client loses its last replies if it reads nothing for this time.
constexpr uint64_t kPatienceMs = 10'000;

}  // namespace

Relay::Relay(uv_loop_t* loop, std::span<char> buffer, Port& port)
    : loop_(loop),
      port_(port),
      accepted_ms_(uv_now(loop)),
      client_(loop, *this, up_, down_),
      leader_(loop, *this, down_, up_),
      up_(client_.stream, leader_.stream, buffer, *this),
      down_(leader_.stream, client_.stream, buffer, *this) {}

Relay::~Relay() {
  CHECK(sides_ == 0 && stream_ == nullptr) << "a relay ends by gone()";
}

int Relay::accept(ListeningSocket& listener) {
  const int error = client_.stream.accept(listener);
  if (error != 0) return error;
  client_.stream.set_tcp_options(kClientKeepaliveS);
  const sockaddr_storage remote = client_.stream.remote_end();
  source_ = {.address = format_address(remote),
             .local_address = format_address(client_.stream.local_end()),
             .from_loopback = is_loopback(remote)};
  return 0;
}

OpenSocket Relay::take_client() {
  CHECK(waits()) << "bytes of this client may be elsewhere";
  OpenSocket socket = client_.stream.detach();
  close();
  return socket;
}

void Relay::refuse(std::string_view words) {
  const ByteStream::Piece piece = ByteStream::piece(words);
  client_.stream.try_write({&piece, 1});
  close();
}

// --- the call ---------------------------------------------------------------------------------

void Relay::call(Introduction leader, uint64_t term) {
  CHECK(waits() && stream_ == nullptr);
  state_ = State::kCalling;
  since_ms_ = uv_now(loop_);
  leader_id_ = leader.hello.target_id;
  term_ = term;
  greeting_.emplace(std::move(leader.hello), leader.secrets);
  stream_ = std::make_unique<FrameStream>(loop_, *this, kHandshakeBytesMax);
  stream_->connect(leader.address);
}

void Relay::on_connected() {
  stream_->send(FrameType::kHello, greeting_->hello());
  stream_->flush();
}

std::expected<void, std::string> Relay::on_frame(const Frame& frame) {
  const auto step = greeting_->on_frame(frame);
  if (!step) return fault(step.error());
  if (!step->welcome) {
    stream_->send(FrameType::kProof, step->proof);
    stream_->flush();
    return {};
  }
  if (const auto verdict = port_.judge_answer(*step->welcome, leader_id_); !verdict) {
    return fault("we refuse it: " + verdict.error());
  }
  return carry();
}

std::expected<void, std::string> Relay::carry() {
  FrameStream::Rest rest = stream_->hand_over("this process has no descriptor left");
  const int error = leader_.stream.attach(rest.socket);
  // The stream closes already, and on_closed() tells the port.
  if (error != 0) return {};
  state_ = State::kCarrying;
  greeting_.reset();
  down_.start(rest.received);
  if (state_ == State::kCarrying) up_.start();
  port_.called(*this, {});
  return {};
}

void Relay::on_closed(const std::string& reason) {
  stream_.reset();
  if (state_ == State::kClosed) return closed_one();
  if (state_ != State::kCalling) return;
  state_ = State::kWaiting;
  leader_id_ = 0;
  greeting_.reset();
  port_.called(*this, fault(reason));
}

// --- the conversation -------------------------------------------------------------------------

void Relay::source_over(Pump& pump, int status) {
  if (state_ == State::kClosed) return;
  if (&pump == &down_) return part();
  if (status != UV_EOF) return close();
  client_over_ = true;
  if (state_ == State::kCarrying) return leader_.stream.end_output();
  // The client may still be reading its last replies: see check().
  if (!down_.busy()) close();
}

void Relay::target_failed(Pump& pump) {
  if (state_ == State::kClosed) return;
  if (&pump == &down_) return close();
  // Replies that the leader has sent before it ended are still to be read.
  up_.drop_rest();
}

void Relay::end(uint64_t quiet_ms) {
  if (state_ == State::kCalling) return stream_->close("");
  if (state_ != State::kCarrying) return;
  state_ = State::kEnding;
  since_ms_ = uv_now(loop_);
  quiet_ms_ = quiet_ms;
  up_.pause();
  end_requests();
}

// The leader gives a client that sends no more only a second for its replies, because a client that
// crashed looks the same. So the relay passes the end of the input on only after the leader has
// replied.
void Relay::end_requests() {
  if (!client_over_ && !awaits_reply_) leader_.stream.end_output();
}

void Relay::part() {
  if (state_ == State::kLingering || state_ == State::kClosed) return;
  state_ = State::kLingering;
  since_ms_ = uv_now(loop_);
  if (client_over_ && !down_.busy()) return close();
  // The client may never close.
  port_.watch();
  client_.stream.end_output();
  if (!client_over_) up_.drop_rest();
}

bool Relay::check() {
  const uint64_t now = uv_now(loop_);
  const uint64_t lasted_ms = now - since_ms_;
  switch (state_) {
    case State::kCalling:
      if (lasted_ms >= kCallMs) stream_->close("no answer to the handshake in time");
      return true;
    case State::kEnding:
      // While the client reads slowly, the leader may have more replies.
      if (!down_.busy() && now - std::max(since_ms_, down_.moved_ms()) >= quiet_ms_) {
        part();
      } else if (now - std::max(since_ms_, down_.moved_ms()) >= kPatienceMs) {
        close();
      }
      return true;
    case State::kLingering:
      if (lasted_ms >= kRelayLingerMs || client_over_) {
        if (!down_.busy() || now - std::max(since_ms_, down_.moved_ms()) >= kPatienceMs) close();
      }
      return true;
    case State::kWaiting:
      return true;
    case State::kCarrying:
      // The leader is not read while the client takes nothing, so its end is not reported.
      if (down_.busy() && now - down_.moved_ms() >= kPatienceMs && leader_.stream.has_hung_up()) {
        close();
      }
      return false;
    case State::kClosed:
      return false;
  }
  return false;
}

// --- the end ----------------------------------------------------------------------------------

void Relay::close() {
  if (state_ == State::kClosed) return;
  state_ = State::kClosed;
  if (stream_ != nullptr) stream_->close("");
  client_.stream.close();
  leader_.stream.close();
}

void Relay::Side::on_received(size_t bytes) {
  relay_.awaits_reply_ = this == &relay_.client_;
  if (relay_.state_ == State::kEnding) relay_.end_requests();
  input_.received(bytes);
}

void Relay::Side::on_closed() {
  --relay_.sides_;
  relay_.closed_one();
}

void Relay::closed_one() {
  if (sides_ == 0 && stream_ == nullptr) port_.gone(*this);
}

}  // namespace raftkv::server
