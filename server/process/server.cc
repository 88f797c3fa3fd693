#include "server/process/server.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <glog/logging.h>
#include <unistd.h>

#include <csignal>
#include <functional>
#include <utility>

#include "base/check.h"
#include "server/cluster/cluster_identity.h"
#include "server/command/core/version.h"
#include "server/command/info/process_memory.h"
#include "server/command/inspection/command_timing.h"
#include "server/net/loopback_name.h"
#include "server/net/on_pool.h"
#include "server/net/sockets.h"
#include "server/process/log_output.h"
#include "server/process/loop/system_clocks.h"
#include "server/process/restart_process.h"
#include "server/process/startup/loading_responder.h"
#include "server/process/startup/redis_data.h"
#include "server/process/startup/redis_limits.h"
#include "storage/data/exit.h"
#include "storage/log/identity.h"

namespace raftkv::server {
namespace {

// The interval of Server::tick(), and so of the rates in INFO.
constexpr uint64_t kTickIntervalMs = 500;

// The log of an interrupted import has never served a client, and that import starts again.
bool is_importing(const std::string& data_dir) {
  const auto identity = storage::peek_identity(data_dir).value_or(std::nullopt);
  return identity && identity->import_pending;
}

}  // namespace

Server::MainLoop::MainLoop() : uv_loop_t{} {
  RAFTKV_CHECK(uv_loop_init(this) == 0, "could not initialize an event loop");
}

Server::Server(Config config)
    : config_(std::move(config)),
      run_id_(random_hex40()),
      started_us_(monotonic_clock_us()),
      watch_(std::bind_front(&EventReporter::report, &events_)),
      turns_(&loop_, monotonic_clock_us, [this] { return run_turn(); }),
      storage_(config_, &loop_, peer_loop_, replica_, directory_, events_),
      persistence_(config_, &loop_, turns_, replica_, storage_, events_, process_),
      peers_(config_, &loop_, peer_loop_, replica_, directory_, watch_),
      client_ports_(config_, &loop_, peer_loop_, replica_, peers_),
      authentication_(config_, &loop_, peer_loop_, turns_, replica_, events_),
      status_(config_, peer_loop_, replica_, peers_, authentication_, process_),
      certificates_(config_, &loop_, client_ports_, status_, events_, process_),
      settings_(config_, consensus_lock_, replica_, persistence_, client_ports_, status_,
                certificates_, events_),
      bootstrap_(config_, peer_loop_, replica_, directory_, peers_, events_, process_),
      enrollment_(config_, peer_loop_, turns_, replica_, directory_, peers_, events_, process_),
      shutdown_(config_, turns_, replica_, client_ports_, persistence_.dumps(), service_manager_,
                stats_, process_, [this] { peers_.shards().stop([this] { close_peer_ports(); }); }),
      replica_environment_(config_, &loop_, peer_loop_, replica_, storage_, persistence_, peers_,
                           client_ports_, authentication_, status_, bootstrap_, enrollment_,
                           shutdown_, watch_, events_),
      host_{.cluster = peers_,
            .dataset = dataset_,
            .services = services_,
            .clients = client_ports_,
            .settings = settings_,
            .persistence = persistence_,
            .node = *this} {
  config_.replica.precise_clock_ns = precise_clock_ns;
  config_.replica.snapshots.cpu_clock_us = thread_cpu_clock_us;
  // An operator who has chosen a limit may be protecting other users of the disk.
  config_.replica.snapshots.throttles_when_idle = config_.given.has("snapshot_write_bytes");
}

// The replica uses the other components, so it is destroyed first.
Server::~Server() {
  forwarded_.reset();
  replica_.reset();
}

// --- the start -----------------------------------------------------------------------------------

Result<> Server::read_secret_files() {
  RAFTKV_TRY(authentication_.read_cluster_secrets());
  RAFTKV_TRY(certificates_.read());
  return authentication_.read_client_files();
}

Result<> Server::resolve_hosts() {
  auto hosts = RAFTKV_TRY(find_bind_hosts(config_));
  bind_hosts_ = std::move(hosts);
  config_.clients.listen_host = bind_hosts_.client;
  return {};
}

// Binds the ports first, so that a node which can't have them does not leave a data directory
// behind, nor import the dump of a Redis that is still running.
Result<> Server::start() {
  start_timer_and_signals();
  RAFTKV_TRY(bind_ports());
  Result<> opened = open_data();
  if (!opened && !config_.unix_socket.empty()) ::unlink(config_.unix_socket.c_str());
  return opened;
}

Result<> Server::bind_ports() {
  RAFTKV_TRY(client_ports_.bind_client_port(host_));
  RAFTKV_TRY(status_.start(host_, bind_hosts_.http));
  certificates_.start();
  RAFTKV_TRY(enrollment_.finish_setting_aside());  // the unix socket may be in that directory
  RAFTKV_TRY(start_peers());
  return client_ports_.bind_other_ports(host_, bind_hosts_);
}

std::jthread Server::respond_while_loading() {
  LoadMeter& meter = *storage_.load_meter();
  const bool has_log = may_exist(config_.data_dir + "/log") && !is_importing(config_.data_dir);
  if (has_log) meter.report("opening the data directory", 0, 0);
  const ListeningSocket& http = status_.socket();
  const auto on_tick = [this, &meter] {
    service_manager_.extend_timeout(meter.steps());
    service_manager_.show("This node is loading its data.");
  };
  // These phases are crash-safe. But a clean stop promises that Redis's files are current, and
  // after an earlier crash they are not.
  const bool must_save = has_log && config_.redis.keeps_files;
  const auto stop = [must_save](std::string_view request) {
    LOG(INFO) << "received " << request << " during startup; "
              << (must_save ? "loading continues, so that Redis's files can be saved" : "exiting");
    if (must_save) return;
    flush_log_output();
    _exit(0);
  };
  // The members are not known yet, so a standalone port may stand for several nodes (one_node.h).
  const bool is_single = !has_log && config_.redis.adopts_data;
  const auto on_shutdown = [stop, must_save, is_single](std::string_view mode) {
    const bool is_own_port = mode == kClusterMode || (mode == kStandaloneMode && is_single);
    if (is_own_port && !must_save) stop("SHUTDOWN");
  };
  return start_loading_responder(
      {.ports = client_ports_.share_ports(),
       .http = http.is_open() ? std::optional(http.share()) : std::nullopt,
       .tls = client_ports_.listener().tls(),
       .accounts = authentication_.accounts_at_start(has_log),
       .protected_mode = config_.clients.protected_mode,
       .certificate_names_user = config_.clients.certificate_names_user,
       .run_id = run_id_,
       .begin_us = started_us_ + loading_reply_delay_us(),
       .on_tick = on_tick,
       .on_stop_signal = [stop] { stop("a stop signal"); },
       .on_shutdown = on_shutdown},
      meter);
}

Result<> Server::open_data() {
  std::jthread responder = respond_while_loading();
  RAFTKV_TRY(bootstrap_.import_dump(
      storage_.load_meter(), std::bind_front(&SnapshotService::adopt, &storage_.snapshots())));
  std::optional<RedisFiles> redis_files;
  if (config_.redis.keeps_files) {
    redis_files = RAFTKV_TRY(open_redis_files(config_));
    redis_files->record().overlapped |= client_ports_.lacks_default_port();
    fit_memory_limit(config_, redis_files->record().may_lower_maxmemory);
  }
  RAFTKV_TRY(start_replica());
  enrollment_.start(bootstrap_.import_digest());
  settings_.apply_maxmemory();
  sample_at_start();
  persistence_.start();
  peers_.refresh_member_addresses();
  bootstrap_.watch_links();
  RAFTKV_TRY(authentication_.start_users(host_));
  // A cache that release 1.2 has filled goes on evicting.
  if (redis_files && redis_files->record().may_lower_maxmemory &&
      has_import_under_default_limit(config_))
    declared_settings_.disable_eviction();
  RAFTKV_TRY(declared_settings_.start());
  // The responder exits at a stop signal, which is no longer clean once Redis's files have changed.
  responder = {};
  if (redis_files) persistence_.start_dumps(*std::move(redis_files));
  return {};
}

void Server::start_timer_and_signals() {
  tick_timer_.data = this;
  sigterm_.data = sigint_.data = sighup_.data = this;
  uv_timer_init(&loop_, &tick_timer_);
  uv_timer_start(
      &tick_timer_, [](uv_timer_t* t) { static_cast<Server*>(t->data)->tick(); }, kTickIntervalMs,
      kTickIntervalMs);
  const auto on_signal = [](uv_signal_t* signal, int number) {
    LOG(INFO) << "received signal " << number << "; shutting down";
    static_cast<Server*>(signal->data)->request_shutdown({});
  };
  uv_signal_init(&loop_, &sigterm_);
  uv_signal_start(&sigterm_, on_signal, SIGTERM);
  uv_signal_init(&loop_, &sigint_);
  uv_signal_start(&sigint_, on_signal, SIGINT);
  uv_signal_init(&loop_, &sighup_);
  // By default SIGHUP would terminate the process. A terminal sends it, too, when it closes.
  const auto on_hangup = [](uv_signal_t* signal, int) {
    static_cast<Server*>(signal->data)->reload();
  };
  uv_signal_start(&sighup_, on_hangup, SIGHUP);
}

Result<> Server::start_peers() {
  PeerOptions options;
  authentication_.add_peer_callbacks(options);
  bootstrap_.add_peer_callbacks(options);
  enrollment_.add_peer_callbacks(options);
  storage_.add_peer_callbacks(options);
  client_ports_.add_peer_callbacks(options);
  return peers_.start(bind_hosts_.peer, std::move(options));
}

Result<> Server::start_replica() {
  const auto recovered = RAFTKV_TRY(storage_.recover());
  uv_update_time(peer_loop_.get());  // or the first connections would time out after a long start
  RAFTKV_TRY(peers_.restore());
  replica_ = storage_.create_replica(recovered, stats_, replica_environment_);
  services_.tracking().set_keys_max(config_.clients.tracked_keys_max);
  storage_.start_snapshots(peers_.transport());
  return {};
}

Result<> Server::check_settings_for_members() const {
  // The loopback check skips the stored addresses if --cluster is given: they may be out of date,
  // because all members have moved to this machine.
  if (config_.unparsed.cluster.empty()) {
    RAFTKV_TRY(check_members_can_connect(config_, bind_hosts_, peers_.members()));
  }
  return authentication_.require_secret_for_cluster_size(peers_.members().size());
}

// --- serving -------------------------------------------------------------------------------------

bool Server::run() {
  log_start();
  settings_.apply_log_level();  // only now, so that the error of a failed start always shows
  turns_.request_turn();
  forwarded_.emplace(*replica_, host_);
  start_standby();
  announce_readiness();
  uv_run(&loop_, UV_RUN_DEFAULT);
  peer_loop_.finish();
  LOG(INFO) << "node " << config_.node_id << " is exiting";
  return !persistence_.dumps() || persistence_.dumps()->shutdown_outcome()->has_value();
}

void Server::log_start() {
  log_bind_hosts(config_, bind_hosts_, peers_.members().size());
  if (const auto& ignored = config_.given.redis().ignored; !ignored.empty()) {
    LOG(INFO) << fmt::format("these directives have no effect in RaftKV and are ignored: {}",
                             fmt::join(ignored, ", "));
  }
  LOG_IF(INFO, config_.redis.keeps_files)
      << "every write waits until it is synced to disk in " << config_.data_dir
      << ", regardless of save, appendonly and appendfsync. Writes that are not pipelined or "
         "concurrent are therefore slower than in Redis";
  LOG_IF(WARNING, config_.redis.keeps_files && config_.redis.save_points.empty() &&
                      !config_.redis.appendonly)
      << "this configuration disables persistence in Redis, but RaftKV stores all data on disk, "
         "and keeps it across restarts";
  LOG_IF(WARNING, config_.redis.keeps_files && config_.redis.appendonly)
      << "Redis can load the append-only files only after a clean stop. While this node runs, a "
         "copy of their directory has the last dump instead";
  if (status_.port() != 0) {
    LOG(INFO) << "serving metrics, health checks and the status page at "
              << (config_.tls.mode == TlsMode::kOff ? "http://" : "https://")
              << format_host_port(config_.http_host, status_.port()) << "/";
  }
  if (!replica_->access().password_required() && !config_.clients.protected_mode) {
    LOG(WARNING)
        << "protected mode is off and no password is required: anyone who can reach "
        << "this node can read and modify all data. Set a password with --requirepass_file";
  } else if (!replica_->access().password_required() && !listens_on_loopback(bind_hosts_.client)) {
    LOG(WARNING)
        << "no password is set, so only loopback clients are accepted, even though "
        << "this node listens on " << config_.listen_host
        << ". All other clients receive a DENIED error. Set a password with --requirepass_file";
  }
  if (config_.tls.mode == TlsMode::kOff && !config_.tls.cert_file.empty()) {
    LOG(WARNING) << "--tls_cert_file has no effect without --tls=require, --tls=allow or tls-port";
  }
  if (const std::string why = restart_reason(); !why.empty()) {
    events_.report(Severity::kError, "data",
                   fmt::format("This node restarted itself because {}.", why));
  }
  events_.report(Severity::kNote, "process",
                 fmt::format("This node is running release {}.", kRaftkvVersion));
}

void Server::tick() {
  const uint64_t now_us = monotonic_clock_us();
  sample_process();
  const uint64_t slowest_sync_us = storage_.writer().take_longest_sync_us();
  services_.command_timing().record_event(kSyncEvent, slowest_sync_us);
  watch_.record_slowest_sync(slowest_sync_us);
  persistence_.tick(now_us);
  const std::vector<Member>& members = peers_.members();
  const auto self = std::ranges::find(members, config_.node_id, &Member::id);
  certificates_.tick(self == members.end() ? nullptr : &*self);
  replica_->access().audit().tick(now_us);
  bootstrap_.watch_links();
  bootstrap_.restart_for_import();
  enrollment_.leave_if_rolled_back();
  enrollment_.ask_peers();
  peers_.shards().check();
  watch_.tick(persistence_, now_us);
  status_.monitor().tick(now_us);
  if (auto& sentinel = client_ports_.sentinel()) sentinel->tick(kTickIntervalMs);
  const ClusterStatus cluster = status_.monitor().cluster();
  replica_->gossip().set_links(cluster.shard_links);
  replica_->members().set_loaded(loaded_members(cluster));
  watch_.on_members(cluster);
  if (status_.monitor().caught_up()) {
    watch_.on_shards(cluster);
    declared_settings_.report_differences();
    if (!shutdown_.requested()) client_ports_.announce_ready();
  }
  review_leadership(cluster, now_us);
  status_.tick(host_);
  if (!service_manager_.is_ready() || shutdown_.requested())
    service_manager_.extend_timeout(storage_.load_meter()->steps() + shutdown_.progress());
  if (service_manager_.present()) service_manager_.show(cluster_findings().front().what);
  sample_rates(now_us);
}

// Tells the Raft core which nodes are fit to lead, and hands over if another node should lead.
void Server::review_leadership(const ClusterStatus& cluster, uint64_t now_us) {
  // The measurements of an idle or restarted node are too old to justify a transfer.
  const bool probes_disk =
      !replica_->consensus().is_sole_voter() &&
      (status_.monitor().needs_disk_probe() || own_disk_seems_faster_than_leaders(cluster));
  replica_->consensus().with_core([&](SharedCore& core) {
    core.node().set_ratings(rate_fitness(cluster));
    if (probes_disk) core.node().probe_disk();
  });
  if (probes_disk) turns_.request_turn();
  const auto [id, faster] = preferred_leader_.successor(
      cluster, {config_.replica.raft.election_timeout_us, config_.slow_leader_transfer}, now_us);
  if (id == 0 || !peers_.transfer_leadership(id)) return;
  turns_.request_turn();
  events_.report(
      faster ? Severity::kWarning : Severity::kNote, "leadership",
      faster
          ? fmt::format("Transferring leadership to n{}, because this node's {} is much slower.",
                        id, resource_name(*faster))
          : fmt::format("Transferring leadership to n{}, which has a higher leader_priority.", id));
}

// Handles SIGHUP: reloads the settings and passwords. An error stays among the health findings
// until the next SIGHUP, because the same file would also make a restart fail.
void Server::reload() {
  const auto accepted = settings_.reload();
  const auto passwords = authentication_.reload_passwords(accepted.has_value());
  process_.reload_error.clear();
  for (const auto& step : {passwords, accepted}) {
    if (step) continue;
    events_.report(Severity::kError, "settings", "SIGHUP: " + step.error().text);
    process_.reload_error = step.error().text;
  }
  service_manager_.reloaded(process_.reload_error);
}

uint64_t Server::wall_us() const {
  return wall_clock_us();
}

std::vector<Finding> Server::cluster_findings() const {
  return findings(status_.monitor().cluster());
}

void Server::release_memory() {
  on_pool(&loop_, release_free_memory, [] {});
}

// --- the end -------------------------------------------------------------------------------------

void Server::close_peer_ports() {
  standby_.reset();  // joins the thread
  const std::lock_guard lock(consensus_lock_);
  status_.stop([this] {
    peers_.transport().stop([this] { peer_loop_.post([this] { close_handles(); }); });
  });
  turns_.request_turn();
}

void Server::close_handles() {
  data::process_is_exiting = true;
  persistence_.flushes().stop();
  turns_.close();
  peer_loop_.close();
  for (auto* handle :
       {reinterpret_cast<uv_handle_t*>(&tick_timer_), reinterpret_cast<uv_handle_t*>(&sigterm_),
        reinterpret_cast<uv_handle_t*>(&sigint_), reinterpret_cast<uv_handle_t*>(&sighup_)}) {
    uv_close(handle, nullptr);
  }
  storage_.close();
}

}  // namespace raftkv::server
