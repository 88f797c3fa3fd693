// The status report that each member sends to the others twice a second, so that every node can
// show the whole cluster. Only the choice of a leader depends on them.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "raft/fitness.h"
#include "server/health/speed_meter.h"
#include "server/stats/shard_link.h"

namespace raftkv::server {

struct NodeReport {
  // What a leader knows of another member that answers.
  struct Follower {
    uint64_t id = 0;
    uint64_t behind = 0;  // entries
    friend bool operator==(const Follower&, const Follower&) = default;
  };
  // By name, as CONFIG GET shows them.
  using Settings = std::map<std::string, std::string, std::less<>>;

  std::string release{};
  std::string http{};  // where it answers over HTTP, "127.0.0.1:8001"; empty: nowhere
  uint64_t uptime_s = 0;
  uint64_t applied = 0;  // index
  uint64_t commit = 0;
  uint64_t free_bytes = 0;  // on its disk
  uint64_t memory_bytes = 0;
  bool loading = false;
  bool disk_full = false;
  // Measured over the last second. Latencies are 0 if there was nothing to measure.
  uint64_t commands = 0;
  uint64_t median_us = 0;             // of the time that clients waited for replies
  uint64_t p99_us = 0;                // the 99th percentile of that time
  uint64_t sync_p99_us = 0;           // of the log's fsyncs
  std::vector<Follower> followers{};  // on the leader only
  // The following fields stay 0 if the sender's release does not have them.
  uint64_t wall_us = 0;             // its wall clock when it sent this
  uint64_t sync_minute_p99_us = 0;  // of the last minute's syncs
  uint64_t memory_max_bytes = 0;    // its `maxmemory`, 0: none
  uint64_t resident_bytes = 0;      // of its process
  uint64_t usable_bytes = 0;        // memory that the process may take
  uint64_t clients = 0;             // connections
  uint64_t log_bytes = 0;           // on its disk
  uint64_t snapshot_log_bytes = 0;  // its setting: at how much of the log a snapshot is due
  uint64_t differed_s = 0;          // Unix time at which its data were found to differ, 0: never
  bool open_to_network = false;     // no password keeps other machines out
  bool admits_operator = false;     // it has a password for the user `operator`
  bool repairing = false;           // it is recovering lost data, and can't lead
  std::string machine{};            // the same for all nodes on one machine
  std::string snapshot_error{};     // why its last snapshot failed; empty: it did not
  std::string damaged_snapshot{};   // the name of a file that it has set aside; empty: none
  std::string transfer_error{};     // to whom it keeps failing to send a snapshot, and why
  std::string proxy_error{};        // why it can't proxy clients to the leader; empty: it can
  bool proxy_lacks_secret = false;  // because it has no secret in common with the leader
  uint64_t clients_max_by_fd_limit = 0;  // clients that the open-file limit allows
  Settings settings{};                   // those that are to be the same on all nodes
  uint64_t leader = 0;                   // the member that it follows, or itself; 0: it knows none
  uint64_t write_wait_us = 0;            // of a leader: how long its oldest write has waited
  bool pauses_writes = false;            // CLIENT PAUSE
  bool lacks_memory = false;             // it has just refused commands with the error OOM
  bool drops_clients = false;  // in the last minute it has closed a client at a memory limit
  bool long_script = false;    // a script has run for seconds
  std::vector<uint64_t> unreachable_peers{};  // members that only its leader reaches
  uint64_t disk_wait_us = 0;                  // how long its disk has been stalled
  uint64_t tls_expiry_s = 0;                  // Unix time at which its certificate expires, 0: none
  std::string tls_error{};                    // why its TLS files failed to load; empty: no error
  std::string reload_error{};                 // why its last SIGHUP was refused; empty: it was not
  std::string replica_problem{};              // of an external replica; empty: none has one
  std::string log_problem{};                  // check_log_output()
  std::string dump_problem{};                 // DumpService::problem()
  std::string preserved_files{};              // ProcessStatus::preserved_files
  // The largest FLUSHALL or FLUSHDB that can still be undone from the node's data directory.
  uint64_t flush_index = 0;  // 0: none
  uint64_t flush_keys = 0;
  uint64_t flush_age_s = 0;
  std::string data_dir{};  // for the undo command; empty if flush_index is 0
  uint64_t leader_priority = 0;
  bool rolled_back = false;  // raft::Status::rolled_back; the node is about to exit
  std::string
      tls_expiring_authority{};    // whose expiry tls_expiry_s is; empty: its own certificate's
  std::string tls_missing_host{};  // its host, if its certificate is not for it
  // For how long its main thread has hung; 0: it does not. If it does, the standby thread has sent
  // this report, and the other fields are from before.
  uint64_t hangs_for_us = 0;
  uint64_t fragmented_bytes = 0;  // free, but in pages that are partly used
  bool files_lost = false;        // files of its log were deleted; disk_full is true, too
  uint64_t needed_bytes = 0;      // with this much free disk space, it accepts writes
  std::string disk_contents{};    // what fills its disk; empty if that has enough room
  // These are empty if the sender's release does not have them, because 0 would mislead.
  std::optional<uint64_t> keys{};        // in all databases
  std::optional<uint64_t> errors{};      // error replies per second, without redirects
  std::vector<ShardLink> shard_links{};  // on the leader; its own shard comes first
  std::optional<NodeSpeed> speed{};
  raft::Fitness fitness = raft::Fitness::kFit;  // raft::Status::fitness
  bool link_flaps = false;  // it has repeatedly lost and regained contact with the same leader
  bool rejected_replicaof = false;    // in the last minutes
  bool refused_for_size = false;      // a command, in the last minutes
  bool rejects_clients = false;       // in the last minute it has rejected a connection
  uint64_t connections_rejected = 0;  // these two: see Stats
  uint64_t evicted_clients = 0;
  // In the last second. Only the leader knows the mean idle time of the evicted keys.
  uint64_t hits = 0;
  uint64_t misses = 0;
  uint64_t evictions = 0;
  uint64_t evicted_idle_s = 0;
  uint64_t protected_bytes = 0;  // these two: see ProtectionSurvey
  std::string unmatched_items{};
  std::string unstored_lists{};  // these two: see ProcessStatus
  std::string differing_lists{};

  friend bool operator==(const NodeReport&, const NodeReport&) = default;
};

// Encodes `report` as a side message (server/replica/format/side_message.h).
std::string encode_node_report(const NodeReport& report);
// Returns nullopt for another kind of side message.
std::optional<NodeReport> decode_node_report(std::string_view message);

}  // namespace raftkv::server
