// Histories for tests, as the lines of a history file.
#pragma once

#include <gtest/gtest.h>

#include <sstream>
#include <string>

#include "tests/linearizability/checker.h"
#include "tests/linearizability/reader.h"

namespace raftkv::linearizability {

inline std::unique_ptr<History> history_of(const std::string& text) {
  std::istringstream in(text);
  ParsedHistory read = read_history(in);
  for (const InputError& error : read.errors) {
    ADD_FAILURE() << "line " << error.line << ": " << error.what << "\n" << text;
  }
  return std::move(read.history);
}

inline CheckReport check_text(const std::string& text) {
  const auto history = history_of(text);
  CheckReport report = check_linearizable(*history, {});
  report.violations.clear();  // they point into the history
  return report;
}

inline bool linearizable(const std::string& text) {
  const CheckReport report = check_text(text);
  EXPECT_NE(report.verdict, Verdict::kUndecided);
  return report.verdict == Verdict::kLinearizable;
}

}  // namespace raftkv::linearizability
