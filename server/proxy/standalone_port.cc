#include "server/proxy/standalone_port.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kTickMs = 20;
// The timer's interval while all connections only forward bytes, and no timeout is pending.
constexpr uint64_t kSlowTickMs = 1000;
// How long a new connection waits while no leader takes it: kWaitElectionTimeouts, which is longer
// than an election, and at least kWaitMsMin.
constexpr uint64_t kWaitElectionTimeouts = 5;
constexpr uint64_t kWaitMsMin = 2000;
// After a leader change, a proxied connection is closed once the old leader has been silent for
// this time. A live leader closes its connections itself, so a silent one has crashed.
constexpr uint64_t kDrainMs = 250;
// After this time without a leader, the connections to the last leader are closed.
constexpr uint64_t kLeaderlessMs = 1000;
// Each dial counts as an unauthenticated connection at the leader's peer port until its handshake
// is over. After a change of leaders, all other nodes dial at the same time.
constexpr size_t kDialsMax = 16;
// Dials fail for a moment at each change of leaders. Failures that last this long are reported.
constexpr uint64_t kFailingMs = 1000;

}  // namespace

StandalonePort::StandalonePort(uv_loop_t* loop, ClientListener& clients, PeerTransport& peers,
                               uint64_t election_timeout_ms)
    : loop_(loop),
      wait_ms_(std::max(kWaitMsMin, kWaitElectionTimeouts * election_timeout_ms)),
      clients_(clients),
      peers_(peers),
      dialer_(peers.make_dialer(loop)),
      buffer_(std::make_unique_for_overwrite<char[]>(Pump::kBufferBytes)) {}

StandalonePort::~StandalonePort() {
  RAFTKV_CHECK(open_handles_ == 0 && proxies_.empty(),
               "the standalone port was destroyed before stop() was done");
}

std::expected<void, std::string> StandalonePort::start(const std::string& host, uint16_t port) {
  if (!host.empty()) {
    const ListenRequest request{.host = host,
                                .port = port,
                                .purpose = "standalone clients",
                                .flag = "--standalone_listen",
                                .backlog = kClientBacklog,
                                .tls = &clients_.tls()};
    auto opened = listener_.open(loop_, request, [this](int status) { accept(listener_, status); });
    if (!opened) return opened;
  }
  RAFTKV_CHECK(uv_timer_init(loop_, &timer_) == 0, "libuv can't make a handle");
  timer_.data = this;
  ++open_handles_;
  if (listener_.is_open()) begin_listening();
  return {};
}

std::expected<void, std::string> StandalonePort::listen_unix(const std::string& path,
                                                             uint32_t mode) {
  if (path.empty()) return {};
  auto opened = unix_listener_.open_unix(loop_, path, mode, kClientBacklog,
                                         [this](int status) { accept(unix_listener_, status); });
  if (opened) begin_listening();
  return opened;
}

void StandalonePort::begin_listening() {
  ++open_handles_;
  clients_.prepare_for_proxying();
  watch();
}

void StandalonePort::accept(ListeningSocket& listener, int status) {
  if (status != 0) {
    LOG_EVERY_N(WARNING, 1000) << "can't accept a client: " << uv_strerror(status);
    return;
  }
  auto made = std::make_unique<ProxyConnection>(loop_, std::span(buffer_.get(), Pump::kBufferBytes),
                                                *dialer_, *this);
  ProxyConnection& proxy = *made;
  Entry& entry = proxies_[&proxy];
  entry.proxy = std::move(made);
  if (proxy.accept(listener, clients_.options().keepalive_s) != 0) return proxy.close();
  watch();
  // The leader serves the client directly, without reserving the two descriptors of a proxied
  // client.
  if (leader_.here)
    return clients_.serve_standalone(proxy.take_client(), proxy.source(), ClientRoute::kDirect);
  const std::string_view why = clients_.reserve_proxy_slot(proxy.source().from_loopback);
  if (!why.empty()) return proxy.refuse(why);
  entry.has_slot = true;
  waiting_.push_back(&proxy);
  serve_waiting();
}

// --- the leader -------------------------------------------------------------------------------

void StandalonePort::follow(const Leader& leader) {
  if (leader == leader_) return;
  const Leader before = std::exchange(leader_, leader);
  dialer_->cancel(std::exchange(probe_, 0));
  clear_failures();
  if (before.here) clients_.disconnect_standalone();
  if (leader.id == 0) {
    if (before.id != 0) leaderless_since_ms_ = uv_now(loop_);
    if (!proxies_.empty()) watch();
    return;
  }
  for (auto& [proxy, entry] : proxies_) {
    if (!proxy->belongs_to(leader.id, leader.term)) proxy->end(kDrainMs);
  }
  retry_at_ms_ = 0;
  if (!proxies_.empty()) watch();
  serve_waiting();
}

void StandalonePort::serve_waiting() {
  if (stopping_ || leader_.id == 0) return;
  if (leader_.here) {
    serve_waiting_locally();
  } else {
    dial_leader();
  }
}

void StandalonePort::serve_waiting_locally() {
  while (!waiting_.empty()) {
    ProxyConnection& proxy = *waiting_.front();
    waiting_.pop_front();
    release_slot(proxies_.at(&proxy));
    clients_.serve_standalone(proxy.take_client(), proxy.source(), ClientRoute::kDirect);
  }
}

void StandalonePort::dial_leader() {
  while (!waiting_.empty() && dials_in_flight_ < kDialsMax && uv_now(loop_) >= retry_at_ms_) {
    ProxyConnection& proxy = *waiting_.front();
    ClientSource source = proxy.source();
    source.password_required = clients_.password_required();
    auto leader = peers_.proxy_request(leader_.id, std::move(source));
    if (!leader) return dial_failed(leader.error());
    waiting_.pop_front();
    ++dials_in_flight_;
    proxy.dial(std::move(*leader), leader_.term);
  }
}

void StandalonePort::on_dialled(ProxyConnection& proxy, const PeerVerdict& result) {
  --dials_in_flight_;
  if (result) {
    leader_last_reached_ms_ = uv_now(loop_);
    clear_failures();
  } else if (stopping_) {
    proxy.close_gracefully();
  } else {
    waiting_.push_front(&proxy);
    if (result.error()) dial_failed(result.error());
  }
  serve_waiting();
}

void StandalonePort::probe_leader() {
  if (!listens() || leader_.id == 0 || leader_.here || probe_ != 0) return;
  auto leader = peers_.proxy_request(leader_.id, ClientSource{});
  if (!leader) return dial_failed(leader.error());
  probe_ = dialer_->dial(std::move(*leader), [this](const Dialer::Result& result) {
    probe_ = 0;
    return result ? clear_failures() : dial_failed(result.error());
  });
}

void StandalonePort::dial_failed(const PeerError& error) {
  const uint64_t now = uv_now(loop_);
  retry_at_ms_ = now + kTickMs;
  // Without a leader the dial was to the previous one, and its failure says nothing new.
  if (leader_.id == 0) return;
  if (!failing_since_ms_) failing_since_ms_ = now;
  if (now - *failing_since_ms_ < kFailingMs) return;
  proxy_error_ = error;
  const std::string reason = error.message();
  if (!failures_.should_log(reason, now)) return;
  LOG(WARNING) << "clients can't be passed on to the leader, node " << leader_.id << ": " << reason
               << failures_.suffix();
}

void StandalonePort::clear_failures() {
  failing_since_ms_.reset();
  proxy_error_ = {};
  failures_.reset();
}

void StandalonePort::serve(OpenSocket socket, const ClientSource& source) {
  if (source.is_probe()) return;
  clients_.serve_standalone(std::move(socket), source, ClientRoute::kProxied);
}

// --- time -------------------------------------------------------------------------------------

void StandalonePort::watch() {
  auto* timer = reinterpret_cast<uv_handle_t*>(&timer_);
  if (uv_is_closing(timer) != 0) return;
  if (uv_is_active(timer) != 0 && uv_timer_get_repeat(&timer_) == kTickMs) return;
  uv_timer_start(
      &timer_, [](uv_timer_t* t) { static_cast<StandalonePort*>(t->data)->check(); }, kTickMs,
      kTickMs);
}

void StandalonePort::check() {
  dialer_->check();
  const uint64_t now = uv_now(loop_);
  bool more = leader_.id == 0 && !proxies_.empty();
  const bool abandoned = leader_.id == 0 && now - leaderless_since_ms_ >= kLeaderlessMs;
  // Closing only begins here, so nothing leaves the map while it is walked.
  for (auto& [proxy, entry] : proxies_) {
    if (abandoned) proxy->end(kDrainMs);
    if (stopping_ && now >= stop_deadline_ms_) proxy->close();
    more |= proxy->check();
  }
  give_up_waiting();
  if (now - slow_tick_ms_ >= kSlowTickMs) {
    slow_tick_ms_ = now;
    drop_hung_up();
    probe_leader();
  }
  serve_waiting();
  if (more || !waiting_.empty()) return;
  if (proxies_.empty() && !listens()) {
    uv_timer_stop(&timer_);
  } else {
    uv_timer_set_repeat(&timer_, kSlowTickMs);
  }
}

// Disconnects clients that have waited too long for a leader. No error is sent: a client library
// would take it for the reply to its first command, while after a plain close it reconnects and
// keeps its commands.
void StandalonePort::give_up_waiting() {
  const uint64_t now = uv_now(loop_);
  while (!waiting_.empty()) {
    ProxyConnection& proxy = *waiting_.front();
    if (now - std::max(proxy.accepted_ms(), leader_last_reached_ms_) < wait_ms_) return;
    waiting_.pop_front();
    proxy.close_gracefully();
    LOG_EVERY_T(WARNING, 10) << "standalone clients are disconnected: for " << wait_ms_ / 1000
                             << " s there was no leader that took them";
  }
}

// Closes waiting clients that have hung up, to free their maxclients slots; they are not read, so
// no EOF is reported. A half-closed client looks the same, so each still waits for kWaitMsMin.
void StandalonePort::drop_hung_up() {
  const uint64_t now = uv_now(loop_);
  for (ProxyConnection* proxy : std::exchange(waiting_, {})) {
    if (now - proxy->accepted_ms() >= kWaitMsMin && proxy->client_has_hung_up()) {
      proxy->close_gracefully();
    } else {
      waiting_.push_back(proxy);
    }
  }
}

// --- the end ----------------------------------------------------------------------------------

void StandalonePort::release_slot(Entry& entry) {
  if (std::exchange(entry.has_slot, false)) clients_.release_proxy_slot();
}

void StandalonePort::gone(ProxyConnection& proxy) {
  const auto entry = proxies_.find(&proxy);
  release_slot(entry->second);
  proxies_.erase(entry);
  finish_if_stopped();
}

void StandalonePort::stop(uint64_t grace_ms, std::function<void()> done) {
  RAFTKV_CHECK(open_handles_ != 0 && !stopping_, "stop() without start(), or twice");
  stopping_ = true;
  done_ = std::move(done);
  stop_deadline_ms_ = uv_now(loop_) + grace_ms;
  dialer_->cancel(std::exchange(probe_, 0));
  for (ListeningSocket* listener : {&listener_, &unix_listener_}) {
    if (!listener->is_open()) continue;
    listener->close([this] {
      --open_handles_;
      finish_if_stopped();
    });
  }
  for (ProxyConnection* proxy : std::exchange(waiting_, {})) proxy->close_gracefully();
  for (auto& [proxy, entry] : proxies_) proxy->end(grace_ms);
  watch();
  ++open_handles_;
  dialer_->stop([this] {
    --open_handles_;
    finish_if_stopped();
  });
}

// The timer goes last: until then it checks the grace period.
void StandalonePort::finish_if_stopped() {
  auto* timer = reinterpret_cast<uv_handle_t*>(&timer_);
  if (!stopping_ || !proxies_.empty() || open_handles_ != 1 || uv_is_closing(timer) != 0) return;
  uv_close(timer, [](uv_handle_t* handle) {
    auto* port = static_cast<StandalonePort*>(handle->data);
    --port->open_handles_;
    // `done` may destroy the port.
    const auto done = std::move(port->done_);
    done();
  });
}

}  // namespace raftkv::server
