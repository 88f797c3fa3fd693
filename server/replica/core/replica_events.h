// The events that a replica reports for the operator's log. The replica's behaviour does not depend
// on them, so a host overrides only those that it needs. Called on the main thread, without the
// consensus lock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "raft/node.h"
#include "server/command/core/client_state.h"

namespace raftkv::server {

class ReplicaEvents {
 public:
  virtual ~ReplicaEvents() = default;

  // This node became the leader, or lost leadership.
  virtual void leadership_changed(const raft::Status& /*status*/) {}
  // No majority of the voters has equal datasets at `index`. It is unknown which dataset is right,
  // so all replicas keep serving.
  virtual void digests_undecided(raft::Index /*index*/) {}
  // Messages that were published on `from` ("node 2") did not arrive, and `subscribers` clients
  // were disconnected.
  virtual void messages_lost(const std::string& /*from*/, size_t /*subscribers*/) {}
  // The lower `maxmemory` of `member` is now in force. If `member` is 0, this node's own is again.
  virtual void memory_limit_changed(raft::NodeId /*member*/, uint64_t /*bytes*/) {}
  // The time ceiling has stopped this client's command.
  virtual void command_timed_out(const ClientState& /*client*/) {}
  // This client's command has exceeded a limit on size, and got `error`.
  virtual void refused_for_size(const ClientState& /*client*/, std::string_view /*error*/) {}
  // Reports the progress of --skip_command.
  virtual void log_poison_recovery(const std::string& /*what*/) {}
  // Reports what has happened to an external replica.
  virtual void log_external_replica(bool /*warning*/, const std::string& /*what*/) {}
  // This leader has proposed to reset the cluster's Unix time without an operator's request.
  virtual void log_clock_reset(int64_t /*forward_ms*/) {}
  // A rule of a change stream was accepted, but is probably a mistake.
  virtual void log_change_rule_warning(const std::string& /*what*/) {}
  // A script has called redis.log(). Levels range from 0 (debug) to 3 (warning).
  virtual void log_script_message(int /*level*/, std::string_view /*text*/) {}
};

}  // namespace raftkv::server
