#include "server/process/restart_process.h"

#include <glog/logging.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <fstream>
#include <iterator>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "server/process/log_output.h"

namespace raftkv::server {

namespace {

constexpr char kReasonVariable[] = "RAFTKV_RESTARTED_BECAUSE";
// The restart reason is truncated to this size: execve() refuses an environment variable of 128
// KiB.
constexpr size_t kReasonBytesMax = 4096;

// The arguments as of the first call, each followed by a null byte.
const std::string& original_command_line() {
  static const std::string kText = [] {
    std::ifstream file("/proc/self/cmdline", std::ios::binary);
    return std::string(std::istreambuf_iterator<char>(file), {});
  }();
  return kText;
}

// Returns only if the restart is not possible.
//
// The reason is in the environment of the new process only. To change the environment of this one
// would not be safe, because other threads may be reading it.
void restart_process(const std::string& why) {
  std::string text = original_command_line();
  std::vector<char*> arguments;
  for (size_t at = 0; at < text.size(); at = text.find('\0', at) + 1) {
    arguments.push_back(&text[at]);
    if (text.find('\0', at) == std::string::npos) break;
  }
  if (arguments.empty()) return;
  arguments.push_back(nullptr);
  const std::string name = std::string(kReasonVariable) + "=";
  std::string reason = name + why.substr(0, kReasonBytesMax);
  std::vector<char*> environment{reason.data()};
  for (char** variable = environ; *variable != nullptr; ++variable) {
    if (!std::string_view(*variable).starts_with(name)) environment.push_back(*variable);
  }
  environment.push_back(nullptr);
  // execve() closes all open files, because they were opened with O_CLOEXEC.
  execve("/proc/self/exe", arguments.data(), environment.data());
}

}  // namespace

void exit_because(const std::string& why, int code) {
  LOG(ERROR) << why;
  flush_log_output();
  _exit(code);
}

void restart_as_planned(const std::string& why) {
  LOG(INFO) << why << "; restarting";
  flush_log_output();
  restart_process("");
  exit_because("could not restart the process; start it manually", 1);
}

void restart_after_error(const std::string& why) {
  LOG(ERROR) << "restarting: " << why;
  flush_log_output();
  restart_process(why);
  die("could not restart the process; start it manually");
}

bool has_restarted() {
  return std::getenv(kReasonVariable) != nullptr;
}

void hide_arguments(std::span<char*> arguments) {
  original_command_line();
  for (char* const argument : arguments) std::memset(argument, 0, std::strlen(argument));
}

std::string restart_reason() {
  const char* const why = std::getenv(kReasonVariable);
  return why == nullptr ? "" : why;
}

}  // namespace raftkv::server
