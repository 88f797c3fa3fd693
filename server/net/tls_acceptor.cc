#include "server/net/tls_acceptor.h"

#include <glog/logging.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"

namespace raftkv::server {

namespace {

constexpr std::string_view kTooMany = "too many handshakes are in progress";
constexpr uint64_t kHandshakeTickMsMax = 50;

}  // namespace

class TlsAcceptor::Candidate final : private ByteStream::Owner {
 public:
  Candidate(TlsAcceptor& acceptor, uint64_t id)
      : acceptor_(acceptor),
        id_(id),
        accepted_ms_(uv_now(acceptor.loop_)),
        stream_(acceptor.loop_, *this) {
    ++acceptor_.policy_.handshakes;
  }

  void accept(ListeningSocket& listener) {
    if (stream_.accept(listener) != 0) return close();
    remote_ = stream_.socket().remote_end();
    acceptor_.open_candidates_.push(*this, source_of(remote_));
    stream_.await_input();
  }

  void step_handshake() {
    leave_queue();
    if (stream_.tls() == nullptr) {
      // Skip the costly signature for a client that hung up while queued. Under overload, that
      // work would keep the queue so long that the next clients give up, too.
      if (stream_.socket().has_hung_up()) return fail("the remote side closed the connection");
      stream_.start_tls(tls::Stream::accept(tls_config_->context, tls_config_->clients));
      begun_ms_ = uv_now(acceptor_.loop_);
      acceptor_.begun_.push(*this, source_of(remote_));
    }
    const auto done = stream_.step_handshake();
    if (!done) return fail(done.error().text);
    if (*done) return hand_over();
    if (!stream_.tls()->is_reading_hello()) return acceptor_.in_hello_.remove(*this);
    acceptor_.in_hello_.push(*this, source_of(remote_));
    if (acceptor_.in_hello_.size() > kInHelloMax) acceptor_.in_hello_.pop().give_up(kTooMany);
  }

  // Ends the wait for a handshake, on timeout or overload. A TLS client speaks first, so a client
  // that is still silent is served as plain text, unless TLS is required. All others are closed.
  void give_up(std::string_view why) {
    if (stream_.is_closing()) return;
    if (tls_config_) return fail(why);
    if (tls_config().mode == TlsMode::kRequire) return close();
    on_input_waiting();
    if (tls_config_) return fail(why);
    if (!stream_.is_closing()) hand_over();
  }

  void close() {
    if (stream_.is_closing()) return;
    if (queue_position_) leave_queue();
    acceptor_.open_candidates_.remove(*this);
    acceptor_.begun_.remove(*this);
    acceptor_.in_hello_.remove(*this);
    --acceptor_.policy_.handshakes;
    stream_.close();
  }

  uint64_t accepted_ms() const { return accepted_ms_; }
  const sockaddr_storage& remote() const { return remote_; }

 private:
  friend class TlsAcceptor;

  const TlsPortConfig& tls_config() const { return acceptor_.policy_.config; }

  std::list<Candidate*>& queue() {
    return stream_.tls() == nullptr ? acceptor_.first_steps_ : acceptor_.later_steps_;
  }
  void leave_queue() { queue().erase(*std::exchange(queue_position_, std::nullopt)); }

  void on_input_waiting() override {
    if (tls_config_) return acceptor_.enqueue(*this);
    std::array<char, 3> first;
    const ssize_t bytes =
        ::recv(stream_.socket().descriptor(), first.data(), first.size(), MSG_PEEK);
    if (bytes < 0 && (errno == EAGAIN || errno == EINTR)) return stream_.await_input();
    // Closed before its first byte. This is not logged, because load balancers probe ports that
    // way.
    if (bytes <= 0) return close();
    // The third byte tells a peer's plain-text hello from an SSL 3 record. If TLS is required both
    // are refused, so both go to OpenSSL, which reads the whole record and answers with an alert.
    const size_t telling = tls_config().mode == TlsMode::kRequire ? 2 : first.size();
    const bool is_tls =
        tls::begins_handshake({first.data(), std::min(telling, static_cast<size_t>(bytes))});
    if (is_tls && tls_config().mode != TlsMode::kOff) {
      tls_config_ = tls_config();
      return acceptor_.enqueue(*this);
    }
    if (tls_config().mode != TlsMode::kRequire) return hand_over();
    const ByteStream::Piece refusal = ByteStream::piece(acceptor_.policy_.plain_refusal);
    stream_.try_write({&refusal, 1});
    fail("the client is not using TLS, but --tls=require is set");
  }

  void hand_over() {
    OpenSocket socket = stream_.detach();
    close();
    acceptor_.ready_(std::move(socket));
  }

  void fail(std::string_view why) {
    acceptor_.report(*this, why);
    // Unread input would cause a reset, which could destroy the refusal on its way.
    std::array<char, 4096> dropped;
    ::recv(stream_.socket().descriptor(), dropped.data(), dropped.size(), 0);
    close();
  }

  // The stream is never read, and never given bytes to keep.
  std::span<char> space() override { return {}; }
  void on_received(size_t) override {}
  void on_input_end(int) override {}
  void on_written(int) override {}

  void on_closed() override {
    TlsAcceptor& acceptor = acceptor_;
    acceptor.candidates_.erase(uint64_t{id_});
    acceptor.finish_if_closed();
  }

  TlsAcceptor& acceptor_;
  const uint64_t id_;
  const uint64_t accepted_ms_;
  ByteStream stream_;
  sockaddr_storage remote_{};
  std::optional<TlsPortConfig> tls_config_;  // set if it speaks TLS
  uint64_t begun_ms_ = 0;
  std::optional<std::list<Candidate*>::iterator> queue_position_;  // in queue()
};

TlsAcceptor::TlsAcceptor(uv_loop_t* loop, TlsPolicy& policy, const char* purpose, Ready ready)
    : loop_(loop), policy_(policy), purpose_(purpose), ready_(std::move(ready)) {
  RAFTKV_CHECK(uv_idle_init(loop, &each_turn_) == 0, "could not initialize a libuv handle");
  RAFTKV_CHECK(uv_timer_init(loop, &timer_) == 0, "could not initialize a libuv handle");
  each_turn_.data = timer_.data = this;
}

TlsAcceptor::~TlsAcceptor() {
  RAFTKV_CHECK(open_handles_ == 0 && candidates_.empty(),
               "a TLS acceptor was destroyed before close() completed");
}

void TlsAcceptor::accept(ListeningSocket& listener) {
  const uint64_t id = ++last_id_;
  candidates_.emplace(id, std::make_unique<Candidate>(*this, id)).first->second->accept(listener);
  if (open_candidates_.size() > kHandshakesMin && policy_.handshakes > policy_.handshakes_max()) {
    open_candidates_.pop().give_up(kTooMany);
  }
  if (uv_is_active(reinterpret_cast<uv_handle_t*>(&timer_)) != 0) return;
  const uint64_t tick_ms = std::min(kHandshakeTickMsMax, policy_.handshake_timeout_ms / 8 + 1);
  uv_timer_start(
      &timer_,
      [](uv_timer_t* timer) { static_cast<TlsAcceptor*>(timer->data)->expire_handshakes(); },
      tick_ms, tick_ms);
}

void TlsAcceptor::enqueue(Candidate& candidate) {
  candidate.queue_position_ = candidate.queue().insert(candidate.queue().end(), &candidate);
  run_in_each_turn();
}

void TlsAcceptor::run_in_each_turn() {
  uv_idle_start(&each_turn_, [](uv_idle_t* idle) {
    static_cast<TlsAcceptor*>(idle->data)->run_queued_handshakes();
  });
}

// First and later steps alternate. So the clients of a crowd are served before all have begun, and
// a stranger who sends single bytes does not keep others from beginning.
void TlsAcceptor::run_queued_handshakes() {
  const uint64_t began_ns = uv_hrtime();
  for (bool first_round = true; uv_hrtime() - began_ns < kTurnNs || first_round;
       first_round = false) {
    const bool continues = !later_steps_.empty();
    if (continues) later_steps_.front()->step_handshake();
    const bool begins = !first_steps_.empty() && make_room();
    if (begins) first_steps_.front()->step_handshake();
    if (continues || begins) continue;
    // Stops only in a turn without work: the loop must not sleep before it has ended this turn.
    if (first_round) uv_idle_stop(&each_turn_);
    return;
  }
}

// True if one more handshake may begin.
bool TlsAcceptor::make_room() {
  if (begun_.size() < kBegunMax) return true;
  Candidate& slowest = begun_.next();
  const uint64_t patience_ms = kQueueMs * kBegunMax / std::max(kBegunMax, first_steps_.size());
  if (uv_now(loop_) - slowest.begun_ms_ < patience_ms) return false;
  slowest.give_up(kTooMany);
  return true;
}

void TlsAcceptor::expire_handshakes() {
  if (candidates_.empty()) uv_timer_stop(&timer_);
  if (!first_steps_.empty()) run_in_each_turn();
  for (const auto& [id, candidate] : candidates_) {
    if (uv_now(loop_) - candidate->accepted_ms() < policy_.handshake_timeout_ms) return;
    candidate->give_up("the handshake timed out");
  }
}

void TlsAcceptor::report(const Candidate& candidate, std::string_view failure) {
  ++policy_.failures;
  if (!failures_.should_log(failure, uv_now(loop_))) return;
  LOG(WARNING) << "could not establish a TLS connection with " << format_address(candidate.remote())
               << " on the port for " << purpose_ << ": " << failure << failures_.suffix();
}

void TlsAcceptor::close(std::function<void()> closed) {
  closed_ = std::move(closed);
  for (const auto& [id, candidate] : candidates_) candidate->close();
  for (auto* each :
       {reinterpret_cast<uv_handle_t*>(&each_turn_), reinterpret_cast<uv_handle_t*>(&timer_)}) {
    uv_close(each, [](uv_handle_t* handle) {
      auto* self = static_cast<TlsAcceptor*>(handle->data);
      --self->open_handles_;
      self->finish_if_closed();
    });
  }
}

void TlsAcceptor::finish_if_closed() {
  if (open_handles_ == 0 && candidates_.empty()) std::exchange(closed_, nullptr)();
}

}  // namespace raftkv::server
