// Status that only the process knows, in addition to what commands get from a Host.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/histogram.h"
#include "server/health/speed_meter.h"
#include "server/peer/peer_error.h"
#include "server/stats/event_log.h"

namespace raftkv::server {

// This node's connection to another member.
struct PeerLink {
  uint64_t id = 0;
  bool connected = false;
  uint64_t round_trip_us = 0;  // smoothed; 0: not measured
  uint64_t last_round_trip_us = 0;
  PeerError last_error{};  // why it is not connected
};

// The state of TLS on the ports for clients.
struct TlsStatus {
  uint64_t expiry_s = 0;             // tls::Expiry::at_s; 0: TLS is off
  std::string expiring_authority{};  // tls::Expiry::authority
  std::string missing_host{};        // this node's host, if its certificate is not for it
  std::string reload_error{};        // why the TLS files failed to load; empty: no error
  uint64_t failures = 0;             // TlsPolicy::failures
  uint64_t plain_clients = 0;        // connections without TLS
};

// The largest FLUSHALL or FLUSHDB that can still be undone on this node. Index 0: none.
struct FlushStatus {
  uint64_t index = 0;
  uint64_t keys = 0;
  uint64_t age_s = 0;
};

// Why a node with --node_name has not got its id from the cluster yet, and what to do about that
// (Joiner::Decision). Both are empty once it has an id.
struct EnrollmentStatus {
  std::string what{};
  std::string advice{};
};

// With less free disk space than this, the operator is warned, and told what fills the disk.
inline constexpr uint64_t kLowDiskBytes = uint64_t{1} << 30;

struct ProcessStatus {
  bool stopping = false;
  // Latency from request to reply, sampled for one request at a time per connection.
  DurationHistogram replies;
  DurationHistogram turns;         // event loop iterations; all clients wait meanwhile
  uint64_t disk_free_bytes = 0;    // free space on the data directory's file system
  uint64_t disk_needed_bytes = 0;  // with this much free space, writes are accepted
  std::string disk_contents{};     // what fills the disk; empty above kLowDiskBytes
  bool files_lost = false;         // files that a restart needs were deleted
  std::string damaged_snapshot{};  // SnapshotSurvey::damaged
  std::string transfer_error{};    // SnapshotService::transfer_error()
  std::string preserved_files{};   // old data that takes much space; empty if there is little
  std::string dump_problem{};      // DumpService::problem()
  uint64_t syncs = 0;              // of the log
  uint64_t sync_us = 0;            // of all syncs of the log together
  uint64_t resident_bytes = 0;     // of the process
  uint64_t usable_bytes = 0;       // memory that it may take
  uint64_t differed_s = 0;         // Unix time at which its data were found to differ, 0: never
  uint64_t clients_max_by_fd_limit = 0;  // clients that the open-file limit allows
  std::string machine{};                 // the same for all nodes on one machine
  bool open_to_network = false;          // no password keeps other machines out
  bool admits_operator = false;          // it has a password for the user `operator`
  PeerError proxy_error{};               // StandalonePort::proxy_error()
  std::string replica_problem{};         // ReplicationFeed::problem()
  std::string reload_error{};            // why the last SIGHUP was refused; empty: it was not
  // The names of the configured eviction lists that the cluster has never stored, and of those that
  // it has stored with another value.
  std::string unstored_lists{};
  std::string differing_lists{};
  CpuTimes cpu{};
  std::string log_problem{};  // check_log_output()
  TlsStatus tls{};
  std::vector<PeerLink> links{};
  std::string data_dir{};  // an absolute path
  FlushStatus flush{};
  // Until the cluster is bootstrapped: for which nodes this one waits, and why. Empty afterwards.
  std::string awaited_founders{};
  EnrollmentStatus enrollment{};
  EventLog events;
};

}  // namespace raftkv::server
