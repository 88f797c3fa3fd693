// A recorded history: the operations of all clients, with their times and replies.
// docs/reference/history-format.md has the format of the file.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "tests/linearizability/cells.h"

namespace raftkv::linearizability {

enum class ActionKind : uint8_t {
  kGet,
  kSet,
  kDel,
  kCas,
  kIncr,
  kAppend,
  kRpush,
  kLrange,
  kSadd,
  kSrem,
  kSmembers,
  kZadd,
  kZrem,
  kZrange,
};

[[nodiscard]] const char* name_of(ActionKind kind);

// True if the command is read-only and returns the whole value of its key.
constexpr bool is_read_only(ActionKind kind) {
  return kind == ActionKind::kGet || kind == ActionKind::kLrange || kind == ActionKind::kSmembers ||
         kind == ActionKind::kZrange;
}

// One command on one key.
struct Action {
  ActionKind kind = ActionKind::kGet;
  bool has_result = false;  // a reply was recorded; false if the outcome is unknown
  uint32_t key = 0;
  // The value that was written or appended, or that a read saw. For rpush, sadd, srem, zadd and
  // zrem: a list of the given elements, in their order.
  CellId value = kNoCell;
  CellId expect = kNoCell;  // of a cas
  int64_t amount = 0;       // of an incr
  int64_t result = 0;       // a cas that swapped: 1
};

enum class Outcome : uint8_t {
  kOk,       // it took effect once, between call and return
  kFailed,   // it had no effect
  kUnknown,  // it took effect once at any time after the call, or never
};

constexpr int64_t kNever = INT64_MAX;

struct Operation {
  int64_t client = 0;
  int64_t call = 0;           // nanoseconds
  int64_t returned = kNever;  // the same clock; kNever if the outcome is unknown
  uint32_t line = 0;          // in the file, from 1
  uint32_t first_action = 0;
  uint32_t action_count = 0;  // more than one: a transaction
  Outcome outcome = Outcome::kOk;
};

struct History {
  std::vector<Operation> operations;  // in the file's order
  std::vector<Action> actions;
  std::vector<std::string> keys;  // names, by key number
  std::vector<CellId> initial;    // by key number
  CellTable cells;

  [[nodiscard]] std::span<const Action> actions_of(const Operation& operation) const {
    return {actions.data() + operation.first_action, operation.action_count};
  }
};

}  // namespace raftkv::linearizability
