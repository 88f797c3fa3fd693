#include "client/cli/output/console_reporter.h"

#include <fmt/format.h>

#include <mutex>
#include <utility>

namespace raftkv::client {

void ConsoleReporter::progress(const std::string& text, bool important) {
  const std::chrono::milliseconds interval(console_.err_is_terminal ? 200 : 10'000);
  if (!important && Clock::now() - last_shown_at_ < interval) return;
  last_shown_at_ = Clock::now();
  clear_line();
  line_open_ = console_.err_is_terminal;
  console_.err(line_open_ ? text : text + "\n");
}

void ConsoleReporter::warn(const std::string& text) {
  constexpr size_t kWarnedMax = 10'000;
  if (warned_.size() == kWarnedMax) warned_.clear();
  if (!warned_.insert(text).second) return;
  clear_line();
  console_.err(fmt::format("raftkv-cli {}: {}\n", command_, text));
}

void ConsoleReporter::result(const std::string& text) {
  clear_line();
  console_.out(text + "\n");
}

std::unique_ptr<Reporter> ConsoleReporter::for_shard(uint32_t shard) {
  const auto labeled = [shard](const auto& print) {
    return [shard, print](std::string_view text) {
      static std::mutex mutex;
      const std::lock_guard lock(mutex);
      print(fmt::format("shard {}: {}", shard, text));
    };
  };
  // Never as a terminal, where the shards would overwrite each other's line of progress.
  return std::make_unique<ConsoleReporter>(
      Console{.out = labeled(console_.out), .err = labeled(console_.err)}, command_);
}

int ConsoleReporter::fail(const Error& error, int exit_code) {
  warned_.clear();
  warn(error.text);
  return exit_code;
}

void ConsoleReporter::clear_line() {
  if (std::exchange(line_open_, false)) console_.err("\r\x1b[K");
}

}  // namespace raftkv::client
