#include "server/recovery/crash_report.h"

#include <gtest/gtest.h>

#include <csignal>

#include "server/replica/state/running_command.h"

namespace raftkv::server {
namespace {

#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
TEST(CrashReportDeathTest, NamesTheRunningCommandAndKeepsTheSignal) {
  const auto crash = [] {
    install_crash_handler([] { return true; });
    const RunningCommand running("lpop");
    raise(SIGSEGV);
  };
  EXPECT_EXIT(crash(), testing::KilledBySignal(SIGSEGV),
              "crashed while executing the command 'lpop'");
}
#endif

}  // namespace
}  // namespace raftkv::server
