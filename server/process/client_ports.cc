#include "server/process/client_ports.h"

#include <glog/logging.h>

#include <cstdlib>
#include <fstream>
#include <utility>
#include <vector>

#include "server/command/core/version.h"
#include "server/net/sockets.h"
#include "server/replica/format/side_message.h"
#include "server/sentinel/sentinel_session.h"
#include "server/session/session.h"

namespace raftkv::server {
namespace {

constexpr auto kStoppingMessage = static_cast<char>(SideMessageType::kStopping);
constexpr uint64_t kSafePointPollUs = 1000;

// Tells the image's health check how to reach a node that has no client port: the arguments for
// redis-cli, one per line.
void write_address_file(const Config& config) {
  const char* const path = std::getenv("RAFTKV_ADDRESS_FILE");
  if (path == nullptr || !config.redis.only_standalone) return;
  std::ofstream file(path);
  if (config.unix_socket.empty()) {
    file << "-h\n" << config.listen_host << "\n-p\n" << config.listen_port << "\n";
  } else {
    file << "-s\n" << config.unix_socket << "\n";
  }
}

}  // namespace

ClientPorts::ClientPorts(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
                         const ReplicaSlot& replica, PeerNetwork& peers)
    : config_(config), loop_(loop), peer_loop_(peer_loop), replica_(replica), peers_(peers) {}

void ClientPorts::add_peer_callbacks(PeerOptions& options) {
  options.serves_clients = [this]() -> Result<> {
    if (peer_loop_.queue_full()) return std::unexpected("this node is busy");
    if (!serves_proxied_) return std::unexpected("this node is not the leader");
    return {};
  };
  options.on_proxy = [this](OpenSocket socket, PeerProcess from) {
    peer_loop_.post([this, socket = std::move(socket), from]() mutable {
      standalone_->serve(std::move(socket), from);
    });
  };
}

Result<> ClientPorts::bind_client_port(Host& host) {
  listener_ = std::make_unique<ClientListener>(
      loop_, config_.clients, host.node.stats(),
      ClientListener::Views{.dataset = host.dataset, .services = host.services, .node = host.node},
      [this, &host](SessionOwner& owner, ClientState state) {
        if (state.proxied && sentinel_ && sentinel_->is_replica_client(state.address)) {
          const Address master = sentinel_->view().master.standalone;
          state.shown_master_host = master.host;
          state.shown_master_port = master.port;
        }
        return Session::open(*replica_, host, owner, std::move(state));
      });
  return listener_->start();
}

Result<> ClientPorts::bind_other_ports(Host& host, const BindHosts& hosts) {
  standalone_ = std::make_unique<StandalonePort>(loop_, *listener_, peers_.transport(),
                                                 config_.replica.raft.election_timeout_us / 1000);
  RAFTKV_TRY(standalone_->start(hosts.standalone, config_.standalone_port));
  RAFTKV_TRY(standalone_->listen_unix(config_.unix_socket, config_.unix_socket_mode));
  RAFTKV_TRY(bind_sentinel_port(host, hosts.sentinel));
  RAFTKV_TRY(listen_on_all(config_.redis.listeners));
  Result<> default_port = listen_on_all(config_.redis.default_listeners);
  if (!default_port && config_.redis.only_standalone && !standalone_->listens())
    return default_port;
  if (!default_port) LOG(WARNING) << default_port.error() << ". Continuing without this port";
  lacks_default_port_ = !default_port;
  LOG_IF(INFO,
         default_port && config_.redis.is_confined && !config_.redis.default_listeners.empty())
      << "port 6379 accepts only local clients, because the node's first start had RaftKV's own "
         "flags; to accept remote clients, add '--port 6379' or --bind";
  loading_replies_from_us_ = host.node.started_monotonic_us() + loading_reply_delay_us();
  write_address_file(config_);
  owes_ready_line_ = default_port && standalone_->listens();
  return {};
}

Result<> ClientPorts::listen_on_all(const std::vector<ListenRequest>& requests) {
  for (const ListenRequest& request : requests) {
    RAFTKV_TRY(standalone_->listen(request));
    LOG(INFO) << "the standalone port is listening on "
              << format_host_port(request.host, request.port);
  }
  return {};
}

std::vector<LoadingPort> ClientPorts::share_ports() const {
  std::vector<LoadingPort> ports;
  const auto add = [&ports](const ListeningSocket& socket, std::string_view mode) {
    if (socket.is_open()) ports.push_back({socket.share(), mode});
  };
  add(listener_->socket(), kClusterMode);
  add(listener_->second_socket(), kSentinelMode);
  for (const ListeningSocket& socket : standalone_->sockets()) add(socket, kStandaloneMode);
  return ports;
}

void ClientPorts::announce_ready() {
  if (!std::exchange(owes_ready_line_, false)) return;
  // Test fixtures wait for this line, also with 'loglevel warning'.
  const auto level =
      FLAGS_minloglevel == google::GLOG_INFO ? google::GLOG_INFO : google::GLOG_WARNING;
  LOG_AT_LEVEL(level) << "Ready to accept connections";
}

Result<> ClientPorts::bind_sentinel_port(Host& host, const std::string& listen_host) {
  if (config_.sentinel_host.empty()) return {};
  const auto send = [this](uint64_t to, std::string message) {
    replica_->consensus().send_side_message(to, std::move(message));
  };
  const auto connected = [this] {
    std::vector<uint64_t> ids;
    for (const PeerLinkStatus& link : peers_.link_status()) {
      if (link.connected) ids.push_back(link.id);
    }
    return ids;
  };
  sentinel_.emplace(host, config_.sentinel, Sentinel::Peers{send, connected});
  const ListenRequest request{.host = listen_host,
                              .port = config_.sentinel_port,
                              .purpose = "Sentinel clients",
                              .flag = "--sentinel_listen",
                              .backlog = kClientBacklog};
  return listener_->listen_on_second_port(
      request, [this, &host](SessionOwner& owner, ClientState state) {
        return SentinelSession::open(*sentinel_, host, owner, std::move(state));
      });
}

void ClientPorts::hold_for_shutdown() {
  hold_ = Hold{.since_ms = uv_now(loop_), .for_shutdown = true};
}

void ClientPorts::release_held() {
  hold_.reset();
  listener_->release_held();
}

void ClientPorts::stop(std::span<const uint64_t> waiting_clients,
                       const std::function<void()>& done) {
  // The clients of a cluster must be refused at once, so that they try another node.
  if (replica_->members().all().size() == 1) {
    for (const LoadingPort& port : share_ports()) keep_open_until_exit(port.request.shared_socket);
  }
  for (const uint64_t id : waiting_clients) {
    if (const ClientState* client = find(id)) keep_open_until_exit(client->fd);
  }
  // Only the leader parses the commands of proxied clients, so only it can find their safe points.
  const raft::NodeId leader = replica_->consensus().leader();
  if (leader != 0 && leader != config_.node_id && standalone_->proxied() != 0) {
    replica_->consensus().send_side_message(leader, std::string(1, kStoppingMessage));
  }
  const auto one_done = [this, done] {
    if (--draining_ports_ == 0) done();
  };
  draining_ports_ = 2;
  listener_->stop(config_.shutdown_grace_ms, one_done);
  standalone_->stop(config_.shutdown_grace_ms, one_done);
}

StandalonePort::Leader ClientPorts::choose_standalone_server(const StandalonePort::Leader& leader) {
  // With several shards each node serves that port itself, as a client port (Session::open()). So
  // cluster clients get the map of slots there, even if this shard has no leader.
  if (replica_->state().shard().checks_slots()) return {.id = config_.node_id, .here = true};
  // During a later failover, clients had better wait for the next leader than get LOADING.
  if (leader.id != 0) loading_replies_from_us_ = UINT64_MAX;
  serves_provisionally_ = replica_->monotonic_us() >= loading_replies_from_us_ &&
                          (replica_->dataset().loading() ||
                           (serves_provisionally_ && replica_->consensus().is_sole_voter()));
  if (!serves_provisionally_) return leader;
  return {.id = config_.node_id, .here = true, .provisional = true};
}

void ClientPorts::propagate_leader_change() {
  const StandalonePort::Leader leader = current_leader();
  standalone_->follow(choose_standalone_server(leader));
  standalone_->reset_silent_links([this](uint64_t node) {
    return replica_->consensus().silent_us(node).transform([](uint64_t us) { return us / 1000; });
  });
  if (!sentinel_) return;
  sentinel_->follow(
      leader.id, leader.term,
      replica_->leadership().transferring() || replica_->consensus().awaits_successor());
}

void ClientPorts::seek_safe_points() {
  const Leadership& leadership = replica_->leadership();
  if (!hold_ && leadership.transfer_awaits_clients()) hold_ = Hold{.since_ms = uv_now(loop_)};
  if (hold_ && !hold_->for_shutdown && !leadership.transferring()) release_held();
  if (hold_) {
    hold_->reached = listener_->hold_at_safe_points(/*standalone_only=*/!hold_->for_shutdown,
                                                    uv_now(loop_) - hold_->since_ms);
  }
  standalone_->dismiss_clients(
      [this](uint64_t node) { return replica_->members().find(node) == nullptr; });
  dismissing_ = !standalone_->close_dismissed_clients();
}

uint64_t ClientPorts::deadline_us() const {
  const bool seeking = dismissing_ || (hold_ && !hold_->reached);
  if (seeking) return replica_->monotonic_us() + kSafePointPollUs;
  return replica_->leadership().transfer_awaits_clients() ? 0 : UINT64_MAX;
}

bool ClientPorts::on_side_message(raft::NodeId from, std::string_view message) {
  if (!message.starts_with(kStoppingMessage))
    return sentinel_ && sentinel_->on_side_message(from, message);
  standalone_->dismiss_clients([from](uint64_t node) { return node == from; });
  return true;
}

StandalonePort::Leader ClientPorts::current_leader() const {
  const raft::NodeId id = replica_->consensus().leader();
  if (id == 0) return {};
  return {.id = id, .term = replica_->consensus().term(), .here = replica_->is_leader()};
}

}  // namespace raftkv::server
