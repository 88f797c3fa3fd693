#include "server/process/server.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include <utility>

#include "server/cluster/cluster_identity.h"
#include "server/command/admin/version.h"
#include "server/command/cluster/member_context.h"
#include "server/command/info/info.h"
#include "server/net/loopback_name.h"
#include "server/net/sockets.h"
#include "server/node/stagger.h"
#include "server/process/restart_process.h"
#include "server/replica/dataset/recover_log.h"
#include "server/session/session.h"
#include "server/settings/machine_memory.h"
#include "storage/log/rocksdb/directory_log.h"

namespace raftkv::server {

namespace {

uint64_t clock_us(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000 +
         static_cast<uint64_t>(time.tv_nsec) / 1000;
}

uint64_t precise_clock_ns() {
  timespec time{};
  clock_gettime(CLOCK_MONOTONIC, &time);
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000'000 + static_cast<uint64_t>(time.tv_nsec);
}

// How often the operations per second of INFO are sampled.
constexpr uint64_t kRatesIntervalMs = 500;
// Sending replies may let waiting commands run, which need another turn. So many turns may follow
// each other before the sockets are polled again.
constexpr int kTurnsInARow = 4;
// Clients that have sent nothing for this time know that this node does not lead any more.
constexpr uint64_t kQuietUs = 50'000;
// How long a node that stops waits for the other members to acknowledge its published messages.
constexpr uint64_t kLastAcksUs = 1'000'000;

}  // namespace

Server::Server(Config config) : config_(std::move(config)), run_id_(random_hex40()) {
  config_.replica.precise_clock_ns = precise_clock_ns;
  started_us_ = now_monotonic_us();
  CHECK_EQ(uv_loop_init(&loop_), 0);
  peer_loop_.emplace(&loop_, consensus_lock());
}

Server::~Server() {
  // The writer's thread may still wake the loop, so the writer ends first.
  writer_.reset();
  single_.reset();
  http_.reset();
  clients_.reset();
  peers_.reset();
  replica_.reset();
  store_.reset();
  uv_loop_close(&loop_);
}

// This clock includes the time while the machine was suspended, because leases and election
// timeouts must end then, too.
raft::MonotonicUs Server::now_monotonic_us() {
  return clock_us(CLOCK_BOOTTIME);
}
uint64_t Server::now_wall_us() {
  return clock_us(CLOCK_REALTIME);
}
uint64_t Server::wall_us() const {
  return clock_us(CLOCK_REALTIME);
}

std::expected<void, std::string> Server::open_log(raft::RecoveredState& restored) {
  if (auto opened = open_directory(); !opened) return opened;
  storage::RocksLogOptions log;
  log.memtable_bytes /= small_machine_divisor(usable_memory());
  log.first_flush_bytes = staggered(config_.node_id, log.memtable_bytes);
  auto store = storage::open_log(config_.data_dir, log);
  if (!store) return std::unexpected(store.error().text);
  store_ = std::move(*store);
  const raft::Options& node = config_.replica.raft;
  auto recovered = recover_log(*store_, node);
  if (!recovered) return std::unexpected(recovered.error());
  if (!recovered->notice.empty()) tell(Severity::kError, "disk", recovered->notice);
  restored = std::move(recovered->restored);
  if (auto stored = check_members_are_stored(restored); !stored) return stored;
  auto differences = discard_what_differs(config_.data_dir, *store_, node, restored);
  if (!differences) return std::unexpected(differences.error());
  differences_ = std::move(*differences);
  const auto opened = snapshots_->open(config_.data_dir, *store_, node, restored);
  if (!opened) return std::unexpected(opened.error());
  if (!opened->empty()) tell(Severity::kError, "disk", *opened);
  LOG(INFO) << "data directory " << config_.data_dir << ": term " << restored.hard_state.term
            << ", last index " << restored.last_index << ", committed at least "
            << restored.hard_state.commit;
  return watch_applying(restored);
}

std::expected<void, std::string> Server::watch_applying(const raft::RecoveredState& restored) {
  auto record = ApplyRecord::open(config_.data_dir);
  if (!record) return std::unexpected(record.error());
  apply_record_.emplace(std::move(*record));
  config_.replica.progress = apply_record_->progress();
  if (const auto& death = apply_record_->death()) {
    tell(Severity::kWarning, "process", describe(*death, *store_, restored));
  }
  const std::vector<CommandPlace> named = config_.replica.skip_commands;
  std::erase_if(config_.replica.skip_commands, [&](const CommandPlace& wanted) {
    std::string notice;
    const auto skipped = command_to_skip(wanted, named, *apply_record_, *store_, restored, notice);
    tell(Severity::kWarning, "data", notice);
    return !skipped;
  });
  return {};
}

std::expected<void, std::string> Server::resolve_hosts() {
  auto hosts = find_bind_hosts(config_);
  if (!hosts) return std::unexpected(hosts.error());
  bind_hosts_ = std::move(*hosts);
  config_.clients.listen_host = bind_hosts_.client;
  return {};
}

// Binds the ports first, so that a node which can't have them does not leave a data directory
// behind. Only an import comes before the peer port, because it runs the peer loop for HTTP.
// No connection is accepted before the loop runs.
std::expected<void, std::string> Server::start() {
  watch_loop();
  clients_ = std::make_unique<ClientListener>(
      &loop_, config_.clients, stats_, *this, [this](SessionOwner& owner, ClientState state) {
        return Session::open(*replica_, *this, owner, std::move(state));
      });
  if (auto bound = clients_->start(); !bound) return bound;
  if (auto bound = start_http(); !bound) return bound;
  apply_tls(certificates_);
  if (auto finished = finish_setting_aside(); !finished) return finished;
  if (auto imported = import_dump(); !imported) return imported;
  snapshots_ = std::make_unique<SnapshotService>(&loop_);
  config_.replica.snapshots.cut.writer.on_progress = [this] { snapshots_->wake(); };
  if (auto bound = start_peers(); !bound) return bound;
  single_ = std::make_unique<SinglePort>(&loop_, *clients_, *peers_,
                                         config_.replica.raft.election_timeout_us / 1000);
  if (auto bound = single_->start(bind_hosts_.single, config_.single_port); !bound) return bound;
  if (auto bound = single_->listen_unix(config_.unix_socket, config_.unix_socket_mode); !bound) {
    return bound;
  }
  if (auto bound = start_sentinel(); !bound) return bound;
  raft::RecoveredState restored;
  if (auto opened = open_log(restored); !opened) return opened;
  auto known_peers = KnownPeers::open(config_.data_dir);
  if (!known_peers) return std::unexpected(known_peers.error());
  known_peers_.emplace(std::move(*known_peers));
  peers_->restore(directory_.identity, known_peers_->all());
  writer_ = std::make_unique<storage::LogWriter>(
      *store_, [this] { uv_async_send(&durable_async_); },
      [](const std::string& error) {
        LOG(ERROR) << "the log could not be written: " << error
                   << "; this node ends here, because what was written before may be lost as well. "
                      "Check the disk, then start it again";
        google::FlushLogFiles(google::INFO);
        _exit(EX_IOERR);  // packaging/raftkv.service does not restart it then
      });
  replica_ = std::make_unique<Replica>(config_.replica, std::move(restored), *store_,
                                       snapshots_->store(), stats_, *this);
  replica_->observers().tracking().set_keys_max(config_.clients.tracked_keys_max);
  snapshot_reads_ = std::make_unique<SnapshotReads>(snapshots_->store());
  snapshots_->start(*replica_, *peer_loop_, *peers_, [this](const Error& error) {
    if (error.code == ErrorCode::kCorruption) return start_over(error.text);
    LOG(ERROR) << error;
    google::FlushLogFiles(google::INFO);
    _exit(1);
  });
  start_applicant();
  know_process();
  start_backups();
  follow_addresses();
  watch_members();
  return start_users();
}

void Server::watch_loop() {
  rates_timer_.data = this;
  sigterm_.data = sigint_.data = sighup_.data = this;
  turns_.emplace(
      &loop_, [this] { return now_monotonic_us(); }, [this] { return turn(); });
  uv_timer_init(&loop_, &rates_timer_);
  uv_timer_start(
      &rates_timer_, [](uv_timer_t* t) { static_cast<Server*>(t->data)->sample_rates(); },
      kRatesIntervalMs, kRatesIntervalMs);
  const auto on_signal = [](uv_signal_t* signal, int number) {
    LOG(INFO) << "signal " << number << ": shutting down";
    static_cast<Server*>(signal->data)->request_shutdown();
  };
  uv_signal_init(&loop_, &sigterm_);
  uv_signal_start(&sigterm_, on_signal, SIGTERM);
  uv_signal_init(&loop_, &sigint_);
  uv_signal_start(&sigint_, on_signal, SIGINT);
  uv_signal_init(&loop_, &sighup_);
  // It would end the process otherwise. A terminal sends it, too, when it closes.
  const auto on_hangup = [](uv_signal_t* signal, int) {
    static_cast<Server*>(signal->data)->reload();
  };
  uv_signal_start(&sighup_, on_hangup, SIGHUP);
}

void Server::run() {
  log_bind_hosts(config_, bind_hosts_, members().size());
  if (http_->port() != 0) {
    LOG(INFO) << "metrics, health and a page for people: "
              << (config_.tls.mode == TlsMode::kOff ? "http://" : "https://")
              << format_host_port(config_.http_host, http_->port()) << "/";
  }
  if (!access().password_required() && !config_.clients.protected_mode) {
    LOG(WARNING) << "protected mode is off and no password is required: everybody who reaches "
                 << config_.listen_host << ":" << config_.listen_port
                 << " can read and change all data. --requirepass_file sets a password";
  } else if (!access().password_required() && !listens_on_loopback(bind_hosts_.client)) {
    LOG(WARNING) << "without a password only clients of the loopback interface are served, but "
                 << "this node listens on " << config_.listen_host
                 << ". All other clients get DENIED. --requirepass_file sets a password";
  }
  if (config_.tls.mode == TlsMode::kOff && !config_.tls.cert_file.empty()) {
    LOG(WARNING) << "--tls_cert_file has no effect without --tls=require or --tls=allow";
  }
  if (const std::string why = why_restarted(); !why.empty()) {
    tell(Severity::kError, "data", fmt::format("This node has restarted itself, because {}.", why));
  }
  tell(Severity::kNote, "process", fmt::format("This node runs release {}.", kRaftkvVersion));
  apply_log_level();  // only now, so that the error of a failed start always shows
  turns_->hurry();
  start_standby();
  service_manager_.ready();
  uv_run(&loop_, UV_RUN_DEFAULT);
  peer_loop_->finish();
  LOG(INFO) << "node " << config_.node_id << " ends";
}

// The input of clients has reached the replica by now. Messages to peers are sent before replies to
// clients, because commands of other clients wait for them.
TurnLoop::Rest Server::turn() {
  const uint64_t began_us =
      replica_->consensus().in_turn() ? replica_->monotonic_us() : now_monotonic_us();
  take_peer_input();
  bool more = false;
  for (int i = 0; i < kTurnsInARow; ++i) {
    clients_->resume();
    more = replica_->end_turn();
    follow_users();
    const SinglePort::Leader leader = leader_now();
    single_->follow(leader);
    if (sentinel_) sentinel_->follow(leader.id, leader.term);
    flush_peers();
    clients_->flush();
    // Commands that waited may have run while replies were sent.
    if (!replica_->consensus().in_turn()) break;
    more = true;
  }
  if (flushes_->advance(cluster_id_)) more = true;
  if (shutdown_requested_) continue_shutdown();
  const TurnLoop::Rest peers = leave_peers();
  const uint64_t now_us = now_monotonic_us();
  process_.turns.add(now_us - began_us);
  watch_.see_turn(now_us - began_us, now_us);
  command_timing().see_event(kLoopEvent, now_us - began_us);
  const CoreHandle& node = replica_->node();
  if (watch_.led_otherwise(node.term(), node.leader())) {
    watch_.see_leadership(node.status(), now_us);
  }
  if (replica_->dataset().may_be_discarded() && !shutdown_requested_) {
    start_over("its data differed from the others': " + differences_.last);
  }
  uint64_t deadline = std::min(replica_->next_deadline(), peers.deadline_us);
  if (phase_ == Phase::kRedirecting) deadline = std::min(deadline, quiet_since_us_ + kQuietUs);
  if (phase_ == Phase::kAwaitingAcks) deadline = std::min(deadline, acks_deadline_us_);
  if (sentinel_ && sentinel_->has_pending_work()) more = true;
  return {.more = more || peers.more || clients_->has_pending_work(), .deadline_us = deadline};
}

SinglePort::Leader Server::leader_now() {
  const raft::NodeId id = replica_->node().leader();
  if (id == 0) return {};
  return {.id = id, .term = replica_->node().term(), .here = replica_->is_leader()};
}

void Server::tell(Severity severity, std::string_view kind, const std::string& text) {
  if (severity == Severity::kError) {
    LOG(ERROR) << text;
  } else if (severity == Severity::kWarning ||
             (kind == "security" && FLAGS_minloglevel > google::GLOG_INFO)) {
    LOG(WARNING) << text;  // `loglevel warning` must not end the audit trail
  } else {
    LOG(INFO) << text;
  }
  process_.events.add(now_wall_us(), severity, kind, text);
}

void Server::leadership_changed(const raft::Status& status) {
  LOG(INFO) << "term " << status.term << ": " << raft::role_name(status.role)
            << (status.leader == 0 ? std::string(", no leader known")
                                   : fmt::format(", leader {}", status.leader))
            << ", last index " << status.last << ", commit " << status.commit;
}

void Server::dataset_differs(const DigestDifference& difference) {
  differences_.discard = true;
  ++differences_.count;
  differences_.last =
      !difference.why.empty()
          ? difference.why
          : fmt::format(
                "at index {} the digest of this node's dataset was {}, that of the majority {}",
                difference.index, digest_text(difference.own), digest_text(difference.majority));
  tell(Severity::kError, "data",
       fmt::format(
           "THE DATA OF THIS NODE DIFFER FROM THE OTHERS': {}. What was read here since may "
           "have been wrong. This node serves nothing any more{}, discards its dataset, its "
           "log and its snapshots, starts again, and gets all of it from the leader; until "
           "then it can't lead. Look for the cause: memory, disk, or a defect of this "
           "program",
           differences_.last, replica_->node().is_leader() ? ", hands over leadership" : ""));
  if (auto written = write_differences(config_.data_dir, differences_); !written) {
    LOG(ERROR)
        << written.error()
        << ". This node ends here: without that file its next start would serve the same "
           "data. Remove it from the cluster (raftkv-cli members replace) and add it with an "
           "empty directory";
    google::FlushLogFiles(google::INFO);
    _exit(1);
  }
}

void Server::cluster_is_newer(uint32_t version) {
  LOG(ERROR) << "the cluster has version " << version << ", but this node supports only up to "
             << config_.replica.cluster_version_max
             << ", so it ends here. Its data are unharmed: start it with the release that the "
                "other nodes run";
  google::FlushLogFiles(google::INFO);
  _exit(EX_CONFIG);  // packaging/raftkv.service does not restart it then
}

void Server::log_script_message(int level, std::string_view text) {
  constexpr size_t kBytesMax = 1024;
  constexpr int kWarning = 3;
  constexpr int kNotice = 2;
  text = text.substr(0, kBytesMax);
  if (level >= kWarning) {
    LOG(WARNING) << "script: " << text;
  } else if (level == kNotice) {
    LOG(INFO) << "script: " << text;
  } else {
    VLOG(1) << "script: " << text;
  }
}

void Server::tell_skipping(const std::string& what) {
  tell(Severity::kWarning, "data", what);
}

void Server::tell_of_external_replica(bool warning, const std::string& what) {
  tell(warning ? Severity::kWarning : Severity::kNote, "replicas", what);
}

void Server::messages_lost(raft::NodeId from, size_t subscribers) {
  tell(Severity::kWarning, "members",
       fmt::format("messages that were published on node {} did not arrive, so this node has "
                   "disconnected its subscribers ({}); check that node and the network to it",
                   from, subscribers));
}

void Server::digests_undecided(raft::Index index) {
  const DigestStatus& own = replica_->digests().status();
  tell(
      Severity::kError, "data",
      fmt::format("THE DATA OF THE NODES DIFFER: at index {} no majority has the same. This node's "
                  "digest is {}. Nobody can tell whose data are right, so all nodes go on: compare "
                  "raft_digest_last_value in the INFO of all nodes, and replace those whose data "
                  "you do not trust",
                  index, own.last_index == index ? digest_text(own.last_value) : "not known"));
}

DigestStatus Server::digest_status() const {
  DigestStatus status = replica_->digests().status();
  status.mismatches = differences_.count;
  status.last_mismatch = differences_.last;
  return status;
}

void Server::tell_disk_full() {
  const bool full = disk_full();
  if (full == told_disk_full_) return;
  told_disk_full_ = full;
  if (full) {
    tell(Severity::kError, "disk",
         fmt::format("the disk of {} is full or nearly so: writes are refused until there is room "
                     "again",
                     config_.data_dir));
  } else {
    tell(Severity::kGood, "disk",
         fmt::format("there is room on the disk of {} again", config_.data_dir));
  }
}

void Server::yield_to_preferred_leader(const ClusterFacts& cluster, uint64_t now_us) {
  const uint64_t id =
      preferred_leader_.successor(cluster, config_.replica.raft.election_timeout_us, now_us);
  if (id == 0 || !transfer_leadership(id)) return;
  turns_->hurry();
  tell(Severity::kNote, "leadership",
       fmt::format("This node hands over to n{}, which has a higher leader_priority.", id));
}

void Server::sample_rates() {
  tell_disk_full();
  const uint64_t now = now_monotonic_us();
  watch_process();
  watch_backups();
  watch_certificates();
  access().audit().tick(now);
  watch_members();
  restart_for_import();
  ask_peers();
  watch_.see(*this, now);
  monitor_->tick(now);
  if (sentinel_) sentinel_->tick(kRatesIntervalMs);
  const ClusterFacts cluster = monitor_->cluster();
  watch_.see_members(cluster);
  yield_to_preferred_leader(cluster, now);
  note_readiness();
  if (service_manager_.present()) service_manager_.show(cluster_findings().front().what);
  snapshot_reads_->close_idle(now);
  if (sampled_us_ != 0 && sampled_resets_ == stats_.resets && now > sampled_us_) {
    const double seconds = static_cast<double>(now - sampled_us_) / 1e6;
    const auto rate = [seconds](uint64_t value, uint64_t before) {
      return static_cast<double>(value - before) / seconds;
    };
    stats_.ops_per_second = rate(stats_.commands_processed, sampled_commands_);
    stats_.input_kbps = rate(stats_.input_bytes, sampled_input_) / 1024;
    stats_.output_kbps = rate(stats_.output_bytes, sampled_output_) / 1024;
  }
  sampled_us_ = now;
  sampled_resets_ = stats_.resets;
  sampled_commands_ = stats_.commands_processed;
  sampled_input_ = stats_.input_bytes;
  sampled_output_ = stats_.output_bytes;
}

// The data from which this node started are damaged or wrong, and the next start does without them.
// So the process restarts itself, which needs no code of its own for this case. Its events end with
// it, so the new process tells `why`.
void Server::start_over(const std::string& why) {
  LOG(ERROR) << "restarting: " << why;
  google::FlushLogFiles(google::INFO);
  restart_process(why);
  LOG(FATAL) << "this process can't start itself again: start it by hand";
}

// --- the end -------------------------------------------------------------------------------------

void Server::request_shutdown() {
  if (shutdown_requested_) return;
  shutdown_requested_ = process_.stopping = true;
  service_manager_.stopping();
  turns_->hurry();
}

// Shuts down in steps. First leadership goes to another node, so that the cluster need not wait for
// an election. Then commands are answered with MOVED until the clients have gone to the new leader:
// if a command was never read, its client would not know whether it took effect. Then the clients
// get the replies for which they still wait, and the peers get the published messages. Last, the
// connections to the peers are closed.
void Server::continue_shutdown() {
  if (phase_ == Phase::kServing) {
    phase_ = Phase::kHandingOver;
    kill_script();  // it may never end
    if (sentinel_) sentinel_->stop();
    handover_deadline_us_ = now_monotonic_us() + 2 * config_.replica.raft.election_timeout_us;
    handing_over_ = replica_->leadership().transfer(0);
  }
  if (phase_ == Phase::kRedirecting) return wait_for_quiet();
  if (phase_ == Phase::kAwaitingAcks) return wait_for_acks();
  if (phase_ != Phase::kHandingOver) return;
  const bool leads = replica_->node().status().role == raft::Role::kLeader;
  if (handing_over_ && leads && replica_->leadership().transferring() &&
      now_monotonic_us() < handover_deadline_us_) {
    return;
  }
  phase_ = Phase::kRedirecting;
  quiet_since_us_ = now_monotonic_us();
  quiet_commands_ = stats_.commands_processed;
  redirect_deadline_us_ = quiet_since_us_ + config_.shutdown_grace_ms * 1000;
  return wait_for_quiet();
}

void Server::wait_for_quiet() {
  const uint64_t now = now_monotonic_us();
  if (std::exchange(quiet_commands_, stats_.commands_processed) != stats_.commands_processed) {
    quiet_since_us_ = now;
  }
  if (handing_over_ && now < std::min(quiet_since_us_ + kQuietUs, redirect_deadline_us_)) return;
  phase_ = Phase::kDraining;
  drain_clients();
}

void Server::drain_clients() {
  const auto one_done = [this] {
    if (--client_ports_ != 0) return;
    phase_ = Phase::kAwaitingAcks;
    acks_deadline_us_ = now_monotonic_us() + kLastAcksUs;
    turns_->hurry();
    wait_for_acks();
  };
  client_ports_ = 2;
  clients_->stop(config_.shutdown_grace_ms, one_done);
  single_->stop(config_.shutdown_grace_ms, one_done);
}

void Server::wait_for_acks() {
  if (replica_->pub_sub().awaits_acks() && now_monotonic_us() < acks_deadline_us_) return;
  phase_ = Phase::kClosing;
  standby_.reset();
  const std::lock_guard lock(consensus_lock());
  http_->stop([this] { peers_->stop([this] { peer_loop_->post([this] { close_handles(); }); }); });
  turns_->hurry();
}

void Server::close_handles() {
  flushes_->stop();
  turns_->close();
  peer_loop_->close();
  for (auto* handle :
       {reinterpret_cast<uv_handle_t*>(&rates_timer_), reinterpret_cast<uv_handle_t*>(&sigterm_),
        reinterpret_cast<uv_handle_t*>(&sigint_), reinterpret_cast<uv_handle_t*>(&sighup_)}) {
    uv_close(handle, nullptr);
  }
  // An unfinished snapshot is useless. Its thread must end now, because it wakes the loop.
  replica_->dataset().snapshots().end();
  snapshots_->stop();
  // The writer's thread wakes the loop through this handle. The writer ends after it has synced
  // what is queued.
  writer_.reset();
  uv_close(reinterpret_cast<uv_handle_t*>(&durable_async_), nullptr);
}

}  // namespace raftkv::server
