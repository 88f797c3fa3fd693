// The process: it connects event loop, listeners, log writer and replica. Everything here runs in
// the main thread, except for the callbacks of the peer loop and the standby's turn
// (server_peers.cc). Those run under the consensus lock. So the main thread takes that lock to use
// the peers, HTTP and the members that are marked below, and to change config_ and
// reached_members_.
#pragma once

#include <uv.h>

#include <cstdint>
#include <expected>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/auth/certificates.h"
#include "server/auth/cluster_secrets.h"
#include "server/auth/user_watch.h"
#include "server/cluster/applicant.h"
#include "server/cluster/registrar.h"
#include "server/command/info/dataset_facts.h"
#include "server/command/table/host.h"
#include "server/health/event_watch.h"
#include "server/health/monitor.h"
#include "server/health/preferred_leader.h"
#include "server/health/process_facts.h"
#include "server/http/http_server.h"
#include "server/http/routes.h"
#include "server/net/listener.h"
#include "server/net/on_pool.h"
#include "server/node/flush_keeper.h"
#include "server/node/log_reads.h"
#include "server/node/peer_loop.h"
#include "server/node/remote_servers.h"
#include "server/node/snapshot_reads.h"
#include "server/node/snapshot_service.h"
#include "server/node/standby.h"
#include "server/node/turn_loop.h"
#include "server/peer/known_peers.h"
#include "server/peer/transport.h"
#include "server/process/bind_hosts.h"
#include "server/process/service_manager.h"
#include "server/proxy/single_port.h"
#include "server/recovery/apply_record.h"
#include "server/recovery/difference_record.h"
#include "server/recovery/import_rdb.h"
#include "server/replica/replica.h"
#include "server/sentinel/sentinel.h"
#include "server/settings/config.h"
#include "server/settings/inert_settings.h"
#include "server/stats/event_log.h"
#include "storage/data/allocate.h"
#include "storage/log/identity.h"
#include "storage/log/log_writer.h"
#include "storage/log/rocksdb/rocks_log_store.h"

namespace raftkv::server {

class Server final : public Host,
                     public BackupSource,
                     public EventSource,
                     public FindingSource,
                     public ScriptFactsSource,
                     public ReplicaPorts {
 public:
  explicit Server(Config config);
  ~Server() override;
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Call this before start(). Reads the files of passwords, secrets and certificates. The
  // error is one line for the operator, who has to change a setting or such a file.
  std::expected<void, std::string> read_secret_files();
  // Call this before start(), too. Resolves the hosts to listen on (bind_hosts.h). The error is one
  // line for the operator, who has to change a setting.
  std::expected<void, std::string> resolve_hosts();
  // Binds the ports, opens the data directory and recovers the log. The error is one line for the
  // operator: what is wrong and what to do.
  std::expected<void, std::string> start();
  // Call this after start(): the log may have members that the flags do not name. The error is one
  // line for the operator, who has to change a setting.
  std::expected<void, std::string> check_settings_for_members() const;
  // Serves until SIGTERM, SIGINT or SHUTDOWN; returns after a clean end.
  void run();

  // --- Host (host_facts.cc, server_settings.cc) --------------------------------------------------
  raft::Status raft_status() const override { return replica_->node().status(); }
  uint64_t self_id() const override { return config_.node_id; }
  const std::vector<Member>& members() const override { return reached_members_; }
  MembershipFacts membership() const override { return replica_->members().facts(); }
  const std::string& cluster_id() const override { return cluster_id_; }
  const std::string& run_id() const override { return run_id_; }
  const data::Databases& databases() const override { return replica_->state().databases(); }
  uint32_t database_count() const override { return replica_->state().database_count(); }
  Tracking& tracking() override { return replica_->observers().tracking(); }
  TrackingFacts tracking_facts() const override { return replica_->observers().tracking().facts(); }
  std::string import_source() const override { return replica_->state().import().source(); }
  EventClasses notified_events() const override { return replica_->state().settings().events; }
  uint64_t applied_index() const override { return replica_->state().applied_index(); }
  uint64_t log_time_us() const override { return replica_->state().log_time_us(); }
  VersionFacts versions() const override { return replica_->versions().facts(); }
  int64_t clock_skew_us() const override { return replica_->clock_sync().skew_us(); }
  uint64_t snapshot_index() const override { return replica_->snapshot_status().index; }
  SnapshotStatus snapshot_status() const override { return replica_->snapshot_status(); }
  std::optional<LoadFacts> load_facts() const override { return snapshots_->load_facts(); }
  DigestStatus digest_status() const override;
  bool request_snapshot() override { return replica_->dataset().request_snapshot(); }
  std::expected<SnapshotFileFacts, std::string> snapshot_file() override;
  std::expected<std::string, std::string> read_snapshot(uint64_t index, uint64_t term,
                                                        uint64_t offset, uint64_t count) override {
    return snapshot_reads_->read({.term = term, .index = index}, offset, count, now_monotonic_us());
  }
  bool loading() const override { return replica_->dataset().loading(); }
  Stats& stats() override { return stats_; }
  DiskFacts disk() const override;
  SessionFacts sessions() const override;
  std::vector<ExternalReplicaFacts> external_replicas() const override;
  Subscriptions& subscriptions() override { return replica_->pub_sub().subscriptions(); }
  MemoryFacts memory() const override;
  ScriptFacts script_facts() const override { return replica_->state().script_facts(); }
  void release_memory() override;
  CommandTiming& command_timing() override { return replica_->state().timing(); }
  uint64_t wall_us() const override;
  uint64_t monotonic_us() const override { return replica_->monotonic_us(); }
  uint64_t started_monotonic_us() const override { return started_us_; }
  void for_each_client(const std::function<void(const ClientState&)>& visit) const override;
  const ClientState* find_client(uint64_t id) const override { return clients_->find(id); }
  size_t client_count() const override { return clients_->size(); }
  size_t blocked_client_count() const override { return replica_->blocked_count(); }
  ObservedKeys observed_keys() const override;
  size_t relayed_client_count() const override { return single_->relayed(); }
  bool kill_client(uint64_t id) override { return clients_->kill(id); }
  ClientPause& client_pause() override { return replica_->pause(); }
  const RunningScript* running_script() const override {
    return replica_->executor().scripts().running();
  }
  void kill_script() override { replica_->executor().scripts().kill(); }
  Monitors& monitors() override { return replica_->monitors(); }
  acl::Access& access() override { return replica_->access(); }
  std::expected<std::string, std::string> read_acl_file() const override;
  std::expected<void, std::string> write_acl_file(std::string_view text) override;
  std::vector<Setting> settings() const override;
  std::expected<void, SettingRefusal> change_settings(
      std::span<const SettingChange> changes) override;
  std::expected<void, std::string> rewrite_settings() override;
  void set_active_expiry(bool on) override { replica_->executor().set_active_expiry(on); }
  bool transfer_leadership(uint64_t target) override {
    return replica_->leadership().transfer(target);
  }
  bool handing_over() const override { return replica_->leadership().transferring(); }
  void request_shutdown() override;
  std::optional<PeerTraffic> peer_traffic() const override;
  std::vector<LinkFacts> links() const override;
  const EventLog& events() const override { return process_.events; }
  std::vector<Finding> cluster_findings() const override { return findings(monitor_->cluster()); }
  LogPart read_log(const ClientState& client, uint64_t index, uint64_t bytes) override {
    return log_reads_->read(client, index, bytes);
  }
  std::optional<uint64_t> backup_age_s() const override;

 private:
  enum class Phase : uint8_t {
    kServing,
    kHandingOver,
    kRedirecting,
    kDraining,
    kAwaitingAcks,
    kClosing
  };

  // ReplicaPorts
  void send(raft::Message message) override;
  void persist(raft::DiskWrite persist) override { writer_->submit(std::move(persist)); }
  bool take_note(raft::NodeId from, std::string_view note, uint64_t waited_us) override {
    return monitor_->hear(from, note, waited_us) || (sentinel_ && sentinel_->hear(from, note));
  }
  std::string refusal_by_members() const override;
  std::string refusal_of_peers() const override;
  Member reached(const Member& logged) const override;
  std::shared_ptr<RemoteServer> connect_to(const RemoteServer::Address& address) override {
    return remote_servers_.connect(&loop_, address);
  }
  // Without a writer, before the start and after the end, nothing is written.
  size_t dataset_heap_bytes() const override { return data::heap_bytes(); }
  bool disk_full() const override { return writer_ != nullptr && writer_->disk_full(); }
  raft::MonotonicUs now_monotonic_us() override;
  uint64_t now_wall_us() override;
  void leadership_changed(const raft::Status& status) override;
  void membership_changed(const MembershipFacts& facts,
                          const std::vector<Member>& members) override;

  void send_snapshot(raft::NodeId to, const raft::SnapshotMeta& meta) override {
    snapshots_->send(to, meta);
  }
  void dataset_differs(const DigestDifference& difference) override;
  void cluster_is_newer(uint32_t version) override;
  void digests_undecided(raft::Index index) override;
  void tell_skipping(const std::string& what) override;
  void tell_of_external_replica(bool warning, const std::string& what) override;
  void messages_lost(raft::NodeId from, size_t subscribers) override;
  void log_script_message(int level, std::string_view text) override;
  void flush_applied(const Flush& flush) override;

  std::expected<void, std::string> import_dump();
  void check_dump_for_founding(const ImportRdbOptions& options);
  void restart_for_import();
  [[noreturn]] static void restart_as_planned(const std::string& why);
  [[noreturn]] static void exit_because(const std::string& why, int code);
  std::expected<void, std::string> finish_setting_aside();
  void start_applicant();
  void ask_peers();
  void take_answers(const std::vector<Applicant::Answer>& answers);
  Registrar registrar();
  std::expected<std::string, std::string> answer_inquiry(std::string_view inquiry);
  std::string refusal_without_id(const Hello& hello);
  void admit(const NodeCard& asker);
  std::expected<void, std::string> open_directory();
  std::expected<void, std::string> check_members_are_stored(
      const raft::RecoveredState& restored) const;
  std::expected<void, std::string> open_log(raft::RecoveredState& restored);
  std::expected<void, std::string> watch_applying(const raft::RecoveredState& restored);
  void start_over(const std::string& why);
  std::expected<void, std::string> open_secrets();
  std::expected<void, std::string> start_peers();
  std::expected<void, std::string> start_http();
  std::expected<void, std::string> start_sentinel();
  std::expected<void, std::string> read_passwords();
  std::expected<void, std::string> start_users();
  std::expected<void, std::string> reload_passwords(bool settings_accepted);
  void follow_users();
  std::expected<void, std::string> check_secret_for(size_t nodes) const;
  std::expected<void, std::string> use_tls(const TlsSettings& settings);
  void apply_tls(Certificates certificates);
  void watch_certificates();
  void reload();
  std::expected<void, std::string> reload_settings();
  void yield_to_preferred_leader(const ClusterFacts& cluster, uint64_t now_us);
  void apply_settings();
  void apply_log_level();
  void watch_loop();
  TurnLoop::Rest turn();
  SharedCore& core() { return replica_->consensus().shared(); }
  void start_standby();
  uint64_t standby_turn(uint64_t main_cpu_us);
  uint64_t consensus_deadline();
  void take_peer_input();
  void flush_peers();
  TurnLoop::Rest leave_peers();
  void note_readiness();
  std::vector<PeerLinkStatus> peer_links() const;
  Config exchange_config(Config config);
  SinglePort::Leader leader_now();
  void store_founding(const Founders& founders, const std::string& id);
  void store_joining(const Founders& founders);
  void store_identity(storage::Identity identity);
  void exit_as_second_cluster(uint64_t claimed_by) const;
  void watch_members();
  void follow_addresses();
  void compare_with_flags();
  void tell_belonging(MembershipState now);
  void keep_known(uint64_t id, const std::optional<KnownPeer>& peer);
  void write_known_peers();
  // Writes the event into the log file, and keeps it for those who ask for events later.
  void tell(Severity severity, std::string_view kind, const std::string& text);
  void sample_rates();
  void know_process();
  void watch_process();
  void measure_disk();
  void start_backups();
  void watch_backups();
  uint64_t seconds_since(uint64_t log_time_us) const;
  void tell_disk_full();
  void continue_shutdown();
  void wait_for_quiet();
  void drain_clients();
  void wait_for_acks();
  void close_handles();

  ServiceManager service_manager_;
  Config config_;
  BindHosts bind_hosts_;  // set by resolve_hosts()
  std::string run_id_;
  uint64_t started_us_ = 0;
  Stats stats_;
  acl::NodePasswords passwords_;
  std::optional<UserWatch> user_watch_;  // set by start()
  Certificates certificates_;
  InertSettings inert_settings_;
  LogLevel log_level_ = LogLevel::kNotice;  // as last applied

  uv_loop_t loop_{};
  std::optional<TurnLoop> turns_;  // set by start()
  std::optional<PeerLoop> peer_loop_;
  std::optional<Standby> standby_;  // from run() until the peers are stopped
  bool always_standby_ = false;
  uv_timer_t rates_timer_{};
  uv_async_t durable_async_{};  // the log writer's thread wakes the peer loop by it
  uv_signal_t sigterm_{};
  uv_signal_t sigint_{};
  uv_signal_t sighup_{};

  std::string cluster_id_;

  // Under the consensus lock.
  storage::OpenedDirectory directory_;
  std::optional<Applicant> applicant_;     // with --node_name
  std::vector<uint64_t> attempts_;         // Dialer::Request::attempt of each peer that it asks
  uint64_t founded_us_ = 0;                // by this process
  std::optional<ClusterSecrets> secrets_;  // set by read_secret_files()
  // Set by start(). Later, only one thread of the pool at a time changes them.
  std::optional<KnownPeers> known_peers_;
  std::vector<std::pair<uint64_t, std::optional<KnownPeer>>> known_changes_;  // not written yet
  bool writes_known_peers_ = false;
  bool addresses_changed_ = false;  // follow_addresses() is posted
  bool serves_relayed_ = false;     // SinglePort::serves_clients(), as of the last turn
  bool was_ready_ = false;          // for /readyz while the main thread is away
  std::shared_ptr<const acl::Accounts> standby_accounts_;  // for /metrics then
  acl::GuessLimiter standby_guesses_;
  uint64_t messages_sent_ = 0;
  uint64_t messages_received_ = 0;

  DifferenceRecord differences_;
  std::optional<ApplyRecord> apply_record_;  // set by start()
  std::unique_ptr<storage::RocksLogStore> store_;
  std::unique_ptr<SnapshotService> snapshots_;
  std::unique_ptr<SnapshotReads> snapshot_reads_;  // set by start()
  std::unique_ptr<storage::LogWriter> writer_;
  std::unique_ptr<Replica> replica_;
  std::optional<LogReads> log_reads_;   // set by start()
  std::optional<FlushKeeper> flushes_;  // set by start()
  std::unique_ptr<PeerTransport> peers_;
  std::unique_ptr<ClientListener> clients_;
  std::unique_ptr<SinglePort> single_;
  std::optional<Sentinel> sentinel_;  // with --sentinel_listen
  RemoteServers remote_servers_;
  ProcessFacts process_;
  EventWatch watch_{[this](Severity severity, std::string_view kind, const std::string& text) {
    tell(severity, kind, text);
  }};
  std::unique_ptr<Monitor> monitor_;
  PreferredLeader preferred_leader_;
  std::unique_ptr<Routes> routes_;
  std::unique_ptr<HttpServer> http_;

  Phase phase_ = Phase::kServing;
  bool shutdown_requested_ = false;
  int client_ports_ = 0;  // during shutdown: ports that still have connections
  MembershipState belonging_ = MembershipState::kVoter;  // as last told in the log
  std::vector<Member> reached_members_;     // those of the log, with the addresses that work
  std::vector<uint64_t> awaited_founders_;  // as last told in the log
  // Of --import_rdb on a node that has a name and no id. An error only prevents a founding.
  std::expected<std::string, std::string> import_digest_;
  bool asking_ = false;   // a round of inquiries is in flight
  bool applies_ = false;  // until Applicant::Decision::Kind::kDone, or a removal that it witnesses
  bool compared_with_flags_ = false;
  bool told_disk_full_ = false;
  bool measures_disk_ = false;
  bool reads_certificates_ = false;
  bool handing_over_ = false;
  uint64_t handover_deadline_us_ = 0;
  uint64_t quiet_since_us_ = 0;
  uint64_t quiet_commands_ = 0;
  uint64_t redirect_deadline_us_ = 0;
  uint64_t acks_deadline_us_ = 0;
  // The values from which the rates were computed last.
  uint64_t sampled_us_ = 0;
  uint64_t sampled_commands_ = 0;
  uint64_t sampled_input_ = 0;
  uint64_t sampled_output_ = 0;
  uint64_t sampled_resets_ = 0;
};

}  // namespace raftkv::server
