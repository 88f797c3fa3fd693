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
    acceptor_.queue_.erase(*std::exchange(queue_position_, std::nullopt));
    // Skip the costly signature for a client that hung up while queued. Under overload, that work
    // would keep the queue so long that the next clients give up, too.
    if (handshake_steps_ == 1 && stream_.socket().has_hung_up())
      return fail("it has closed the connection");
    const auto done = stream_.step_handshake();
    if (!done) return fail(done.error());
    if (*done) hand_over();
  }

  // Ends the wait for a handshake, on timeout or overload. A TLS client speaks first, so a client
  // that is still silent is served as plain text, unless TLS is required. All others are closed.
  void give_up(std::string_view why) {
    if (stream_.is_closing()) return;
    if (stream_.tls() != nullptr) return fail(why);
    if (terms().mode == TlsMode::kRequire) return close();
    on_input_waiting();
    if (stream_.tls() != nullptr) return fail(why);
    if (!stream_.is_closing()) hand_over();
  }

  void close() {
    if (stream_.is_closing()) return;
    if (queue_position_) acceptor_.queue_.erase(*std::exchange(queue_position_, std::nullopt));
    acceptor_.open_candidates_.remove(*this);
    --acceptor_.policy_.handshakes;
    stream_.close();
  }

  uint64_t accepted_ms() const { return accepted_ms_; }
  const sockaddr_storage& remote() const { return remote_; }

 private:
  friend class TlsAcceptor;

  const TlsPortConfig& terms() const { return acceptor_.policy_.terms; }

  void on_input_waiting() override {
    if (stream_.tls() != nullptr) return acceptor_.enqueue(*this);
    std::array<char, 3> first;
    const ssize_t bytes =
        ::recv(stream_.socket().descriptor(), first.data(), first.size(), MSG_PEEK);
    if (bytes < 0 && (errno == EAGAIN || errno == EINTR)) return stream_.await_input();
    // Closed before its first byte. This is not logged, because load balancers probe ports that
    // way.
    if (bytes <= 0) return close();
    // The third byte tells a peer's plain-text hello from an SSL 3 record. If TLS is required both
    // are refused, so both go to OpenSSL, which reads the whole record and answers with an alert.
    const size_t telling = terms().mode == TlsMode::kRequire ? 2 : first.size();
    const bool is_tls =
        tls::begins_handshake({first.data(), std::min(telling, static_cast<size_t>(bytes))});
    if (is_tls && terms().mode != TlsMode::kOff) {
      stream_.start_tls(tls::Session::accept(terms().context, terms().clients));
      return acceptor_.enqueue(*this);
    }
    if (terms().mode != TlsMode::kRequire) return hand_over();
    const ByteStream::Piece refusal = ByteStream::piece(acceptor_.policy_.plain_refusal);
    stream_.try_write({&refusal, 1});
    fail("it does not use TLS, which --tls=require demands");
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
  size_t handshake_steps_ = 0;
  std::optional<std::list<Candidate*>::iterator> queue_position_;  // in the queue
};

TlsAcceptor::TlsAcceptor(uv_loop_t* loop, TlsPolicy& policy, const char* purpose, Ready ready)
    : loop_(loop), policy_(policy), purpose_(purpose), ready_(std::move(ready)) {
  RAFTKV_CHECK(uv_idle_init(loop, &each_turn_) == 0, "libuv can't make a handle");
  RAFTKV_CHECK(uv_timer_init(loop, &timer_) == 0, "libuv can't make a handle");
  each_turn_.data = timer_.data = this;
}

TlsAcceptor::~TlsAcceptor() {
  RAFTKV_CHECK(open_handles_ == 0 && candidates_.empty(), "an acceptor ends by close()");
}

void TlsAcceptor::accept(ListeningSocket& listener) {
  const uint64_t id = ++last_id_;
  candidates_.emplace(id, std::make_unique<Candidate>(*this, id)).first->second->accept(listener);
  if (open_candidates_.size() > kHandshakesMin && policy_.handshakes > policy_.handshakes_max()) {
    open_candidates_.pop().give_up("too many connections are in their handshake");
  }
  if (uv_is_active(reinterpret_cast<uv_handle_t*>(&timer_)) != 0) return;
  const uint64_t tick_ms = policy_.handshake_timeout_ms / 8 + 1;
  uv_timer_start(
      &timer_,
      [](uv_timer_t* timer) { static_cast<TlsAcceptor*>(timer->data)->expire_handshakes(); },
      tick_ms, tick_ms);
}

// The second step usually ends a handshake, so it goes first. Otherwise no client of a crowd would
// be served before all have begun, and on a slow machine all would time out. Only that one step may
// jump the queue, so a stranger gains nothing by sending single bytes.
void TlsAcceptor::enqueue(Candidate& candidate) {
  const bool second = ++candidate.handshake_steps_ == 2;
  candidate.queue_position_ = queue_.insert(second ? queue_.begin() : queue_.end(), &candidate);
  uv_idle_start(&each_turn_, [](uv_idle_t* idle) {
    static_cast<TlsAcceptor*>(idle->data)->run_queued_handshakes();
  });
}

void TlsAcceptor::run_queued_handshakes() {
  // Stops only in a turn without work: the loop must not sleep before it has ended this turn.
  if (queue_.empty()) uv_idle_stop(&each_turn_);
  const uint64_t began_ns = uv_hrtime();
  while (!queue_.empty()) {
    queue_.front()->step_handshake();
    if (uv_hrtime() - began_ns >= kTurnNs) return;
  }
}

void TlsAcceptor::expire_handshakes() {
  if (candidates_.empty()) uv_timer_stop(&timer_);
  for (const auto& [id, candidate] : candidates_) {
    if (uv_now(loop_) - candidate->accepted_ms() < policy_.handshake_timeout_ms) return;
    candidate->give_up("no handshake in time");
  }
}

void TlsAcceptor::report(const Candidate& candidate, std::string_view failure) {
  ++policy_.failures;
  if (!failures_.should_log(failure, uv_now(loop_))) return;
  LOG(WARNING) << "no TLS connection with " << format_address(candidate.remote())
               << " at the port for " << purpose_ << ": " << failure << failures_.suffix();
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
