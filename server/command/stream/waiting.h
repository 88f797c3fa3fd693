// What a session must know of XREAD and XREADGROUP to let them wait for entries.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/command/core/command.h"

namespace raftkv::server::stream {

// True for XREAD or XREADGROUP with BLOCK, if nothing is wrong with its arguments.
bool blocks(const CommandSpec& spec, Args args);
// The timeout of BLOCK; 0: none. This and the functions below need a call for which blocks() is
// true.
uint64_t timeout_us(Args args);
// The consumer group that the call reads for; empty without one.
std::string_view group_of(Args args);

// True if the call would return entries now, by the log's time. For XREADGROUP an error counts as
// well. XREAD ignores keys of another type while it waits.
bool has_entries(const data::Keyspace& keyspace, data::TimeMs now, Args args);
// Returns how long after `now` a blocked XREADGROUP CLAIM should check again; never 0. Pending
// entries become claimable as time passes, without a write that would wake the client.
uint64_t claim_delay_us(const data::Keyspace& keyspace, data::TimeMs now, Args args);
// Returns the arguments of an XREAD that is about to block, with "$" and "+" replaced by each
// stream's current last ID, so that a retry returns the entries added since.
std::vector<std::string> with_last_ids(const data::Keyspace& keyspace, data::TimeMs now, Args args);

}  // namespace raftkv::server::stream
