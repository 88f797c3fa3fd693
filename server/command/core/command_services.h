// The state that the commands of all clients share on one node. None of it is replicated.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace raftkv::server {

namespace acl {
class Access;
}
class ClientPause;
class CommandTiming;
class Monitors;
class Subscriptions;
class Tracking;
struct RunningScript;

// The keys that clients of this node are interested in.
struct ObservedKeys {
  size_t watched = 0;  // WATCH
  size_t watching_clients = 0;
  size_t blocking = 0;              // blocking commands, such as BLPOP
  size_t blocking_on_deletion = 0;  // of these, XREADGROUP, which also ends when the key is gone
};

// A client that has sent SYNC or PSYNC.
struct ExternalReplicaStatus {
  std::string host;
  uint16_t port = 0;  // at which it listens; 0 for a tool
  const char* state = "";
  uint64_t offset = 0;     // the replication offset that it has acknowledged
  uint64_t lag_bytes = 0;  // of committed writes after `offset`
};

// Main thread only.
class CommandServices {
 public:
  virtual ~CommandServices() = default;

  virtual acl::Access& access() = 0;
  virtual Subscriptions& subscriptions() = 0;
  virtual Tracking& tracking() = 0;  // CLIENT TRACKING
  virtual Monitors& monitors() = 0;
  virtual ClientPause& client_pause() = 0;
  virtual CommandTiming& command_timing() = 0;

  virtual size_t blocked_client_count() const = 0;
  virtual ObservedKeys observed_keys() const { return {}; }
  virtual std::vector<ExternalReplicaStatus> external_replicas() const { return {}; }

  // The script that has been running for longer than a turn, or null.
  virtual const RunningScript* running_script() const { return nullptr; }
  virtual void kill_script() {}
  // DEBUG SET-ACTIVE-EXPIRE.
  virtual void set_active_expiry(bool on) { (void)on; }
};

}  // namespace raftkv::server
