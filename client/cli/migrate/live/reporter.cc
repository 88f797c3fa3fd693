#include "client/cli/migrate/live/reporter.h"

#include <fmt/format.h>

#include <utility>

namespace raftkv::client {

void Reporter::progress(const std::string& text, bool at_once) {
  const std::chrono::milliseconds interval(console_.err_is_terminal ? 200 : 10'000);
  if (!at_once && Clock::now() - last_shown_at_ < interval) return;
  last_shown_at_ = Clock::now();
  clear_line();
  line_open_ = console_.err_is_terminal;
  console_.err(line_open_ ? text : text + "\n");
}

void Reporter::warn(const std::string& text) {
  constexpr size_t kWarnedMax = 10'000;
  if (warned_.size() == kWarnedMax) warned_.clear();
  if (!warned_.insert(text).second) return;
  clear_line();
  console_.err(fmt::format("raftkv-cli {}: {}\n", command_, text));
}

void Reporter::result(const std::string& text) {
  clear_line();
  console_.out(text + "\n");
}

int Reporter::fail(const std::string& error, int exit_code) {
  warned_.clear();
  warn(error);
  return exit_code;
}

void Reporter::clear_line() {
  if (std::exchange(line_open_, false)) console_.err("\r\x1b[K");
}

}  // namespace raftkv::client
