// The process. It owns the event loop and the signals, wires up the components of a node, and
// decides the order in which they start, tick and stop. No component knows this class. Main thread
// only, unless a function says otherwise.
#pragma once

#include <uv.h>

#include <cstdint>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "server/command/core/host.h"
#include "server/health/event_watch.h"
#include "server/health/preferred_leader.h"
#include "server/health/process_status.h"
#include "server/process/authentication.h"
#include "server/process/bind_hosts.h"
#include "server/process/certificate_watch.h"
#include "server/process/client_ports.h"
#include "server/process/cluster_bootstrap.h"
#include "server/process/data_directory.h"
#include "server/process/enrollment.h"
#include "server/process/graceful_shutdown.h"
#include "server/process/loop/event_reporter.h"
#include "server/process/loop/peer_loop.h"
#include "server/process/loop/standby.h"
#include "server/process/loop/turn_loop.h"
#include "server/process/node_persistence.h"
#include "server/process/node_storage.h"
#include "server/process/peer_network.h"
#include "server/process/replica_environment.h"
#include "server/process/runtime_settings.h"
#include "server/process/service_manager.h"
#include "server/process/startup/declared_settings.h"
#include "server/process/status_service.h"
#include "server/replica/replica_views.h"
#include "server/session/shared_change.h"
#include "server/settings/config.h"

namespace raftkv::server {

class Server final : private NodeControl {
 public:
  explicit Server(Config config);
  // Allowed only after run().
  ~Server() override;
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Call this before start(). Reads the files of passwords, secrets and certificates. The
  // error is one line for the operator, who has to change a setting or such a file.
  Result<> read_secret_files();
  // Call this before start(), too. Resolves the hosts to listen on (bind_hosts.h). The error is one
  // line for the operator, who has to change a setting.
  Result<> resolve_hosts();
  // For --check_config, instead of start().
  Result<> check_redis_files() const { return bootstrap_.check_redis_files(); }
  // Binds the ports, opens the data directory and recovers the log. The error is one line for the
  // operator: what is wrong and what to do.
  Result<> start();
  // Call this after start(): the log may have members that the flags do not name. The error is one
  // line for the operator, who has to change a setting.
  Result<> check_settings_for_members() const;
  // Serves until SIGTERM, SIGINT or SHUTDOWN; returns after a graceful shutdown. False if Redis's
  // files could not be written at the end.
  bool run();

 private:
  struct MainLoop : uv_loop_t {
    MainLoop();
    ~MainLoop() { uv_loop_close(this); }
  };
  // The values from which the rates were computed last.
  struct Counters {
    uint64_t time_us = 0;
    uint64_t resets = 0;
    uint64_t commands = 0;
    uint64_t input_bytes = 0;
    uint64_t output_bytes = 0;
  };

  // NodeControl
  const std::string& run_id() const override { return run_id_; }
  uint64_t wall_us() const override;
  uint64_t monotonic_us() const override { return replica_->monotonic_us(); }
  uint64_t started_monotonic_us() const override { return started_us_; }
  Stats& stats() override { return stats_; }
  const EventLog& events() const override { return process_.events; }
  std::vector<Finding> cluster_findings() const override;
  void release_memory() override;
  void request_shutdown(const ShutdownRequest& request) override { shutdown_.request(request); }
  uint64_t failed_shutdowns() const override { return shutdown_.failures(); }

  void start_timer_and_signals();
  Result<> bind_ports();
  std::jthread respond_while_loading();
  Result<> open_data();
  Result<> start_peers();
  Result<> start_replica();
  void log_start();
  void tick();
  void review_leadership(const ClusterStatus& cluster, uint64_t now_us);
  void reload();
  void close_peer_ports();
  void close_handles();

  // server_turn.cc
  TurnLoop::NextTurn run_turn();
  void poll_peers();
  void announce_readiness();
  bool end_replica_turns();
  void flush_peers();
  TurnLoop::NextTurn finish_peer_turn();
  void record_turn(uint64_t began_us);
  void start_standby();
  uint64_t standby_turn(uint64_t main_cpu_us);  // standby thread, under the consensus lock
  uint64_t consensus_deadline();                // either thread, under the consensus lock

  // server_sampling.cc
  void sample_at_start();
  void sample_cpu();
  void sample_process();
  void sample_rates(uint64_t now_us);

  ServiceManager service_manager_;
  Config config_;
  BindHosts bind_hosts_;  // set by resolve_hosts()
  const std::string run_id_;
  const uint64_t started_us_;
  Stats stats_;
  ProcessStatus process_;
  EventReporter events_{process_.events};
  EventWatch watch_;
  PreferredLeader preferred_leader_;

  Mutex consensus_lock_;  // see ReplicaPorts::consensus_lock()
  MainLoop loop_;
  PeerLoop peer_loop_{&loop_, consensus_lock_};
  TurnLoop turns_;
  uv_timer_t tick_timer_{};
  uv_signal_t sigterm_{};
  uv_signal_t sigint_{};
  uv_signal_t sighup_{};

  // Each component depends only on those declared above it.
  ReplicaSlot replica_;  // filled by start()
  ReplicaDatasetView dataset_{replica_};
  ReplicaCommandServices services_{replica_};
  DataDirectory directory_{config_};
  NodeStorage storage_;
  NodePersistence persistence_;
  PeerNetwork peers_;
  ClientPorts client_ports_;
  Authentication authentication_;
  StatusService status_;
  CertificateWatch certificates_;
  RuntimeSettings settings_;
  DeclaredSettings declared_settings_{config_, replica_, events_, process_};
  ClusterBootstrap bootstrap_;
  Enrollment enrollment_;
  GracefulShutdown shutdown_;
  ReplicaEnvironment replica_environment_;
  std::optional<ForwardedChanges> forwarded_;  // from other shards; needs the replica
  std::optional<Standby> standby_;
  Host host_;

  bool always_standby_ = false;
  Counters sampled_;
};

}  // namespace raftkv::server
