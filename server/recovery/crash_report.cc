#include "server/recovery/crash_report.h"

#include <unistd.h>

#include <csignal>
#include <string_view>

#include "server/replica/state/running_command.h"

namespace raftkv::server {

namespace {

[[maybe_unused]] void report_fatal_signal(int signal) {
  if (const char* name = RunningCommand::name()) {
    for (const std::string_view part :
         {"this node crashed while executing the command '", name, "'\n"}) {
      if (write(STDERR_FILENO, part.data(), part.size()) < 0) break;
    }
  }
  raise(signal);
}

}  // namespace

void install_crash_handler() {
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
  struct sigaction action{};
  action.sa_handler = report_fatal_signal;
  action.sa_flags = static_cast<int>(SA_RESETHAND);
  for (const int signal : {SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL}) {
    sigaction(signal, &action, nullptr);
  }
#endif
}

}  // namespace raftkv::server
