// What a node knows about one client connection, as CLIENT shows and changes it. Plain data, owned
// by the session. Main thread only.
#pragma once

#include <cstdint>
#include <string>

#include "resp/reply_writer.h"
#include "server/command/core/login.h"

namespace raftkv::server {

struct CommandSpec;
class Subscriber;
struct Tracker;

enum class ReplyMode : uint8_t { kOn, kOff, kSkipNext, kSkipThis };

// What an external replica has announced with REPLCONF.
struct ReplicaHandshake {
  // Inferred from the handshake. Redis before 8, and tools, count as kRedis7. Redis 8 does not tell
  // its minor version: kRedis80 (before 8.8) and kRedis88 are inferred later, from whether it loads
  // a file of 8.8.
  enum class Server : uint8_t { kRedis7, kRedis8, kRedis80, kRedis88, kValkey8, kValkey9 };

  Server server = Server::kRedis7;
  uint16_t port = 0;      // at which it listens
  bool rdb_only = false;  // it wants no writes after the file
  bool keys = true;       // in the file
  bool functions = true;
  bool has_modules = false;  // no replica announces that: the setting external_replica_modules
};

struct ClientState {
  uint64_t id = 0;      // grows with each connection of this process
  std::string address;  // "127.0.0.1:51234"
  std::string local_address;
  int fd = -1;
  std::string name;          // CLIENT SETNAME
  std::string library_name;  // CLIENT SETINFO LIB-NAME
  std::string library_version;
  resp::Protocol protocol = resp::Protocol::kResp2;
  ReplyMode reply_mode = ReplyMode::kOn;
  uint32_t database = 0;  // SELECT
  acl::Login login;
  bool authenticated = true;  // or no password is needed
  // It has sent a wrong password, from an address that guesses. The connection pauses, and then
  // clears this.
  bool guesses_passwords = false;
  bool from_loopback = false;  // on the same machine as this node, or as the node that proxies it
  bool readonly = false;       // READONLY: a follower may answer reads
  // The client uses the standalone port (--standalone_listen). It is
  // never redirected to another node. When this node stops leading, it closes the connection, and
  // the client has to connect again.
  bool standalone = false;
  bool proxied = false;  // by another node, whose standalone port the client uses
  // It stands for a client of any shard, whose change of the shared state shard 1 executes.
  bool forwarded = false;
  // Not empty: the client came from Sentinel to read from a replica. It is told that this port is
  // a replica of the one at this address (Sentinel::expect_replica_client()).
  std::string shown_master_host;
  uint16_t shown_master_port = 0;
  bool sentinel = false;  // the client uses the Sentinel port
  // No password is needed, but the limits for unauthenticated clients apply.
  bool password_optional = false;
  bool follows_redirects = false;  // CLIENT CAPA redirect
  bool no_evict = false;
  bool no_touch = false;
  bool monitors = false;           // MONITOR
  bool close_after_reply = false;  // QUIT, CLIENT KILL of oneself
  bool reset_requested = false;    // RESET: the session forgets MULTI and WATCH
  ReplicaHandshake replica;

  // Set by the session.
  bool is_replica = false;           // after SYNC or PSYNC
  Subscriber* subscriber = nullptr;  // the session itself, to send it messages
  uint64_t created_us = 0;           // monotonic
  uint64_t last_command_us = 0;
  const CommandSpec* last_command = nullptr;
  int multi_queued = -1;  // commands queued in MULTI, -1 outside
  size_t multi_bytes = 0;
  size_t watched = 0;
  size_t outstanding = 0;  // commands whose reply is not complete
  uint64_t commands = 0;

  // Set by the connection.
  size_t input_bytes = 0;   // buffered, not parsed
  size_t output_bytes = 0;  // buffered, not sent
  uint64_t total_input_bytes = 0;
  uint64_t total_output_bytes = 0;

  // CLIENT TRACKING: null without.
  const Tracker* tracker = nullptr;
  bool caching_requested =
      false;  // CLIENT CACHING, for the command or the transaction that comes next
};

}  // namespace raftkv::server
