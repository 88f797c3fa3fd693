// What all parts of one session share, and the steps with which each command begins and ends. It
// knows none of these parts (see session.h). Main thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "base/memory_ceiling.h"
#include "resp/reply_buffer.h"
#include "server/command/core/client_state.h"
#include "server/command/core/command.h"
#include "server/command/core/session_commands.h"
#include "server/replica/execute/item.h"
#include "server/session/command_wait.h"
#include "server/session/multi_state.h"
#include "server/session/read_index_request.h"
#include "server/session/reply_queue.h"
#include "server/session/request_sink.h"

namespace raftkv::server {

class Replica;
class SidecarLink;

inline constexpr std::string_view kClientMemoryError =
    "OOM the command needs more memory than 'maxmemory-clients' allows; send fewer arguments, or "
    "increase that limit";

struct SessionContext {
  SessionContext(Replica& its_replica, Host& host, ClientState& state, resp::ReplyBuffer& output,
                 SessionOwner& owner)
      : replica(its_replica),
        client(state),
        requester{state, host},
        replies(replica, requester, output, owner),
        wait(replica, client, replies, read_index),
        multi(client) {}

  // Call this once for each command, as soon as it does not have to wait any more. `spec` is null
  // for an unknown command.
  void begin_command(const CommandSpec* spec);
  // Like begin_command(), and counts the call. Other commands are counted where their handlers run.
  void begin_session_command(const CommandSpec& spec);
  // CLIENT TRACKING: true if the client may cache what the next command reads.
  bool tracks_next_command() const;

  // The value of View::yields_memory for the next command, if that command can be repeated.
  bool yields_memory() const;
  // Call this instead of answering a command whose item was stopped. True if the command now waits
  // for memory: then it counts as not begun, and the caller returns Execution::kWait.
  bool await_memory(const Item& item, const CommandSpec& spec);
  bool awaits_memory() const { return wait.reason() == WaitReason::kMemory; }

  // These return Execution::kDone. An error has neither '-' nor CRLF.
  // Begins and answers a command that may not run. An open transaction will fail.
  Execution refuse(std::string_view error, const CommandSpec* spec);
  // Answers a command that has begun and failed.
  Execution fail(const CommandSpec& spec, std::string_view error);
  Execution answer_ok();
  // Closes the connection after the earlier replies, and leaves the command unanswered.
  Execution close_unanswered();

  // Runs the handler of a command that needs no data, with its statistics and its audit record.
  // False if within_memory_limit() has stopped it. Then `out` may have a part of a reply.
  [[nodiscard]] bool run_local_handler(const CommandSpec& spec, Args args, resp::ReplyBuffer& out);
  // Runs work(), which allocates for this client and must be exception safe. False if it was
  // stopped at maxmemory-clients. Then the caller replies with kClientMemoryError.
  template <typename Work>
  [[nodiscard]] bool within_memory_limit(Work work) {
    MemoryCeiling ceiling(replies.closed() ? kClosedAllowance : replies.owner().memory_allowance());
    ceiling.ignore_fragmentation();
    return ceiling.guard(work);
  }
  // For the statistics and the slow log.
  void record_duration(const CommandSpec& spec, Args args, uint64_t ns);
  void show_to_monitors(const CommandSpec& spec, Args args);
  // Ends the client's subscriptions, its tracking and MONITOR.
  void stop_push_messages();

  // For the rest of a transaction whose client has left while a script ran.
  static constexpr size_t kClosedAllowance = size_t{1} << 20;

  Replica& replica;
  ClientState& client;
  Requester requester;
  ReplyQueue replies;
  ReadIndexRequest read_index;
  CommandWait wait;
  MultiState multi;
  // Set by RAFT.PROXY ATTACH. Never shared, but a unique_ptr would need the complete type.
  std::shared_ptr<SidecarLink> sidecar;

  // One of its scripts was restarted, so later ones wait for subscriber counts before they start.
  bool scripts_count_subscribers = false;

  // Flags of the current command.
  bool tracked = false;            // the client may cache what it reads
  bool login_waits = false;        // its password is wrong, unless the leader has newer users
  bool shown_to_monitors = false;  // it has been shown to MONITOR clients
  bool restarts_script = false;    // it was rolled back, because it needs subscriber counts
};

}  // namespace raftkv::server
