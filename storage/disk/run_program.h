// Runs another program to its end. The program is killed if the calling thread ends first.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv::storage {

struct ProgramCall {
  std::vector<std::string> arguments;      // the first is the program: a path, or a name in PATH
  std::vector<std::string> environment{};  // "NAME=value", for names that this process has not set
  std::string_view hidden_variable{};      // one of this process that the program does not get
  std::string_view input{};
  bool capture_errors = true;  // false: they go to this process's stderr
};

struct ProgramResult {
  static constexpr int kNotStarted = 127;

  int exit_code = 0;  // as in a shell: 128 + the number of a signal
  std::string output;
  std::string errors;
};

[[nodiscard]] Result<ProgramResult> run_program(ProgramCall call);

}  // namespace raftkv::storage
