// Prints what a long-running tool reports.
#pragma once

#include <chrono>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"
#include "client/admin/reporter.h"
#include "client/cli/output/console.h"

namespace raftkv::client {

class ConsoleReporter final : public Reporter {
 public:
  ConsoleReporter(Console console, std::string_view command)
      : console_(std::move(console)), command_(command) {}

  // A terminal shows only the newest text. A file gets one every few seconds.
  void progress(const std::string& text, bool important) override;
  void warn(const std::string& text) override;
  void result(const std::string& text) override;
  std::unique_ptr<Reporter> for_shard(uint32_t shard) override;
  // Prints the error, and returns the exit code.
  int fail(const Error& error, int exit_code = kExitFailed);

 private:
  using Clock = std::chrono::steady_clock;

  void clear_line();

  const Console console_;
  const std::string command_;
  Clock::time_point last_shown_at_ = Clock::now();
  bool line_open_ = false;
  std::set<std::string> warned_;
};

}  // namespace raftkv::client
