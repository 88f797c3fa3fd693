// What commands without access to the data may ask of their process. Host is an interface, so that
// the same commands run in the simulator and in tests.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/histogram.h"
#include "raft/node.h"
#include "server/command/connection/client_pause.h"
#include "server/command/inspection/command_timing.h"
#include "server/command/scripting/running_script.h"
#include "server/command/table/client_state.h"
#include "server/command/table/command.h"

namespace raftkv::server {

namespace acl {
class Access;
}

inline constexpr char kNoAclFile[] =
    "This Redis instance is not configured to use an ACL file. Users need none here: ACL SETUSER "
    "changes them on all nodes, and they stay";

enum class MemberRole : uint8_t {
  kVoter,
  kLearner,
  kLeaving,  // votes until the joint phase ends, and is not a member afterwards
};

struct Member {
  uint64_t id = 0;
  std::string client_host{};
  uint16_t client_port = 0;
  std::string peer_host{};
  uint16_t peer_port = 0;
  MemberRole role = MemberRole::kVoter;
  bool promote = false;  // a learner that becomes a voter by itself once it has caught up
  // Identifies the RAFT.MEMBERS ADD that added the member; unique, and the same on all nodes. Empty
  // for the first members of the group. Nodes with different marks are different nodes, even if one
  // got the id of the other.
  std::string mark{};
  // The parts of the member's context that this release does not know, unchanged
  // (member_context.h).
  std::string other_parts{};

  friend bool operator==(const Member&, const Member&) = default;
};

// How this node belongs to the group.
enum class MembershipState : uint8_t {
  kVoter,
  kLearner,
  kLeaving,
  kWaiting,  // has no group yet and waits to be added to one (--join)
  kRemoved,
};

// The membership in force on this node: the newest in its log, committed or not.
struct MembershipFacts {
  raft::Index index = 0;  // of its log entry, 0: the first membership of the group
  bool joint = false;     // on the way from one set of voters to another
  bool committed = true;  // as far as this node knows
  MembershipState self = MembershipState::kVoter;
};

// See docs/operating/upgrades.md.
struct VersionFacts {
  uint32_t cluster = 0;  // 0: this node has applied nothing yet
  uint32_t own = 0;      // the newest version that this node supports
  // The same for each member, by id; 0 if it has not told this node lately.
  std::map<uint64_t, uint32_t> supported{};
};

struct CommandStats {
  uint64_t calls = 0;
  uint64_t us = 0;            // spent in handlers
  uint64_t rejected = 0;      // before execution
  uint64_t failed = 0;        // the handler replied with an error
  DurationHistogram times{};  // of the handlers, in nanoseconds

  void add_time(uint64_t ns) {
    times.add(ns);
    us = times.sum() / 1000;
  }
};

// Counters of the process since start or CONFIG RESETSTAT. Loop thread only.
struct Stats {
  uint64_t connections_received = 0;
  uint64_t connections_rejected = 0;
  uint64_t evicted_clients = 0;
  uint64_t commands_processed = 0;
  uint64_t input_bytes = 0;
  uint64_t output_bytes = 0;
  uint64_t socket_reads = 0;
  uint64_t socket_writes = 0;
  uint64_t query_limit_disconnections = 0;
  uint64_t output_limit_disconnections = 0;
  uint64_t wrong_passwords = 0;
  uint64_t denied_commands = 0;
  uint64_t denied_keys = 0;
  uint64_t denied_channels = 0;
  uint64_t evicted_scripts = 0;
  uint64_t keyspace_hits = 0;
  uint64_t keyspace_misses = 0;
  uint64_t expired_keys = 0;
  uint64_t expired_fields = 0;
  uint64_t entries_applied = 0;
  uint64_t commands_applied = 0;  // writes in those entries
  uint64_t reads_granted = 0;
  uint64_t standby_turns = 0;  // in which the standby thread ran consensus
  uint64_t moved_replies = 0;
  uint64_t unknown_outcomes = 0;  // -UNKNOWN replies
  uint64_t full_syncs = 0;        // of external replicas
  uint64_t partial_syncs = 0;
  uint64_t refused_partial_syncs = 0;
  uint64_t once_duplicates = 0;  // commands of RAFT.ONCE that were answered and not executed again
  double ops_per_second = 0;     // sampled
  double input_kbps = 0;
  double output_kbps = 0;
  std::map<std::string, CommandStats, std::less<>> commands;  // by full name, "client|list"
  std::map<std::string, uint64_t, std::less<>> errors;        // by code, "ERR", "MOVED"

  // Grows with each reset(). Code that computes differences over time must start again then.
  uint64_t resets = 0;
  // Sets all counters to zero. References into `commands` stay valid: CONFIG RESETSTAT calls this
  // while its own call is being counted.
  void reset() {
    Stats fresh;
    fresh.resets = resets + 1;
    fresh.commands = std::move(commands);
    for (auto& [name, command] : fresh.commands) command = CommandStats();
    *this = std::move(fresh);
  }
};

// The snapshots that this node has taken or received since it started.
struct SnapshotStatus {
  uint64_t index = 0;           // of the newest one, 0: none
  uint64_t recorded_index = 0;  // of the newest one that the next start can load
  bool requested = false;       // a snapshot was requested and has not begun
  bool in_progress = false;
  uint64_t keys_done = 0;      // of the one in progress
  uint64_t keys_total = 0;     // when it began
  uint64_t began_wall_us = 0;  // of the one in progress, or of the last attempt
  uint64_t saved_wall_us = 0;  // when the newest was finished or installed, 0: before this process
  uint64_t took_us = 0;        // the last attempt
  uint64_t bytes = 0;          // of the last file written here
  uint64_t saves = 0;
  uint64_t failures = 0;
  uint64_t failed_index = 0;  // of the last attempt that failed
  uint64_t installs = 0;      // snapshots received from the leader
  std::string error;          // of the last attempt, empty if it succeeded
};

// The file of a snapshot.
struct SnapshotFileFacts {
  uint64_t index = 0;  // 0: there is none
  uint64_t term = 0;
  uint64_t time_us = 0;  // by the log's clock: of its last entry
  uint64_t bytes = 0;
};

// Results of comparing this node's dataset with those of the other members, since it started.
struct DigestStatus {
  bool in_progress = false;  // the digest is being computed
  uint64_t checks = 0;       // digests of this node that were compared with a majority's
  uint64_t mismatches = 0;   // how many differed; from Server: also before the last start
  uint64_t skipped = 0;      // checks that came before the digest of an earlier one was finished
  uint64_t undecided = 0;    // checks in which no majority agreed on a digest
  uint64_t last_index = 0;   // of the newest digest computed here, 0: none
  data::Keyspace::Digest last_value;
  uint64_t last_ok_index = 0;  // of the newest that agreed with a majority's
  uint64_t last_ok_wall_us = 0;
  std::string last_mismatch{};  // in words
};

// A snapshot that is being loaded at the start.
struct LoadFacts {
  uint64_t bytes = 0;
  uint64_t bytes_total = 0;
  uint64_t keys = 0;
  uint64_t keys_total = 0;
  uint64_t elapsed_us = 0;
};

struct DiskFacts {
  bool full = false;  // or nearly so: writes are refused
  uint64_t log_bytes = 0;
  uint64_t first_index = 0;
  uint64_t syncs = 0;
  uint64_t persists = 0;
  uint64_t synced_bytes = 0;
  uint64_t last_sync_us = 0;
  std::vector<uint64_t> sync_histogram;
};

// The sessions of RAFT.ONCE that this replica holds.
struct SessionFacts {
  size_t count = 0;
  size_t bytes = 0;
};

// Client-side caching (CLIENT TRACKING) on this node.
struct TrackingFacts {
  size_t clients = 0;
  size_t keys = 0;
  size_t items = 0;  // pairs of a key and a client that keeps it
  size_t prefixes = 0;
};

struct MemoryFacts {
  uint64_t counted = 0;         // bytes of dataset and sessions, which the limit applies to
  uint64_t smallest_limit = 0;  // the smallest `maxmemory` of all members, 0: no member has one
  uint64_t retained = 0;  // bytes of old values that snapshots, digests and unsent replies hold
  uint64_t excess_reply_bytes = 0;     // see MemoryBudget
  bool replies_take_too_much = false;  // see MemoryBudget
};

// A setting as CONFIG shows it, under Redis's name ("maxclients"), or the flag's if Redis has none.
struct Setting {
  std::string name;
  std::string value;
  bool writable = false;  // CONFIG SET may change it at run time
};

// One pair of a CONFIG SET.
struct SettingChange {
  std::string name;  // in lower case
  std::string_view value;
};

// Why a CONFIG SET is refused.
struct SettingRefusal {
  std::string name;
  std::string reason;  // in Redis's words: "argument must be 'yes' or 'no'"
};

// Messages between this node and the other members since it started.
struct PeerTraffic {
  uint64_t messages_sent = 0;
  uint64_t messages_received = 0;
};

// A connection between this node and another member. There is one for each direction.
struct LinkFacts {
  uint64_t member = 0;
  bool outbound = false;  // this node has dialled, and sends on it
  uint64_t age_ms = 0;
  uint64_t unsent_bytes = 0;
};

// A client that has sent SYNC or PSYNC.
struct ExternalReplicaFacts {
  std::string host;
  uint16_t port = 0;  // at which it listens; 0 for a tool
  const char* state = "";
  uint64_t offset = 0;     // that it has acknowledged
  uint64_t lag_bytes = 0;  // of committed writes after that
};

// The keys that clients of this node are interested in.
struct ObservedKeys {
  size_t watched = 0;   // WATCH
  size_t blocking = 0;  // BLPOP and its relatives
};

class Monitors;
class Subscriptions;
class Tracking;

class Host {
 public:
  virtual ~Host() = default;

  virtual raft::Status raft_status() const = 0;
  virtual uint64_t self_id() const = 0;
  virtual const std::vector<Member>& members() const = 0;  // sorted by id
  virtual MembershipFacts membership() const = 0;
  virtual VersionFacts versions() const { return {}; }
  virtual const std::string& cluster_id() const = 0;  // 40 hexadecimal characters
  virtual const std::string& run_id() const = 0;      // new at each start, 40 hexadecimal digits

  // The process ends if this is called while a long command has the dataset.
  virtual const data::Databases& databases() const = 0;
  virtual uint32_t database_count() const = 0;  // may be called at any time
  virtual uint64_t applied_index() const = 0;   // of the last entry that the dataset includes
  virtual uint64_t log_time_us() const = 0;     // of the last applied entry
  // How far the cluster's Unix time is ahead of this node's wall clock; 0 while it is unknown.
  virtual int64_t clock_skew_us() const { return 0; }
  virtual uint64_t snapshot_index() const = 0;  // 0: none yet
  virtual bool loading() const = 0;

  virtual SessionFacts sessions() const { return {}; }
  virtual Subscriptions& subscriptions() = 0;
  virtual MemoryFacts memory() const { return {}; }
  // Returns free memory to the system, in another thread than the loop's.
  virtual void release_memory() {}
  virtual CommandTiming& command_timing() = 0;
  virtual Stats& stats() = 0;
  virtual DiskFacts disk() const = 0;
  // Nothing if the host does not count messages.
  virtual std::optional<PeerTraffic> peer_traffic() const { return std::nullopt; }
  virtual std::vector<LinkFacts> links() const { return {}; }
  virtual std::vector<ExternalReplicaFacts> external_replicas() const { return {}; }

  virtual uint64_t wall_us() const = 0;       // of this turn
  virtual uint64_t monotonic_us() const = 0;  // of this turn
  virtual uint64_t started_monotonic_us() const = 0;

  // Clients, in order of their ids.
  virtual void for_each_client(const std::function<void(const ClientState&)>& visit) const = 0;
  // Null if there is none with this id.
  virtual const ClientState* find_client(uint64_t id) const = 0;
  virtual size_t client_count() const = 0;
  virtual size_t blocked_client_count() const = 0;
  virtual ObservedKeys observed_keys() const { return {}; }
  // Connections whose bytes this node passes on to the leader. Only the leader counts them as its
  // clients.
  virtual size_t relayed_client_count() const { return 0; }
  // Closes the connection once the replies so far are sent. False if there is no such client.
  virtual bool kill_client(uint64_t id) = 0;
  virtual ClientPause& client_pause() = 0;
  // The script that has been running for longer than a turn, or null.
  virtual const RunningScript* running_script() const { return nullptr; }
  virtual void kill_script() {}
  virtual Monitors& monitors() = 0;

  virtual acl::Access& access() = 0;
  // The file of the setting `aclfile`. The errors have no code.
  virtual std::expected<std::string, std::string> read_acl_file() const {
    return std::unexpected(kNoAclFile);
  }
  virtual std::expected<void, std::string> write_acl_file(std::string_view) {
    return std::unexpected(kNoAclFile);
  }

  virtual std::vector<Setting> settings() const = 0;
  // Makes all changes or none. Only the result of all changes must be free of conflicts.
  virtual std::expected<void, SettingRefusal> change_settings(
      std::span<const SettingChange> changes) = 0;
  // Writes the settings that were changed by change_settings() into the configuration file.
  virtual std::expected<void, std::string> rewrite_settings() {
    return std::unexpected("The server is running without a config file");
  }

  virtual SnapshotStatus snapshot_status() const { return {}; }
  virtual DigestStatus digest_status() const { return {}; }
  // Nothing unless a snapshot is being loaded.
  virtual std::optional<LoadFacts> load_facts() const { return std::nullopt; }
  // False if the node has no dataset to save.
  virtual bool request_snapshot() { return false; }
  // The file of the newest snapshot, or why it can't be read: a text without an error code.
  virtual std::expected<SnapshotFileFacts, std::string> snapshot_file() { return {}; }
  // Up to `count` bytes of a snapshot's file from `offset` on; fewer only at its end. The error
  // begins with a code ("ERR").
  virtual std::expected<std::string, std::string> read_snapshot(uint64_t index, uint64_t term,
                                                                uint64_t offset, uint64_t count) {
    (void)index, (void)term, (void)offset, (void)count;
    return std::unexpected(std::string("ERR this node keeps no snapshots"));
  }

  // DEBUG SET-ACTIVE-EXPIRE.
  virtual void set_active_expiry(bool on) { (void)on; }
  virtual bool transfer_leadership(uint64_t target) = 0;  // 0: to the most caught-up follower
  virtual bool handing_over() const { return false; }
  virtual void request_shutdown() = 0;

  // The server that the cluster imports from (RAFT.IMPORT); empty unless it is in import mode.
  virtual std::string import_source() const { return {}; }
  // notify-keyspace-events
  virtual EventClasses notified_events() const { return {}; }
  // CLIENT TRACKING
  virtual Tracking& tracking() = 0;
  virtual TrackingFacts tracking_facts() const { return {}; }
};

// What a local command runs with. If the handler writes nothing to `reply`, the client gets no
// reply at all. Only CLIENT REPLY OFF and SKIP, and SHUTDOWN, do that.
struct LocalContext {
  Host& host;
  ClientState& client;
  Args args;
  resp::ReplyWriter& reply;
};

// The 40-character node id that the cluster view shows for a member. It depends only on cluster id
// and member id, so it is the same on every node and never changes.
std::string cluster_node_name(const std::string& cluster_id, uint64_t member_id);

}  // namespace raftkv::server
