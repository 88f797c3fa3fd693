// The arguments of XREAD and XREADGROUP.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/command/core/command.h"

namespace raftkv::server::stream {

struct ReadCall {
  std::optional<uint64_t> block_ms;  // 0: forever. Nothing: it does not wait
  uint64_t count = 0;                // of each stream; 0: all
  std::string_view group;            // XREADGROUP
  std::string_view consumer;
  bool in_group = false;
  bool no_ack = false;
  std::optional<uint64_t> claim_idle_ms;  // CLAIM: also takes entries idle for this long
  Args keys;
  Args ids;  // one for each key
};

// True if the call has the option CLAIM, even if its arguments are wrong.
bool has_claim(Args args);
// Parses an XREAD or XREADGROUP call, or returns the error message.
Result<ReadCall> parse_read_call(Args args);

}  // namespace raftkv::server::stream
