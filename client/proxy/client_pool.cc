#include "client/proxy/client_pool.h"

#include <sys/resource.h>

#include <algorithm>

namespace raftkv::client::proxy {

namespace {

// The interval between sweeps over all clients. It grows with their number, so that idle clients
// take only a small share of the processor.
constexpr uint64_t kSweepMsMin = 50;
constexpr size_t kSweptClientsPerMs = 40;
constexpr size_t kSweptClientsPerTurn = 256;
constexpr uint64_t kLingerMs = 500;
constexpr int kAcceptsPerEvent = 64;
// The measured peak of a connection besides its buffers, when all links reopen after a failover.
// tls::Stream can count its own allocations only with jemalloc, which raftkv-cli does not use.
constexpr size_t kPlainClientBytes = size_t{2} << 10;
constexpr size_t kTlsClientBytes = size_t{44} << 10;

// Raises the limit on open files, and returns how many clients it allows.
size_t reserve_descriptors() {
  constexpr size_t kClientsMax = 10'000;
  constexpr size_t kOtherDescriptors = 160;
  rlimit files{};
  getrlimit(RLIMIT_NOFILE, &files);
  const rlimit raised{files.rlim_max, files.rlim_max};
  const size_t limit = setrlimit(RLIMIT_NOFILE, &raised) == 0 ? files.rlim_max : files.rlim_cur;
  return std::min(kClientsMax, (limit - std::min(limit / 2, kOtherDescriptors)) / 2);
}

}  // namespace

ClientPool::ClientPool(Environment& environment, const LeaderFinder& finder, SessionKeeper& keeper,
                       Descriptor listener)
    : environment_(environment),
      finder_(finder),
      keeper_(keeper),
      client_bytes_(environment.plan.tls.context ? kTlsClientBytes : kPlainClientBytes),
      // Idle connections must leave room for buffers, or they would get the busy ones evicted.
      clients_max_(std::min<size_t>(reserve_descriptors(),
                                    environment.plan.memory_bytes_max / 8 * 7 / client_bytes_)) {
  listener_.emplace(environment.loop, std::move(listener), [this] { accept(); });
}

void ClientPool::accept() {
  constexpr std::string_view kFull = "-ERR max number of clients reached\r\n";
  for (int i = 0; i < kAcceptsPerEvent; ++i) {
    Descriptor descriptor = listener_->accept();
    if (!descriptor.valid()) return;
    if (clients_.size() >= clients_max_) {
      ++rejected_;
      send(descriptor.get(), kFull.data(), kFull.size(), MSG_NOSIGNAL);
      continue;
    }
    const uint64_t id = ++last_id_;
    Client& client = clients_.try_emplace(id, environment_.context, id).first->second;
    client.socket = std::make_unique<Socket>(
        environment_.loop, std::move(descriptor),
        [this, &client] { on_ready(client, *client.socket, client.connection.from_client); });
  }
}

void ClientPool::on_ready(Client& client, Socket& socket, ByteQueue& input) {
  environment_.read_clock();
  socket.receive(input);
  serve(client);
  enforce_memory_limit();
}

void ClientPool::tick() {
  const ProxyContext& context = environment_.context;
  const Route before = std::exchange(route_, context.route);
  if (route_ != before || (!sweep_.has_work() && context.now_ms >= sweep_at_ms_)) {
    sweep_.request();
    sweep_at_ms_ = context.now_ms + std::max<uint64_t>(kSweepMsMin, size() / kSweptClientsPerMs);
  }
  sweep_.advance(clients_, kSweptClientsPerTurn, [this](Client& client) {
    acknowledge(client);
    serve(client);
  });
  spreads_route_ = sweep_.has_work() && (spreads_route_ || route_.epoch != before.epoch);
  for (const uint64_t id : links_.take_turn(spreads_route_)) open_link(clients_.at(id));
  enforce_memory_limit();
}

void ClientPool::serve(Client& client) {
  ProxiedConnection& connection = client.connection;
  if (client.socket->ended()) connection.on_client_eof();
  connection.advance();
  serve_link(client);
  client.socket->send(connection.to_client);
  if (client.socket->failed() || may_close(client)) return remove(client);
  client.socket->watch(connection.reads_client());
  if (client.link) client.link->watch(connection.reads_leader());
  resuming_ -= client.resuming ? 1 : 0;
  client.resuming = connection.awaits_resumption();
  resuming_ += client.resuming ? 1 : 0;
  memory_ -= client.memory;
  client.memory = client_bytes_ + connection.memory() + (client.link ? client.link->memory() : 0);
  memory_ += client.memory;
  // Throttling starts early, because requests that were already read are copied when they are sent.
  environment_.context.memory_is_short = memory_ > environment_.plan.memory_bytes_max / 4;
}

void ClientPool::open_link(Client& client) {
  ProxiedConnection& connection = client.connection;
  connection.advance();  // the route may have changed while the client was queued
  if (connection.wants_link()) {
    connection.open_link();
    client.link = finder_.leader().connect(environment_, [this, &client] {
      on_ready(client, *client.link, client.connection.from_leader);
    });
  }
  serve(client);
}

void ClientPool::serve_link(Client& client) {
  ProxiedConnection& connection = client.connection;
  if (connection.has_link()) {
    client.link->send(connection.to_leader);
    if (client.link->ended()) {
      connection.drop_link();
      connection.advance();
    }
  }
  if (!connection.has_link()) client.link.reset();
  if (connection.wants_link()) {
    links_.enqueue(client.id, connection.link_priority());
    client.scheduled = true;
  } else if (client.scheduled && connection.to_leader.empty()) {
    // A socket takes the first request once it has connected and finished its handshake.
    links_.remove(client.id);
    client.scheduled = false;
  }
}

// Closing a socket with unread input resets the connection, and the client could lose replies.
bool ClientPool::may_close(Client& client) const {
  if (!client.connection.finished() || !client.connection.to_client.empty()) return false;
  if (client.close_at_ms == 0) {
    client.socket->shut_down_output();
    client.close_at_ms = environment_.context.now_ms + kLingerMs;
  }
  return client.socket->ended() || environment_.context.now_ms >= client.close_at_ms;
}

void ClientPool::acknowledge(Client& client) {
  if (const auto number = client.connection.take_acknowledgement())
    keeper_.acknowledge(client.id, *number);
}

void ClientPool::remove(Client& client) {
  client.connection.close();
  acknowledge(client);
  links_.remove(client.id);
  resuming_ -= client.resuming ? 1 : 0;
  memory_ -= client.memory;
  clients_.erase(clients_.find(client.id));
}

void ClientPool::enforce_memory_limit() {
  while (memory_ > environment_.plan.memory_bytes_max) {
    const auto memory_of = [](const auto& entry) { return entry.second.memory; };
    Client& largest = std::ranges::max_element(clients_, {}, memory_of)->second;
    environment_.plan.log(fmt::format(
        "closing a connection with {} bytes of buffers, because --max_memory is reached",
        largest.memory));
    ++evicted_;
    remove(largest);
  }
}

bool ClientPool::awaits_resumption() const {
  return resuming_ != 0 || spreads_route_ || route_.epoch != environment_.context.route.epoch;
}

void ClientPool::drain() {
  listener_.reset();
  for (auto& [id, client] : clients_) client.connection.drain();
}

void ClientPool::abort() {
  for (auto& [id, client] : clients_) client.connection.abort();
}

}  // namespace raftkv::client::proxy
