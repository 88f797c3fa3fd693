#include "server/standalone/standalone_port.h"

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
// A node and its leader give up on each other after this time, plus half an election timeout.
constexpr uint64_t kSilenceMs = 1000;
// How many clients the leader is asked to take at a time. After a failover all come at once, and
// each costs it a few microseconds.
constexpr size_t kOpeningMax = 128;
// If the leader answers a dial, but has not answered on the link for this time, new clients get a
// new link. A firewall may have forgotten the old one, which TCP notices only after many minutes.
constexpr uint64_t kSilentLinkMs = 3000;
// Dials fail for a moment at each change of leaders. Failures that last this long are reported.
constexpr uint64_t kFailingMs = 1000;

ClientChannel channel_of(const tls::Stream* tls_stream) {
  if (tls_stream == nullptr) return ClientChannel::kPlain;
  return tls_stream->has_verified_certificate() ? ClientChannel::kTrusted
                                                : ClientChannel::kAnonymousTls;
}

ClientSource describe_client(const ByteStream& client) {
  const sockaddr_storage remote = client.socket().remote_end();
  const sockaddr_storage local = client.socket().local_end();
  const bool is_unix = local.ss_family == AF_UNIX;
  // The client of a unix socket has no address of its own.
  return {.address = format_address(is_unix ? local : remote),
          .local_address = format_address(local),
          .from_loopback = is_loopback(remote),
          .certificate_name = client.certificate_name(),
          .channel = is_unix ? ClientChannel::kTrusted : channel_of(client.tls())};
}

}  // namespace

StandalonePort::StandalonePort(uv_loop_t* loop, ClientListener& clients, PeerTransport& peers,
                               uint64_t election_timeout_ms)
    : loop_(loop),
      wait_ms_(std::max(kWaitMsMin, kWaitElectionTimeouts * election_timeout_ms)),
      silence_ms_(kSilenceMs + election_timeout_ms / 2),
      clients_(clients),
      peers_(peers),
      dialer_(peers.make_dialer(loop)),
      buffer_(std::make_unique_for_overwrite<char[]>(Pump::kBufferBytes)) {}

StandalonePort::~StandalonePort() {
  RAFTKV_CHECK(open_handles_ == 0 && proxies_.empty() && links_.empty(),
               "the standalone port was destroyed before stop() was done");
}

Result<> StandalonePort::start(const std::string& host, uint16_t port) {
  if (!host.empty()) {
    RAFTKV_TRY(listen({.host = host,
                       .port = port,
                       .purpose = "standalone clients",
                       .flag = "--standalone_listen"}));
  }
  RAFTKV_CHECK(uv_timer_init(loop_, &timer_) == 0, "could not initialize a libuv handle");
  timer_.data = this;
  ++open_handles_;
  watch();  // check() stops the timer again if nothing listens by then
  return {};
}

Result<> StandalonePort::listen(ListenRequest request) {
  request.backlog = kClientBacklog;
  request.tls = &clients_.tls();
  ListeningSocket& listener = listeners_.emplace_back();
  RAFTKV_TRY(
      listener.open(loop_, request, [this, &listener](int status) { accept(listener, status); }));
  ++open_handles_;
  return {};
}

Result<> StandalonePort::listen_unix(const std::string& path, uint32_t mode) {
  if (path.empty()) return {};
  ListeningSocket& listener = listeners_.emplace_back();
  RAFTKV_TRY(listener.open_unix(loop_, path, mode, kClientBacklog,
                                [this, &listener](int status) { accept(listener, status); }));
  ++open_handles_;
  return {};
}

void StandalonePort::accept(ListeningSocket& listener, int status) {
  if (status != 0) {
    LOG_EVERY_N(WARNING, 1000) << "could not accept a client connection: " << uv_strerror(status);
    return;
  }
  auto made = std::make_unique<Relay>(loop_, std::span(buffer_.get(), Pump::kBufferBytes),
                                      static_cast<Relay::Owner&>(*this));
  Relay& relay = *made;
  Entry& entry = proxies_.try_emplace(&relay, *this).first->second;
  entry.relay = std::move(made);
  if (relay.client().accept(listener) != 0) return relay.close();
  relay.client().socket().set_tcp_options(clients_.options().keepalive_s);
  entry.source = describe_client(relay.client());
  entry.accepted_ms = uv_now(loop_);
  if (leader_.here) return clients_.serve_standalone(relay.take_client(), entry.source);
  const std::string_view why = clients_.reserve_proxy_slot(entry.source.from_loopback);
  if (!why.empty()) return relay.refuse(why);
  entry.has_slot = true;
  if (clients_.password_required()) {
    relay.await_login();
    clients_.add_stranger(entry);
  }
  waiting_.push_back(&relay);
  watch();
  serve_waiting();
}

// --- the leader -------------------------------------------------------------------------------

void StandalonePort::follow(const Leader& leader) {
  if (leader == leader_) return;
  const Leader before = std::exchange(leader_, leader);
  dialer_->cancel(std::exchange(dial_, 0));
  clear_failures();
  const bool elected = before.provisional && leader.here && leader.term != 0;
  if (before.here && !elected) clients_.disconnect_standalone();
  if (!proxies_.empty()) watch();
  if (leader.id == 0) {
    if (before.id != 0) leaderless_since_ms_ = uv_now(loop_);
    return;
  }
  if (std::exchange(last_known_, leader) != leader) {
    for (auto& [relay, entry] : proxies_) relay->end(kDrainMs);
    leave_link();
  }
  retry_at_ms_ = 0;
  serve_waiting();
}

// New clients no longer use the link, which closes after its last client.
void StandalonePort::leave_link() {
  if (link_ != nullptr) std::exchange(link_, nullptr)->retire();
}

void StandalonePort::serve_waiting() {
  if (stopping_ || leader_.id == 0 || waiting_.empty()) return;
  if (leader_.here) return serve_waiting_locally();
  if (uv_now(loop_) < retry_at_ms_) return;
  if (link_ == nullptr) return dial_leader();
  while (!waiting_.empty() && link_->multiplexer().opening() < kOpeningMax) {
    Entry& entry = proxies_.at(waiting_.front());
    waiting_.pop_front();
    ClientSource source = entry.source;
    source.password_required = clients_.password_required();
    source.wants_login_report = entry.relay->is_stranger();
    link_->pass_on(*entry.relay, source);
  }
}

void StandalonePort::serve_waiting_locally() {
  while (!waiting_.empty()) {  // serving one client may shed another
    Relay* const relay = waiting_.front();
    waiting_.pop_front();
    Entry& entry = proxies_.at(relay);
    release_slot(entry);
    clients_.serve_standalone(relay->take_client(), entry.source);
  }
}

void StandalonePort::on_opened(Relay& relay, bool accepted) {
  if (accepted) {
    leader_last_reached_ms_ = uv_now(loop_);
  } else if (stopping_) {
    relay.close_gracefully();
  } else {
    const auto accepted_ms = [this](Relay* each) { return proxies_.at(each).accepted_ms; };
    waiting_.insert(std::ranges::upper_bound(waiting_, accepted_ms(&relay), {}, accepted_ms),
                    &relay);
    retry_at_ms_ = uv_now(loop_) + kTickMs;
    watch();
  }
  serve_waiting();
}

void StandalonePort::dial_leader() {
  if (!listens() || leader_.id == 0 || leader_.here || dial_ != 0) return;
  auto leader = peers_.proxy_request(leader_.id);
  if (!leader) return dial_failed(leader.error());
  dial_began_ms_ = uv_now(loop_);
  dial_ = dialer_->dial(std::move(*leader), [this](const Dialer::Outcome& result) {
    dial_ = 0;
    return result ? dialled(result->stream) : dial_failed(result.error());
  });
}

// Keeps the new connection only if there is no link that works.
void StandalonePort::dialled(std::unique_ptr<FrameStream>& stream) {
  clear_failures();
  if (link_ != nullptr) {
    const std::optional<uint64_t> silent_ms = link_->unanswered_ms();
    // If the whole handshake has overtaken a request, the leader may be running a long command.
    // Clients go on waiting for it. A later request may merely be in transit.
    if (silent_ms >= std::max(kTickMs, uv_now(loop_) - dial_began_ms_))
      leader_last_reached_ms_ = uv_now(loop_);
    if (silent_ms < kSilentLinkMs) return;
    for (auto& [relay, entry] : proxies_) {
      if (relay->is_opening()) relay->end(kDrainMs);
    }
    leave_link();
  }
  link_ = &add(
      std::make_unique<ProxyLink>(loop_, static_cast<ProxyLink::Owner&>(*this), std::move(stream)));
  serve_waiting();
}

ProxyLink& StandalonePort::add(std::unique_ptr<ProxyLink> link) {
  ProxyLink& added = *link;
  links_.emplace(&added, std::move(link));
  return added;
}

void StandalonePort::on_disconnected(ProxyLink& link) {
  if (&link == link_) link_ = nullptr;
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
  LOG(WARNING) << "could not proxy client connections to leader node " << leader_.id << ": "
               << reason << failures_.suffix();
}

void StandalonePort::clear_failures() {
  failing_since_ms_.reset();
  proxy_error_ = {};
  failures_.reset();
}

// --- the clients of other nodes ---------------------------------------------------------------

void StandalonePort::serve(OpenSocket socket, PeerProcess from) {
  if (!serves_clients()) return;
  add(std::make_unique<ProxyLink>(loop_, static_cast<ProxyLink::Owner&>(*this), std::move(socket),
                                  from));
}

// A link was authenticated once, and may outlast its node's membership. So it may bring new clients
// only while that node's messages are accepted, too.
void StandalonePort::on_client(ProxyLink& link, uint64_t stream, const ClientSource& source) {
  if (!serves_clients() || !peers_.is_connected_from(link.from())) return;
  if (dismissed_ms_.contains(&link)) return;
  clients_.serve_proxied(link.multiplexer(), stream, link.descriptor(), source);
}

// The node's own timer starts later, when it finds that it has no leader. So its sessions have
// ended here before it disconnects their clients, who may then retry elsewhere.
void StandalonePort::reset_silent_links(const SilenceOf& silence_of) {
  if (!leader_.here) return;
  for (auto& [link, owned] : links_) {
    const uint64_t node = link->from().node_id;
    if (node == 0 || link->silent_ms(silence_of(node)) < silence_ms_) continue;
    if (link->reset()) {
      LOG_EVERY_T(WARNING, 10) << "node " << node
                               << " is unresponsive; closing the client connections "
                               << "that were proxied through it";
    }
  }
}

void StandalonePort::dismiss_clients(const std::function<bool(uint64_t)>& is_leaving) {
  for (auto& [link, owned] : links_) {
    const uint64_t node = link->from().node_id;
    if (node == 0 || !is_leaving(node)) continue;
    if (dismissed_ms_.try_emplace(link, uv_now(loop_)).second) link->retire();
  }
}

bool StandalonePort::close_dismissed_clients() {
  bool all = true;
  for (const auto& [link, since_ms] : dismissed_ms_) {
    all &= clients_.close_at_safe_points(link->multiplexer(), uv_now(loop_) - since_ms);
  }
  return all;
}

// --- time -------------------------------------------------------------------------------------

void StandalonePort::watch() {
  checks_.request();
  tick_fast();
}

void StandalonePort::tick_fast() {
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
  const bool slow_tick = now - slow_tick_ms_ >= kSlowTickMs;
  if (slow_tick) slow_tick_ms_ = now;
  if (slow_tick || stopping_) checks_.request();
  const bool abandoned = leader_.id == 0 && now - leaderless_since_ms_ >= silence_ms_;
  const bool overdue = stopping_ && now >= stop_deadline_ms_;
  // Closing only begins here, so nothing leaves the maps while they are walked.
  checks_.advance(proxies_, kRelaysCheckedPerTick, [&](Entry& entry) {
    Relay* const relay = entry.relay.get();
    if (abandoned) relay->end(kDrainMs);
    if (stopping_ && now >= forward_until_ms_) relay->end(stop_deadline_ms_ - forward_until_ms_);
    if (overdue) relay->close();
    if (relay->is_opening() && has_waited_too_long(entry)) give_up(*relay);
    if (relay->check() || leader_.id == 0) checks_.request();
    if (std::exchange(entry.measured_ms, slow_tick_ms_) != slow_tick_ms_) measure_stranger(entry);
  });
  for (auto& [link, owned] : links_) {
    // The last replies get a moment beyond the grace, in which the listener cuts its clients off.
    if (overdue && now - stop_deadline_ms_ >= kDrainMs) link->close();
    link->check();
  }
  for (; !waiting_.empty() && has_waited_too_long(proxies_.at(waiting_.front()));
       waiting_.pop_front()) {
    give_up(*waiting_.front());
  }
  if (slow_tick) {
    drop_hung_up();
    dial_leader();
  }
  serve_waiting();
  if (checks_.has_work() || stopping_ || !waiting_.empty()) return tick_fast();
  if (proxies_.empty() && !listens()) {
    uv_timer_stop(&timer_);
  } else {
    uv_timer_set_repeat(&timer_, kSlowTickMs);
  }
}

bool StandalonePort::has_waited_too_long(const Entry& entry) const {
  return uv_now(loop_) - std::max(entry.accepted_ms, leader_last_reached_ms_) >= wait_ms_;
}

// Disconnects a client that has waited too long for a leader. No error is sent: a client library
// would take it for the reply to its first command, while after a plain close it reconnects and
// keeps its commands.
void StandalonePort::give_up(Relay& relay) {
  relay.close_gracefully();
  LOG_EVERY_T(WARNING, 10)
      << "disconnecting standalone clients: could not proxy them to a leader within "
      << wait_ms_ / 1000 << " s";
}

// Closes waiting clients that have hung up, to free their maxclients slots; they are not read, so
// no EOF is reported. A half-closed client looks the same, so each still waits for kWaitMsMin.
void StandalonePort::drop_hung_up() {
  const uint64_t now = uv_now(loop_);
  for (Relay* relay : std::exchange(waiting_, {})) {
    if (now - proxies_.at(relay).accepted_ms >= kWaitMsMin &&
        relay->client().socket().has_hung_up()) {
      relay->close_gracefully();
    } else {
      waiting_.push_back(relay);
    }
  }
}

// --- strangers --------------------------------------------------------------------------------

// Clients that wait for a leader are not counted: they have had no chance to log in, and during a
// failover they are all the clients.
void StandalonePort::measure_stranger(Entry& entry) {
  if (!entry.has_slot || !entry.relay->is_stranger() || entry.relay->is_waiting()) return;
  const size_t bytes = entry.relay->measure_memory();
  clients_.count_stranger_bytes(std::exchange(entry.stranger_bytes, bytes), bytes);
}

void StandalonePort::on_login(Relay& relay) {
  forget_stranger(proxies_.at(&relay));
}

void StandalonePort::forget_stranger(Entry& entry) {
  clients_.count_stranger_bytes(std::exchange(entry.stranger_bytes, 0), 0);
  clients_.remove_stranger(entry);
}

void StandalonePort::shed(Entry& entry, std::string_view reply) {
  if (entry.relay->is_waiting()) std::erase(waiting_, entry.relay.get());
  release_slot(entry);
  entry.relay->refuse(reply);
}

// --- the end ----------------------------------------------------------------------------------

void StandalonePort::release_slot(Entry& entry) {
  forget_stranger(entry);
  if (std::exchange(entry.has_slot, false)) clients_.release_proxy_slot();
}

void StandalonePort::gone(Relay& relay) {
  const auto entry = proxies_.find(&relay);
  release_slot(entry->second);
  proxies_.erase(entry);
  finish_if_stopped();
}

void StandalonePort::gone(ProxyLink& link) {
  dismissed_ms_.erase(&link);
  links_.erase(&link);
  finish_if_stopped();
}

void StandalonePort::stop(uint64_t grace_ms, std::function<void()> done) {
  RAFTKV_CHECK(open_handles_ != 0 && !stopping_, "stop() without start(), or twice");
  stopping_ = true;
  done_ = std::move(done);
  forward_until_ms_ = uv_now(loop_) + clients_.options().safe_point_timeout_ms;
  stop_deadline_ms_ = forward_until_ms_ + grace_ms;
  dialer_->cancel(std::exchange(dial_, 0));
  for (ListeningSocket& listener : listeners_) {
    if (!listener.is_open()) continue;
    listener.close([this] {
      --open_handles_;
      finish_if_stopped();
    });
  }
  for (Relay* relay : std::exchange(waiting_, {})) relay->close_gracefully();
  for (auto& [relay, entry] : proxies_) {
    if (relay->is_opening()) relay->end(grace_ms);
  }
  for (auto& [link, owned] : links_) link->retire();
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
  if (!stopping_ || !proxies_.empty() || !links_.empty()) return;
  if (open_handles_ != 1 || uv_is_closing(timer) != 0) return;
  uv_close(timer, [](uv_handle_t* handle) {
    auto* port = static_cast<StandalonePort*>(handle->data);
    --port->open_handles_;
    // `done` may destroy the port.
    const auto done = std::move(port->done_);
    done();
  });
}

}  // namespace raftkv::server
