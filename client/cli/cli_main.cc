#include <fmt/format.h>
#include <sysexits.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "client/cli/cli.h"

namespace {

// Exits because the output can't be written; the command itself may have been executed. If the
// reader has closed the pipe, as `head` does, no message is needed. The process is then killed by
// SIGPIPE like other programs, even if its parent had set that signal to be ignored.
[[noreturn]] void exit_without_output(int error) {
  if (error == EPIPE) {
    std::signal(SIGPIPE, SIG_DFL);
    std::raise(SIGPIPE);
  }
  const std::string text = fmt::format("raftkv-cli: could not write the output: {}\n",
                                       std::generic_category().message(error));
  std::fputs(text.c_str(), stderr);
  std::_Exit(EX_IOERR);
}

void print(std::string_view text) {
  errno = 0;
  const bool written = std::fwrite(text.data(), 1, text.size(), stdout) == text.size();
  if (!written || std::fflush(stdout) != 0) exit_without_output(errno);
}

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> args(argv + 1, argv + argc);
  const char* terminal = std::getenv("TERM");
  const bool draws = terminal != nullptr && std::string_view(terminal) != "dumb";
  const raftkv::client::Console console = {
      .out = print,
      .err = [](std::string_view text) { std::fwrite(text.data(), 1, text.size(), stderr); },
      .err_is_terminal = isatty(STDERR_FILENO) == 1,
      .out_is_terminal = draws && isatty(STDOUT_FILENO) == 1};
  return raftkv::client::run_cli(args, console);
}
