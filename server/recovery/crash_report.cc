#include "server/recovery/crash_report.h"

#include <unistd.h>

#include <csignal>
#include <ctime>
#include <string_view>

#include "server/replica/state/running_command.h"

namespace raftkv::server {

namespace {

bool (*flush_log_at_crash)() = nullptr;

// alarm() would hide the cause from the service manager, and leave no core dump.
void repeat_after_timeout(int signal) {
  sigevent event{};
  event.sigev_notify = SIGEV_SIGNAL;
  event.sigev_signo = signal;
  const itimerspec timeout{.it_interval = {}, .it_value = {.tv_sec = 2, .tv_nsec = 0}};
  timer_t timer{};
  if (timer_create(CLOCK_MONOTONIC, &event, &timer) == 0)
    timer_settime(timer, 0, &timeout, nullptr);
}

void report_fatal_signal(int signal) {
  repeat_after_timeout(signal);
  flush_log_at_crash();
  if (const char* name = RunningCommand::name()) {
    for (const std::string_view part :
         {"this node crashed while executing the command '", name, "'\n"}) {
      if (write(STDERR_FILENO, part.data(), part.size()) < 0) break;
    }
  }
  raise(signal);
}

}  // namespace

void install_crash_handler(bool (*flush_log)()) {
  flush_log_at_crash = flush_log;
  struct sigaction action{};
  action.sa_handler = report_fatal_signal;
  action.sa_flags = static_cast<int>(SA_RESETHAND | SA_NODEFER);
  // Sanitizers report the other signals, but the message of a failed check is still in the queue.
  sigaction(SIGABRT, &action, nullptr);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
  for (const int signal : {SIGSEGV, SIGBUS, SIGFPE, SIGILL}) sigaction(signal, &action, nullptr);
#endif
}

}  // namespace raftkv::server
