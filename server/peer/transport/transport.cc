#include "server/peer/transport/transport.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "base/check.h"
#include "server/net/sockets.h"
#include "server/peer/transport/transport_impl.h"

namespace raftkv::server {
namespace {

// The limit for accepted connections before their handshake, so that they can't use up the
// descriptors.
constexpr size_t kUnauthenticatedMax = 128;

// True for the frequent messages of a follower. They are small, so the leader's link needs no
// higher limit for frames than its handshake has.
bool is_for_leader(const raft::Message& message) {
  return std::holds_alternative<raft::AppendReply>(message.body) ||
         std::holds_alternative<raft::HeartbeatReply>(message.body) ||
         std::holds_alternative<raft::ReadRequest>(message.body);
}

PeerRegistry::Options registry_options(const PeerOptions& options) {
  Member self = options.self;
  for (const Member& member : options.members) {
    if (member.id == options.self_id && self.peer_host.empty()) self = member;
  }
  self.id = options.self_id;
  std::random_device random;
  return {.shard_id = options.shard_id,
          .incarnation = options.incarnation,
          .self = std::move(self),
          .joining = options.joining,
          .members = options.members,
          .known = options.known,
          .on_known_peer_changed = options.on_known_peer_changed,
          .run = (uint64_t{random()} << 32) | random() | 1,
          .listed = options.listed,
          .on_founded = options.on_founded,
          .on_reached = options.on_reached,
          .on_joined = options.on_joined,
          .on_claimed = options.on_claimed};
}

}  // namespace

PeerTransport::Impl::Impl(uv_loop_t* loop, PeerOptions options,
                          std::function<void(raft::Message)> on_message)
    : loop_(loop),
      options_(std::move(options)),
      on_message_(std::move(on_message)),
      registry_(registry_options(options_)),
      random_(std::random_device{}()),
      dialer_(loop, options_, registry_),
      snapshots_(loop, options_, registry_, dialer_) {
  if (options_.tls == PeerTls::kOff) return;
  options_.tls_context = tls::Context::self_signed();
  // The listener accepts plain text even under --peer_tls=require. Inbound refuses it later, in the
  // handshake, where it can tell the member why.
  tls_.config = {.mode = TlsMode::kAllow, .context = options_.tls_context};
  tls_.handshake_timeout_ms = options_.handshake_timeout_ms;
  tls_.handshakes_max = [this] { return kUnauthenticatedMax - unauthenticated_.size(); };
}

PeerTransport::Impl::~Impl() {
  RAFTKV_CHECK(open_ == 0 && inbound_.empty(),
               "the peer transport was destroyed before stop() was done");
}

Result<> PeerTransport::Impl::start() {
  ignore_sigpipe();
  for (const std::string* host : {&options_.self.client_host, &options_.self.peer_host}) {
    if (host->size() > kHostBytesMax) {
      return std::unexpected(
          fmt::format("the host name {} is too long (maximum {} bytes)", *host, kHostBytesMax));
    }
  }
  const ListenRequest request{.host = options_.listen_host,
                              .port = options_.listen_port,
                              .purpose = "peers",
                              .flag = "--peer_listen",
                              .tls = &tls_};
  if (options_.listens)
    RAFTKV_TRY(listener_.open(loop_, request, [this](int status) { accept(status); }));
  RAFTKV_CHECK(uv_timer_init(loop_, &timer_) == 0, "could not initialize a libuv handle");
  timer_.data = this;
  const uint64_t interval_ms = std::max<uint64_t>(
      1, std::min({options_.handshake_timeout_ms, options_.silence_max_ms,
                   options_.removed_peer_linger_ms, options_.snapshots.retry_ms}) /
             4);
  uv_timer_start(
      &timer_, [](uv_timer_t* timer) { static_cast<Impl*>(timer->data)->check(); }, interval_ms,
      interval_ms);
  // The listener, the timer, the dialer and the snapshot channel.
  open_ = listener_.is_open() ? 4 : 3;
  update_links();
  return {};
}

void PeerTransport::Impl::restore(const storage::Identity& identity,
                                  std::map<uint64_t, KnownPeer> known) {
  registry_.restore(identity);
  registry_.remember(std::move(known));
  founding_ = registry_.founding();
  update_links();
}

void PeerTransport::Impl::stop(std::function<void()> done) {
  RAFTKV_CHECK(open_ != 0 && !stopping_, "stop() without start(), or twice");
  stopping_ = true;
  done_ = std::move(done);
  if (listener_.is_open()) listener_.close([this] { on_handle_closed(); });
  uv_close(reinterpret_cast<uv_handle_t*>(&timer_),
           [](uv_handle_t* handle) { static_cast<Impl*>(handle->data)->on_handle_closed(); });
  for (auto& [id, contact] : contacts_) {
    contact.link->stop([this] { on_handle_closed(); });
    if (contact.earlier != nullptr) contact.earlier->stop([this] { on_handle_closed(); });
  }
  for (auto& link : retired_) link->stop([this] { on_handle_closed(); });
  for (auto& [connection, owned] : inbound_) connection->close("this node is shutting down");
  snapshots_.stop([this] { on_handle_closed(); });
  dialer_.stop([this] { on_handle_closed(); });
}

void PeerTransport::Impl::on_handle_closed() {
  --open_;
  if (open_ != 0 || !inbound_.empty()) return;
  // `done` may destroy this.
  const auto done = std::move(done_);
  done();
}

// --- accepted connections ---------------------------------------------------------------------

void PeerTransport::Impl::accept(int status) {
  if (status != 0) {
    if (refusals_.should_log("accept", uv_now(loop_))) {
      LOG(WARNING) << "could not accept a peer connection: " << uv_strerror(status)
                   << refusals_.suffix();
    }
    return;
  }
  auto made = std::make_unique<Inbound>(loop_, options_, registry_, *this);
  Inbound& connection = *made;
  inbound_.emplace(&connection, std::move(made));
  connection.accept(listener_);
  unauthenticated_.push(connection, connection.source());
  if (unauthenticated_.size() > kUnauthenticatedMax) {
    unauthenticated_.pop().close("too many unauthenticated connections");
  }
}

// --- sending ----------------------------------------------------------------------------------

void PeerTransport::Impl::send(const raft::Message& message) {
  if (founding_) return;
  const auto contact = contacts_.find(message.to);
  if (contact == contacts_.end()) return;
  Inbound* const inbound = contact->second.inbound;
  const bool returns = is_for_leader(message) && inbound != nullptr && !inbound->is_closing();
  contact->second.in_use().send(message, returns ? &inbound->stream() : nullptr);
}

void PeerTransport::Impl::flush() {
  if (founding_ && !registry_.founding() && !stopping_) {
    founding_ = false;
    dial_all_again();
  }
  for (auto& [id, contact] : contacts_) {
    contact.link->flush();
    if (contact.earlier != nullptr) contact.earlier->flush();
    if (contact.inbound != nullptr) contact.inbound->stream().flush();
  }
  snapshots_.flush();
}

std::expected<Dialer::Request, PeerError> PeerTransport::Impl::proxy_request(uint64_t to) const {
  const auto lock = lock_if_any(options_.lock);
  const auto contact = contacts_.find(to);
  if (stopping_ || contact == contacts_.end())
    return std::unexpected(peer_failure("no connection to that node"));
  const Link& link = contact->second.in_use();
  if (!link.connected()) {
    return std::unexpected(link.last_error() ? link.last_error()
                                             : peer_failure("the connection to that node is down"));
  }
  const sockaddr_storage address = link.remote_end();
  if (address.ss_family == AF_UNSPEC)
    return std::unexpected(peer_failure("the connection to that node was just lost"));
  return Dialer::Request{.peer_id = to,
                         .purpose = Purpose::kClient,
                         .host = numeric_host(address),
                         .port = port_of(address)};
}

bool PeerTransport::Impl::is_connected_from(const PeerProcess& peer) const {
  const auto lock = lock_if_any(options_.lock);
  const auto contact = contacts_.find(peer.node_id);
  return contact != contacts_.end() && contact->second.inbound != nullptr &&
         contact->second.inbound->hello().run == peer.run;
}

std::vector<PeerLinkStatus> PeerTransport::Impl::status() const {
  std::vector<PeerLinkStatus> all;
  for (const auto& [id, contact] : contacts_) {
    const Link& link = contact.in_use();
    PeerLinkStatus status{.id = id,
                          .connected = link.connected(),
                          .queued_bytes = link.queued_bytes(),
                          .dropped_messages = link.dropped_messages(),
                          .round_trip_us = link.round_trip_us(),
                          .last_round_trip_us = link.last_round_trip_us(),
                          .last_error = link.last_error(),
                          .member = contact.state == PeerState::kMember,
                          .awaited = registry_.awaits(id),
                          .age_ms = uv_now(loop_) - link.established_ms()};
    if (contact.inbound != nullptr) {
      status.inbound_age_ms = uv_now(loop_) - contact.inbound->opened_ms();
    }
    all.push_back(std::move(status));
  }
  return all;
}

PeerTransport::PeerTransport(uv_loop_t* loop, PeerOptions options,
                             std::function<void(raft::Message)> on_message)
    : impl_(std::make_unique<Impl>(loop, std::move(options), std::move(on_message))) {}
PeerTransport::~PeerTransport() = default;

Result<> PeerTransport::start() {
  return impl_->start();
}
void PeerTransport::stop(std::function<void()> done) {
  impl_->stop(std::move(done));
}
void PeerTransport::restore(const storage::Identity& identity,
                            std::map<uint64_t, KnownPeer> known) {
  impl_->restore(identity, std::move(known));
}
Member PeerTransport::reached(const Member& logged) const {
  return impl_->reached(logged);
}

void PeerTransport::set_members(const std::vector<Member>& members,
                                const MembershipStatus& membership) {
  impl_->set_members(members, membership);
}
void PeerTransport::send_snapshot(uint64_t to, std::shared_ptr<SnapshotSource> source,
                                  std::function<void(SnapshotResult)> done) {
  impl_->snapshots().send(to, std::move(source), std::move(done));
}
std::vector<SnapshotProgress> PeerTransport::snapshots() const {
  return impl_->snapshots().progress();
}

std::expected<Dialer::Request, PeerError> PeerTransport::proxy_request(uint64_t to) const {
  return impl_->proxy_request(to);
}
bool PeerTransport::is_connected_from(const PeerProcess& peer) const {
  return impl_->is_connected_from(peer);
}
std::unique_ptr<Dialer> PeerTransport::make_dialer(uv_loop_t* loop) {
  return impl_->make_dialer(loop);
}

void PeerTransport::request_join(Dialer::Request request,
                                 std::function<void(const Result<std::string>&)> done) {
  impl_->dialer().dial(std::move(request), [done = std::move(done)](const Dialer::Outcome& result) {
    if (!result) return done(std::unexpected(result.error().message()));
    done(result->welcome.join_request);
  });
}

void PeerTransport::send(const raft::Message& message) {
  impl_->send(message);
}
void PeerTransport::flush() {
  impl_->flush();
}
std::vector<PeerLinkStatus> PeerTransport::status() const {
  return impl_->status();
}

}  // namespace raftkv::server
