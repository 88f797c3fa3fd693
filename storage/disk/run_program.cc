#include "storage/disk/run_program.h"

#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>

#include "base/descriptor.h"
#include "storage/disk/file_error.h"

namespace raftkv::storage {
namespace {

std::string content_of(const Descriptor& file) {
  std::string content;
  char buffer[16 << 10];
  for (ssize_t count = 0; (count = ::pread(file.get(), buffer, sizeof buffer,
                                           static_cast<off_t>(content.size()))) > 0;) {
    content.append(buffer, static_cast<size_t>(count));
  }
  return content;
}

}  // namespace

Result<ProgramResult> run_program(ProgramCall call) {
  const std::string& program = call.arguments.front();
  std::vector<char*> arguments;
  for (std::string& argument : call.arguments) arguments.push_back(argument.data());
  arguments.push_back(nullptr);
  std::vector<char*> environment;
  for (char** own = environ; *own != nullptr; ++own) {
    const std::string_view variable = *own;
    if (variable.substr(0, variable.find('=')) != call.hidden_variable) environment.push_back(*own);
  }
  for (std::string& added : call.environment) {
    if (std::getenv(added.substr(0, added.find('=')).c_str()) == nullptr) {
      environment.push_back(added.data());
    }
  }
  environment.push_back(nullptr);

  // Files in memory instead of pipes, so that neither side ever waits for the other.
  const Descriptor input(::memfd_create("input", MFD_CLOEXEC));
  const Descriptor output(::memfd_create("output", MFD_CLOEXEC));
  const Descriptor errors(::memfd_create("errors", MFD_CLOEXEC));
  if (!output.valid() || !errors.valid() ||
      ::pwrite(input.get(), call.input.data(), call.input.size(), 0) < 0) {
    return file_operation_error("run", program);
  }
  const pid_t parent = ::getpid();
  const pid_t child = ::fork();
  if (child < 0) return file_operation_error("run", program);
  if (child == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    ::dup2(input.get(), STDIN_FILENO);
    ::dup2(output.get(), STDOUT_FILENO);
    if (call.capture_errors) ::dup2(errors.get(), STDERR_FILENO);
    if (::getppid() == parent) ::execvpe(arguments[0], arguments.data(), environment.data());
    ::_exit(ProgramResult::kNotStarted);
  }
  int status = 0;
  while (::waitpid(child, &status, 0) < 0) {
    if (errno != EINTR) return file_operation_error("wait for", program);
  }
  constexpr int kSignalBase = 128;
  return ProgramResult{
      .exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : kSignalBase + WTERMSIG(status),
      .output = content_of(output),
      .errors = content_of(errors)};
}

}  // namespace raftkv::storage
