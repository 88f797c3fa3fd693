// The sequential specification: the effect and the reply of each command, as in Redis.
#pragma once

#include <optional>

#include "tests/linearizability/cells.h"
#include "tests/linearizability/operation.h"

namespace raftkv::linearizability {

// The value of the key after `action`, if it was `cell` before. Nothing if this is impossible:
// the command would have been refused (wrong type, not a number) or, with `check_reply`, would have
// had another reply.
std::optional<CellId> apply(const Action& action, bool check_reply, CellId cell, CellTable& cells);

// True if the reply shows that the action did not change the key.
bool is_read(const Action& action);

// The only value of the key with which the action can have had its reply. kNoCell if there are
// several.
CellId required_cell(const Action& action, CellTable& cells);

// The only value that the action can have written. kNoCell if that depends on the value before.
// Not for reads.
CellId produced_cell(const Action& action, bool check_reply, CellTable& cells);

// True if the reply, if there is one, is possible only with the value required_cell(). False for
// example for a cas that did not swap: many values explain its reply.
bool reply_determines_prior_value(const Action& action, bool check_reply);

}  // namespace raftkv::linearizability
