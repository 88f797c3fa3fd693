// Prints the progress, warnings and result of a long-running command.
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "client/cli/cli.h"

namespace raftkv::client {

class Reporter {
 public:
  Reporter(const Console& console, std::string_view command)
      : console_(console), command_(command) {}

  // A terminal shows only the newest text. A file gets one every few seconds, or `at_once`.
  void progress(const std::string& text, bool at_once = false);
  // A line on the standard error, unless it has been printed before.
  void warn(const std::string& text);
  // A line on the standard output.
  void result(const std::string& text);
  // Prints the error, and returns the exit code.
  int fail(const std::string& error, int exit_code = kExitFailed);

 private:
  void clear_line();

  const Console& console_;
  const std::string command_;
  Clock::time_point last_shown_at_ = Clock::now();
  bool line_open_ = false;
  std::set<std::string> warned_;
};

}  // namespace raftkv::client
