#include "server/peer/dialer.h"

#include <fmt/format.h>

#include <optional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "server/peer/handshake.h"
#include "server/peer/peer_registry.h"

namespace raftkv::server {
namespace {

// Each attempt does a new DNS lookup, because a member may come back with another address. If the
// lookup takes longer than this, the attempt uses the cached address, if there is one.
constexpr uint64_t kFreshAnswerMs = 100;

}  // namespace

// One outgoing connection, from DNS lookup to the end of the handshake. It deletes itself when it
// is over, which may happen inside any of its public functions.
class Dialer::Attempt final : public FrameStream::Owner {
 public:
  Attempt(Dialer& dialer, Id id, Request request, Done done)
      : dialer_(dialer), id_(id), request_(std::move(request)), done_(std::move(done)) {}

  void start() {
    since_ms_ = uv_now(dialer_.loop_);
    if (const auto address = numeric_address(request_.host, 0)) return connect(*address);
    dialer_.resolver_.refresh(request_.host);
  }

  void on_lookup(const std::string& host, const std::string& error) {
    if (stream_ == nullptr && host == request_.host && !connect_by_name()) end(error);
  }

  void check() {
    const uint64_t waited_ms = uv_now(dialer_.loop_) - since_ms_;
    if (stream_ == nullptr && waited_ms >= kFreshAnswerMs && connect_by_name()) return;
    if (waited_ms < dialer_.options_.handshake_timeout_ms) return;
    if (stream_ == nullptr) {
      return end(fmt::format("DNS lookup for {} timed out", request_.host));
    }
    stream_->close(handshake_ ? "handshake timed out" : "connection timed out");
  }

  void cancel() {
    if (std::exchange(done_, nullptr) == nullptr) return;
    if (stream_ == nullptr) return dialer_.remove(id_);
    stream_->close("");
  }

 private:
  bool is_join_request() const { return request_.purpose == Purpose::kJoinRequest; }
  // True if the other side need not be a member, so that only the secret counts.
  bool is_to_stranger() const { return is_join_request() || request_.purpose == Purpose::kShard; }

  // Connects to one of the host's cached addresses. False if the resolver has none.
  bool connect_by_name() {
    const auto addresses = dialer_.resolver_.addresses(request_.host);
    if (addresses.empty()) return false;
    connect(addresses[request_.attempt % addresses.size()]);
    return true;
  }

  void connect(const sockaddr_storage& address) {
    since_ms_ = uv_now(dialer_.loop_);
    stream_ = std::make_unique<FrameStream>(
        dialer_.loop_, *this, kHandshakeBytesMax + (is_join_request() ? kJoinRequestBytesMax : 0));
    stream_->connect(with_port(address, request_.port), new_tls_stream());
  }

  // Returns a TLS stream, or null to dial in plain text. The certificate is not verified, as the
  // peer handshake authenticates. The SNI name tells packet captures and test proxies who dials.
  std::unique_ptr<tls::Stream> new_tls_stream() const {
    const PeerOptions& options = dialer_.options_;
    if (options.tls < PeerTls::kPrefer) return nullptr;
    return tls::Stream::connect(options.tls_context,
                                fmt::format("from-{}.raftkv.invalid", options.self_id),
                                tls::Verify::kNo);
  }

  void on_connected() override {
    stream_->set_timeouts(kPeerKeepaliveS, dialer_.options_.silence_max_ms);
    const auto lock = lock_if_any(dialer_.registry_lock_);
    Hello hello = is_to_stranger()
                      ? Hello{.purpose = request_.purpose, .join_request = request_.join_request}
                      : dialer_.registry_.hello(request_.peer_id, request_.purpose);
    hello.cluster_name = dialer_.options_.cluster_name;
    handshake_.emplace(std::move(hello), dialer_.options_.current_secrets(), stream_->channel());
    stream_->send(FrameType::kHello, handshake_->hello());
    stream_->flush();
  }

  Result<> on_frame(const Frame& frame) override {
    const auto step = handshake_->on_frame(frame);
    if (!step) {
      return fail(step.error());
    }
    if (step->welcome) return on_welcome(*step->welcome);
    stream_->send(FrameType::kProof, step->proof);
    stream_->flush();
    return {};
  }

  PeerVerdict validate(const Hello& welcome) {
    if (is_to_stranger()) return {};
    const auto lock = lock_if_any(dialer_.registry_lock_);
    return dialer_.registry_.validate_welcome(welcome, request_.peer_id);
  }

  Result<> on_welcome(const Hello& welcome) {
    if (auto verdict = validate(welcome); !verdict) {
      verdict.error().text.insert(0, "rejected by this node: ");
      return fail(verdict.error());
    }
    std::exchange(done_, nullptr)(Connection{.stream = stream_, .welcome = welcome});
    if (stream_ == nullptr) {
      dialer_.remove(id_);
    } else {
      stream_->close("");
    }
    return {};
  }

  // Closes the stream, which then calls on_closed().
  std::unexpected<Error> fail(const PeerError& error) {
    handshake_error_ = error;
    return std::unexpected<Error>(error.text);
  }

  PeerError::Code connection_failure() const {
    const int error = stream_ != nullptr && stream_->received_total() == 0 ? stream_->error() : 0;
    if (error == UV_ECONNREFUSED) return PeerError::Code::kNotListening;
    const bool closed = error == UV_ECONNRESET || error == UV_EPIPE || error == UV_EOF;
    return closed ? PeerError::Code::kClosedAtOnce : PeerError::Code::kFailed;
  }

  void on_closed(const std::string& reason) override { end(reason); }

  void end(const std::string& reason) {
    const Done done = std::move(done_);
    const Outcome failure =
        std::unexpected(handshake_error_ ? handshake_error_
                                         : PeerError{.code = connection_failure(), .text = reason});
    dialer_.remove(id_);
    if (done) done(failure);
  }

  Dialer& dialer_;
  const Id id_;
  const Request request_;
  Done done_;                            // empty once it was called or cancelled
  uint64_t since_ms_ = 0;                // loop time at which the lookup or the connection began
  std::unique_ptr<FrameStream> stream_;  // null during the lookup
  std::optional<OutgoingHandshake> handshake_;  // once it is connected
  PeerError handshake_error_;
};

Dialer::Dialer(uv_loop_t* loop, const PeerOptions& options, PeerRegistry& registry,
               Mutex* registry_lock)
    : loop_(loop),
      options_(options),
      registry_(registry),
      registry_lock_(registry_lock),
      resolver_(loop, options.look_up, [this](const std::string& host, const std::string& error) {
        for_each_attempt([&](Attempt& attempt) { attempt.on_lookup(host, error); });
      }) {}

Dialer::~Dialer() {
  RAFTKV_CHECK(attempts_.empty(), "a dialer was destroyed before stop() completed");
}

Dialer::Id Dialer::dial(Request request, Done done) {
  const Id id = ++last_id_;
  auto attempt = std::make_unique<Attempt>(*this, id, std::move(request), std::move(done));
  attempts_.emplace(id, std::move(attempt)).first->second->start();
  return id;
}

void Dialer::cancel(Id id) {
  if (const auto found = attempts_.find(id); found != attempts_.end()) found->second->cancel();
}

void Dialer::check() {
  for_each_attempt([](Attempt& attempt) { attempt.check(); });
}

void Dialer::stop(std::function<void()> stopped) {
  resolver_.stop();
  for_each_attempt([](Attempt& attempt) { attempt.cancel(); });
  if (attempts_.empty()) return stopped();
  stopped_ = std::move(stopped);
}

void Dialer::for_each_attempt(const std::function<void(Attempt&)>& visit) {
  std::vector<Id> ids;
  for (const auto& [id, attempt] : attempts_) ids.push_back(id);
  for (const Id id : ids) {
    if (const auto found = attempts_.find(id); found != attempts_.end()) visit(*found->second);
  }
}

void Dialer::remove(Id id) {
  attempts_.erase(id);
  // The callback may destroy this object.
  if (attempts_.empty() && stopped_) std::exchange(stopped_, nullptr)();
}

}  // namespace raftkv::server
