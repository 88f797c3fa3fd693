// What the process runs in the peer loop (server/node/peer_loop.h). The callbacks here are called
// under the consensus lock, by the main thread or by the standby.
#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <thread>
#include <utility>

#include "server/net/sockets.h"
#include "server/process/server.h"
#include "server/sentinel/sentinel_session.h"

namespace raftkv::server {
namespace {

// For tests of the threads: if this variable is set, the standby takes over at once, and the main
// thread leaves it some time for that in each turn.
constexpr char kAlwaysStandby[] = "RAFTKV_TEST_ALWAYS_STANDBY";
constexpr std::chrono::microseconds kTimeForStandby{200};
// In a shorter absence HTTP requests wait for the main thread, whose responses are complete.
constexpr uint64_t kHttpWaitUs = 500'000;

}  // namespace

std::expected<void, std::string> Server::start_peers() {
  PeerOptions options;
  options.lock = &consensus_lock();
  options.secrets = [this] { return secrets_->current(); };
  options.tls = config_.peer_tls;
  options.cluster_id = config_.cluster_id;
  options.self_id = config_.node_id;
  options.listen_host = bind_hosts_.peer;
  options.listen_port = config_.peer_port;
  options.listed = config_.members;
  options.on_founded = std::bind_front(&Server::store_founding, this);
  options.on_joined = std::bind_front(&Server::store_joining, this);
  options.on_claimed = std::bind_front(&Server::exit_as_second_cluster, this);
  options.on_reached = [this] {
    if (!std::exchange(addresses_changed_, true)) peer_loop_->post([this] { follow_addresses(); });
  };
  options.self = config_.announced;
  options.on_inquiry = std::bind_front(&Server::answer_inquiry, this);
  options.refusal = std::bind_front(&Server::refusal_without_id, this);
  options.on_known = std::bind_front(&Server::keep_known, this);
  options.queue_bytes_max = config_.peer_queue_bytes_max;
  options.snapshots.rate_bytes_per_s = config_.snapshot_rate_bytes;
  options.snapshots.offered = [this](uint64_t from, const SnapshotOffer& offer) {
    if (!directory_.identity.import_pending) return snapshots_->offered(from, offer);
    return decltype(snapshots_->offered(from, offer))(std::unexpect, "not ready yet");
  };
  options.snapshots.received = std::bind_front(&SnapshotService::received, snapshots_.get());
  options.serves_clients = [this]() -> std::expected<void, std::string> {
    if (peer_loop_->crowded()) return std::unexpected("this node is busy");
    if (!serves_relayed_) return std::unexpected("this node does not lead");
    return {};
  };
  options.on_client = [this](OpenSocket socket, const ClientSource& source) {
    peer_loop_->post([this, socket = std::move(socket), source]() mutable {
      if (single_->serves_clients()) single_->serve(std::move(socket), source);
    });
  };
  options.on_part_of_message = [this](uint64_t id) { core().receiving_from(id); };
  options.uses_leases = config_.replica.read_mode == ReadMode::kLease;
  options.on_peer_down = [this](uint64_t id, bool leases) { core().peer_down(id, leases); };
  const auto on_message = [this](raft::Message message) {
    if (directory_.identity.import_pending) return;  // see send()
    ++messages_received_;
    watch_.see_message(message);
    core().step(std::move(message));
  };
  peers_ = std::make_unique<PeerTransport>(peer_loop_->get(), std::move(options), on_message);
  durable_async_.data = this;
  uv_async_init(peer_loop_->get(), &durable_async_, [](uv_async_t* async) {
    auto* self = static_cast<Server*>(async->data);
    for (raft::DiskWrite& write : self->writer_->take_durable()) {
      self->core().persisted(std::move(write));
    }
  });
  return peers_->start();
}

// If the default port can't be used, and the operator has not asked for it, the node runs without
// HTTP.
std::expected<void, std::string> Server::start_http() {
  http_ = std::make_unique<HttpServer>(peer_loop_->get());
  std::string where;
  if (config_.http_port != 0) {
    const auto bound = http_->start({.host = bind_hosts_.http,
                                     .port = config_.http_port,
                                     .purpose = "HTTP",
                                     .flag = "--http_listen"});
    if (!bound && config_.http_wanted) return bound;
    if (!bound) LOG(WARNING) << bound.error() << ". This node runs without it";
    if (bound) where = format_host_port(config_.http_host, config_.http_port);
  }
  monitor_ =
      std::make_unique<Monitor>(*this, process_, where, [this](uint64_t to, std::string note) {
        replica_->consensus().send_note(to, std::move(note));
      });
  routes_ = std::make_unique<Routes>(*this, process_, *monitor_);
  return {};
}

std::expected<void, std::string> Server::start_sentinel() {
  if (config_.sentinel_host.empty()) return {};
  const auto send = [this](uint64_t to, std::string note) {
    replica_->consensus().send_note(to, std::move(note));
  };
  const auto connected = [this] {
    std::vector<uint64_t> ids;
    for (const PeerLinkStatus& link : peer_links()) {
      if (link.connected) ids.push_back(link.id);
    }
    return ids;
  };
  sentinel_.emplace(*this, config_.sentinel, Sentinel::Peers{send, connected});
  const ListenRequest request{.host = bind_hosts_.sentinel,
                              .port = config_.sentinel_port,
                              .purpose = "clients of Sentinel",
                              .flag = "--sentinel_listen",
                              .backlog = kClientBacklog};
  return clients_->listen_also(request, [this](SessionOwner& owner, ClientState state) {
    return SentinelSession::open(*sentinel_, *this, owner, std::move(state));
  });
}

// Founders that lack the imported data must not elect one of them.
void Server::send(raft::Message message) {
  if (directory_.identity.import_pending) return;
  ++messages_sent_;
  peers_->send(message);
}

void Server::start_standby() {
  always_standby_ = std::getenv(kAlwaysStandby) != nullptr;
  Standby::Options options{.look_us = config_.replica.raft.heartbeat_us,
                           .now_us = [this] { return now_monotonic_us(); },
                           .turn = std::bind_front(&Server::standby_turn, this)};
  if (always_standby_) options.patience_us = 0;
  standby_.emplace(*peer_loop_, std::move(options));
}

uint64_t Server::standby_turn(uint64_t main_cpu_us) {
  const bool hung_before = core().main_thread_hangs();
  core().standby_turn(main_cpu_us);
  peers_->flush();
  const BusyFacts busy{.away_us = core().away_us(),
                       .hangs = core().main_thread_hangs(),
                       .was_ready = was_ready_,
                       .access = {.accounts = standby_accounts_.get(),
                                  .guesses = &standby_guesses_,
                                  .now_us = core().monotonic_us(),
                                  .protected_mode = config_.clients.protected_mode}};
  if (busy.hangs && !hung_before) {
    LOG(WARNING) << "the main thread has served no client for " << busy.away_us / 1000
                 << " ms, so this node does not lead until it is back (--main_thread_stall_ms, "
                    "--main_thread_busy_ms)";
  }
  if (busy.away_us >= kHttpWaitUs) {
    http_->answer([&](const HttpRequest& request) {
      return answer_while_busy(*this, core().node().status(), busy, request);
    });
  }
  return consensus_deadline();
}

uint64_t Server::consensus_deadline() {
  return std::min(core().node().next_deadline(), peer_loop_->renew_deadline(now_monotonic_us()));
}

// --- main thread, without the lock -------------------------------------------------------------

void Server::take_peer_input() {
  // Only in tests: the sleep forces the interleaving of the two threads that is otherwise rare.
  if (always_standby_) std::this_thread::sleep_for(kTimeForStandby);
  peer_loop_->run_if_due(now_monotonic_us());
  replica_->visit_core();
}

void Server::flush_peers() {
  const std::lock_guard lock(consensus_lock());
  serves_relayed_ = single_->serves_clients();
  peers_->flush();
}

TurnLoop::Rest Server::leave_peers() {
  std::unique_lock lock(consensus_lock());
  const bool more = http_->answer([&](const HttpRequest& request) {
    lock.unlock();
    HttpResponse response = routes_->answer(request);
    lock.lock();
    return response;
  });
  const uint64_t deadline_us = consensus_deadline();
  if (standby_) standby_->visited(deadline_us);
  return {.more = more, .deadline_us = deadline_us};
}

void Server::note_readiness() {
  const bool ready =
      std::ranges::all_of(ready_checks(*this, process_, *monitor_), &ReadyCheck::passed);
  const std::lock_guard lock(consensus_lock());
  was_ready_ = ready;
}

}  // namespace raftkv::server
