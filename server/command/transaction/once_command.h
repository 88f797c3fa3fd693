// RAFT.SESSION and RAFT.ONCE: client sessions for exactly-once writes, even if the client retries
// (Ongaro's thesis, 6.3). The state machine executes them (server/replica/state/once_apply.cc).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/core/command.h"

namespace raftkv::server {

// Limits for the sessions that are opened while this node leads. Replicas with other settings must
// reach the same state, so the limits are in the log with each RAFT.SESSION OPEN.
struct OnceLimits {
  uint64_t ttl_s = 3600;                           // of a session that was opened without TTL
  uint64_t replies_max = 1024;                     // kept for retries, of one session
  uint64_t reply_bytes_max = 65536;                // of these replies together
  uint64_t sessions_max = 10'000;                  // open at a time
  uint64_t table_bytes_max = uint64_t{128} << 20;  // of all sessions together, with what they keep
};

inline constexpr uint64_t kSessionTtlMaxS = uint64_t{10} * 365 * 24 * 3600;

// The parsed arguments of a validated RAFT.ONCE.
struct OnceCall {
  uint64_t session = 0;
  uint64_t sequence = 0;
  uint64_t lowest_needed = 0;  // the number after ACK; 0 without ACK
  WrappedCommand command;
};
OnceCall parse_once_call(Args args);

// The session that RAFT.SESSION CLOSE names, or LIST after FROM (0 without FROM).
uint64_t read_session_id(Args args);

// The session that a call of RAFT.ONCE or RAFT.SESSION CLOSE uses; 0 for other calls.
uint64_t session_id_of_call(const CommandSpec& spec, Args args);

// RAFT.SESSION OPEN as the log has it, with everything that its result depends on.
struct SessionOpenRecord {
  uint64_t ttl_s = 0;
  resp::Protocol protocol = resp::Protocol::kResp2;  // of the replies kept for retries
  uint64_t replies_max = 0;
  uint64_t reply_bytes_max = 0;
  uint64_t sessions_max = 0;
  uint64_t table_bytes_max = 0;  // 0: no limit
  uint64_t owner = 0;            // identifies the ACL user that opened it; 0: `default`
};
// Converts a validated RAFT.SESSION OPEN to its form in the log, which includes the limits.
std::vector<std::string> session_open_for_log(Args args, const OnceLimits& limits,
                                              resp::Protocol protocol, uint64_t owner);
// Parses a logged RAFT.SESSION OPEN. Returns nothing if session_open_for_log() did not make it.
std::optional<SessionOpenRecord> parse_logged_session_open(Args args);

}  // namespace raftkv::server
