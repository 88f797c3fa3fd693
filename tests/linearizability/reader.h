// Reads a history file, which has one JSON object per line (docs/reference/history-format.md).
#pragma once

#include <istream>
#include <memory>
#include <string>
#include <vector>

#include "tests/linearizability/operation.h"

namespace raftkv::linearizability {

constexpr size_t kLineBytesMax = 64 << 20;
constexpr size_t kInputErrorsShown = 20;
constexpr size_t kActionsInTransactionMax = 1000;

struct InputError {
  uint32_t line = 0;  // from 1
  std::string what;
};

struct ParsedHistory {
  std::unique_ptr<History> history;
  std::vector<InputError> errors;  // the first kInputErrorsShown
  size_t error_count = 0;          // all errors; the history lacks the lines that have one
};

ParsedHistory read_history(std::istream& in);

}  // namespace raftkv::linearizability
