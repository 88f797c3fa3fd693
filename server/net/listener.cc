#include "server/net/listener.h"

#include <glog/logging.h>

#include <algorithm>
#include <map>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/heap_reserve.h"
#include "base/plural.h"
#include "base/sweep.h"
#include "server/command/connection/access.h"
#include "server/net/client_connection.h"
#include "server/net/fd_limit.h"
#include "server/net/sockets.h"

namespace raftkv::server {
namespace {

// Housekeeping visits every connection once in kHousekeepingSlices ticks.
constexpr uint64_t kHousekeepingTickMs = 100;
constexpr size_t kHousekeepingSlices = 10;
// With more connections than this in a slice, the ticks get shorter instead.
constexpr size_t kHousekeptPerTickMax = 256;
// Connections that have not logged in may have half of maxclients, and at least this many: after a
// failover, a whole backlog of good clients may be accepted before the first of them is read.
constexpr size_t kNotLoggedInLimitMin = kClientBacklog;
// Together they may take a quarter of maxmemory-clients, within these bounds.
constexpr size_t kNotLoggedInBytesMin = size_t{1} << 20;
constexpr size_t kNotLoggedInBytesMax = size_t{64} << 20;
// More than a connection takes that is logging in or listens at the Sentinel port, even with TLS.
constexpr size_t kLargeStrangerBytes = size_t{64} << 10;
// A client with less memory than this keeps nobody waiting.
constexpr size_t kHeldBytesMin = size_t{16} << 10;
// What libuv opens for the loop of an I/O thread.
constexpr size_t kDescriptorsPerLoop = 4;

constexpr std::string_view kTooManyClients = "-ERR max number of clients reached\r\n";
constexpr std::string_view kProtectedMode =
    "-DENIED Redis is running in protected mode. This node has no password, so it serves only "
    "clients on its own machine. Set a password with --requirepass_file on all nodes, or use "
    "--protected_mode=false if you trust everyone who can reach this port.\r\n";
constexpr std::string_view kTlsRequired =
    "-NOTLS this port requires TLS: connect with rediss:// or --tls\r\n";
constexpr std::string_view kLeaderLacksPassword =
    "-DENIED this node requires a password, but the leader has none configured and cannot verify "
    "it. Use the same --requirepass_file on all nodes.\r\n";
constexpr std::string_view kLeaderRequiresTls =
    "-DENIED the leader requires TLS, but this node does not. Use the same TLS settings on all "
    "nodes.\r\n";
constexpr std::string_view kLeaderRequiresCertificate =
    "-DENIED the leader requires a client certificate, but this node does not. Use the same TLS "
    "settings on all nodes.\r\n";

// Tries once to send `reply` to a client that is not served. The caller must close it next.
void send_refusal(ClientConnection& connection, std::string_view reply) {
  const ByteStream::Piece piece = ByteStream::piece(reply);
  connection.stream().try_write({&piece, 1});
}

// Holds the `affected` connections that are at a safe point. True if all are. A sidecar proxy needs
// no safe point, because it resumes its links.
bool hold_connections(const auto& clients, uint64_t waited_ms, const auto& affected) {
  bool all = true;
  bool awaits_watcher = false;
  std::vector<ClientConnection*> held;
  for (const auto& [id, connection] : clients) {
    if (!affected(*connection) || connection->is_sidecar_link()) continue;
    if (connection->seek_safe_point(waited_ms)) {
      connection->hold();
      held.push_back(&*connection);
    } else {
      all = false;
      awaits_watcher |= connection->state().watched != 0;
    }
  }
  // An application may read the watched keys on another connection before it sends EXEC.
  if (awaits_watcher) std::ranges::for_each(held, &ClientConnection::serve_held_reads);
  return all;
}

// What the session of a client of the standalone port begins with.
ClientState standalone_state(const ClientSource& source, int descriptor) {
  ClientState state;
  state.standalone = true;
  state.address = source.address;
  state.local_address = source.local_address;
  state.from_loopback = source.from_loopback;
  state.fd = descriptor;
  return state;
}

}  // namespace

class ClientListener::Impl {
 public:
  Impl(uv_loop_t* loop, ClientOptions options, Stats& stats, Views views, OpenSession open_session)
      : views_(views), open_session_(std::move(open_session)) {
    context_.loop = loop;
    context_.options = std::move(options);
    context_.stats = &stats;
    context_.on_closing = [this](ClientConnection& connection) { closing(connection); };
    context_.on_closed = [this](ClientConnection& connection) { closed(connection); };
    tls_.plain_refusal = kTlsRequired;
    tls_.handshakes_max = [this] { return handshakes_max(); };
  }
  ~Impl() {
    RAFTKV_CHECK(open_handles_ == 0 && clients_.empty() && closing_.empty(),
                 "the client listener was destroyed before stop() was done");
  }

  Result<> start();
  Result<> listen_on_second_port(const ListenRequest& request, OpenSession open);
  void stop(uint64_t grace_ms, std::function<void()> done);
  void serve_standalone(OpenSocket socket, const ClientSource& source);
  void serve_proxied(Multiplexer& proxy, uint64_t stream, int descriptor,
                     const ClientSource& source);
  void disconnect_standalone();
  std::string_view reserve_proxy_slot(bool from_loopback);
  void release_proxy_slot() { --proxied_; }
  bool password_required() const { return views_.services.access().password_required(); }
  void resume();
  void flush();
  bool kill(uint64_t client_id);
  ClientBuffers buffers() const;

  const ConnectionContext& context() const { return context_; }
  ConnectionContext& context() { return context_; }
  const std::map<uint64_t, std::unique_ptr<ClientConnection>>& clients() const { return clients_; }
  TlsPolicy& tls() { return tls_; }
  const ListeningSocket& socket() const { return listener_; }
  const ListeningSocket& second_socket() const { return second_listener_; }

 private:
  void accept(ListeningSocket& listener, const OpenSession& open_session, int status);
  bool has_room();
  void reserve_descriptors();
  size_t descriptors_in_use() const;
  void drop_one_not_logged_in();
  void shed_not_logged_in(size_t bytes_max);
  size_t not_logged_in_max(bool standalone_port) const;
  size_t handshakes_max() const;
  std::string_view refusal(bool from_loopback);
  std::string_view refusal_of_proxied(const ClientSource& source) const;
  void register_connection(std::unique_ptr<ClientConnection> made, ClientState state,
                           const ClientSource* source, const OpenSession& open_session);
  void discard(std::unique_ptr<ClientConnection> made);
  void closing(ClientConnection& connection);
  void closed(ClientConnection& connection);
  void serve_overload_queue();
  void evict_clients();
  void retry_large_requests();
  void enforce_hold_times(uint64_t elapsed_ms);
  void trim_clients(size_t limit);
  void housekeep();
  void close_all();
  void finish_if_stopped();
  void handle_closed();

  const Views views_;
  OpenSession open_session_;
  ConnectionContext context_;
  TlsPolicy tls_;
  ListeningSocket listener_;
  ListeningSocket second_listener_;
  uv_timer_t timer_{};
  std::optional<IoThreads> io_threads_;
  int open_handles_ = 0;  // how many of the two listeners, the timer and io_threads_ have not ended

  std::map<uint64_t, std::unique_ptr<ClientConnection>> clients_;
  std::unordered_map<ClientConnection*, std::unique_ptr<ClientConnection>> closing_;
  uint64_t last_id_ = 0;
  uint64_t queue_served_in_turn_ = 0;
  Sweep<uint64_t> housekeeping_;
  ClientBuffers this_round_;  // the largest buffers that its current pass has seen
  ClientBuffers last_round_;
  size_t fd_limit_connections_ = 0;   // how many connections the limit on open files was asked for
  size_t descriptors_ = 0;            // how many it allows
  size_t memory_low_since_trim_ = 0;  // the least memory of all clients since trim_clients()
  uint64_t since_hold_check_ms_ = 0;
  // These two: since clients began to wait for memory.
  bool has_closed_holder_ = false;
  uint64_t futile_wait_ms_ = 0;
  size_t proxied_ = 0;  // clients that are proxied to the leader

  bool stopping_ = false;
  uint64_t stop_deadline_ms_ = 0;
  std::function<void()> done_;
};

Result<> ClientListener::Impl::start() {
  ignore_sigpipe();
  reserve_descriptors();
  const ListenRequest request{.host = context_.options.listen_host,
                              .port = context_.options.listen_port,
                              .purpose = "clients",
                              .flag = "--listen",
                              .backlog = kClientBacklog,
                              .tls = &tls_};
  if (context_.options.listens) {
    RAFTKV_TRY(listener_.open(context_.loop, request,
                              [this](int status) { accept(listener_, open_session_, status); }));
    ++open_handles_;
  }
  RAFTKV_CHECK(uv_timer_init(context_.loop, &timer_) == 0, "could not initialize a libuv handle");
  timer_.data = this;
  uv_timer_start(
      &timer_, [](uv_timer_t* timer) { static_cast<Impl*>(timer->data)->housekeep(); },
      kHousekeepingTickMs, kHousekeepingTickMs);
  ++open_handles_;
  if (context_.options.io_threads > 1) {
    io_threads_.emplace(context_.loop, context_.options.io_threads - 1);
    ++open_handles_;
  }
  return {};
}

Result<> ClientListener::Impl::listen_on_second_port(const ListenRequest& request,
                                                     OpenSession open) {
  ListenRequest with_tls = request;
  with_tls.tls = &tls_;
  auto opened = second_listener_.open(context_.loop, with_tls, [this, open](int status) {
    accept(second_listener_, open, status);
  });
  if (opened) ++open_handles_;
  return opened;
}

void ClientListener::Impl::reserve_descriptors() {
  const size_t for_threads =
      kDescriptorsPerLoop * (std::max<size_t>(context_.options.io_threads, 1) - 1);
  fd_limit_connections_ = context_.options.clients_max;
  const size_t available = raise_fd_limit(fd_limit_connections_ + for_threads);
  descriptors_ = std::max(available, for_threads + 1) - for_threads;
}

size_t ClientListener::Impl::descriptors_in_use() const {
  return clients_.size() + proxied_ + (io_threads_ ? io_threads_->lingering_sockets() : 0);
}

// True if there is room for one more client.
bool ClientListener::Impl::has_room() {
  const size_t clients_max = context_.options.clients_max;
  if (clients_max > fd_limit_connections_) reserve_descriptors();
  return clients_.size() + proxied_ < clients_max && descriptors_in_use() < descriptors_;
}

// Closes a connection that has not logged in, in favour of a new one.
void ClientListener::Impl::drop_one_not_logged_in() {
  Stranger& stranger = context_.not_logged_in.pop();
  LOG_EVERY_T(WARNING, 60) << "too many unauthenticated connections; closing some of them, "
                           << "including " << stranger.address();
  ++context_.stats->connections_rejected;
  stranger.shed(kTooManyClients);
}

// Large connections go first. Otherwise a few of them would get all the small ones of a busier
// address closed.
void ClientListener::Impl::shed_not_logged_in(size_t bytes_max) {
  std::vector<Stranger*> large;
  for (Stranger* stranger : context_.not_logged_in.all()) {
    if (stranger->bytes_before_login() > kLargeStrangerBytes) large.push_back(stranger);
  }
  std::ranges::sort(large, {}, &Stranger::bytes_before_login);
  for (; !large.empty() && context_.memory.before_login > bytes_max; large.pop_back()) {
    LOG_EVERY_T(WARNING, 60) << "client " << large.back()->address()
                             << " closed: it used too much memory before authentication";
    ++context_.stats->connections_rejected;
    large.back()->shed("");
  }
  while (context_.memory.before_login > bytes_max) drop_one_not_logged_in();
}

// The error reply if the client may not be served, else an empty string. Counts refused clients.
std::string_view ClientListener::Impl::refusal(bool from_loopback) {
  while (!has_room() && !context_.not_logged_in.empty()) drop_one_not_logged_in();
  std::string_view why;
  if (!has_room()) {
    why = kTooManyClients;
  } else if (!from_loopback && !views_.services.access().password_required() &&
             context_.options.protected_mode) {
    why = kProtectedMode;
  }
  if (!why.empty()) ++context_.stats->connections_rejected;
  return why;
}

// The error reply for a proxied client if this leader and the proxying node disagree on passwords
// or TLS; else empty. The stricter node decides, or one misconfigured node would let clients bypass
// the settings of all others.
std::string_view ClientListener::Impl::refusal_of_proxied(const ClientSource& source) const {
  if (source.password_required && !views_.services.access().password_required())
    return kLeaderLacksPassword;
  if (tls_.config.mode != TlsMode::kRequire) return {};
  if (source.channel == ClientChannel::kPlain) return kLeaderRequiresTls;
  const bool anonymous = source.channel == ClientChannel::kAnonymousTls;
  return anonymous && tls_.config.clients == tls::Verify::kYes ? kLeaderRequiresCertificate : "";
}

std::string_view ClientListener::Impl::reserve_proxy_slot(bool from_loopback) {
  const std::string_view why = refusal(from_loopback);
  if (why.empty()) ++proxied_;
  return why;
}

void ClientListener::Impl::accept(ListeningSocket& listener, const OpenSession& open_session,
                                  int status) {
  if (status != 0) {
    LOG_EVERY_N(WARNING, 1000) << "could not accept a client connection: " << uv_strerror(status);
    return;
  }
  auto made = std::make_unique<ClientConnection>(context_, ++last_id_, ClientRoute::kDirect);
  if (made->socket().accept(listener) != 0) return discard(std::move(made));
  TcpSocket& socket = made->socket().socket();
  socket.set_tcp_options(context_.options.keepalive_s);
  const sockaddr_storage remote = socket.remote_end();
  ClientState state;
  state.address = format_address(remote);
  state.local_address = format_address(socket.local_end());
  state.from_loopback = is_loopback(remote);
  state.fd = socket.descriptor();
  register_connection(std::move(made), std::move(state), nullptr, open_session);
}

void ClientListener::Impl::serve_standalone(OpenSocket socket, const ClientSource& source) {
  if (stopping_) return;
  auto made = std::make_unique<ClientConnection>(context_, ++last_id_, ClientRoute::kDirect);
  // The socket has its TCP options already.
  if (made->socket().attach(socket) != 0) return discard(std::move(made));
  ClientState state = standalone_state(source, made->socket().socket().descriptor());
  register_connection(std::move(made), std::move(state), &source, open_session_);
}

void ClientListener::Impl::serve_proxied(Multiplexer& proxy, uint64_t stream, int descriptor,
                                         const ClientSource& source) {
  if (stopping_) return;
  auto made = std::make_unique<ClientConnection>(context_, ++last_id_, ClientRoute::kProxied);
  made->multiplexed().accept(proxy, stream, source.wants_login_report);
  ClientState state = standalone_state(source, descriptor);
  state.proxied = true;
  register_connection(std::move(made), std::move(state), &source, open_session_);
}

// Closes a connection that does not become a client.
void ClientListener::Impl::discard(std::unique_ptr<ClientConnection> made) {
  ClientConnection& connection = *made;
  closing_.emplace(&connection, std::move(made));
  connection.close();
}

// Opens a session, or refuses the client. `state` has its addresses and its descriptor. `source` is
// null unless the client came to the standalone port.
void ClientListener::Impl::register_connection(std::unique_ptr<ClientConnection> made,
                                               ClientState state, const ClientSource* source,
                                               const OpenSession& open_session) {
  ClientConnection& connection = *made;
  std::string_view why = source != nullptr && state.proxied ? refusal_of_proxied(*source) : "";
  if (!why.empty()) ++context_.stats->connections_rejected;
  if (why.empty()) why = refusal(state.from_loopback);
  if (!why.empty()) {
    send_refusal(connection, why);
    return discard(std::move(made));
  }
  ++context_.stats->connections_received;
  state.id = connection.id();
  state.created_us = views_.node.monotonic_us();
  // The TLS of a proxied client ends at the other node.
  const std::string name =
      source != nullptr ? source->certificate_name : connection.socket().certificate_name();
  views_.services.access().reset_login(state, context_.options.certificate_names_user ? name : "");
  clients_.emplace_hint(clients_.end(), connection.id(), std::move(made));
  connection.start(open_session(connection, std::move(state)));
  if (context_.not_logged_in.size() > not_logged_in_max(source != nullptr))
    drop_one_not_logged_in();
}

// The limit for connections that have not logged in. A proxying node of release 1.1 cannot tell
// which of its clients have, so for the standalone port the limit keeps a quarter of that node's
// client slots free, assuming that it has as many as this node.
size_t ClientListener::Impl::not_logged_in_max(bool standalone_port) const {
  const size_t clients_max = context_.options.clients_max;
  const size_t limit = std::max(kNotLoggedInLimitMin, clients_max / 2);
  if (!standalone_port) return limit;
  const size_t slots = std::min(clients_max, descriptors_);
  return std::min(limit, slots - slots / 4);
}

// How many TLS handshakes may be in flight: they use only file descriptors that clients leave free.
size_t ClientListener::Impl::handshakes_max() const {
  return std::min(not_logged_in_max(false),
                  descriptors_ - std::min(descriptors_, descriptors_in_use()));
}

void ClientListener::Impl::disconnect_standalone() {
  for (const auto& [id, connection] : clients_) {
    if (connection->state().standalone) connection->force_reconnect();
  }
}

void ClientListener::Impl::resume() {
  // Commands may add connections to the list, because they can produce output for other clients.
  for (size_t slot = 0; slot < context_.dirty.size(); ++slot) {
    if (ClientConnection* connection = context_.dirty.at(slot)) connection->proceed();
  }
  if (!context_.overload_queue.empty()) serve_overload_queue();
}

// The queue has a time budget of its own, once in a turn.
void ClientListener::Impl::serve_overload_queue() {
  if (std::exchange(queue_served_in_turn_, context_.turn) == context_.turn) return;
  context_.update_turn_clock();
  context_.turn_began_ms = context_.clock_ms;
  context_.turn_sending_ms = 0;
  do {
    context_.overload_queue.pop().proceed_from_queue();
    context_.advance_clock();
  } while (!context_.overload_queue.empty() &&
           context_.turn_cost_ms() < ConnectionContext::kTurnMs &&
           !context_.turn_took_much_memory());
  context_.overload_queue.record_service(context_.turn_cost_ms());
}

void ClientListener::Impl::flush() {
  resume();
  const size_t count = context_.dirty.size();
  const bool moves = io_threads_ && count >= context_.options.io_threads_clients_min;
  if (count != 0) context_.advance_clock();
  for (size_t slot = 0; slot < count; ++slot) {
    const ClientConnection* next = slot + 1 < count ? context_.dirty.at(slot + 1) : nullptr;
    if (next != nullptr) next->prefetch();  // while the system call writes
    ClientConnection* connection = context_.dirty.at(slot);
    if (connection == nullptr) continue;
    connection->write_replies();
    if (moves) connection->move_to(*io_threads_);
  }
  if (count != 0) context_.dirty.drop_front(count);
  evict_clients();
  if (context_.memory.waiting != 0) retry_large_requests();
  heap_reserve::fill();
  ++context_.turn;
  context_.login_bytes = 0;
}

// Closes the largest clients while all together exceed maxmemory-clients. Long strings that unsent
// replies share with the dataset count only up to the memory that replies may pin: old values
// (MemoryStats::retained) and MemoryStats::excess_reply_bytes.
void ClientListener::Impl::evict_clients() {
  const ClientMemory& all = context_.memory;
  if (heap_reserve::take_shortage()) context_.record_shortage();
  const size_t limit = context_.buffer_limit();
  // Strangers have a limit of their own. Otherwise many small ones would get a large user evicted.
  const size_t before_login_max =
      limit == 0 ? kNotLoggedInBytesMax
                 : std::clamp(limit / 4, kNotLoggedInBytesMin, kNotLoggedInBytesMax);
  if (all.before_login > before_login_max) shed_not_logged_in(before_login_max);
  if (limit == 0) return;
  trim_clients(limit);
  if (all.buffers + all.unsent <= limit) return;
  const MemoryStats usage = views_.dataset.memory();
  // A snapshot retains old values, too. A reply that has its own copy of the data is not to blame.
  const size_t may_retain = all.unsent - std::min<size_t>(all.unsent, usage.reply_bytes);
  size_t shared = std::min<size_t>(usage.retained, may_retain) + usage.excess_reply_bytes;
  const auto size_of = [&shared](const ClientMemory& memory) {
    return memory.buffers + std::min(memory.unsent, shared);
  };
  // The operator goes last. Any client may set NO-EVICT, so it protects only a connection of
  // moderate size.
  const auto rank = [&](const auto& client) {
    const size_t size = size_of(client.second->memory());
    const ClientState& state = client.second->state();
    const bool spared =
        state.login.user_id == acl::kOperatorId || (state.no_evict && size <= limit / 8);
    return std::pair(!spared, size);
  };
  while (size_of(all) > limit + context_.tolerated_bytes(all.waiting)) {
    ClientConnection& largest = *std::ranges::max_element(clients_, {}, rank)->second;
    LOG_EVERY_T(WARNING, 1) << "client " << name_in_log(largest.state())
                            << " closed: its buffers use " << size_of(largest.memory())
                            << " bytes, and the total for all clients exceeds " << limit
                            << " (maxmemory-clients)";
    shared -= std::min(shared, largest.memory().unsent);
    ++context_.stats->evicted_clients;
    largest.close();
  }
}

void ClientListener::Impl::retry_large_requests() {
  for (ClientConnection* connection : context_.large_requests) {
    if (connection->awaits_room()) connection->retry_large_request(/*forced=*/false);
  }
}

// While requests or commands wait for memory, closes the largest of the clients that have held
// theirs for too long. Time is counted in ticks, so that no client is blamed for a long command.
void ClientListener::Impl::enforce_hold_times(uint64_t elapsed_ms) {
  const bool requests_wait = context_.memory.waiting != 0;
  const bool commands_wait = context_.memory.unsent != 0 && views_.dataset.memory().commands_wait;
  if (!requests_wait && !commands_wait) {
    has_closed_holder_ = false;
    futile_wait_ms_ = 0;
    return;
  }
  const auto held_by = [&](const ClientConnection* connection) {
    const ClientMemory& memory = connection->memory();
    return (requests_wait && !connection->awaits_room() ? memory.buffers : 0) +
           (commands_wait ? memory.unsent : 0);
  };
  // A queue of stalled clients must not delay the others by the whole deadline each.
  const uint64_t stall_ms = context_.options.hold_stall_ms / (has_closed_holder_ ? 3 : 1);
  std::vector<ClientConnection*> overdue;
  size_t largest = 0;
  size_t temporary = 0;
  for (const auto& [id, connection] : clients_) {
    const bool is_overdue = connection->exceeds_hold_time(elapsed_ms, stall_ms);
    if (held_by(&*connection) < kHeldBytesMin) continue;
    if (connection->holds_temporary_memory()) temporary += held_by(&*connection);
    if (!is_overdue) continue;
    overdue.push_back(&*connection);
    largest = std::max(largest, held_by(&*connection));
  }
  for (ClientConnection* connection : overdue) {
    if (held_by(connection) < largest / 2) continue;
    LOG_EVERY_T(WARNING, 1) << "client " << name_in_log(connection->state()) << " closed: it held "
                            << held_by(connection) << " bytes for a request or reply that it "
                            << "transferred too slowly, while other clients waited for memory";
    ++context_.stats->evicted_clients;
    has_closed_holder_ = true;
    connection->close();
  }
  // Waiting is futile if the memory is held by lasting state, such as subscriptions. The oldest
  // request then goes on, and evict_clients() decides who must leave. A shortage usually ends by
  // itself, because it follows a large write.
  if (context_.memory.waiting == 0 || temporary > context_.buffer_limit() / 16) return;
  futile_wait_ms_ += elapsed_ms;
  if (context_.has_shortage() && futile_wait_ms_ < 2 * context_.options.hold_ms) return;
  ClientConnection& oldest = *context_.large_requests.front();
  if (oldest.awaits_room()) oldest.retry_large_request(/*forced=*/true);
}

// Frees the empty buffers of all clients when memory nears `limit`, to avoid evicting a client.
// This visits every client, so it is repeated only after their memory has grown again.
void ClientListener::Impl::trim_clients(size_t limit) {
  const size_t& buffers = context_.memory.buffers;
  memory_low_since_trim_ = std::min(memory_low_since_trim_, buffers);
  if (buffers <= std::min(limit, std::max(limit / 2, memory_low_since_trim_ + limit / 8))) return;
  for (const auto& [id, connection] : clients_) connection->trim();
  memory_low_since_trim_ = buffers;
}

bool ClientListener::Impl::kill(uint64_t client_id) {
  const auto found = clients_.find(client_id);
  if (found == clients_.end()) return false;
  found->second->kill();
  return true;
}

void ClientListener::Impl::closing(ClientConnection& connection) {
  const auto found = clients_.find(connection.id());
  if (found == clients_.end()) return;
  closing_.emplace(&connection, std::move(found->second));
  clients_.erase(found);
}

void ClientListener::Impl::closed(ClientConnection& connection) {
  closing_.erase(&connection);
  finish_if_stopped();
}

void ClientListener::Impl::housekeep() {
  if (stopping_ && uv_now(context_.loop) >= stop_deadline_ms_) return close_all();
  const size_t limit = context_.options.buffer_bytes_max;
  context_.output_is_scarce =
      (limit != 0 && context_.memory.unsent > limit) ||
      (context_.memory.unsent != 0 && views_.dataset.memory().replies_over_budget);
  // The timer runs faster if there are many clients.
  since_hold_check_ms_ += uv_timer_get_repeat(&timer_);
  if (since_hold_check_ms_ >= kHousekeepingTickMs)
    enforce_hold_times(std::exchange(since_hold_check_ms_, 0));
  const size_t slice = clients_.size() / kHousekeepingSlices + 1;
  const size_t count = std::min(slice, kHousekeptPerTickMax);
  uv_timer_set_repeat(&timer_, std::max<uint64_t>(kHousekeepingTickMs * count / slice, 1));
  if (!housekeeping_.has_work()) housekeeping_.request();
  housekeeping_.advance(clients_, count, [this](const auto& owned) {
    ClientConnection& connection = *owned;  // its entry may go away
    this_round_.input_max = std::max(this_round_.input_max, connection.state().input_bytes);
    this_round_.output_max = std::max(this_round_.output_max, connection.state().output_bytes);
    connection.housekeep();
  });
  if (!housekeeping_.has_work()) last_round_ = std::exchange(this_round_, {});
}

ClientBuffers ClientListener::Impl::buffers() const {
  return {.total = context_.memory.buffers,
          .input_max = std::max(this_round_.input_max, last_round_.input_max),
          .output_max = std::max(this_round_.output_max, last_round_.output_max)};
}

void ClientListener::Impl::close_all() {
  if (!clients_.empty()) {
    LOG(WARNING) << "disconnecting " << plural(clients_.size(), "client")
                 << " with pending replies because the grace period has expired";
  }
  while (!clients_.empty()) clients_.begin()->second->close();
}

void ClientListener::Impl::stop(uint64_t grace_ms, std::function<void()> done) {
  RAFTKV_CHECK(open_handles_ != 0, "stop() without start()");
  RAFTKV_CHECK(!stopping_, "stop() was called twice");
  stopping_ = true;
  done_ = std::move(done);
  stop_deadline_ms_ = uv_now(context_.loop) + grace_ms;
  if (listener_.is_open()) listener_.close([this] { handle_closed(); });
  if (second_listener_.is_open()) second_listener_.close([this] { handle_closed(); });
  for (const auto& [id, connection] : clients_) connection->drain();
  if (io_threads_) io_threads_->stop(stop_deadline_ms_, [this] { handle_closed(); });
  finish_if_stopped();
}

// The timer is closed last, because it ends the connections that are left after the grace period.
void ClientListener::Impl::finish_if_stopped() {
  if (!stopping_ || !clients_.empty() || !closing_.empty() || open_handles_ != 1) return;
  auto* timer = reinterpret_cast<uv_handle_t*>(&timer_);
  if (uv_is_closing(timer) != 0) return;
  uv_close(timer, [](uv_handle_t* handle) { static_cast<Impl*>(handle->data)->handle_closed(); });
}

void ClientListener::Impl::handle_closed() {
  --open_handles_;
  if (open_handles_ != 0) return finish_if_stopped();
  // `done` may destroy this.
  const auto done = std::move(done_);
  done();
}

ClientListener::ClientListener(uv_loop_t* loop, ClientOptions options, Stats& stats, Views views,
                               OpenSession open_session)
    : impl_(std::make_unique<Impl>(loop, std::move(options), stats, views,
                                   std::move(open_session))) {}
ClientListener::~ClientListener() = default;

Result<> ClientListener::start() {
  return impl_->start();
}
Result<> ClientListener::listen_on_second_port(const ListenRequest& request,
                                               OpenSession open_session) {
  return impl_->listen_on_second_port(request, std::move(open_session));
}
void ClientListener::stop(uint64_t grace_ms, std::function<void()> done) {
  impl_->stop(grace_ms, std::move(done));
}
void ClientListener::serve_standalone(OpenSocket socket, const ClientSource& source) {
  impl_->serve_standalone(std::move(socket), source);
}
void ClientListener::serve_proxied(Multiplexer& proxy, uint64_t stream, int descriptor,
                                   const ClientSource& source) {
  impl_->serve_proxied(proxy, stream, descriptor, source);
}
void ClientListener::disconnect_standalone() {
  impl_->disconnect_standalone();
}
bool ClientListener::hold_at_safe_points(bool standalone_only, uint64_t waited_ms) {
  return hold_connections(impl_->clients(), waited_ms, [&](const ClientConnection& connection) {
    return !standalone_only || connection.state().standalone;
  });
}
void ClientListener::release_held() {
  for (const auto& [id, connection] : impl_->clients()) connection->release();
}
bool ClientListener::close_at_safe_points(const Multiplexer& proxy, uint64_t waited_ms) {
  const auto is_carried = [&](ClientConnection& connection) {
    return connection.multiplexed().is_attached_to(proxy);
  };
  if (!hold_connections(impl_->clients(), waited_ms, is_carried)) return false;
  for (const auto& [id, connection] : impl_->clients()) {
    if (is_carried(*connection)) connection->force_reconnect();
  }
  return true;
}
std::string_view ClientListener::reserve_proxy_slot(bool from_loopback) {
  return impl_->reserve_proxy_slot(from_loopback);
}
bool ClientListener::password_required() const {
  return impl_->password_required();
}
void ClientListener::release_proxy_slot() {
  impl_->release_proxy_slot();
}
void ClientListener::add_stranger(Stranger& stranger) {
  impl_->context().not_logged_in.push(stranger, source_of_formatted(stranger.address()));
}
void ClientListener::remove_stranger(Stranger& stranger) {
  impl_->context().not_logged_in.remove(stranger);
}
void ClientListener::count_stranger_bytes(size_t before, size_t now) {
  impl_->context().memory.before_login += now - before;
}
void ClientListener::resume() {
  impl_->resume();
}
void ClientListener::flush() {
  impl_->flush();
}
bool ClientListener::has_pending_work() const {
  return !impl_->context().dirty.empty() || !impl_->context().overload_queue.empty();
}
bool ClientListener::has_delayed_subscribers() const {
  return impl_->context().delayed_subscribers != 0;
}
const DurationHistogram& ClientListener::reply_times() const {
  return impl_->context().reply_times;
}
void ClientListener::limit_large_requests(size_t bytes) {
  impl_->context().large_requests_bytes_max = bytes;
}
ClientOptions& ClientListener::options() {
  return impl_->context().options;
}
TlsPolicy& ClientListener::tls() {
  return impl_->tls();
}
uint16_t ClientListener::port() const {
  return socket().port();
}
const ListeningSocket& ClientListener::socket() const {
  return impl_->socket();
}
const ListeningSocket& ClientListener::second_socket() const {
  return impl_->second_socket();
}
size_t ClientListener::size() const {
  return impl_->clients().size();
}
ClientBuffers ClientListener::buffers() const {
  return impl_->buffers();
}
void ClientListener::for_each(const std::function<void(const ClientState&)>& visit) const {
  for (const auto& [id, connection] : impl_->clients()) visit(connection->state());
}
const ClientState* ClientListener::find(uint64_t client_id) const {
  const auto found = impl_->clients().find(client_id);
  return found == impl_->clients().end() ? nullptr : &found->second->state();
}
bool ClientListener::kill(uint64_t client_id) {
  return impl_->kill(client_id);
}

}  // namespace raftkv::server
