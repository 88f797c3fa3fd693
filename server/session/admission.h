// Admission control: decides whether a command may run now. The checks have nearly Redis's order:
// name and arity, authentication, MULTI, ACL, arguments, BUSY (here before MOVED), slot,
// leadership, memory, disk space, LOADING, and size. Main thread only.
//
// The session itself checks what only delays a command: a full queue, or replies that the client
// has not read.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/acl/authorize.h"
#include "server/command/core/client_state.h"
#include "server/command/core/command.h"
#include "server/command/scripting/running_script.h"

namespace raftkv::server {

class Replica;

inline constexpr std::string_view kLoadingError = "LOADING Redis is loading the dataset in memory";
inline constexpr std::string_view kDiskFullError =
    "MISCONF this node's disk is full or nearly full; writes are refused until disk space is "
    "freed. The command did not take effect";

// What a command needs of the node, as bits: a transaction needs what any of its commands needs.
using Needs = uint8_t;
enum Need : uint8_t {
  kNeedsData = 1u << 0,
  kNeedsLeader = 1u << 1,   // the leader itself: no follower may answer, not even with stale data
  kNeedsDisk = 1u << 2,     // it writes
  kNeedsLoaded = 1u << 3,   // the whole dataset
  kNeedsMemory = 1u << 4,   // it is refused above `maxmemory`
  kNeedsScripts = 1u << 5,  // the interpreter
  kNeedsSlot = 1u << 6,     // it names keys, so a follower serves it only after READONLY
};

// Which node can execute the command.
enum class Route : uint8_t {
  kLeader,     // this node, which leads; or any node, if the command needs neither data nor leader
  kStale,      // this node, from the data that it has: the client accepts stale data
  kAskLeader,  // this node, after a ReadIndex round with the leader
  kForward,    // the leader, to which this node passes the command on
  kElsewhere,  // another node
};

struct Verdict {
  std::string error;                  // without '-' and CRLF; empty: the command may run
  const CommandSpec* spec = nullptr;  // null: there is no such command
  Needs needs = 0;
  Route route = Route::kLeader;
  acl::Denial denial{};         // set if the error is an ACL denial
  bool awaits_handoff = false;  // the command must wait, because its slot is about to arrive
  // The command should wait instead of getting the error: a leader is about to take over.
  bool awaits_successor = false;
};

// The reply to an EXEC that is refused for this reason.
std::string exec_abort(std::string_view reason);
// Returns the error for a command that did not take effect this time. For RAFT.ONCE it says that an
// earlier attempt may have: a client could otherwise send the command again with a new number.
std::string transient_error(const CommandSpec& spec, std::string_view error);

class Admission {
 public:
  explicit Admission(Replica& replica) : replica_(replica) {}

  // Checks a command that is to run now, or to be queued after the client's MULTI.
  Verdict admit(const ClientState& client, Args args) const;
  // Checks an EXEC whose commands were admitted when they were queued. `needs`: of all commands
  // together. `slot`: of their first key, if they have any. `may_be_retry`: one is a RAFT.ONCE.
  Verdict admit_queued(const ClientState& client, Needs needs, std::optional<uint16_t> slot,
                       bool may_be_retry) const;
  // True if this leader has imported all keys of some slots a moment ago. The source may redirect
  // their clients here before this shard knows of the handoff. Not all clients would follow a
  // redirect back, or retry after TRYAGAIN, so their commands wait.
  bool expects_handoff() const;
  // True if this sole voter has loaded its data, but has not elected itself yet. A standalone
  // client cannot handle a redirect, so its command waits.
  bool awaits_own_election(const ClientState& client) const;
  // True if a script has run for longer than busy-reply-threshold.
  bool busy() const;

 private:
  Route route(const ClientState& client, Needs needs) const;
  void check_slots(const CommandSpec& spec, Args args, Verdict& verdict) const;
  void check_slot(uint16_t slot, bool may_be_retry, Verdict& verdict) const;
  bool blocked_by_script(const CommandSpec& spec) const;
  bool redirects(Route route) const;
  void redirect_to_leader(uint16_t slot, Verdict& verdict) const;
  bool may_forward(const ClientState& client, const CommandSpec& spec, size_t bytes) const;
  std::string_view node_error(Route route, Needs needs, bool may_use_reserve = false) const;
  bool lacks_memory() const;
  bool lacks_disk_for_import() const;
  bool is_duplicate(const CommandSpec& spec, Args args) const;

  Replica& replica_;
};

inline constexpr char kNoAuthError[] = "NOAUTH Authentication required.";

// True for SCRIPT LOAD and SCRIPT FLUSH. Cluster clients send them to each node, as COMMAND INFO
// asks, and follow no redirect. So a follower forwards them to its leader.
bool is_write_for_all_nodes(const CommandSpec& spec);
// True for the subcommands of PUBSUB.
bool inspects_subscriptions(const CommandSpec& spec);
// In RESP2 a subscribed client can't tell a reply from a message, so it may send only commands with
// kAllowSubscribed. The others get this error.
bool is_in_subscriber_mode(const ClientState& client);
std::string subscriber_mode_error(std::string_view full_name);

// True for the first word of an HTTP POST request, or of its Host header. As in Redis, such a
// connection is closed, because an attacker may have made a browser send the request. Neither word
// is a command.
bool begins_http_line(std::string_view word);

}  // namespace raftkv::server
